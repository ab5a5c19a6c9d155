"""SQL through DB-API and SQLAlchemy beside SQLite, and through the PostgreSQL port beside PostgreSQL."""

import os
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, closing, contextmanager
from dataclasses import dataclass
from functools import partial
from itertools import batched
from random import Random
from typing import Any, Literal

lazy import sqlalchemy
lazy from sqlalchemy import orm

from argosy.bench.harness.postgres import BENCH_SETTINGS, PostgresServer, connect, unmet_requirement
from argosy.bench.scenarios.embedded import connect_argosy, connect_sqlite
from argosy.bench.scenarios.features.cases import Case, Interface, Server, Trial, missing_module
from argosy.bench.scenarios.features.keys import EVENT_LOOPS
from argosy.bench.scenarios.pgbench.cluster import PostgresCluster
lazy from argosy import dbapi

Row = tuple[int, int, str, float]
COLUMNS = ("id", "grp", "name", "amount")
TABLE = "CREATE TABLE t (id INTEGER PRIMARY KEY, grp INTEGER, name TEXT, amount DOUBLE PRECISION)"
INSERT = "INSERT INTO t VALUES (?, ?, ?, ?)"
UPSERT = f"{INSERT} ON CONFLICT (id) DO UPDATE SET amount = excluded.amount + 1"
UPDATE = "UPDATE t SET amount = amount + 1 WHERE id = ?"
SELECT = "SELECT * FROM t WHERE id = ?"
ALL_ROWS = "SELECT * FROM t ORDER BY id"
COUNT = "SELECT count(*) FROM t"
LOAD_BATCH_ROWS = 10_000
missing_sql = partial(missing_module, "sqlglot", "sql")


@dataclass(frozen=True, slots=True)
class Statement:
    """A statement that runs once, or for each row if it has parameters. Those take the row's first values.

    The query `check` reads the effect of a write. Its parameters take the values of the last row.
    """

    name: str
    size: int
    text: str
    form: Literal["autocommit", "transaction", "executemany"] = "autocommit"
    has_literals: bool = False
    check: str = ALL_ROWS


SELECT_BY_KEY = Statement("select-by-key", 50, SELECT)
GENERATED_KEY = Statement("insert-generated-key", 50, "INSERT INTO t (grp) VALUES (?)", "transaction", check=COUNT)
STATEMENTS = (
    SELECT_BY_KEY,
    Statement("select-in-transaction", 50, SELECT, "transaction"),
    Statement(
        "first-plan", 2, "SELECT t.name AS n?, g.name FROM t JOIN t AS g ON g.id = t.grp LIMIT 0", has_literals=True
    ),
    Statement("select-by-literal", 20, SELECT, has_literals=True),
    Statement("update-by-key", 10, UPDATE),
    Statement("insert-loop", 50, INSERT, "transaction"),
    Statement("insert-literals", 50, INSERT, "transaction", has_literals=True),
    Statement("executemany-insert", 100, INSERT, "executemany"),
    Statement("executemany-upsert", 50, UPSERT, "executemany"),
    Statement("executemany-update", 50, UPDATE, "executemany"),
    Statement("update-all", 1000, "UPDATE t SET amount = amount + 1"),
    Statement(
        "create-table", 2, "CREATE TABLE t? (name TEXT UNIQUE)", has_literals=True, check="SELECT count(*) FROM t?"
    ),
    Statement("select-all", 1000, "SELECT * FROM t"),
    Statement("join", 1000, "SELECT t.name, g.name FROM t JOIN t AS g ON g.id = t.grp"),
    Statement("order-by", 1000, "SELECT * FROM t ORDER BY name"),
    Statement("offset", 1000, "SELECT * FROM t ORDER BY id LIMIT 20 OFFSET 900"),
    Statement("group-by", 1000, "SELECT grp, count(*), sum(amount) FROM t GROUP BY grp"),
    Statement("like", 1000, "SELECT id FROM t WHERE name LIKE '%a%'"),
    Statement("window", 1000, "SELECT id, rank() OVER (PARTITION BY grp ORDER BY amount) FROM t"),
    Statement("count", 1000, COUNT),
    Statement("top-20", 1000, "SELECT * FROM t ORDER BY amount DESC, id LIMIT 20"),
    Statement("create-index", 1000, "CREATE INDEX by_name ON t (name)", check="SELECT * FROM t ORDER BY name"),
    Statement("delete-tenth", 1000, "DELETE FROM t WHERE id % 10 = 0"),
)


