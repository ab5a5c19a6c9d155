"""Arithmetic, functions and casts for `Type.EXACT_REAL`, the type of decimal literals.

A value is a `Decimal` with the digits of a NUMERIC. It differs from a NUMERIC in two ways, because it stands in
for a REAL: a result that is too small becomes zero instead of an error, and it is converted to text as a REAL is.
Values are normalized only when they are cast, which keeps a sum or a product to one call into the `decimal` module.
"""

from collections.abc import Callable
from decimal import (
    ROUND_CEILING,
    ROUND_DOWN,
    ROUND_FLOOR,
    ROUND_HALF_UP,
    Decimal,
    DecimalException,
    Overflow,
)
from functools import partial
from math import isinf

from argosy.node.base.decimals import new_context
from argosy.sql.base.datatypes import registry
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type
from argosy.sql.base.values import (
    NUMERIC_DIGITS_MAX,
    NUMERIC_PLACES_MAX,
    SHORT_CONTEXT,
    SHORT_DIGITS,
    WIDE_CONTEXT,
    check_real,
    normalize_numeric,
)
from argosy.sql.functions import scalar
from argosy.sql.functions.arithmetic import decimal_quotient
from argosy.sql.functions.registry import in_argosy

# The exponent limits keep every value, including a subnormal one, within the range of NUMERIC.
EXACT_CONTEXT = new_context(NUMERIC_DIGITS_MAX, ROUND_HALF_UP, exponent_max=NUMERIC_PLACES_MAX)
EXACT_CONTEXT.Emin = NUMERIC_DIGITS_MAX - 1 - NUMERIC_PLACES_MAX


def from_literal(text: str) -> Decimal:
    """Return the value of a decimal literal. Raises 22003 if it is too large for REAL."""
    if isinf(float(text)):
        hint = "REAL has no infinity, which SQLite writes as 1e999; use NULL or a finite number"
        raise SqlError("22003", f"value is out of range for REAL: {text[:40]}", hint=hint)
    return normalize_numeric(EXACT_CONTEXT.plus(Decimal(text)))


def from_number(value: int | float) -> Decimal:
    """Convert an integer exactly, and a float to the shortest decimal that denotes it."""
    return Decimal(repr(value) if isinstance(value, float) else value)


def to_real(value: Decimal) -> float:
    """Return the nearest float; zero has no sign. Raises 22003 if the value is too large."""
    return check_real(float(value) + 0.0)


CASTS: dict[Type, Callable[[Value], Value]] = {
    **registry.CASTS,
    Type.NUMERIC: normalize_numeric,
    Type.REAL: to_real,
    Type.TEXT: lambda value: repr(to_real(value)),
}


def _checked_operator(operation: Callable[[Value, Value], Decimal]) -> Callable[[Value, Value], Decimal]:
    def calculate(left: Value, right: Value) -> Decimal:
        try:
            return operation(left, right)
        except Overflow:
            raise SqlError("22003", "value is out of range for REAL") from None
        except DecimalException:
            raise SqlError("22012", "division by zero", hint="use x / NULLIF(y, 0) to get NULL instead") from None

    return calculate


ARITHMETIC = {
    "+": _checked_operator(EXACT_CONTEXT.add),
    "-": _checked_operator(EXACT_CONTEXT.subtract),
    "*": _checked_operator(EXACT_CONTEXT.multiply),
    "/": _checked_operator(lambda left, right: EXACT_CONTEXT.plus(decimal_quotient(left, right))),
    "%": _checked_operator(WIDE_CONTEXT.remainder),
}


def _real_function(compute: Callable[..., float], *arguments: Decimal) -> Decimal:
    """Compute a function with floats, which also raises its errors for arguments outside of its domain."""
    return from_number(compute(*map(to_real, arguments)))


def _power(base: Decimal, exponent: Decimal) -> Decimal:
    """Raise to a power: in decimal for a whole exponent, and with the precision of REAL for any other."""
    if base and exponent == exponent.to_integral_value():
        power = _decimal_power(base, exponent)
        return SHORT_CONTEXT.plus(power) if exponent < 0 and power.adjusted() < SHORT_DIGITS else power
    return _real_function(scalar.power, base, exponent)


_decimal_power = _checked_operator(EXACT_CONTEXT.power)


def _sqrt(value: Decimal) -> Decimal:
    return SHORT_CONTEXT.sqrt(value) if value > 0 else _real_function(scalar.sqrt, value)


_ROUNDINGS = {"floor": ROUND_FLOOR, "ceil ceiling": ROUND_CEILING, "trunc": ROUND_DOWN}
FUNCTIONS = (
    in_argosy("abs", "exact", "exact", Decimal.copy_abs, pushdown=True),
    in_argosy("sign", "exact", "int8", scalar.sign, pushdown=True),
    in_argosy("round", "exact int8?", "exact", scalar.round_half_away, pushdown=True),
    in_argosy("sqrt", "exact", "exact", _sqrt, pushdown=True),
    in_argosy("power pow", "exact exact", "exact", _power),
    *(
        in_argosy(names, "exact", "exact", partial(Decimal.to_integral_value, rounding=rounding), pushdown=True)
        for names, rounding in _ROUNDINGS.items()
    ),
)
