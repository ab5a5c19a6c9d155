"""The expressions that show or drop the guard digits of NUMERIC (sql_lite_frontend/base/guard_digits.py)."""

from dataclasses import replace
from decimal import Decimal
from functools import partial

from argosy.sql.base.datatypes.builtin.fractions import Numeric, precision_of
from argosy.sql.base.datatypes.builtin.records import RECORD
from argosy.sql.base.datatypes.user_types import base_type
from argosy.sql.base.guard_digits import (
    error_of,
    round_precisely,
    scale_of,
    sure_digits,
    with_error,
    without_guard_digits,
)
from argosy.sql.base.types import Type
from argosy.sql.base.values import needs_guard_digits, normalize_numeric
from argosy.sql.expression.nodes import (
    Expression,
    Field,
    Operation,
    referenced_fields,
    substitute,
    wide_scale,
)
from argosy.sql.functions.exact import WITH_GUARD_DIGITS
from argosy.sql.storage.catalog import Table

# The results of these operations have about as many places as their operands, and are rounded.
_DIVIDING = ("/", "^", "exp", "ln", "log", "log10", "pow", "power", "sqrt")


def with_all_places(call: Expression) -> Expression:
    """Let a quotient or an irrational result from wide columns show the places that an assignment would store."""
    if type(call) is Operation and call.name in _DIVIDING and (compute := call.function) and wide_scale(call):
        return replace(call, name=f"wide {call.name}", function=lambda *values: _shown_precisely(compute(*values)))
    return call


def _shown_precisely(value: Decimal) -> Decimal:
    return with_error(normalize_numeric(sure_digits(value)), error_of(value))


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
    either = check
    for scale in sorted({scale for each in referenced_fields(check) if (scale := _guarded_scale(each)) is not None}):
        if (precise := substitute(check, partial(_with_places, scale))) is not check:
            either = Operation("or", (either, precise), Type.BOOLEAN, check.nullable)
    return either


def _with_places(scale: int, part: Expression) -> Expression | None:
    def show(value: Decimal) -> Decimal:
        """Round an endless fraction as its column does, if the column would take its 38 digits unchanged."""
        is_rounded = error_of(value) and scale_of(value) <= scale
        return round_precisely(sure_digits(value), scale) if is_rounded else sure_digits(value)

    if not isinstance(part, Operation) or part.type is not Type.NUMERIC:
        return None
    return Operation(f"places_{scale}", (over_stored_row(part),), part.type, part.nullable, show)


def _guarded_scale(column: Field) -> int | None:
    kind = column.precision
    if isinstance(kind, Numeric):
        return kind.scale if needs_guard_digits(kind.digits, kind.scale) else None
    return column.wide_scale or None


def can_store_guard_digits(table: Table) -> bool:
    """Return whether a table has a column whose last places depend on guard digits, as a field's may."""
    if any((each.type.element or each.type) is RECORD for each in table.columns):
        return True
    numbers = [each for each in table.columns if (each.type.element or each.type) is Type.NUMERIC]
    kinds = [precision_of(base_type(each)) for each in numbers]
    return any(needs_guard_digits(kind.digits, kind.scale) for kind in kinds if kind)


def with_guard_digits(call: Expression) -> Expression:
    """Let an operation on decimal literals compute guard digits. It shows the same value."""
    if type(call) is not Operation:
        return call
    if call.exact is not None:
        return replace(call, exact=with_guard_digits(call.exact))
    if call.type is Type.EXACT_REAL and call.function in WITH_GUARD_DIGITS:
        return replace(call, function=WITH_GUARD_DIGITS[call.function])
    return call
