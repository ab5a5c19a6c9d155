"""The same random statements on the same random tables, here and in Python's sqlite3: the same rows, given and kept.

`pytest tests/sql/differential/test_against_sqlite.py --examples 10000` looks at many more, and at other ones each time. A failure
prints all that was done since the tables were made.
"""

import sqlite3
from collections import Counter
from contextlib import closing
from datetime import date
from decimal import Decimal
from random import Random
from typing import Any

import pytest
from hypothesis import given, note
from hypothesis import strategies as st

from argosy.sql.base.errors import SqlError
from tests.sql.differential.expression_generator import (
    CHAIN,
    KINDS,
    SUFFIX_TEMPLATES,
    ExpressionGenerator,
    Scope,
    to_sqlite,
)
from tests.sql.differential.query_generator import quote_name
from tests.sql.differential.write_generator import Table, WriteGenerator
from tests.sql.support.sync_session import SyncSession

EXAMPLES = 50
Given = dict[str, Any] | tuple[Any, ...]
# What a statement broke, for which sqlite3 has one error.
BROKEN = ("21000", "23502", "23505", "23514")
TOO_LARGE = ("54000", "54001")  # our limits


def cell(value: Any) -> Any:
    """A value as both have it."""
    if isinstance(value, date):
        return str(value)
    if isinstance(value, float | Decimal):
        value = round(float(value), 6)
        return int(value) if value == int(value) else value
    return int(value) if isinstance(value, bool) else value


def cells(found: Any, ordered: bool) -> Any:
    """Rows as both have them, or their number."""
    if isinstance(found, int):
        return found
    rows = [tuple(map(cell, row)) for row in found]
    return rows if ordered else sorted(rows, key=repr)


class Both:
    """Two databases with the same tables. `said`: all that was done in them."""

    def __init__(self, run: SyncSession) -> None:
        self.run = run
        self.lite = sqlite3.connect(":memory:", isolation_level=None)
        self.lite.execute("PRAGMA case_sensitive_like = ON")
        self.said: list[str] = []
        if run.session.transaction is not None:
            run("ROLLBACK")
        for (name,) in run("SHOW TABLES"):
            run(f"DROP TABLE {quote_name(name)}")

    def close(self) -> None:
        """Python 3.13 warns of a connection that nobody closes."""
        self.lite.close()

    def plainly(self, text: str, own: str = "") -> None:
        """What has no rows and succeeds, or fails in both; `own` is behind it in sqlite3."""
        self.said.append(text)
        try:
            self.lite.execute(text + own)
            wrong = ""
        except sqlite3.IntegrityError as error:
            wrong = str(error)
        agree(self._ours(text, ())[1], wrong)

    def query(self, text: str, given: Given, ordered: bool) -> None:
        """The same rows."""
        self.said.append(f"{text}  -- {given}")
        found, state = self._ours(text, given)
        if state not in TOO_LARGE:
            agree(state, "")
            same(found, self.lite.execute(text, plainly(given)).fetchall(), ordered)

    def dml_statement(self, table: Table, text: str, given: Given) -> None:
        """A statement that writes gives the same rows, or their number."""
        self.said.append(f"{text}  -- {given}")
        found, state = self._ours(text, given)
        self.lite.execute("SAVEPOINT before")
        try:
            cursor = self.lite.execute(text, plainly(given))
            wanted: Any = cursor.fetchall()
            wanted, wrong = wanted if "RETURNING" in text else cursor.rowcount, ""
        except sqlite3.IntegrityError as error:
            wanted, wrong = None, str(error)
        if state == "21000" and not wrong and "DO UPDATE" in text:
            self.lite.execute("ROLLBACK TO before")  # there a row may be updated twice
        elif not state and wrong.startswith("UNIQUE") and "UPDATE" in text:
            self._fill(table)  # there it is unique after each row, here after the statement
        else:
            agree(state, wrong)
            if not wrong:
                same(found, wanted, text.startswith("INSERT"))
        self.lite.execute("RELEASE before")

    def change_many(self, table: Table, text: str, rows: list[tuple[Any, ...]]) -> None:
        """A statement for many rows of parameters: all or nothing."""
        self.said.append(f"{text}  -- many: {rows}")
        try:
            found, state = self.run.execute_many(text, rows), ""
        except SqlError as error:
            found, state = None, error.state
        self.lite.execute("SAVEPOINT before")
        try:
            wanted, wrong = self.lite.executemany(text, [tuple(map(to_sqlite, row)) for row in rows]).rowcount, ""
        except sqlite3.IntegrityError as error:
            wanted, wrong = None, str(error)
            self.lite.execute("ROLLBACK TO before")
        self.lite.execute("RELEASE before")
        agree(state, wrong)
        assert found == wanted, f"{found} rows, in sqlite3 {wanted}"

    def turn(self, chance: Random) -> None:
        """Begin a transaction, or end the one that is open."""
        word = "BEGIN" if self.run.session.transaction is None else chance.choice(("COMMIT", "ROLLBACK"))
        self.said.append(word)
        self.run(word)
        self.lite.execute(word)

    def compare(self, table: Table) -> None:
        """The whole table."""
        text = f"SELECT * FROM {quote_name(table.name)}"
        same(self.run(text), self.lite.execute(text).fetchall(), False)

    def _ours(self, text: str, given: Given) -> tuple[Any, str]:
        """What is given here, and the error's state."""
        try:
            return self.run(text, given), ""
        except SqlError as error:
            if error.state not in BROKEN + TOO_LARGE:
                raise
            return None, error.state

    def _fill(self, table: Table) -> None:
        rows = [tuple(map(to_sqlite, row)) for row in self.run(f"SELECT * FROM {quote_name(table.name)}")]
        self.lite.execute(f"DELETE FROM {quote_name(table.name)}")
        self.lite.executemany(
            f"INSERT INTO {quote_name(table.name)} VALUES ({', '.join('?' * len(table.columns))})", rows
        )


