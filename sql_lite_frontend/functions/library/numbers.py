"""Bit operators, logarithms and number theory."""

import math
import operator

from argosy.sql.base.errors import SqlError
from argosy.sql.base.floats import NAN
from argosy.sql.base.values import INTEGER_MIN, check_integer
from argosy.sql.functions.registry import in_argosy

BITS = 64
_NON_FINITE = {"nan": NAN, "inf": math.inf, "-inf": -math.inf}


def _shift_left(value: int, count: int) -> int:
    """Shift within 64 bits. As in SQLite, a negative count shifts to the right."""
    if count < 0:
        return value >> min(-count, BITS)
    return ((value << min(count, BITS)) - INTEGER_MIN) % (1 << BITS) + INTEGER_MIN


def _log(base: float, value: float) -> float:
    if value <= 0 or base <= 0 or base == 1:
        raise SqlError("22003", f"log({base!r}, {value!r}) is undefined")
    return math.log2(value) / math.log2(base) if base != 10 else math.log10(value)


def _non_finite(name: str) -> float:
    """Return NaN or an infinity. Dumps use this for the values that PostgreSQL connections can store."""
    if name not in _NON_FINITE:
        raise SqlError("22023", "non_finite takes 'nan', 'inf' or '-inf'")
    return _NON_FINITE[name]


FUNCTIONS = (
    in_argosy("non_finite", "text", "float8", _non_finite),
    in_argosy("&", "int8 int8", "int8", operator.and_),
    in_argosy("|", "int8 int8", "int8", operator.or_),
    in_argosy("#", "int8 int8", "int8", operator.xor),
    in_argosy("<<", "int8 int8", "int8", _shift_left),
    in_argosy(">>", "int8 int8", "int8", lambda value, count: _shift_left(value, -count)),
    in_argosy("~", "int8", "int8", operator.invert),
    in_argosy("log", "float8", "float8", lambda value: _log(10.0, value)),
    in_argosy("log", "float8 float8", "float8", _log),
    in_argosy("gcd", "int8 int8", "int8", lambda left, right: check_integer(math.gcd(left, right))),
    in_argosy("lcm", "int8 int8", "int8", lambda left, right: check_integer(math.lcm(left, right))),
)
