"""The recognition and the construction of simple conditions."""

from collections.abc import Iterable
from typing import NamedTuple

from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.base.values import like_literals
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation, split_conjuncts
from argosy.sql.optimizer.visitor import is_bound_by
from argosy.sql.planner import effects, plan

COMMUTED_OPERATORS = {"=": "=", "<": ">", "<=": ">=", ">": "<", ">=": "<="}
CHARS_WITHOUT_SUCCESSOR = "\ud7ff\U0010ffff"  # The next code point is not a valid character.

KeyPair = tuple[Expression, Expression]  # the operands of an equality on the left and on the right side of a join


class Comparison(NamedTuple):
    """A comparison of an operand that uses fields with a value that is the same for all rows."""

    operand: Expression
    operator: str
    value: Expression


def as_comparison(conjunct: Expression) -> Comparison | None:
    """Return a conjunct as an equality or a bound, or None if it is neither."""
    if not isinstance(conjunct, Operation) or conjunct.name not in COMMUTED_OPERATORS or effects.is_volatile(conjunct):
        return None
    left, right = conjunct.arguments
    if nodes.referenced_fields(left):
        return None if nodes.referenced_fields(right) else Comparison(left, conjunct.name, right)
    return Comparison(right, COMMUTED_OPERATORS[conjunct.name], left) if nodes.referenced_fields(right) else None


def like_bounds(conjunct: Expression) -> list[Comparison]:
    """Return the bounds that a LIKE prefix implies: `a LIKE 'ab%'` gives `a >= 'ab'` and `a < 'ac'`."""
    if not isinstance(conjunct, Operation) or conjunct.name != "like":
        return []
    operand, pattern = conjunct.arguments[0], conjunct.arguments[1:]
    if any(each.type is not Type.TEXT for each in conjunct.arguments) or nodes.referenced_fields(*pattern):
        return []
    texts = [each.value for each in pattern if isinstance(each, Constant)]
    low: Expression = Operation(plan.PREFIX, pattern, Type.TEXT, True, _prefix)
    high: Expression = Operation(plan.PREFIX_END, pattern, Type.TEXT, True, _prefix_end)
    if len(texts) == len(pattern):
        if None in texts or _prefix_end(*texts) is None:
            return []
        low, high = Constant(_prefix(*texts), Type.TEXT), Constant(_prefix_end(*texts), Type.TEXT)
    return [] if effects.is_volatile(conjunct) else [Comparison(operand, ">=", low), Comparison(operand, "<", high)]


def is_pattern_bound(value: Expression) -> bool:
    """Return whether a bound comes from a LIKE pattern that is not constant."""
    return isinstance(value, Operation) and value.function in (_prefix, _prefix_end)


def _prefix(pattern: str, escape: str = "") -> str:
    try:
        return like_literals(pattern, escape)[0]
    except SqlError:  # The first row reports it.
        return ""


def _prefix_end(pattern: str, escape: str = "") -> str | None:
    prefix = _prefix(pattern, escape).rstrip(CHARS_WITHOUT_SUCCESSOR)
    return prefix[:-1] + chr(ord(prefix[-1]) + 1) if prefix else None


def fixed_values(condition: Expression | None) -> dict[Expression, Expression]:
    """Map each operand that `condition` makes equal to one value to that value."""
    comparisons = filter(None, map(as_comparison, split_conjuncts(condition)))
    return {each.operand: each.value for each in comparisons if each.operator == "="}


def equality_operands(conjunct: Expression) -> tuple[tuple[Expression, Expression], ...]:
    """Return the operands of an equality in both orders, or an empty tuple for a volatile one or another expression."""
    if not isinstance(conjunct, Operation) or conjunct.name != "=" or effects.is_volatile(conjunct):
        return ()
    left, right = conjunct.arguments
    return (left, right), (right, left)


def split_join_keys(conjuncts: Iterable[Expression], right: plan.Node) -> tuple[list[KeyPair], list[Expression]]:
    """Return the equalities between the left side of a join and its `right` side, and the other conjuncts."""
    pairs = []
    residual = []
    movable, pinned = split_movable(conjuncts)
    for conjunct in movable:
        for value, key in equality_operands(conjunct):
            used = nodes.referenced_fields(value)
            if used and used.keys().isdisjoint(right.fields) and is_bound_by(key, right):
                pairs.append((value, key))
                break
        else:
            residual.append(conjunct)
    return pairs, [*residual, *pinned]


def split_movable(conjuncts: Iterable[Expression]) -> tuple[tuple[Expression, ...], tuple[Expression, ...]]:
    """Return the conjuncts that may be evaluated early, and those that must keep their place and their order.

    The latter are the volatile ones, and those that can fail and that an earlier volatile one may guard.
    """
    movable = []
    pinned = []
    is_guarded = False
    for conjunct in conjuncts:
        if effects.is_volatile(conjunct):
            is_guarded = is_guarded or _tests_row(conjunct)
            pinned.append(conjunct)
        elif is_guarded and effects.may_fail_for_some_rows(conjunct):
            pinned.append(conjunct)
        else:
            movable.append(conjunct)
    return tuple(movable), tuple(pinned)


def _tests_row(condition: Expression) -> bool:
    """Return whether a condition uses a field outside its volatile calls.

    A bare call such as `claim(id)` is no guard. It runs last, so that it has its effect only on the selected rows.
    """
    if isinstance(condition, Operation):
        return not condition.volatile and any(map(_tests_row, condition.arguments))
    return isinstance(condition, Field)


def equality(left: Expression, right: Expression) -> Operation:
    """Return `left = right` for operands that are already comparable."""
    return Operation("=", (left, right), Type.BOOLEAN, left.nullable or right.nullable)


def is_null(value: Expression) -> Operation:
    """Return `value IS NULL`."""
    return Operation("is_null", (value,), Type.BOOLEAN, False)


def negation(condition: Expression) -> Operation:
    """Return `NOT condition`."""
    return Operation("not", (condition,), Type.BOOLEAN, condition.nullable)
