"""The `sql-schema` workload: schema changes and loads into unpublished storage, under concurrent writes.

Clients insert into the table `items` while others add, drop and rewrite its columns, keys and constraints. No
acknowledged row may be lost, and every constraint that the catalog shows must hold for all rows of the same snapshot.

The table `batch` is replaced as a whole by transactions that spill after a few rows. They roll back to savepoints,
fail, are abandoned, or have their leases revoked. Each snapshot must hold exactly the batch that `current` describes.
"""

from collections.abc import Callable
from functools import partial
from random import Random
from typing import Any

from argosy.node.base.codec import decode_plain
from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.session.session import Session
from argosy.sql.storage.catalog import Schema
from argosy.sql.storage.catalog_writes import FIRST_TABLE_ID
from argosy.sql.storage.key_encoding import LEASES_PREFIX, dropped_key, prefix_end, table_prefix
from argosy.sql.storage.unpublished.leases import revoke_leases
from argosy.sql.storage.unpublished.storage import LoadLimits
from argosy.testing.checkers.history import Outcome, Violation
from argosy.txn.client.database import KvDatabase
from argosy.txn.gc.dropped_tables import delete_page
from tests.simulator.checkers import sql_indexes
from tests.simulator.checkers.sets_counters import SetAdd, SetChecker, SetRead
from tests.simulator.workloads.sql.transfers import SqlWorkload, execute_for_count, query_rows

ITEMS = b"items"
LIMITS = LoadLimits(spill_bytes=1_000, inline_bytes=500, inline_index_rows=3, delete_keys=4)
CREATE_BATCH = "CREATE TABLE IF NOT EXISTS batch (k INTEGER PRIMARY KEY, generation INTEGER, twin INTEGER UNIQUE)"
SCHEMA_STATEMENTS = (
    "CREATE TABLE IF NOT EXISTS items (id INTEGER PRIMARY KEY, triple INTEGER NOT NULL, mark INTEGER)",
    "CREATE TABLE IF NOT EXISTS current (id INTEGER PRIMARY KEY, generation INTEGER, size INTEGER)",
    CREATE_BATCH,
    "INSERT INTO current VALUES (0, 0, 0) ON CONFLICT DO NOTHING",
)
REPAIR = "UPDATE items SET mark = id WHERE mark IS NULL OR mark < 0"
SCHEMA_CHANGES = (
    "ALTER TABLE items ADD COLUMN extra INTEGER NOT NULL DEFAULT 7",
    "ALTER TABLE items DROP COLUMN extra",
    "ALTER TABLE items ADD CONSTRAINT positive CHECK (mark >= 0)",
    "ALTER TABLE items ADD CONSTRAINT positive CHECK (mark >= 0), ALTER mark SET NOT NULL",
    "ALTER TABLE items ALTER mark SET NOT NULL",
    "ALTER TABLE items DROP CONSTRAINT IF EXISTS positive, ALTER mark DROP NOT NULL",
    "ALTER TABLE items DROP CONSTRAINT IF EXISTS positive, ALTER mark DROP NOT NULL",
    "ALTER TABLE items ALTER triple TYPE NUMERIC(20, 2)",
    "ALTER TABLE items ALTER triple TYPE INTEGER",
    "ALTER TABLE items ADD CONSTRAINT one_triple UNIQUE (triple)",
    "CREATE INDEX by_sum ON items ((id + mark)) WHERE mark > 5",
    "DROP INDEX IF EXISTS one_triple, by_sum",
    "ALTER TABLE items DROP PRIMARY KEY",
    "ALTER TABLE items ADD PRIMARY KEY (id)",
    "ANALYZE",
)
WAYS_TO_EMPTY = (("TRUNCATE batch",), ("DELETE FROM batch",), ("DROP TABLE batch", CREATE_BATCH))
CONSTRAINT_STATES = ("23502", "23514")
# The change has been made already, existing rows violate it, or its backfill was interrupted.
REFUSED_CHANGE_STATES = ("42701", "42703", "42704", "42710", "42P07", "42P16", "55000", *CONSTRAINT_STATES)


