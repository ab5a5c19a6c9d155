"""The expressions that show or drop the guard digits of NUMERIC (sql_lite_frontend/base/guard_digits.py)."""

from dataclasses import replace
from decimal import Decimal

from argosy.sql.base.datatypes.builtin.fractions import Numeric
from argosy.sql.base.datatypes.builtin.records import RECORD
from argosy.sql.base.guard_digits import scale_of, sure_digits, without_guard_digits
from argosy.sql.base.types import Type
from argosy.sql.base.values import NUMERIC_DIGITS_MAX, needs_guard_digits, normalize_numeric, too_many_digits
from argosy.sql.expression.nodes import (
    Constant,
    Expression,
    Field,
    Operation,
    referenced_fields,
    substitute,
    wide_scale,
)
from argosy.sql.functions.arithmetic import ARITHMETIC

# The results of these operations have about as many places as their operands, and are rounded.
_DIVIDING = ("/", "^", "exp", "ln", "log", "log10", "pow", "power", "sqrt")
_PADDING_ZEROS = 9  # A number that ends in so many zeros is taken as exact. A cut quotient often ends in one or two.


def with_all_places(call: Expression) -> Expression:
    """Let a quotient or an irrational result from wide columns show the places that an assignment would store."""
    if type(call) is Operation and call.name in _DIVIDING and (compute := call.function) and wide_scale(call):
        return replace(
            call, name=f"wide {call.name}", function=lambda *values: normalize_numeric(sure_digits(compute(*values)))
        )
    return call


def over_stored_row(value: Expression) -> Expression:
    """Drop the guard digits of columns that have just been assigned, so that the stored row decides the result."""

    def as_stored(part: Expression) -> Expression | None:
        if (
            not isinstance(part, Field)
            or part.wide_scale
            or (part.type.element or part.type) not in (Type.NUMERIC, RECORD)
        ):
            return None
        return Operation("stored", (part,), part.type, part.nullable, without_guard_digits, declared=part.declared)

    return substitute(value, as_stored)


def in_either_precision(check: Expression) -> Expression:
    """Let a CHECK such as `q = n / 3` accept what an assignment stores, and also what releases up to 0.5.0 stored."""

    def show(part: Expression) -> Expression | None:
        if not isinstance(part, Operation) or part.type is not Type.NUMERIC:
            return None
        return Operation("all_places", (over_stored_row(part),), part.type, part.nullable, sure_digits)

    if not any(map(_has_many_places, referenced_fields(check))) or (precise := substitute(check, show)) is check:
        return check
    return Operation("or", (check, precise), Type.BOOLEAN, check.nullable)


def _has_many_places(column: Field) -> bool:
    kind = column.precision
    return needs_guard_digits(kind.digits, kind.scale) if isinstance(kind, Numeric) else column.wide_scale > 0


def with_guard_digits(value: Expression, scale: int) -> Expression:
    """Compute the arithmetic of decimal literals like that of NUMERIC, for a wide column with `scale` places."""
    if value.type is not Type.EXACT_REAL or isinstance(value, Constant):
        return value
    if type(value) is not Operation or value.name not in ARITHMETIC:
        return _requiring_places(value, scale)
    arguments = tuple([with_guard_digits(each, scale) for each in value.arguments])
    return replace(value, name=f"wide {value.name}", arguments=arguments, function=ARITHMETIC[value.name][Type.NUMERIC])


def _requiring_places(value: Expression, scale: int) -> Expression:
    """Raise 22003 if a calculation in EXACT_REAL, which has no guard digits, has been cut before `scale` places."""

    def check(number: Decimal) -> Decimal:
        digits = number.as_tuple().digits
        if scale_of(number) < scale and len(digits) == NUMERIC_DIGITS_MAX and any(digits[-_PADDING_ZEROS:]):
            raise too_many_digits(number)
        return number

    return Operation(f"places_{scale}", (value,), value.type, value.nullable, check)
