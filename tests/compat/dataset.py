"""The keys and SQL tables in the archived data directories, and the checks that they are intact.

The archives of every format hold this same data. Changing what `write` stores would invalidate them.
"""

from contextlib import closing
from datetime import date, datetime, timedelta
from decimal import Decimal
from typing import Any

import pytest

import argosy
from argosy import dbapi

SPLIT_KEYS = ("item/040", "item/080", "pair/m")

LOADED = {b"item/%03d" % n: b"%d;" % n * (n % 9) for n in range(120)} | {
    b"": b"the empty key",
    b"\x00": b"",
    b"\x00\x00\x01": b"escaped zeros",
    b"\x00\xff": b"\x00\xff",
    b"\xff" * 400: b"the longest key",
    "größe".encode(): "✓".encode(),
    b"overflow": b"0123456789abcdef" * 20_000,
}
OVERWRITTEN = {b"item/%03d" % n: b"second version of %d" % n for n in range(0, 120, 4)}
DELETED = [b"item/%03d" % n for n in range(0, 120, 10)]
# Each pair spans two ranges. They are written last, so a killed node still has them as intents or in its WAL.
PAIRS = [{b"pair/a%d" % n: b"%d" % n, b"pair/z%d" % n: b"%d" % -n} for n in range(8)]

COLUMNS = ("id", "weight", "price", "name", "photo", "active", "born", "seen")
INSERT = f"INSERT INTO things VALUES ({', '.join('?' * len(COLUMNS))})"
SCHEMA = (
    "CREATE TABLE things (id INTEGER PRIMARY KEY, weight REAL, price NUMERIC, name TEXT UNIQUE, photo BLOB, "
    "active BOOLEAN, born DATE, seen TIMESTAMP)",
    "CREATE INDEX things_weight ON things (weight)",
    "CREATE INDEX things_price ON things (price)",
    "CREATE TABLE stock (shop VARCHAR(4), shelf INTEGER, units INTEGER NOT NULL DEFAULT 12 CHECK (units >= 0), "
    "cost NUMERIC(8, 2) DEFAULT 0.25 CHECK (cost < 99.5 + 0.25), PRIMARY KEY (shop, shelf))",
    "CREATE UNIQUE INDEX stock_units ON stock (shelf, units)",
    "CREATE TABLE scratch (id INTEGER PRIMARY KEY)",
    "INSERT INTO scratch VALUES (1), (2)",
    "DROP TABLE scratch",
)
BACKFILLED = ("photo", "active", "born", "seen")
STOCK = [
    ("", 1, 0, Decimal("0.07")),
    ("a", -1, 1, Decimal("19.90")),
    ("a", 1, 1, None),
    ("a\0", 1, 2, Decimal("-3.00")),
]
VIOLATIONS = {
    "INSERT INTO things (id) VALUES (0)": "23505",
    "INSERT INTO things (id, name) VALUES (70, 'nämé 4')": "23505",
    "INSERT INTO stock (shop, shelf, units) VALUES ('b', 1, 2)": "23505",
    "INSERT INTO stock (shop, shelf, units) VALUES ('b', 1, -1)": "23514",
    "INSERT INTO stock (shop, shelf, cost) VALUES ('b', 1, 99.75)": "23514",
    "INSERT INTO stock (shop, shelf, units) VALUES ('b', 1, NULL)": "23502",
    "INSERT INTO stock (shop, shelf) VALUES ('too long', 1)": "23514",
}

Row = tuple[Any, ...]


def thing(n: int) -> Row:
    seen = datetime(2000, 2, 29) + timedelta(days=3001 * n, microseconds=n)
    return n, n * 0.375, Decimal(7 * n).scaleb(-2), f"nämé {n}", bytes([n % 256, 0]), n > 0, seen.date(), seen


INSERTED = [
    (-(2**63), -1e308, Decimal("-" + "9" * 38), "", b"", False, date.min, datetime.min),
    *map(thing, range(-6, 7)),
    (50, None, None, None, None, None, None, None),
    (2**63 - 1, 5e-324, Decimal("2.500"), "\0🚢", b"\xff\xff", True, date.max, datetime.max),
]


