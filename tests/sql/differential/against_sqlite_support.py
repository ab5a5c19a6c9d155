"""The helpers that test_against_sqlite.py shares with other tests."""

import sqlite3
from datetime import date
from decimal import Decimal
from random import Random
from typing import Any

from argosy.sql.base.errors import SqlError
from tests.sql.differential.expression_generator import (
    KINDS,
    to_sqlite,
)
from tests.sql.differential.query_generator import quote_name
from tests.sql.differential.write_generator import Table, WriteGenerator
from tests.sql.support.sync_session import SyncSession

Parameters = dict[str, Any] | tuple[Any, ...]
# SQLSTATEs of constraint violations, all of which SQLite reports as IntegrityError.
CONSTRAINT_STATES = ("21000", "23502", "23505", "23514")
LIMIT_STATES = ("54000", "54001")  # Argosy's limits on size and complexity.


def normalize_value(value: Any) -> Any:
    """Normalize a value so that it can be compared between the two databases."""
    if isinstance(value, date):
        return str(value)
    if isinstance(value, float | Decimal):
        value = round(float(value), 6)
        return int(value) if value == int(value) else value
    return int(value) if isinstance(value, bool) else value


def normalize_result(actual: Any, ordered: bool) -> Any:
    """Normalize result rows, or pass a row count through."""
    if isinstance(actual, int):
        return actual
    rows = [tuple(map(normalize_value, row)) for row in actual]
    return rows if ordered else sorted(rows, key=repr)


class DatabasePair:
    """An Argosy session and a SQLite database with the same tables. `history` lists the statements that were run."""

    def __init__(self, run: SyncSession) -> None:
        self.run = run
        self.sqlite = sqlite3.connect(":memory:", isolation_level=None)
        self.sqlite.execute("PRAGMA case_sensitive_like = ON")
        self.history: list[str] = []
        if run.session.transaction is not None:
            run("ROLLBACK")
        for (name,) in run("SHOW TABLES"):
            run(f"DROP TABLE {quote_name(name)}")

    def close(self) -> None:
        """Close the SQLite connection, because Python warns about an unclosed one."""
        self.sqlite.close()

    def execute(self, text: str) -> None:
        """Run a statement without a result, which must succeed in both databases or fail in both."""
        self.history.append(text)
        try:
            self.sqlite.execute(text)
            sqlite_error = ""
        except sqlite3.IntegrityError as error:
            sqlite_error = str(error)
        assert_same_outcome(self._run_in_argosy(text, ())[1], sqlite_error)

    def query(self, text: str, parameters: Parameters, ordered: bool) -> None:
        """Check that a query returns the same rows in both databases."""
        self.history.append(f"{text}  -- {parameters}")
        actual, state = self._run_in_argosy(text, parameters)
        if state not in LIMIT_STATES:
            assert_same_outcome(state, "")
            assert_same_result(actual, self.sqlite.execute(text, to_sqlite_parameters(parameters)).fetchall(), ordered)

    def dml_statement(self, table: Table, text: str, parameters: Parameters) -> None:
        """Check that a write returns the same rows, or the same row count, in both databases."""
        self.history.append(f"{text}  -- {parameters}")
        actual, state = self._run_in_argosy(text, parameters)
        self.sqlite.execute("SAVEPOINT before")
        try:
            cursor = self.sqlite.execute(text, to_sqlite_parameters(parameters))
            expected: Any = cursor.fetchall()
            expected, sqlite_error = expected if "RETURNING" in text else cursor.rowcount, ""
        except sqlite3.IntegrityError as error:
            expected, sqlite_error = None, str(error)
        if state == "21000" and not sqlite_error and "DO UPDATE" in text:
            self.sqlite.execute("ROLLBACK TO before")  # SQLite lets an upsert update the same row twice.
        elif not state and sqlite_error.startswith("UNIQUE") and "UPDATE" in text:
            self._copy_to_sqlite(table)  # SQLite checks uniqueness after each row, and Argosy after the statement.
        else:
            assert_same_outcome(state, sqlite_error)
            if not sqlite_error:
                assert_same_result(actual, expected, text.startswith("INSERT"))
        self.sqlite.execute("RELEASE before")

    def bulk_statement(self, table: Table, text: str, rows: list[tuple[Any, ...]]) -> None:
        """Check that executemany has the same outcome in both databases. It is made atomic in SQLite by a savepoint."""
        self.history.append(f"{text}  -- many: {rows}")
        try:
            actual, state = self.run.execute_many(text, rows), ""
        except SqlError as error:
            actual, state = None, error.state
        self.sqlite.execute("SAVEPOINT before")
        try:
            expected, sqlite_error = (
                self.sqlite.executemany(text, [tuple(map(to_sqlite, row)) for row in rows]).rowcount,
                "",
            )
        except sqlite3.IntegrityError as error:
            expected, sqlite_error = None, str(error)
            self.sqlite.execute("ROLLBACK TO before")
        self.sqlite.execute("RELEASE before")
        assert_same_outcome(state, sqlite_error)
        assert actual == expected, f"Argosy: {actual} rows, SQLite: {expected} rows"

    def toggle_transaction(self, rng: Random) -> None:
        """Begin a transaction, or commit or roll back the open one."""
        statement = "BEGIN" if self.run.session.transaction is None else rng.choice(("COMMIT", "ROLLBACK"))
        self.history.append(statement)
        self.run(statement)
        self.sqlite.execute(statement)

    def compare_table(self, table: Table) -> None:
        """Check that a table has the same rows in both databases."""
        text = f"SELECT * FROM {quote_name(table.name)}"
        assert_same_result(self.run(text), self.sqlite.execute(text).fetchall(), False)

    def _run_in_argosy(self, text: str, parameters: Parameters) -> tuple[Any, str]:
        """Run a statement in Argosy. Returns its result and its SQLSTATE, which is empty on success."""
        try:
            return self.run(text, parameters), ""
        except SqlError as error:
            if error.state not in CONSTRAINT_STATES + LIMIT_STATES:
                raise
            return None, error.state

    def _copy_to_sqlite(self, table: Table) -> None:
        rows = [tuple(map(to_sqlite, row)) for row in self.run(f"SELECT * FROM {quote_name(table.name)}")]
        self.sqlite.execute(f"DELETE FROM {quote_name(table.name)}")
        self.sqlite.executemany(
            f"INSERT INTO {quote_name(table.name)} VALUES ({', '.join('?' * len(table.columns))})", rows
        )