def plainly(given: Given) -> Given:
    """Parameters as sqlite3 takes them."""
    if isinstance(given, tuple):
        return tuple(map(to_sqlite, given))
    return {name: to_sqlite(value) for name, value in given.items()}


def agree(state: str, wrong: str) -> None:
    assert bool(state) is bool(wrong), f"{state or 'no error'}, in sqlite3 {wrong or 'no error'}"


def same(found: Any, wanted: Any, ordered: bool) -> None:
    found, wanted = cells(found, ordered), cells(wanted, ordered)
    assert found == wanted, f"{found}, in sqlite3 {wanted}"


def play(run: SyncSession, chance: Random) -> None:
    """Some tables, and what is done with them."""
    both, made = Both(run), WriteGenerator(chance)
    kinds = chance.sample(KINDS, 3)
    tables = tuple(made.table(name, kinds) for name in ("t", "u", "a table")[: chance.randint(1, 3)])
    try:
        for table in tables:
            both.plainly(table.ddl, own=" WITHOUT ROWID")
        for place in made.repeat(0, 2):
            both.plainly(made.index(chance.choice(tables), f"i{place}"))
        for table in tables:
            for _ in made.repeat(0, 10):
                both.dml_statement(table, *made.insert_row(table))
        for place in made.repeat(0, 2):
            both.plainly(made.index(chance.choice(tables), f"j{place}"))
        for _ in made.repeat(1, 16):
            step(both, WriteGenerator(chance, {}, tables), chance.choice(tables))
        if run.session.transaction is not None:
            both.turn(chance)
        for table in tables:
            both.compare(table)
            run.verify_indexes(table.name)
    except Exception as error:
        error.add_note(";\n".join(both.said))
        raise
    finally:
        both.close()


def step(both: Both, made: WriteGenerator, table: Table) -> None:
    """A statement, or where a transaction begins or ends."""
    if made.one_in(8):
        both.turn(made.rng)
    elif made.one_in(8):
        both.change_many(table, *made.bulk_statement(table))
        both.compare(table)
    elif made.one_in(3):
        both.dml_statement(table, *made.bind_parameters(made.dml_statement(table)))
        both.compare(table)
    else:
        text, ordered = made.statement()
        both.query(*made.bind_parameters(text), ordered)


@pytest.mark.parametrize("batch_size", [None, 2], indirect=True)
def test_random_statements_do_the_same(run, batch_size, many):
    @many(EXAMPLES)
    @given(st.randoms(use_true_random=False))
    def check(chance: Random) -> None:
        play(run, chance)

    check()


@pytest.mark.parametrize("kind", SUFFIX_TEMPLATES)
def test_without_brackets_the_same_binds_more_tightly(run, many, kind):
    @many(EXAMPLES)
    @given(st.randoms(use_true_random=False))
    def check(chance: Random) -> None:
        text = f"SELECT {ExpressionGenerator(chance, None).fill_template(Scope({}), kind, CHAIN, 1)}"
        note(text)
        with closing(Both(run)) as both:
            both.query(text, (), True)

    check()


