"""NaN and single precision, which only PostgreSQL's dialect creates but both dialects can read."""

import struct
from math import inf

from argosy.sql.base.errors import SqlError

_SINGLE = struct.Struct("<f")


class NotANumber(float):
    """The class of `NAN`, which equals itself and is greater than all other numbers, as in PostgreSQL.

    Python prefers the comparison methods of a subclass, so sorting, grouping and generated code need no special case.
    A plain NaN must therefore never enter a row: write `value if value == value else NAN`.
    """

    __slots__ = ()

    def __eq__(self, other: object) -> bool:
        return other is self

    def __ne__(self, other: object) -> bool:
        return other is not self

    def __lt__(self, other: float) -> bool:
        return False

    def __le__(self, other: float) -> bool:
        return other is self

    def __gt__(self, other: float) -> bool:
        return other is not self

    def __ge__(self, other: float) -> bool:
        return True

    def __hash__(self) -> int:
        return 0


NAN = NotANumber("nan")


def canonical_float(value: float) -> float:
    """Return `value`, or `NAN` for any NaN."""
    return value if value == value else NAN


def to_single(value: float) -> float:
    """Round to the nearest single-precision number. Raises 22003 on overflow or underflow."""
    if not -inf < value < inf:
        return canonical_float(value)
    try:
        result: float = _SINGLE.unpack(_SINGLE.pack(value))[0]
    except OverflowError:
        raise SqlError("22003", "value out of range: overflow") from None
    if value and not result:
        raise SqlError("22003", "value out of range: underflow")
    return result
