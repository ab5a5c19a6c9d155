"""Random writes and savepoints on tables with foreign keys, compared with SQLite.

Each statement changes one row, because SQLite runs the actions of a row before it writes the next.
"""

import sqlite3
from contextlib import closing
from random import Random

import pytest

from argosy.sql.base.errors import SqlError

ACTIONS = ("NO ACTION", "RESTRICT", "CASCADE", "CASCADE", "SET NULL", "SET DEFAULT")
TABLES = ("a", "b", "c")


def schema(rng):
    """Yield tables that each reference the one before, by its key or by a unique column."""
    yield "CREATE TABLE a (k INTEGER PRIMARY KEY, u INTEGER UNIQUE, f INTEGER)"
    for parent, name in ("ab", "bc"):
        yield (
            f"CREATE TABLE {name} (k INTEGER PRIMARY KEY, u INTEGER UNIQUE, f INTEGER DEFAULT 1"
            f" REFERENCES {parent} ({rng.choice('ku')}) ON DELETE {rng.choice(ACTIONS)} ON UPDATE {rng.choice(ACTIONS)}"
            f" {rng.choice(('', 'DEFERRABLE INITIALLY DEFERRED'))})"
        )
        if rng.random() < 0.5:
            yield f"CREATE INDEX {name}_f ON {name} (f)"


def random_write(rng):
    table, key = rng.choice(TABLES), rng.randint(1, 4)
    first, second = (rng.choice(("NULL", 1, 2, 3, 4)) for _ in range(2))
    row = f"INTO {table} VALUES ({key}, {first}, {second})"
    return rng.choice(
        (
            *[f"INSERT OR IGNORE {row}"] * 3,
            f"REPLACE {row}",
            f"INSERT {row} ON CONFLICT (k) DO UPDATE SET u = excluded.u",
            f"UPDATE {table} SET (u, f) = ({first}, {second}) WHERE k = {key}",
            f"UPDATE {table} SET k = s.n FROM (SELECT {rng.randint(1, 4)} AS n) AS s WHERE k = {key}",
            f"DELETE FROM {table} WHERE k = {key}",
        )
    )


@pytest.mark.sampled(every=12)
@pytest.mark.parametrize("seed", range(6))
@pytest.mark.parametrize("batch_size", [None, 2], indirect=True)
def test_writes_have_the_same_effects_as_in_sqlite(run, seed, batch_size):
    rng, history = Random(seed), []

    def execute(text):
        history.append(text)
        expected = actual = True
        try:
            sqlite.execute(text)
        except sqlite3.IntegrityError:
            expected = False
        try:
            run(text)
        except SqlError as error:
            assert error.state in ("23503", "23505"), history
            actual = False
        assert actual == expected, history

    with closing(sqlite3.connect(":memory:", isolation_level=None)) as sqlite:
        for each in ("PRAGMA foreign_keys = ON", *schema(rng)):
            execute(each)
        for _ in range(25):
            undo = rng.choice(("ROLLBACK TO s", "RELEASE s"))
            for each in (
                "BEGIN",
                random_write(rng),
                "SAVEPOINT s",
                random_write(rng),
                undo,
                random_write(rng),
                "COMMIT",
            ):
                execute(each)
            sqlite.rollback()  # After a failed COMMIT, SQLite keeps the transaction open.
            for query in (f"SELECT * FROM {each} ORDER BY k" for each in TABLES):
                assert run(query) == sqlite.execute(query).fetchall(), history
