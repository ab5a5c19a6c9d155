"""The expressions that show or drop the guard digits of NUMERIC (sql_lite_frontend/base/guard_digits.py)."""

from dataclasses import replace

from argosy.sql.base.datatypes.builtin.fractions import Numeric, precision_of
from argosy.sql.base.datatypes.builtin.records import RECORD
from argosy.sql.base.datatypes.user_types import base_type
from argosy.sql.base.guard_digits import sure_digits, without_guard_digits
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


def can_store_guard_digits(table: Table) -> bool:
    """Return whether a table has a column whose last places depend on guard digits."""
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