def to_sqlite_parameters(parameters: Parameters) -> Parameters:
    """Convert parameters to their SQLite representation."""
    if isinstance(parameters, tuple):
        return tuple(map(to_sqlite, parameters))
    return {name: to_sqlite(value) for name, value in parameters.items()}


def assert_same_outcome(state: str, sqlite_error: str) -> None:
    assert bool(state) is bool(sqlite_error), f"Argosy: {state or 'no error'}, SQLite: {sqlite_error or 'no error'}"


def assert_same_result(actual: Any, expected: Any, ordered: bool) -> None:
    actual, expected = normalize_result(actual, ordered), normalize_result(expected, ordered)
    assert actual == expected, f"Argosy: {actual}, SQLite: {expected}"


def run_random_workload(run: SyncSession, rng: Random, ranges: int = 1) -> None:
    """Create random tables and run random statements on them in both databases."""
    pair, generator = DatabasePair(run), WriteGenerator(rng)
    kinds = rng.sample(KINDS, 3)
    tables = tuple(generator.table(name, kinds) for name in ("t", "u", "a table")[: rng.randint(1, 3)])
    try:
        for table in tables:
            pair.execute(f"{table.ddl} WITHOUT ROWID")  # Keys are then NOT NULL, and never generated.
        for number in generator.repeat(0, 2):
            pair.execute(generator.index(rng.choice(tables), f"i{number}"))
        for table in tables:
            for _ in generator.repeat(0, 10):
                pair.dml_statement(table, *generator.insert_row(table))
            if ranges > 1:
                run.split_table(table.name, ranges)
        for number in generator.repeat(0, 2):
            pair.execute(generator.index(rng.choice(tables), f"j{number}"))
        for _ in generator.repeat(1, 16):
            step(pair, WriteGenerator(rng, {}, tables), rng.choice(tables))
        if run.session.transaction is not None:
            pair.toggle_transaction(rng)
        for table in tables:
            pair.compare_table(table)
            run.verify_indexes(table.name)
    except Exception as error:
        error.add_note(";\n".join(pair.history))
        raise
    finally:
        pair.close()


def step(pair: DatabasePair, generator: WriteGenerator, table: Table) -> None:
    """Run one random statement, or begin or end a transaction."""
    if generator.one_in(8):
        pair.toggle_transaction(generator.rng)
    elif generator.one_in(8):
        pair.bulk_statement(table, *generator.bulk_statement(table))
        pair.compare_table(table)
    elif generator.one_in(3):
        pair.dml_statement(table, *generator.bind_parameters(generator.dml_statement(table)))
        pair.compare_table(table)
    else:
        text, ordered = generator.statement()
        pair.query(*generator.bind_parameters(text), ordered)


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
    *(
        f"SELECT a, b FROM t {operator} SELECT a, b FROM u"
        for operator in ("UNION", "UNION ALL", "INTERSECT", "EXCEPT")
    ),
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