def expected_keys() -> dict[bytes, bytes]:
    keys = {key: value for key, value in (LOADED | OVERWRITTEN).items() if key not in DELETED}
    return keys | {key: value for pair in PAIRS for key, value in pair.items()}


def expected_things() -> list[Row]:
    return [(1, 64.5, *row[2:]) if row[0] == 1 else row for row in INSERTED if row[0] != 2]


def put_all(db: argosy.Database, keys: dict[bytes, bytes]) -> None:
    db.run(lambda transaction: [transaction.put(key, value) for key, value in keys.items()])


def write(db: argosy.Database) -> None:
    """Fill an empty database."""
    with closing(dbapi.connect(db, autocommit=True)) as sql:
        for statement in SCHEMA:
            sql.execute(statement)
        sql.executemany(INSERT, INSERTED)
        sql.executemany("INSERT INTO stock VALUES (?, ?, ?, ?)", STOCK)
        for column in BACKFILLED:
            sql.execute(f"CREATE INDEX things_{column} ON things ({column})")
        sql.execute("UPDATE things SET weight = 64.5 WHERE id = 1")
        sql.execute("DELETE FROM things WHERE id = 2")
    db.batch(LOADED.items())
    put_all(db, OVERWRITTEN)
    for key in DELETED:
        db.delete(key)
    for pair in PAIRS:
        put_all(db, pair)


def verify(db: argosy.Database, keys: dict[bytes, bytes], things: list[Row]) -> None:
    """Check that the database holds exactly these keys and rows, and that each index agrees with its table."""
    assert list(db.scan()) == sorted(keys.items())
    assert list(db.scan(reverse=True)) == sorted(keys.items(), reverse=True)
    assert db.get_many(list(keys)) == list(keys.values())
    assert db.get_many(DELETED) == [None] * len(DELETED)
    with closing(dbapi.connect(db, autocommit=True)) as sql:
        assert ("scratch",) not in sql.execute("SHOW TABLES").fetchall()
        # Comparing the reprs also compares the types and the scale of decimals.
        assert repr(sql.execute("SELECT * FROM things ORDER BY id").fetchall()) == repr(things)
        assert repr(sql.execute("SELECT * FROM stock ORDER BY shop, shelf").fetchall()) == repr(STOCK)
        for position, column in enumerate(COLUMNS[1:], 1):
            query = f"SELECT id FROM things WHERE {column} = ?"
            assert f"things_{column}" in str(sql.execute(f"EXPLAIN {query}", [thing(0)[position]]).fetchall())
            for value in {row[position] for row in INSERTED + things} - {None}:
                assert sorted(sql.execute(query, [value])) == [row[:1] for row in things if row[position] == value]


def modify(db: argosy.Database) -> tuple[dict[bytes, bytes], list[Row]]:
    """Exercise the stored constraints and defaults, and write more. Returns the new arguments for `verify`."""
    with closing(dbapi.connect(db, autocommit=True)) as sql:
        for statement, sqlstate in VIOLATIONS.items():
            with pytest.raises(dbapi.DatabaseError) as caught:
                sql.execute(statement)
            assert caught.value.sqlstate == sqlstate, statement
        defaults = sql.execute("INSERT INTO stock (shop, shelf) VALUES ('b', 1) RETURNING units, cost").fetchall()
        assert defaults == [(12, Decimal("0.25"))]
        sql.execute("DELETE FROM stock WHERE shop = 'b'")
        sql.execute(INSERT, thing(20))
        sql.execute("DELETE FROM things WHERE id = 3")
        sql.execute("CREATE TABLE names (id INTEGER PRIMARY KEY, name TEXT UNIQUE)")
        assert sql.execute("INSERT INTO names SELECT id, name FROM things").rowcount == len(expected_things())
    added = {b"item/001": b"third", b"item/061": b"third", b"pair/z7": b"third", b"upgraded": b"yes"}
    put_all(db, added)
    return expected_keys() | added, sorted([thing(20), *(row for row in expected_things() if row[0] != 3)])
