"""The stored expressions whose results can differ in a release that rounds each decimal result to 38 digits."""

from collections.abc import Sequence
from decimal import Decimal
from math import inf
from typing import NamedTuple

from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.builtin.fractions import Numeric
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type
from argosy.sql.base.values import INTEGER_MAX, SHORT_DIGITS, scale_of
from argosy.sql.expression.compiler import COMPARISON_OPS
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation, walk
from argosy.sql.storage.wide_numerics import is_wide
lazy from argosy.sql.functions.json_path.functions import has_arithmetic

_CHOICES = ("abs", "case", "coalesce", "greatest", "least", "nullif")  # They return the digits of an argument.
_COMPARISONS = (*COMPARISON_OPS, "distinct_from", "in", "is_null")  # They ignore zeros at the end.


class _Size(NamedTuple):
    """Bounds on the digits of a number before and after its point, and whether its calculation can exceed 38."""

    whole: float
    scale: float
    is_long: bool = False


_TIME_FIELD = _Size(whole=16, scale=6)  # The largest is the epoch of an interval.


def _is_decimal(value: Expression) -> bool:
    return (value.type.element or value.type) in (Type.NUMERIC, Type.EXACT_REAL)


def _is_wide_column(value: Expression) -> bool:
    """Return whether an expression is a column that such a release reads without the zeros after 38 digits."""
    return isinstance(value, Field) and is_wide(value.precision or value.declared)


def may_be_long(roots: Sequence[Expression]) -> bool:
    """Return whether the types of the columns allow a literal, stored or computed decimal of over 38 digits."""
    parts = [each for root in roots for each in walk(root)]
    calls = (each for each in parts if isinstance(each, Operation) and each.name not in _COMPARISONS)
    operands = (each for call in calls for each in call.arguments)
    if any(map(_is_wide_column, (*roots, *operands))):
        return True
    return any(_size(each).is_long if _is_decimal(each) else _computes_in_path(each) for each in parts)


def _computes_in_path(call: Expression) -> bool:
    """Return whether an expression applies a JSON path that may have arithmetic."""
    if not isinstance(call, Operation) or not call.name.startswith(("jsonb_path_", "@?", "@@")):
        return False
    if call.arguments[0].type is not Type.JSONB:  # `@@` also searches texts.
        return False
    path = call.arguments[1]
    return not isinstance(path, Constant) or has_arithmetic(path.value or "")


def _size(value: Expression) -> _Size:
    if isinstance(value, Constant):
        if isinstance(value.value, (Decimal, int)):
            return _Size(max(Decimal(value.value).adjusted() + 1, 0), scale_of(value.value), _is_long(value.value))
        return _Size(0, 0) if value.value is None else _Size(inf, inf, _is_long(value.value))
    if value.type in (Type.INTEGER, Type.BOOLEAN):
        return _Size(len(str(INTEGER_MAX)), 0)
    if isinstance(value, Field) and isinstance(kind := value.precision, Numeric):
        return _Size(kind.digits - kind.scale, kind.scale)
    return _result_size(value) if isinstance(value, Operation) and _is_decimal(value) else _Size(inf, inf)


def _result_size(call: Operation) -> _Size:
    sizes = list(map(_size, call.arguments))
    whole = max((each.whole for each in sizes), default=inf)
    scale = max((each.scale for each in sizes), default=inf)
    name, *modifiers = call.name.lower().split("_")
    if name in _CHOICES:
        return _Size(whole, scale)
    if name == "extract" and isinstance(unit := call.arguments[0], Constant) and str(unit.value).lower() != "julian":
        return _TIME_FIELD
    if name == "/":  # Every release rounds a quotient alike if 38 digits include the places of its operands.
        whole = sizes[0].whole + sizes[1].scale + 1
        return _Size(whole, inf, whole + scale > SHORT_DIGITS)
    if name in ("+", "-"):
        whole += 1
    elif name == "*":
        whole = sum(each.whole for each in sizes)
        scale = sum(each.scale for each in sizes)
    elif name in ("round", "trunc", "floor", "ceil", "ceiling", "fit"):
        whole = sizes[0].whole + 1
        scale = int(modifiers[-1]) if modifiers else _places(call)
    elif name not in ("to", "neg", "%"):
        whole = scale = inf
    return _Size(whole, scale, whole + scale > SHORT_DIGITS)


def _places(rounding: Operation) -> float:
    if len(rounding.arguments) == 1:
        return 0
    places = rounding.arguments[-1]
    return max(int(places.value or 0), 0) if isinstance(places, Constant) else inf


def _is_long(value: Value) -> bool:
    if isinstance(value, (Array, tuple)):
        return any(map(_is_long, value.items if isinstance(value, Array) else value))
    return isinstance(value, Decimal) and len(value.as_tuple().digits) > SHORT_DIGITS
