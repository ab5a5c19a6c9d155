"""Bit operators, logarithms and number theory."""

import math
import operator

from argosy.sql.base.errors import SqlError
from argosy.sql.base.floats import NAN
from argosy.sql.base.types import Type
from argosy.sql.base.values import INTEGER_MIN, check_integer
from argosy.sql.functions.signature import Overloads, Signature

INT, REAL = Type.INTEGER, Type.REAL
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


FUNCTIONS: Overloads = {
    "non_finite": [Signature((Type.TEXT,), REAL, _non_finite)],
    "&": [Signature((INT, INT), INT, operator.and_)],
    "|": [Signature((INT, INT), INT, operator.or_)],
    "#": [Signature((INT, INT), INT, operator.xor)],
    "<<": [Signature((INT, INT), INT, _shift_left)],
    ">>": [Signature((INT, INT), INT, lambda value, count: _shift_left(value, -count))],
    "~": [Signature((INT,), INT, operator.invert)],
    "log": [Signature((REAL,), REAL, lambda value: _log(10.0, value)), Signature((REAL, REAL), REAL, _log)],
    "gcd": [Signature((INT, INT), INT, lambda left, right: check_integer(math.gcd(left, right)))],
    "lcm": [Signature((INT, INT), INT, lambda left, right: check_integer(math.lcm(left, right)))],
}