def rows_of(trial: Trial) -> list[Row]:
    """Return rows that differ in each round, so that no cache knows their literals. Sums of the amounts are exact."""
    rng, ids = Random(trial.number), range(trial.number * trial.size, (trial.number + 1) * trial.size)
    groups = ids[::10]
    return [(each, rng.choice(groups), f"user-{rng.getrandbits(48):x}", rng.randrange(10**5) + 0.25) for each in ids]


def open_sql(trial: Trial) -> AbstractContextManager[Any]:
    """Open the trial's embedded database, with autocommit."""
    return closing((connect_argosy if trial.is_argosy else connect_sqlite)(trial.directory))


def store_rows(trial: Trial, rows: Sequence[Row]) -> None:
    """Create the table in the trial's embedded database."""
    with open_sql(trial) as db:
        db.execute(TABLE)
        for batch in batched(rows, LOAD_BATCH_ROWS, strict=False):
            db.execute("BEGIN")
            db.executemany(INSERT, batch)
            db.execute("COMMIT")


def _with_literals(text: str, row: Row) -> str:
    return text.replace("?", "{!r}").format(*row)


def _execute(statement: Statement, trial: Trial, db: Any, rows: Sequence[Row], mark: str) -> object:
    text, count = statement.text.replace("?", mark), statement.text.count("?")
    arguments = [row[:count] for row in rows]
    calls: list[tuple[object, ...]] = [(text, each) for each in arguments] if count else [(text,)]
    if statement.has_literals:
        calls = [(_with_literals(statement.text, row),) for row in rows]
    cursor, found = db.cursor(), []
    with trial.timed(with_client=not trial.server.pids):
        if statement.form != "autocommit":
            cursor.execute("BEGIN")
        if statement.form == "executemany":
            cursor.executemany(text, arguments)
        elif text.startswith("SELECT"):
            found = [cursor.execute(*call).fetchall() for call in calls]
        else:
            for call in calls:
                cursor.execute(*call)
        if statement.form != "autocommit":
            cursor.execute("COMMIT")
    if found:
        return [row for each in found for row in (each if text.endswith("ORDER BY name") else sorted(each))]
    return cursor.execute(_with_literals(statement.check, rows[-1])).fetchall()


def _embedded(statement: Statement, trial: Trial) -> object:
    rows = rows_of(trial)
    store_rows(trial, () if statement.text == INSERT else rows)
    with open_sql(trial) as db:
        return _execute(statement, trial, db, rows, "?")