class SqlSchemaWorkload(SqlWorkload):
    """ALTER TABLE, TRUNCATE and large loads. It uses the sessions and the error handling of the `sql` workload."""

    name = "sql-schema"

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [table_prefix(FIRST_TABLE_ID + each) for each in (0, 1, 2, 5, 10, 20, 40)]
        self._items = SetChecker()
        self._errors: list[str] = []

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Run a write, a schema change, a load or a read."""
        roll = self.rng.random()
        if roll < 0.4:
            yield from self._insert_item(client, database)
        elif roll < 0.55:
            yield from self._read(client, database)
        else:
            works = (self._alter, self._load, self._append, self._spoil, self._revoke)
            (work,) = self.rng.choices(works, (4, 3, 2, 3, 2))
            yield from self.run_operation(client, self._run_in_session(database, work))

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Read both tables once more."""
        op_fields, ids = yield from self.retry_until_ok(lambda: self._run_in_session(database, self._check_snapshot))
        self._items.record(SetRead(*op_fields, ITEMS, ids))

    def check(self) -> None:
        """Raise `Violation` if a snapshot was inconsistent or an item was lost."""
        for error in self._errors:
            raise Violation(error)
        self._items.check()

    def _get_session(self, database: KvDatabase) -> Session:
        session = super()._get_session(database)
        session.engine.load_limits = LIMITS
        return session

    def _record_error(self, begin: float, message: str) -> None:
        self._errors.append(f"{message} (from {begin:.3f} to {self.clock():.3f} s)")

    def _create_tables(self, session: Session) -> Coro[None]:
        for sql in SCHEMA_STATEMENTS:
            yield from session.execute(sql)

    # -- The table `items` -------------------------------------------------------------------------------------------

    def _insert_item(self, client: int, database: KvDatabase) -> Coro[None]:
        number = self.next_unique_id()
        sql, row = "INSERT INTO items (id, triple, mark) VALUES (?, ?, ?)", (number, 3 * number, self._mark())
        work = partial(try_statement, sql, row, CONSTRAINT_STATES)
        (begin, end, outcome, _), done = yield from self.run_operation(client, self._run_in_session(database, work))
        outcome = Outcome.FAILED if outcome is Outcome.OK and not done else outcome
        self._items.record(SetAdd(begin, end, outcome, client, ITEMS, number))

    def _mark(self) -> int | None:
        return self.rng.choice((None, -1, 3, 8, 9, 10))

    def _spoil(self, session: Session) -> Coro[None]:
        """Give a row a mark that a constraint may forbid."""
        sql = "UPDATE items SET mark = ? WHERE id = (SELECT max(id) FROM items)"
        yield from try_statement(sql, (self.rng.choice((None, -1)),), CONSTRAINT_STATES, session)

    def _alter(self, session: Session) -> Coro[None]:
        yield from session.execute(REPAIR)
        in_transaction = self.rng.random() < 0.4
        if in_transaction:
            yield from session.execute("BEGIN")
        for sql in self.rng.sample(SCHEMA_CHANGES, 3 if in_transaction else 1):
            yield from try_statement(sql, (), (*REFUSED_CHANGE_STATES, "25001"), session)
        if in_transaction:
            yield from session.execute("ROLLBACK" if self.rng.random() < 0.2 else "COMMIT")

    # -- The table `batch` -------------------------------------------------------------------------------------------

    def _load(self, session: Session) -> Coro[None]:
        generation, size, begin = self.next_unique_id(), 0, self.clock()
        yield from session.execute("BEGIN")
        for sql in self.rng.choice(WAYS_TO_EMPTY):
            yield from session.execute(sql)
        for _ in range(self.rng.randint(1, 4)):
            rows = [(k, generation, -k) for k in range(size, size + self.rng.randint(1, 6))]
            size += yield from session.execute_many("INSERT INTO batch VALUES (?, ?, ?)", rows)
            if self.rng.random() < 0.4:
                yield from self._write_and_undo(session)
        again = yield from try_statement("INSERT INTO batch VALUES (-1, 0, 0)", (), ("23505",), session)
        self._require(begin, not again, "a loaded table took a duplicate of a unique value")
        yield from session.execute("UPDATE current SET generation = ?, size = ?", (generation, size))
        roll = self.rng.random()
        if roll < 0.1:  # The client dies without releasing its leases.
            session.rollback()
            session.engine.ended_leases.clear()
        else:
            yield from session.execute("ROLLBACK" if roll < 0.2 else "COMMIT")

    def _write_and_undo(self, session: Session) -> Coro[None]:
        yield from session.execute("SAVEPOINT before")
        yield from session.execute("UPDATE batch SET generation = -1")
        yield from session.execute("INSERT INTO batch SELECT k + 100, -1, twin - 100 FROM batch")
        yield from session.execute("DELETE FROM batch WHERE k % 2 = 0")
        yield from session.execute("ROLLBACK TO before")

    def _append(self, session: Session) -> Coro[None]:
        begin = self.clock()
        yield from session.execute("BEGIN")
        added = yield from execute_for_count(session, "INSERT INTO batch SELECT size, generation, -size FROM current")
        self._require(begin, added == 1, f"{added} rows were appended to the batch")
        yield from session.execute("UPDATE current SET size = size + 1")
        yield from session.execute("COMMIT")

    def _revoke(self, session: Session) -> Coro[None]:
        """Reclaim all unpublished storage, even that of live transactions. Those must then fail to commit."""
        database = session.engine.database
        leases = yield from database.scan(LEASES_PREFIX, prefix_end(LEASES_PREFIX))
        prefixes = [decode_plain(value)[1] for _, value in leases]
        yield from database.run(partial(revoke_leases, prefixes))
        for prefix in prefixes:  # After this purge, a late spill would be an orphan.
            start = yield from database.get(dropped_key(prefix))
            while start is not None:
                start = yield from database.run(partial(delete_page, dropped_key(prefix), prefix, start))

    # -- Reads -------------------------------------------------------------------------------------------------------

    def _read(self, client: int, database: KvDatabase) -> Coro[None]:
        op_fields, ids = yield from self.run_operation(client, self._run_in_session(database, self._check_snapshot))
        if ids is not None:
            self._items.record(SetRead(*op_fields, ITEMS, ids))

    def _check_snapshot(self, session: Session) -> Coro[frozenset[int]]:
        """Check both tables in one snapshot, and return the ids of the items."""
        begin = self.clock()
        yield from session.execute("BEGIN")
        assert session.transaction is not None, "BEGIN must have started a transaction"
        table = yield from Schema().table(session.transaction, "items")
        assert table is not None, "the table `items` is never dropped"
        items = yield from query_rows(session, "SELECT * FROM items")
        for number, triple, mark, *extra in items:
            is_valid = not table.columns[2].not_null if mark is None else mark >= 0 or not table.checks
            self._require(begin, is_valid, f"item {number} has the mark {mark}, which a constraint forbids")
            self._require(begin, triple == 3 * number and extra in ([], [7]), f"item {number} has {triple}, {extra}")
        ((generation, size),) = yield from query_rows(session, "SELECT generation, size FROM current")
        batch = yield from query_rows(session, "SELECT * FROM batch ORDER BY k")
        expected = [(k, generation, -k) for k in range(size)]
        self._require(begin, batch == expected, f"batch {generation} of {size} rows is {batch}")
        error = yield from sql_indexes.find_keyspace_error(session.transaction)
        self._require(begin, not error, error)
        yield from session.execute("COMMIT")
        ids = frozenset(each[0] for each in items)
        self._require(begin, len(ids) == len(items), "an item appears twice")
        return ids


def try_statement(sql: str, params: tuple[Any, ...], refusals: tuple[str, ...], session: Session) -> Coro[bool]:
    """Execute a statement, and return False if it fails with one of the SQLSTATEs `refusals`."""
    try:
        yield from session.execute(sql, params)
    except SqlError as error:
        if error.state not in refusals:
            raise
        return False
    return True
