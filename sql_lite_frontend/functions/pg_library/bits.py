"""The operators of `bit`, whose values are texts of 0 and 1."""

import operator
from collections.abc import Callable
from functools import partial

from argosy.sql.base.datatypes.builtin.bits import Bit
from argosy.sql.base.errors import SqlError
from argosy.sql.functions.registry import in_postgres

_INVERTED = str.maketrans("01", "10")


def _combine(function: Callable[[int, int], int], left: str, right: str) -> str:
    if len(left) != len(right):
        raise SqlError("22026", "cannot combine bit strings of different lengths")
    return f"{function(int(left, 2), int(right, 2)):0{len(left)}b}" if left else ""


def _shift_left(bits: str, count: int) -> str:
    """Shift within the length of `bits`. A negative count shifts to the right."""
    return bits[count:].ljust(len(bits), "0") if count >= 0 else bits[:count].rjust(len(bits), "0")


FUNCTIONS = (
    in_postgres("&", "bit bit", "bit", partial(_combine, operator.and_)),
    in_postgres("|", "bit bit", "bit", partial(_combine, operator.or_)),
    in_postgres("#", "bit bit", "bit", partial(_combine, operator.xor)),
    in_postgres("~", "bit", "bit", lambda bits: bits.translate(_INVERTED)),
    in_postgres("<<", "bit int4", "bit", _shift_left),
    in_postgres(">>", "bit int4", "bit", lambda bits, count: _shift_left(bits, -count)),
    in_postgres("||", "bit bit", "bit", lambda left, right: Bit().read(left + right)),
)
