"""The rule that takes conditions out of an OR, so that they can become join keys, spans and filters of scans.

Such a condition is then evaluated earlier and for more rows, so only those that cannot raise an error are taken.
"""

from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import replace

from argosy.sql.base.types import Type
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Expression, Field, Operation, conjoin, split_conjuncts
from argosy.sql.optimizer.visitor import transform_up
from argosy.sql.planner import effects, plan
lazy from argosy.sql.optimizer.conditions import equality_operands

Branches = list[list[Expression]]  # the conjuncts of each operand of an OR


def factor_disjunctions(root: plan.Node) -> plan.Node:
    """Turn `(a AND b) OR (a AND c)` into `a AND (b OR c)`, and add what an OR implies for each table of a join."""
    return transform_up(root, _factor_node)


def _factor_node(node: plan.Node) -> plan.Node:
    if not isinstance(node, (plan.Filter, plan.Join)) or not any(map(_is_or, split_conjuncts(node.condition))):
        return node
    inputs = [each for child in plan.children(node) for each in _inputs(child)]
    parts = (
        part
        for each in split_conjuncts(node.condition)
        for part in (_factor(each, inputs) if _is_or(each) and not effects.may_write(each) else (each,))
    )
    condition = conjoin(*parts)
    assert condition is not None, "factoring must leave a conjunct"
    return replace(node, condition=condition)


def _inputs(node: plan.Node) -> list[plan.Node]:
    return [*_inputs(node.left), *_inputs(node.right)] if isinstance(node, plan.Join) else [node]


def _is_or(expression: Expression) -> bool:
    return isinstance(expression, Operation) and expression.name == "or"


def branches_of(expression: Expression) -> Branches:
    """Return the conjuncts of each operand of an OR. Any other expression has one branch."""
    if not isinstance(expression, Operation) or expression.name != "or":
        return [list(split_conjuncts(expression))]
    return [branch for each in expression.arguments for branch in branches_of(each)]


def _factor(disjunction: Expression, inputs: Sequence[plan.Node]) -> Iterator[Expression]:
    """Yield conjuncts that together select the same rows as the OR."""
    branches = branches_of(disjunction)
    shared = set.intersection(
        *({_identity(each) for each in branch if not effects.may_fail(each)} for branch in branches)
    )
    if shared:
        yield from (each for each in branches[0] if _identity(each) in shared)
        branches = [[each for each in branch if _identity(each) not in shared] for branch in branches]
        if not all(branches):  # One operand has no other condition.
            return
        disjunction = _disjoin(branches)
    yield from _implied_filters(branches, nodes.referenced_fields(disjunction), inputs)
    yield disjunction


def _implied_filters(branches: Branches, used: Iterable[Field], inputs: Sequence[plan.Node]) -> Iterator[Expression]:
    """Yield an OR for each input on which all branches have a condition, unless the whole OR is about that input."""
    for fields in (set(each.fields) for each in inputs):
        if not fields.isdisjoint(used) and not fields.issuperset(used):
            implied = [[each for each in branch if _is_filter_of(each, fields)] for branch in branches]
            if all(implied):
                yield _disjoin(implied)


def _identity(conjunct: Expression) -> Hashable:
    """Return a value that is the same for equal conjuncts, and for `a = b` and `b = a`."""
    return frozenset(equality_operands(conjunct)) or conjunct


def _is_filter_of(conjunct: Expression, fields: set[Field]) -> bool:
    used = nodes.referenced_fields(conjunct)
    return bool(used) and fields.issuperset(used) and not effects.may_fail(conjunct)


def _disjoin(branches: Branches) -> Expression:
    operands = tuple(each for branch in branches if (each := conjoin(*branch)) is not None)
    return Operation("or", operands, Type.BOOLEAN, any(each.nullable for each in operands))
