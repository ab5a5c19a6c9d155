"""Aggregates by name: what they make of a group's values, and of which type that is.

Owns what each does with values, none of which is NULL. Does not own groups (sql_lite_frontend/groups.py).
Read next: sql_lite_frontend/groups.py.
"""

import math
from collections.abc import Callable
from decimal import Decimal
from functools import reduce
from typing import Any

from sql_lite_frontend.errors import SqlError
from sql_lite_frontend.functions import limited
from sql_lite_frontend.types import NUMBERS, Type
from sql_lite_frontend.values import CONTEXT, ZERO, integer, numeric, real


class Count:
    """COUNT of values that are not NULL, or of rows."""

    def __init__(self) -> None:
        self.total: Any = 0

    def take(self, values: list[Any]) -> None:
        """More values, none of them NULL."""
        self.total += len(values)

    def result(self) -> Any:
        """The value of the aggregate."""
        return self.total


class Sum(Count):
    """SUM: NULL of no values. REAL values of a batch are added exactly and rounded once."""

    def __init__(self) -> None:
        self.total = None

    def take(self, values: list[Any]) -> None:
        """More values, none of them NULL. Raises 22003."""
        if not values:
            return
        if type(values[0]) is float:
            try:
                self.total = math.fsum((self.total or 0.0, *values))
            except OverflowError:
                raise SqlError("22003", "the sum is too large for REAL") from None
        elif type(values[0]) is int:
            self.total = sum(values, self.total or 0)
        else:
            self.total = numeric(reduce(CONTEXT.add, values, ZERO if self.total is None else self.total))

    def result(self) -> Any:
        """The value of the aggregate. Raises 22003."""
        if self.total is None or type(self.total) is Decimal:
            return self.total
        return integer(self.total) if type(self.total) is int else real(self.total)


class Average(Sum):
    """AVG: of INTEGER and REAL it is REAL."""

    def __init__(self) -> None:
        super().__init__()
        self._count = 0

    def take(self, values: list[Any]) -> None:
        """More values, none of them NULL."""
        self._count += len(values)
        super().take(values)

    def result(self) -> Any:
        """The value of the aggregate."""
        if self.total is None:
            return None
        if type(self.total) is Decimal:
            return numeric(CONTEXT.divide(self.total, self._count))
        return self.total / self._count


class Least(Count):
    """MIN."""

    def __init__(self) -> None:
        self.total = None

    def take(self, values: list[Any]) -> None:
        """More values, none of them NULL."""
        if values:
            found = min(values)
            self.total = found if self.total is None else min(self.total, found)


class Greatest(Least):
    """MAX."""

    def take(self, values: list[Any]) -> None:
        """More values, none of them NULL."""
        if values:
            found = max(values)
            self.total = found if self.total is None else max(self.total, found)


class Distinct:
    """Any other aggregate, of each value once."""

    def __init__(self, inner: Count) -> None:
        self._inner = inner
        self.seen: dict[Any, None] = {}

    def take(self, values: list[Any]) -> None:
        """More values, none of them NULL."""
        seen = self.seen
        fresh = [value for value in dict.fromkeys(values) if value not in seen]
        seen.update(dict.fromkeys(fresh))
        self._inner.take(fresh)

    def result(self) -> Any:
        """The value of the aggregate."""
        return self._inner.result()


class Joined(Count):
    """GROUP_CONCAT: texts one behind another, in the order in which they come."""

    def __init__(self, separator: str) -> None:
        self.total = None
        self._separator = separator

    def take(self, values: list[Any]) -> None:
        """More values, none of them NULL."""
        if values:
            some = self._separator.join(values)
            self.total = limited(some if self.total is None else self.total + self._separator + some)


class Spread(Count):
    """VARIANCE, and with `root` STDDEV, of a sample or of all there is (`whole`), by Welford's sums."""

    def __init__(self, whole: bool, root: bool) -> None:
        super().__init__()
        self._whole, self._root = whole, root
        self._mean = self._squares = 0.0

    def take(self, values: list[Any]) -> None:
        """More values, none of them NULL."""
        for value in map(float, values):
            self.total += 1
            away = value - self._mean
            self._mean += away / self.total
            self._squares += away * (value - self._mean)

    def result(self) -> Any:
        """The value of the aggregate; NULL of too few values."""
        count = self.total if self._whole else self.total - 1
        if count < 1:
            return None
        found = real(self._squares / count)
        return math.sqrt(found) if self._root else found


AGGREGATES: dict[str, Callable[..., Count]] = {
    "count": Count,
    "sum": Sum,
    "avg": Average,
    "min": Least,
    "max": Greatest,
    "bool_and": Least,
    "bool_or": Greatest,
    "group_concat": Joined,
    "string_agg": Joined,
    "stddev": lambda: Spread(False, True),
    "stddev_pop": lambda: Spread(True, True),
    "variance": lambda: Spread(False, False),
    "var_pop": lambda: Spread(True, False),
}
JOINING = ("group_concat", "string_agg")  # they take a separator


def aggregate_type(name: str, argument: Type) -> Type | None:
    """The type of an aggregate of such values; None if there is no such aggregate."""
    if name == "count":
        return Type.INTEGER
    if name in ("min", "max"):
        return argument
    if name in JOINING:
        return Type.TEXT
    if name in ("bool_and", "bool_or"):
        return Type.BOOLEAN if argument in (Type.BOOLEAN, Type.NULL) else None
    if argument not in (*NUMBERS, Type.NULL):
        return None
    if name == "avg":
        return argument if argument in (Type.EXACT_REAL, Type.NUMERIC) else Type.REAL
    return argument if name == "sum" else Type.REAL
