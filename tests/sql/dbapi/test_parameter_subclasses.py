"""Tests that parameters of subclass types, such as those of numpy, pandas and enum, are stored as their base type."""

import datetime as dt
from decimal import Decimal
from enum import IntEnum, StrEnum

import pytest

from argosy import dbapi


class FloatSubclass(float):
    """A float subclass, like `numpy.float64`."""


class StrSubclass(str):
    def __str__(self):
        return "another"


class IntLike:
    def __index__(self):
        return 7

    def __getitem__(self, position):
        return self


class DatetimeSubclass(dt.datetime):
    """A datetime subclass, like `pandas.Timestamp`."""


class NotATime(dt.datetime):
    """A datetime subclass without a valid date, like `pandas.NaT`."""

    def date(self):
        raise ValueError


class DateSubclass(dt.date):
    pass


class DecimalSubclass(Decimal):
    pass


class Level(IntEnum):
    LOW = 1


class Colour(StrEnum):
    RED = "red"


class ArrayRow:
    """An array-like row that is not a `Sequence`."""

    def __init__(self, *values):
        self.values = values

    def __len__(self):
        return len(self.values)

    def __getitem__(self, position):
        return self.values[position]


@pytest.mark.parametrize(
    ("value", "stored"),
    [
        (FloatSubclass(1.5), 1.5),
        (StrSubclass("a"), "a"),
        (IntLike(), 7),
        (DatetimeSubclass(2024, 2, 29, 1, 2, 3, 4), dt.datetime(2024, 2, 29, 1, 2, 3, 4)),
        (DateSubclass(2024, 2, 29), dt.date(2024, 2, 29)),
        (DecimalSubclass("1.50"), Decimal("1.50")),
        (Level.LOW, 1),
        (Colour.RED, "red"),
        (bytearray(b"a"), b"a"),
        (memoryview(b"a"), b"a"),
    ],
)
def test_subclass_value_is_stored_as_its_base_type(connect, value, stored):
    connection = connect()
    ((result,),) = connection.execute("SELECT ?", (value,))
    assert result == stored and type(result) is type(stored)
    type_name = connection.execute("SELECT ? AS v", (stored,)).description[0][1]
    connection.execute(f"CREATE TABLE a (k INTEGER PRIMARY KEY, v {type_name})")
    connection.executemany("INSERT INTO a VALUES (?, ?)", [(1, value), (2, None), ArrayRow(3, stored)])
    result = connection.execute("SELECT v FROM a WHERE v = ?", ArrayRow(value)).fetchall()
    assert result == [(stored,)] * 2 and type(result[0][0]) is type(stored)


@pytest.mark.parametrize(
    "value",
    [FloatSubclass("nan"), NotATime(1, 1, 1), dt.time(tzinfo=dt.UTC), StrSubclass("\ud800")],
)
def test_invalid_subclass_value_is_rejected(connect, value):
    connection = connect()
    with pytest.raises(dbapi.DatabaseError, match=r"^22"):
        connection.execute("SELECT ?", (value,))
    with pytest.raises(dbapi.DatabaseError, match=r"^22"):
        connection.executemany("INSERT INTO t VALUES (1, ?)", [(value,)])


def test_indexable_scalar_is_not_a_parameter_sequence(connect):
    with pytest.raises(dbapi.ProgrammingError, match="pass a single value as a tuple"):
        connect().execute("SELECT ?", IntLike())
