"""Range-checked arithmetic on INTEGER, REAL and NUMERIC. No argument is ever None."""

from collections.abc import Callable
from decimal import ROUND_HALF_UP, Decimal, DecimalException
lazy from math import fmod

from argosy.node.base.decimals import new_context
from argosy.sql.base.datatypes.builtin.dynamic import to_any
from argosy.sql.base.datatypes.registry import CASTS
from argosy.sql.base.errors import SqlError
from argosy.sql.base.native_operators import native
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type
from argosy.sql.base.values import (
    DECIMAL_CONTEXT,
    INTEGER_MIN,
    NUMERIC_DIGITS_MAX,
    SHORT_CONTEXT,
    SHORT_DIGITS,
    WIDE_CONTEXT,
    check_integer,
    check_real,
    normalize_numeric,
    scale_of,
)


@native("+", -INTEGER_MIN)
def add(left: Value, right: Value) -> Value:
    """Add two INTEGERs. Raises 22003 on overflow."""
    return check_integer(left + right)


@native("-", -INTEGER_MIN)
def subtract(left: Value, right: Value) -> Value:
    """Subtract two INTEGERs. Raises 22003 on overflow."""
    return check_integer(left - right)


@native("*", -INTEGER_MIN)
def multiply(left: Value, right: Value) -> Value:
    """Multiply two INTEGERs. Raises 22003 on overflow."""
    return check_integer(left * right)


def divide(left: int, right: int) -> int:
    """Divide two INTEGERs, truncating towards zero."""
    if right == 0:
        raise SqlError("22012", "division by zero", hint="use x / NULLIF(y, 0) to get NULL instead")
    quotient = abs(left) // abs(right)
    return check_integer(quotient if (left < 0) == (right < 0) else -quotient)


@native("%", -INTEGER_MIN)
def remainder(left: int, right: int) -> int:
    """Return the remainder of two INTEGERs, with the sign of `left`."""
    if left >= 0 < right:
        return left % right
    return left - right * divide(left, right) if right != -1 else 0


def _real_operator(operation: Callable[[float, float], float]) -> Callable[[Value, Value], float]:
    def calculate(left: Value, right: Value) -> float:
        try:
            return check_real(operation(float(left), float(right)))
        except ZeroDivisionError:
            raise SqlError("22012", "division by zero", hint="use x / NULLIF(y, 0) to get NULL instead") from None
        except OverflowError:
            return check_real(float("inf"))

    return calculate


def _numeric_operator(operation: Callable[[Value, Value], Decimal]) -> Callable[[Value, Value], Decimal]:
    def calculate(left: Value, right: Value) -> Decimal:
        try:
            return normalize_numeric(operation(left, right))
        except DecimalException:
            raise SqlError("22012", "division by zero", hint="use x / NULLIF(y, 0) to get NULL instead") from None

    return calculate


def decimal_quotient(left: Decimal | int, right: Decimal | int) -> Decimal:
    """Divide to 38 digits, or to the scale of an operand if that gives more. An exact result is not padded."""
    quotient = SHORT_CONTEXT.divide(left, right)
    digits = quotient.adjusted() + 1 + max(scale_of(left), scale_of(right))
    if digits <= SHORT_DIGITS:
        return quotient
    return new_context(min(digits, NUMERIC_DIGITS_MAX), ROUND_HALF_UP).divide(left, right)


def _fmod(left: float, right: float) -> float:
    if right == 0:
        raise ZeroDivisionError
    return fmod(left, right)


ARITHMETIC: dict[str, dict[Type, Callable[[Value, Value], Value]]] = {
    "+": {
        Type.INTEGER: add,
        Type.REAL: _real_operator(lambda a, b: a + b),
        Type.NUMERIC: _numeric_operator(DECIMAL_CONTEXT.add),
    },
    "-": {
        Type.INTEGER: subtract,
        Type.REAL: _real_operator(lambda a, b: a - b),
        Type.NUMERIC: _numeric_operator(DECIMAL_CONTEXT.subtract),
    },
    "*": {
        Type.INTEGER: multiply,
        Type.REAL: _real_operator(lambda a, b: a * b),
        Type.NUMERIC: _numeric_operator(DECIMAL_CONTEXT.multiply),
    },
    "/": {
        Type.INTEGER: divide,
        Type.REAL: _real_operator(lambda a, b: a / b),
        Type.NUMERIC: _numeric_operator(decimal_quotient),
    },
    "%": {
        Type.INTEGER: remainder,
        Type.REAL: _real_operator(_fmod),
        Type.NUMERIC: _numeric_operator(WIDE_CONTEXT.remainder),
    },
}


def calculate_any(name: str, *operands: tuple[int, Value]) -> tuple[int, Value]:
    """Apply an operator to two values of type ANY. The result is an integer if both of them are."""
    left, right = (CASTS[Type.REAL](value) if isinstance(value, str) else value for _, value in operands)
    return to_any(ARITHMETIC[name][Type.INTEGER if type(left) is type(right) is int else Type.REAL](left, right))
