"""Parameters of types that extend ours, as those of numpy, pandas and enum do: they are stored as ours."""

import datetime as dt
from decimal import Decimal
from enum import IntEnum, StrEnum

import pytest

from argosy import dbapi


class Real(float):
    """Such types numpy has."""


class Text(str):
    def __str__(self):
        return "another"


class Whole:
    def __index__(self):
        return 7

    def __getitem__(self, place):
        return self


class Moment(dt.datetime):
    """As that of pandas."""


class Nothing(dt.datetime):
    def date(self):
        raise ValueError


class Day(dt.date):
    pass


class Exact(Decimal):
    pass


class Level(IntEnum):
    LOW = 1


class Colour(StrEnum):
    RED = "red"


class Row:
    """An array, which is no Sequence."""

    def __init__(self, *values):
        self.values = values

    def __len__(self):
        return len(self.values)

    def __getitem__(self, place):
        return self.values[place]


@pytest.mark.parametrize(
    ("given", "stored"),
    [
        (Real(1.5), 1.5),
        (Text("a"), "a"),
        (Whole(), 7),
        (Moment(2024, 2, 29, 1, 2, 3, 4), dt.datetime(2024, 2, 29, 1, 2, 3, 4)),
        (Day(2024, 2, 29), dt.date(2024, 2, 29)),
        (Exact("1.50"), Decimal("1.50")),
        (Level.LOW, 1),
        (Colour.RED, "red"),
        (bytearray(b"a"), b"a"),
        (memoryview(b"a"), b"a"),
    ],
)
def test_a_value_of_a_type_that_extends_ours_is_stored_as_ours(connect, given, stored):
    one = connect()
    ((found,),) = one.execute("SELECT ?", (given,))
    assert found == stored and type(found) is type(stored)
    kind = one.execute("SELECT ? AS v", (stored,)).description[0][1]
    one.execute(f"CREATE TABLE a (k INTEGER PRIMARY KEY, v {kind})")
    one.executemany("INSERT INTO a VALUES (?, ?)", [(1, given), (2, None), Row(3, stored)])
    found = one.execute("SELECT v FROM a WHERE v = ?", Row(given)).fetchall()
    assert found == [(stored,)] * 2 and type(found[0][0]) is type(stored)


@pytest.mark.parametrize("given", [Real("nan"), Nothing(1, 1, 1), Moment(2024, 1, 1, tzinfo=dt.UTC), Text("\ud800")])
def test_what_none_of_our_types_holds_is_refused_in_one_that_extends_it(connect, given):
    one = connect()
    with pytest.raises(dbapi.DatabaseError, match=r"^22"):
        one.execute("SELECT ?", (given,))
    with pytest.raises(dbapi.DatabaseError, match=r"^22"):
        one.executemany("INSERT INTO t VALUES (1, ?)", [(given,)])


def test_one_value_is_no_row(connect):
    with pytest.raises(dbapi.ProgrammingError, match="is one with one value"):
        connect().execute("SELECT ?", Whole())
