"""A tree of joins as its inputs and the conditions between them, from which any valid order can be built.

A left, semi- or anti-join treats each left row by itself. It can therefore move to any place at which the inputs that
its condition uses have been joined. Its right side stays one input. A set of inputs is a bit mask of their numbers.
"""

from collections.abc import Iterable
from typing import NamedTuple

from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Expression, Field, split_conjuncts
from argosy.sql.optimizer.constant_propagation import equated_fields
from argosy.sql.planner import effects, plan
lazy from argosy.sql.optimizer.conditions import equality


def is_join_tree(node: plan.Node) -> bool:
    """Return whether a node is a join that can be reordered, or a filter of one."""
    if isinstance(node, plan.Filter):
        return is_join_tree(node.source) and not effects.is_volatile(node.condition)
    return isinstance(node, plan.Join) and not node.full and not effects.has_effect(node.condition)


class Input(NamedTuple):
    """An input, the kind of join that adds it and, unless that is an inner join, the conjuncts of its condition."""

    node: plan.Node
    kind: plan.JoinKind = "inner"
    conjuncts: tuple[Expression, ...] = ()


class _Edge(NamedTuple):
    """A conjunct, the inputs that it needs, and the input to whose own condition it belongs."""

    conjunct: Expression
    inputs: int
    owner: int | None


class JoinGraph:
    """The inputs of a tree of joins, in their written order.

    For each input, `required` has those that must precede it, and `neighbors` those with which it shares a condition.
    `constant` holds the conjuncts that use no input.
    """

    def __init__(self, root: plan.Node) -> None:
        self.inputs: list[Input] = []
        conjuncts = self._collect(root)
        self._owners = {field: number for number, each in enumerate(self.inputs) for field in each.node.fields}
        edges = [_Edge(each, self._mask(nodes.referenced_fields(each)), None) for each in conjuncts]
        self.constant = [each.conjunct for each in edges if not each.inputs]
        self.required = []
        for number, each in enumerate(self.inputs):
            bit = 1 << number
            self.required.append(self._mask(nodes.referenced_fields(*each.conjuncts)) & ~bit)
            edges += (_Edge(part, self._mask(nodes.referenced_fields(part)) | bit, number) for part in each.conjuncts)
        self._classes: dict[Field, tuple[Field, ...]] = {}  # the fields that inner joins make equal to each field
        for pair in filter(None, map(equated_fields, conjuncts)):
            if all(self.inputs[self._owners[each]].kind == "inner" for each in pair):
                equal = tuple(dict.fromkeys(field for each in pair for field in self._classes.get(each, (each,))))
                self._classes.update(dict.fromkeys(equal, equal))
        self._edges = [[each for each in edges if each.inputs >> number & 1] for number in range(len(self.inputs))]
        self.neighbors = [self._mask(self.equal_fields(number)) for number in range(len(self.inputs))]
        for number, own in enumerate(self._edges):
            for edge in own:
                self.neighbors[number] |= edge.inputs

    def _collect(self, node: plan.Node) -> list[Expression]:
        """Add the inputs of a tree, and return the conjuncts of its inner joins and filters."""
        if not isinstance(node, (plan.Join, plan.Filter)) or not is_join_tree(node):
            self.inputs.append(Input(node))
            return []
        own = split_conjuncts(node.condition)
        if isinstance(node, plan.Filter):
            return [*self._collect(node.source), *own]
        conjuncts = self._collect(node.left)
        if node.kind == "inner":
            return [*conjuncts, *self._collect(node.right), *own]
        self.inputs.append(Input(node.right, node.kind, own))
        return conjuncts

    def _mask(self, fields: Iterable[Field]) -> int:
        return sum({1 << self._owners[each] for each in fields})

    def equal_fields(self, number: int) -> dict[Field, Field]:
        """Map the fields that equal a field of an input to that field."""
        return {other: each for each in self.inputs[number].node.fields for other in self._classes.get(each, ())}

    def conditions(self, joined: int, number: int) -> tuple[list[Expression], list[Expression]]:
        """Return the conjuncts of the join that adds an input to the `joined` ones, and those that filter its rows."""
        edges = [each for each in self._edges[number] if not each.inputs & ~(joined | 1 << number)]
        if self.inputs[number].kind != "inner":
            return list(self.inputs[number].conjuncts), [each.conjunct for each in edges if each.owner != number]
        conjuncts = [each.conjunct for each in edges]
        linked = {field for each in conjuncts for field in equated_fields(each) or ()}
        for other, field in self.equal_fields(number).items():
            if joined >> self._owners[other] & 1 and field not in linked:  # They are equal through a later input.
                conjuncts.append(equality(other, field))
                linked.add(field)
        return conjuncts, []