def _count_beside_writes(trial: Trial) -> object:
    store_rows(trial, rows := rows_of(trial))
    deleted = rows[:: len(rows) // 10 or 1]
    with open_sql(trial) as db, trial.timed(len(deleted)):
        db.execute("BEGIN")
        return [db.execute("DELETE FROM t WHERE id = ?", row[:1]) and db.execute(COUNT).fetchall() for row in deleted]


def _select_in_event_loop(library: str, trial: Trial) -> object:
    async def main() -> object:
        store_rows(trial, rows := rows_of(trial))
        async with dbapi.connect_async(trial.directory / "argosy", autocommit=True) as db:
            with trial.timed():
                return [each for row in rows for each in await (await db.execute(SELECT, row[:1])).fetchall()]

    return EVENT_LOOPS[library](main) if trial.is_argosy else _embedded(SELECT_BY_KEY, trial)


def _orm(work: Literal["get", "add", "add-and-commit"], trial: Trial) -> object:
    rows, path = rows_of(trial), trial.directory / ("argosy" if trial.is_argosy else "peer.sqlite3")
    store_rows(trial, rows if work == "get" else ())
    engine = sqlalchemy.create_engine(f"{'argosy' if trial.is_argosy else 'sqlite'}:///{path}")
    item, mappers = type("Item", (), {}), orm.registry()
    try:
        with engine.connect() as connection:
            if not trial.is_argosy:
                connection.exec_driver_sql("PRAGMA synchronous=full")
            mappers.map_imperatively(item, sqlalchemy.Table("t", mappers.metadata, autoload_with=connection))
        with orm.Session(engine) as session, trial.timed():
            if work == "get":
                return [vars(session.get_one(item, row[0]))["name"] for row in rows]
            for row in rows:
                session.add(item(**dict(zip(COLUMNS, row, strict=True))))
                if work == "add-and-commit":
                    session.commit()
            session.commit()
    finally:
        engine.dispose()
    with open_sql(trial) as db:
        return db.execute(ALL_ROWS).fetchall()


@contextmanager
def _start_servers() -> Iterator[tuple[Server, Server]]:
    with PostgresServer(BENCH_SETTINGS) as postgres, PostgresCluster(postgres_defaults=True) as cluster:
        cluster.start_serving(1)
        yield Server(cluster.urls[0], cluster.pids), Server(postgres.url, [postgres.process.pid])


@contextmanager
def _server_table(trial: Trial) -> Iterator[Any]:
    with connect(trial.server.address) as db:
        # The tables stay, so that no removal runs during the next trial.
        db.execute(f"CREATE SCHEMA trial_{trial.number}")
        db.execute(f"SET search_path = trial_{trial.number}")
        db.execute(TABLE)
        yield db


def _copy_rows(db: Any, rows: Sequence[Row]) -> None:
    with db.cursor().copy("COPY t FROM STDIN") as stream:
        for row in rows:
            stream.write_row(row)


def _on_server(statement: Statement, trial: Trial) -> object:
    rows = rows_of(trial)
    with _server_table(trial) as db:
        _copy_rows(db, () if statement.text == INSERT else rows)
        return _execute(statement, trial, db, rows, "%s")


def _copy(trial: Trial) -> object:
    rows = rows_of(trial)
    with _server_table(trial) as db:
        with trial.timed(with_client=False):
            _copy_rows(db, rows)
        return db.execute(ALL_ROWS).fetchall()


def _log_in(trial: Trial) -> object:
    user, password, found = f"user_{trial.number}", os.urandom(16).hex(), []
    with connect(trial.server.address) as db:
        db.execute(f"CREATE USER {user} PASSWORD '{password}'")
        with trial.timed(with_client=False):
            for _ in range(trial.size):
                with connect(f"{trial.server.address}?user={user}&password={password}") as visitor:
                    found += visitor.execute("SELECT current_user").fetchall()
    return found


DBAPI_CASES = (
    *(Case(each.name, each.size, partial(_embedded, each)) for each in STATEMENTS),
    Case(GENERATED_KEY.name, GENERATED_KEY.size, partial(_embedded, GENERATED_KEY)),
    Case("count-beside-writes", 1000, _count_beside_writes),
    *(Case(f"{each}-select-by-key", SELECT_BY_KEY.size, partial(_select_in_event_loop, each)) for each in EVENT_LOOPS),
)
ORM_CASES = (
    Case("get", 50, partial(_orm, "get")),
    Case("add", 300, partial(_orm, "add")),
    Case("add-and-commit", 10, partial(_orm, "add-and-commit")),
)
SERVER_CASES = (
    *(Case(each.name, each.size, partial(_on_server, each)) for each in STATEMENTS),
    Case("copy", 1000, _copy),
    Case("login", 5, _log_in),
)
INTERFACES = (
    Interface("dbapi", "sqlite3", DBAPI_CASES, missing_sql),
    Interface("orm", "sqlite3", ORM_CASES, lambda: missing_module("sqlalchemy", "sqlalchemy") or missing_sql()),
    Interface("postgres", "postgresql", SERVER_CASES, unmet_requirement, _start_servers),
)
