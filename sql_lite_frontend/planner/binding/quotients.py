"""Quotients of NUMERIC, and other computed numbers, in columns with more places than 38 digits may leave.

The value 100000000 in a column of NUMERIC(65, 30) has only 29 places, and PostgreSQL's division takes the places of its
result from its operands. The operator itself cannot change, because indexes hold its results and ranges evaluate it.
"""

from collections.abc import Callable
from dataclasses import replace
from decimal import Decimal
from functools import partial

from argosy.sql.base.types import Type
from argosy.sql.base.values import (
    DECIMAL_CONTEXT,
    EXACT_PLACES,
    NUMERIC_DIGITS_MAX,
    normalize_numeric,
    too_many_digits,
)
from argosy.sql.expression.nodes import Expression, Operation, is_literal, wide_scale
from argosy.sql.functions.arithmetic import rounded_quotient, scale_of

SPARE_DIGITS = 6  # A number whose 38 digits end in this many zeros counts as exact.
_SCALED = ("/", "^", "exp", "ln", "log", "log10", "pow", "power", "sqrt")  # as many places as their operands
Compute = Callable[..., Decimal]


def with_wide_scale(value: Expression) -> Expression:
    """Give a division or an irrational function the places of the wide columns that its operands come from."""
    if isinstance(value, Operation) and value.name in _SCALED and value.function and (scale := wide_scale(value)):
        function = partial(_with_padding, scale, value.function)
        return replace(value, name=f"wide {value.name}", function=function, variant=(scale, value.function))
    return value


def for_scale(value: Expression, scale: int) -> Expression:
    """Prepare a NUMERIC for the rounding to `scale` places. It then raises 22003 if some of those may be unknown."""
    if scale < EXACT_PLACES or value.type is not Type.NUMERIC or is_literal(value) or getattr(value, "precision", None):
        return value
    value = with_wide_scale(value)
    if isinstance(value, Operation) and value.name in ("/", "wide /") and value.function:
        divide = partial(_divide_to_scale, scale, value.function)
        return replace(value, name=f"divide_{scale}", function=divide, variant=(value.variant or value.function))
    return Operation(f"places_{scale}", (value,), value.type, value.nullable, partial(_require_places, scale))


def _is_full(value: Decimal) -> bool:
    return len(value.as_tuple().digits) >= NUMERIC_DIGITS_MAX


def _with_padding(scale: int, compute: Compute, *operands: Decimal | int) -> Decimal:
    """Compute with the zeros that the limit of 38 digits may have cut from the operands."""

    def padded(value: Decimal) -> Decimal:
        is_cut = scale_of(value) < scale and (_is_full(value) or scale_of(value) >= EXACT_PLACES)
        return Decimal(f"{value:.{scale}f}") if is_cut else value

    return compute(*(padded(Decimal(each)) for each in operands))


def _divide_to_scale(scale: int, divide: Compute, *operands: Decimal | int) -> Decimal:
    """Divide again if the limit of 38 digits has touched the quotient, which must not be rounded twice."""
    left, right = map(Decimal, operands)
    quotient = divide(left, right)
    if not (_is_full(quotient) or (scale_of(quotient) < scale and (_is_full(left) or _is_full(right)))):
        return quotient
    wanted = rounded_quotient(left, right, scale)
    if (quotient := normalize_numeric(wanted)) != wanted:
        raise too_many_digits(wanted)
    return quotient


def _require_places(scale: int, value: Decimal) -> Decimal:
    """Refuse a number that lacks places and has nearly 38 digits, because rounding can leave zeros at its end."""
    if _is_full(value) and scale_of(value) < scale:
        stripped = value.normalize(DECIMAL_CONTEXT)
        if scale_of(stripped) > max(scale_of(value) - SPARE_DIGITS, EXACT_PLACES):
            raise too_many_digits(value)
    return value
