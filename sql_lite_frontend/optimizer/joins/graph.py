"""A tree of inner joins as its inputs and the conditions between them, from which any order can be built.

A set of inputs is a bit mask of their numbers.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Expression, Field, conjoin, split_conjuncts
from argosy.sql.optimizer.constant_propagation import equated_fields
from argosy.sql.optimizer.visitor import equality_operands
from argosy.sql.planner import plan
from argosy.sql.planner.binding.coercion import bind_comparison


def flatten(node: plan.Node) -> tuple[list[plan.Node], list[Expression]]:
    """Return the inputs of a tree of inner joins from left to right, and the conjuncts of its conditions."""
    if not isinstance(node, plan.Join) or node.outer:
        return [node], []
    (left, left_conjuncts), (right, right_conjuncts) = flatten(node.left), flatten(node.right)
    return left + right, [*left_conjuncts, *right_conjuncts, *split_conjuncts(node.condition)]


def members(mask: int) -> Iterator[int]:
    """Yield the numbers in a set of inputs."""
    while mask:
        lowest = mask & -mask
        yield lowest.bit_length() - 1
        mask ^= lowest


@dataclass(frozen=True, slots=True)
class EqualFields:
    """Fields that the conditions make equal, directly or through others, and the inputs that they belong to."""

    fields: tuple[Field, ...]
    inputs: int


@dataclass(frozen=True, slots=True)
class Edge:
    """A conjunct and the inputs that it uses."""

    conjunct: Expression
    inputs: int

    @property
    def is_equality(self) -> bool:
        """Whether the conjunct may be a key of a hash join."""
        return bool(equality_operands(self.conjunct))


class JoinGraph:
    """The inputs of a join, and for each of them the `classes` of equal fields and the other `edges` that use it."""

    def __init__(self, inputs: Sequence[plan.Node], conjuncts: Sequence[Expression]) -> None:
        self.inputs = inputs
        self.owners = {field: number for number, each in enumerate(inputs) for field in each.fields}
        self._conjuncts = [Edge(each, self._mask(nodes.referenced_fields(each))) for each in conjuncts]
        self.classes: list[list[EqualFields]] = [[] for _ in inputs]
        self.edges: list[list[Edge]] = [[] for _ in inputs]
        groups: dict[Field, tuple[Field, ...]] = {}
        for edge in self._conjuncts:
            pair = equated_fields(edge.conjunct)
            if pair is None:
                for number in members(edge.inputs):
                    self.edges[number].append(edge)
            else:
                group = tuple(dict.fromkeys(field for each in pair for field in groups.get(each, (each,))))
                groups.update(dict.fromkeys(group, group))
        for group in dict.fromkeys(groups.values()):
            equal = EqualFields(group, self._mask(group))
            for number in members(equal.inputs):
                self.classes[number].append(equal)

    def _mask(self, fields: Iterable[Field]) -> int:
        return sum({1 << self.owners[each] for each in fields})

    def links(self, joined: int, number: int) -> tuple[list[EqualFields], list[Edge]]:
        """Return the classes and the edges that apply when an input is added to the `joined` ones."""
        available = joined | 1 << number
        classes = [each for each in self.classes[number] if each.inputs & joined]
        return classes, [each for each in self.edges[number] if not each.inputs & ~available]

    def build(self, order: Sequence[int]) -> plan.Node:
        """Return the left-deep tree for an order, with each conjunct in the lowest join that can evaluate it."""
        root, joined, pending = self.inputs[order[0]], 1 << order[0], self._conjuncts
        for number in order[1:]:
            available = joined | 1 << number
            conjuncts = [each.conjunct for each in pending if not each.inputs & ~available]
            pending = [each for each in pending if each.inputs & ~available]
            conjuncts += self._implied_equalities(joined, number, conjuncts)
            root, joined = plan.Join(root, self.inputs[number], False, conjoin(*conjuncts)), available
        return root

    def _implied_equalities(self, joined: int, number: int, conjuncts: Sequence[Expression]) -> list[Expression]:
        """Return an equality for each class that links the input to the joined ones only through a later input."""
        linked = {field for each in conjuncts for field in equated_fields(each) or ()}
        equalities = []
        for equal in self.links(joined, number)[0]:
            if linked.isdisjoint(equal.fields):
                left = next(each for each in equal.fields if joined >> self.owners[each] & 1)
                right = next(each for each in equal.fields if self.owners[each] == number)
                equalities.append(bind_comparison("=", left, right, -1))
        return equalities
