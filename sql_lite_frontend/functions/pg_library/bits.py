"""The operators of `bit`, whose values are texts of 0 and 1."""

import operator
from collections.abc import Callable
from functools import partial

from argosy.node.protocol.versions import PLANES_VERSION
from argosy.sql.base.datatypes.builtin.bits import Bit
from argosy.sql.base.errors import SqlError
from argosy.sql.functions.registry import in_postgres

_INVERTED = str.maketrans("01", "10")
_operator = partial(in_postgres, since=PLANES_VERSION)


def _combine(function: Callable[[int, int], int], left: str, right: str) -> str:
    if len(left) != len(right):
        raise SqlError("22026", "cannot combine bit strings of different lengths")
    return f"{function(int(left, 2), int(right, 2)):0{len(left)}b}" if left else ""


def _shift_left(bits: str, count: int) -> str:
    """Shift within the length of `bits`. A negative count shifts to the right."""
    return bits[count:].ljust(len(bits), "0") if count >= 0 else bits[:count].rjust(len(bits), "0")


FUNCTIONS = (
    _operator("&", "bit bit", "bit", partial(_combine, operator.and_)),
    _operator("|", "bit bit", "bit", partial(_combine, operator.or_)),
    _operator("#", "bit bit", "bit", partial(_combine, operator.xor)),
    _operator("~", "bit", "bit", lambda bits: bits.translate(_INVERTED)),
    _operator("<<", "bit int4", "bit", _shift_left),
    _operator(">>", "bit int4", "bit", lambda bits, count: _shift_left(bits, -count)),
    _operator("||", "bit bit", "bit", lambda left, right: Bit().read(left + right)),
)