# Queries whose operators carry state from one batch to the next. Values repeat far apart in both tables.
STATEFUL_QUERIES = (
    "SELECT count(DISTINCT a), sum(DISTINCT b), avg(DISTINCT a), length(group_concat(DISTINCT s)) FROM t",
    "SELECT a, count(DISTINCT b), sum(DISTINCT b) FROM t GROUP BY a",
    "SELECT count(*), count(a), sum(a), avg(b), min(b + k), max(b - k), length(group_concat(s, '--')) FROM t",
    "SELECT sum(CAST(b AS REAL)), sum(CAST(b AS NUMERIC)), sum(b * 0.5) FROM t",
    "SELECT a, s, count(*), sum(b), min(k), max(k) FROM t GROUP BY a, s",
    "SELECT DISTINCT a, s FROM t",
    "SELECT t.k, u.k FROM t JOIN u ON t.b = u.b",
    "SELECT t.k, u.k FROM t LEFT JOIN u ON t.b = u.b AND t.k < u.k",
    "SELECT t.k, u.k FROM t JOIN u ON t.a < u.b - 4",
    "SELECT t.k, u.s FROM t JOIN u ON t.b = u.k",
    "SELECT t.k, u.s FROM t LEFT JOIN u ON t.b = u.k WHERE t.k > 3",
    "SELECT t.k, u.k FROM t JOIN u ON t.b = u.a WHERE t.k > 3",
    "SELECT t.k, u.k FROM t JOIN u ON t.b = u.a WHERE t.s = 'x'",
    "SELECT u.k, t.k FROM u JOIN t ON u.a = t.b WHERE t.s = 'x' AND t.b < 2",
    *(f"SELECT a, b FROM t {way} SELECT a, b FROM u" for way in ("UNION", "UNION ALL", "INTERSECT", "EXCEPT")),
    "SELECT k FROM t WHERE b IN (SELECT k FROM u WHERE s = 'x')",
    "SELECT k FROM t WHERE k IN (SELECT b + k FROM u)",
    "SELECT k, b + 3 NOT IN (SELECT a FROM u) FROM t",
    "SELECT k, (SELECT count(*) FROM u WHERE u.b = t.b) FROM t",
    "SELECT k FROM t WHERE EXISTS (SELECT 1 FROM u WHERE u.b = t.b AND u.k > t.k)",
    "SELECT k, s FROM u WHERE a IN (1, 2, 3)",
    "SELECT k FROM t ORDER BY b DESC, a, k",
    *(f"SELECT k FROM t ORDER BY b, k LIMIT {limit}" for limit in ("1", "2", "2 OFFSET 1", "9 OFFSET 8")),
    "SELECT k FROM t WHERE b > 1 ORDER BY k DESC LIMIT 9 OFFSET 8",
    "SELECT DISTINCT b FROM t ORDER BY b LIMIT 3 OFFSET 2",
)


@pytest.mark.parametrize("batch_size", [1, 2, 3, 7], indirect=True)
def test_operators_keep_their_state_across_batches(run, batch_size):
    rng = Random(batch_size)
    with closing(Both(run)) as both:
        for name in ("t", "u"):
            both.plainly(f"CREATE TABLE {name} (k INTEGER PRIMARY KEY, a INTEGER, b INTEGER, s TEXT)")
            rows = (
                f"({key}, {rng.choice(('NULL', 1, 2, 3))}, {rng.randrange(8)}, '{rng.choice('xyz')}')"
                for key in range(30)
            )
            both.plainly(f"INSERT INTO {name} VALUES {', '.join(rows)}")
        both.plainly("CREATE INDEX by_a ON u (a)")
        assert max(run.batch_sizes("SELECT * FROM t")) == batch_size
        for text in STATEFUL_QUERIES:
            ordered = "ORDER BY" in text
            assert cells(run(text), ordered) == cells(both.lite.execute(text).fetchall(), ordered), text
        # SQLite has no INTERSECT ALL or EXCEPT ALL.
        left, right = (Counter(both.lite.execute(f"SELECT b FROM {name}")) for name in ("t", "u"))
        assert Counter(run("SELECT b FROM t INTERSECT ALL SELECT b FROM u")) == left & right
        assert Counter(run("SELECT b FROM t EXCEPT ALL SELECT b FROM u")) == left - right
