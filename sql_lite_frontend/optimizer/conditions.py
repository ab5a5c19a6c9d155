"""The recognition and the construction of simple conditions."""

import re
from collections.abc import Iterable
from typing import NamedTuple

from argosy.sql.base.types import Type
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation, split_conjuncts
from argosy.sql.optimizer.visitor import is_bound_by
from argosy.sql.planner import plan

COMMUTED_OPERATORS = {"=": "=", "<": ">", "<=": ">=", ">": "<", ">=": "<="}
LIKE_WILDCARD = re.compile("[%_]")
CHARS_WITHOUT_SUCCESSOR = ("\ud7ff", "\U0010ffff")  # The next code point is not a valid character.
_TOTAL_FUNCTIONS = frozenset(("+", "-", "*", "->", "length", "to_TEXT"))  # They can at most overflow.

KeyPair = tuple[Expression, Expression]  # the operands of an equality on the left and on the right side of a join


class Comparison(NamedTuple):
    """A comparison of an operand that uses fields with a value that is the same for all rows."""

    operand: Expression
    operator: str
    value: Expression


def as_comparison(conjunct: Expression) -> Comparison | None:
    """Return a conjunct as an equality or a bound, or None if it is neither."""
    if not isinstance(conjunct, Operation) or conjunct.name not in COMMUTED_OPERATORS or nodes.is_volatile(conjunct):
        return None
    left, right = conjunct.arguments
    if nodes.referenced_fields(left):
        return None if nodes.referenced_fields(right) else Comparison(left, conjunct.name, right)
    return Comparison(right, COMMUTED_OPERATORS[conjunct.name], left) if nodes.referenced_fields(right) else None


def like_bounds(conjunct: Expression) -> list[Comparison]:
    """Return the bounds that a LIKE prefix implies: `a LIKE 'ab%'` gives `a >= 'ab'` and `a < 'ac'`."""
    if not isinstance(conjunct, Operation) or conjunct.name != "like":
        return []
    operand, pattern, *escape = conjunct.arguments
    if escape or operand.type is not Type.TEXT or not isinstance(pattern, Constant) or not pattern.value:
        return []
    prefix = LIKE_WILDCARD.split(pattern.value, maxsplit=1)[0]
    if not prefix or prefix[-1] in CHARS_WITHOUT_SUCCESSOR:
        return []
    bounds = {">=": prefix, "<": prefix[:-1] + chr(ord(prefix[-1]) + 1)}
    return [Comparison(operand, name, Constant(end, Type.TEXT)) for name, end in bounds.items()]


def fixed_values(condition: Expression | None) -> dict[Expression, Expression]:
    """Map each operand that `condition` makes equal to one value to that value."""
    comparisons = filter(None, map(as_comparison, split_conjuncts(condition)))
    return {each.operand: each.value for each in comparisons if each.operator == "="}


def equality_operands(conjunct: Expression) -> tuple[tuple[Expression, Expression], ...]:
    """Return the operands of an equality in both orders, or an empty tuple for a volatile one or another expression."""
    if not isinstance(conjunct, Operation) or conjunct.name != "=" or nodes.is_volatile(conjunct):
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


def can_reject(operation: Operation) -> bool:
    """Return whether an operation may fail for some rows, as a cast does. Predicates and text functions are trusted."""
    if operation.function is None or operation.name in _TOTAL_FUNCTIONS or not nodes.referenced_fields(operation):
        return False
    if operation.name in ("/", "%"):
        return bool(nodes.referenced_fields(operation.arguments[1]))
    return operation.name.startswith("to_") or operation.type not in (Type.BOOLEAN, Type.TEXT)


def split_movable(conjuncts: Iterable[Expression]) -> tuple[tuple[Expression, ...], tuple[Expression, ...]]:
    """Return the conjuncts that may be evaluated early, and those that must keep their place and their order.

    The latter are the volatile ones, and those that can fail and that an earlier volatile one may guard.
    """
    movable = []
    pinned = []
    is_guarded = False
    for conjunct in conjuncts:
        if nodes.is_volatile(conjunct):
            is_guarded = is_guarded or _tests_row(conjunct)
            pinned.append(conjunct)
        elif is_guarded and any(map(can_reject, plan.operations_in(conjunct))):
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
