"""The choice among the overloads of a function or an operator, and the conversion of its arguments."""

from collections.abc import Sequence

from argosy.sql.base.datatypes.registry import TEXT_FORM_TYPES
from argosy.sql.base.types import JSON_TYPES, NUMBER_TYPES, Type
from argosy.sql.expression.nodes import Constant, Expression, Operation
from argosy.sql.functions.registry import Overload
from argosy.sql.planner.binding.coercion import adapt_literal, can_read, cast, is_text_literal

# The types that a value converts to as an argument, at the cost of their position. Widening a number is free.
_WIDENINGS = {
    Type.INTEGER: (Type.EXACT_REAL, Type.NUMERIC, Type.REAL),
    Type.EXACT_REAL: (Type.REAL,),
    Type.NUMERIC: (Type.REAL,),
}
_CONVERSIONS = {
    Type.DATE: (Type.TIMESTAMP, Type.TIMESTAMPTZ),
    Type.TIMESTAMP: (Type.TIMESTAMPTZ,),
    Type.TIMESTAMPTZ: (Type.TIMESTAMP,),
    Type.JSON: (Type.JSONB, Type.TEXT),
    Type.JSONB: (Type.JSON,),
    Type.TEXT: JSON_TYPES,
    Type.ANY: (Type.TEXT, Type.REAL, Type.JSON, Type.JSONB, Type.TIMESTAMP, Type.INTEGER),
}
# The types that a text literal or parameter stands for, in order of preference.
_TEXT_PREFERENCE = tuple(dict.fromkeys((Type.INTERVAL, Type.TIMESTAMP, Type.TIMESTAMPTZ, *TEXT_FORM_TYPES)))
_UNREADABLE_COST = 100  # A literal that no overload can read still gets one, whose cast then reports the format.


def _cost(argument: Expression, expected: Type) -> int | None:
    """Return how reluctant the conversion of an argument is, or None if there is none."""
    actual = argument.type
    if actual in (expected, Type.NULL) or expected in _WIDENINGS.get(actual, ()):
        return 0
    if is_text_literal(argument) and expected in TEXT_FORM_TYPES:
        is_unreadable = isinstance(argument, Constant) and not can_read(argument.value, expected)
        return 1 + _TEXT_PREFERENCE.index(expected) + _UNREADABLE_COST * is_unreadable
    if actual is Type.TEXT and expected in (*NUMBER_TYPES, Type.BOOLEAN, Type.BLOB):
        return None if adapt_literal(argument, expected) is None else 1 + len(_TEXT_PREFERENCE)
    conversions = _CONVERSIONS.get(actual, ())
    return 1 + conversions.index(expected) if expected in conversions else None


def bind_overload(
    name: str, overloads: Sequence[Overload], args: Sequence[Expression], location: int
) -> Operation | None:
    """Bind a call of the first overload whose arguments need the least conversion. Returns None if none fits."""
    best: tuple[int, Overload, tuple[Type, ...]] | None = None
    for overload in overloads:
        if (types := overload.expected(overload.argument_types, len(args))) is None:
            continue
        costs = [each for each in map(_cost, args, types) if each is not None]
        if len(costs) == len(args) and (best is None or sum(costs) < best[0]):
            best = sum(costs), overload, types
            if not best[0]:
                break
    if best is None:
        return None
    _, overload, types = best
    arguments = tuple(
        each if each.type is Type.NULL else cast(adapt_literal(each, expected) or each, expected, location)
        for each, expected in zip(args, types, strict=True)
    )
    function = overload.function
    nullable = function.nullable or any(each.nullable for each in arguments)
    return Operation(name, arguments, overload.return_type, nullable, function.compute, strict=function.strict)
