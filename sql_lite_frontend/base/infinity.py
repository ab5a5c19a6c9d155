"""`infinity` and `-infinity`, which are values of DATE, TIMESTAMP and TIMESTAMPTZ alike.

They are no `datetime`, so that code which does not know them fails, and never computes with a substitute.
"""

from datetime import timedelta
from functools import total_ordering
from typing import NoReturn, Self

from argosy.node.base.dates import date, datetime, hide_date_classes
from argosy.sql.base.errors import SqlError

__dir__ = hide_date_classes(globals())


@total_ordering
class Infinity:
    """A time after or before all others. It has those methods of `datetime` that leave it as it is."""

    __slots__ = ("is_future",)
    tzinfo = None

    def __init__(self, is_future: bool) -> None:
        self.is_future = is_future

    def __repr__(self) -> str:
        return "infinity" if self.is_future else "-infinity"

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Infinity) and other.is_future == self.is_future

    def __hash__(self) -> int:
        return self.is_future

    def __lt__(self, other: "date | Infinity") -> bool:
        return not self.is_future and self != other

    def __add__(self, other: timedelta) -> Self:
        return self

    def __sub__(self, other: object) -> Self:
        return self if isinstance(other, timedelta) else self.__rsub__(other)

    def __rsub__(self, other: object) -> NoReturn:
        raise self._unsupported()

    def __getattr__(self, name: str) -> NoReturn:
        raise self._unsupported() if name[0] != "_" and hasattr(datetime, name) else AttributeError(name)

    def _unsupported(self) -> SqlError:
        return SqlError("0A000", f"this operation is not supported for the time {self}", hint="compare with it first")

    def _unchanged(self, *_: object, **__: object) -> Self:
        return self

    astimezone = replace = date = _unchanged

    def utcoffset(self) -> None:
        """Return None, like a time without a zone."""

    def isoformat(self, *_: str) -> str:
        """Return the text format."""
        return repr(self)

    def number(self, bits: int) -> int:
        """Return the greatest or the least integer of that many bits, which stands for this value in binary formats."""
        return (1 << bits - 1) - 1 if self.is_future else -(1 << bits - 1)


FUTURE, PAST = Infinity(True), Infinity(False)
INFINITIES = {"infinity": FUTURE, "+infinity": FUTURE, "-infinity": PAST}  # by their text
INFINITE_DAYS = {each.number(32): each for each in (FUTURE, PAST)}
INFINITE_MICROS = {each.number(64): each for each in (FUTURE, PAST)}
