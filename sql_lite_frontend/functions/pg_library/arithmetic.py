"""PostgreSQL's arithmetic on smallint, integer, real and double precision, and its division of NUMERIC.

The rest of bigint and NUMERIC is in sql_lite_frontend/functions/arithmetic.py. No argument is ever None.
"""

import operator
from collections.abc import Callable, Iterator
from decimal import Decimal
from math import inf, isfinite

from argosy.sql.base.errors import SqlError
from argosy.sql.base.floats import NAN, to_single
from argosy.sql.base.native_operators import native
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type
from argosy.sql.base.values import NUMERIC_PLACES_MAX, WIDE_CONTEXT, normalize_numeric, round_to_scale, scale_of
from argosy.sql.functions.arithmetic import ARITHMETIC, divide, remainder

Operator = Callable[[Value, Value], Value]
SIGNIFICANT_DIGITS = 16  # the least that a quotient or an irrational result has


def division_by_zero() -> SqlError:
    """Return the error for a division by zero."""
    return SqlError("22012", "division by zero", hint="use x / NULLIF(y, 0) to get NULL instead")


def _integer_operator(symbol: str, operation: Operator, type_name: str, high: int) -> Operator:
    low = -high

    @native(symbol, high)
    def calculate(left: int, right: int) -> int:
        result: int = operation(left, right)
        if low <= result < high:
            return result
        raise SqlError("22003", f"{type_name} out of range")

    return calculate


def check_float(result: float, *inputs: float) -> float:
    """Return a result in its canonical form. Raises 22003 if it is infinite although the inputs are not."""
    if result != result:
        return NAN
    if result in (inf, -inf) and all(map(isfinite, inputs)):
        raise SqlError("22003", "value out of range: overflow")
    return result


def _float_operator(operation: Operator) -> Operator:
    can_underflow = operation in (operator.mul, operator.truediv)

    def calculate(left: float, right: float) -> float:
        try:
            result: float = operation(left, right)
        except ZeroDivisionError:
            if left is NAN:
                return NAN
            raise division_by_zero() from None
        if result and isfinite(result):
            return result
        if can_underflow and not result and left and right and isfinite(right):
            raise SqlError("22003", "value out of range: underflow")
        return check_float(result, left, right)

    return calculate


def _single_operator(calculate: Operator) -> Operator:
    return lambda left, right: to_single(calculate(left, right))


def leading_group(value: Decimal) -> tuple[int, int]:
    """Return the position and the value of the first digit in base 10,000, in which PostgreSQL stores a NUMERIC."""
    if not value:
        return 0, 0
    weight, (_, digits, _) = value.adjusted() // 4, value.as_tuple()
    count = value.adjusted() - 4 * weight + 1
    return weight, int("".join(map(str, digits[:count])).ljust(count, "0"))


def divide_numeric(left: Decimal, right: Decimal) -> Decimal:
    """Divide to at least 16 significant digits, and to no fewer places than either operand has."""
    if not right:
        raise division_by_zero()
    (left_weight, left_digit), (right_weight, right_digit) = leading_group(left), leading_group(right)
    weight = left_weight - right_weight - (left_digit <= right_digit)
    places = min(max(SIGNIFICANT_DIGITS - 4 * weight, scale_of(left), scale_of(right)), NUMERIC_PLACES_MAX)
    # The first place that is dropped decides the rounding, so the later ones need not be computed.
    truncated = WIDE_CONTEXT.divide_int(WIDE_CONTEXT.scaleb(left, places + 1), right)
    return normalize_numeric(round_to_scale(WIDE_CONTEXT.scaleb(truncated, -places - 1), places))


_PLAIN: dict[str, Operator] = {"+": operator.add, "-": operator.sub, "*": operator.mul}
_DOUBLE = {name: _float_operator(each) for name, each in (_PLAIN | {"/": operator.truediv}).items()}
# The operators of each number type.
OPERATORS: dict[str, dict[str, Operator]] = {
    **{
        kind: {name: _integer_operator(name, each, *limit) for name, each in (_PLAIN | {"/": divide}).items()}
        | {"%": remainder}
        for kind, limit in (("int2", ("smallint", 1 << 15)), ("int4", ("integer", 1 << 31)))
    },
    "int8": {name: each[Type.INTEGER] for name, each in ARITHMETIC.items()},
    "numeric": {name: each[Type.NUMERIC] for name, each in ARITHMETIC.items()} | {"/": divide_numeric},
    "float4": {name: _single_operator(each) for name, each in _DOUBLE.items()},
    "float8": _DOUBLE,
}


def _name_operators() -> Iterator[tuple[str, tuple[Type, Operator]]]:
    """Give a `program_name` to each operator that the other dialect lacks, and yield it with its type."""
    storage = {
        "int2": Type.INTEGER,
        "int4": Type.INTEGER,
        "numeric": Type.NUMERIC,
        "float4": Type.REAL,
        "float8": Type.REAL,
    }
    for kind, sql_type in storage.items():
        for name, function in OPERATORS[kind].items():
            if function is not ARITHMETIC[name][sql_type]:
                vars(function)["program_name"] = f"{kind}:{name}"
                yield f"{kind}:{name}", (sql_type, function)


PROGRAM_OPERATORS = dict(_name_operators())  # for sql_lite_frontend/pushdown/operations.py
