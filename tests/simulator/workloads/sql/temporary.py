"""The `sql-temp` workload: PostgreSQL sessions use temporary tables, while gateways die and others clean up after them.

A session of a dead gateway is one that is never closed, and whose lease ends. The workload revokes leases at random, so
live sessions lose their tables too. A permanent table of the same name shows whether they then write to the wrong one.
"""

from collections.abc import Callable
from functools import partial
from random import Random

from argosy.node.base.coroutine import Coro, Sleep
from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.postgres.temporary import remove_abandoned
from argosy.sql.storage.catalog_writes import FIRST_TABLE_ID
from argosy.sql.storage.key_encoding import (
    NAMESPACES_PREFIX,
    TABLES_PREFIX,
    TEMPORARY_SCHEMAS_PREFIX,
    prefix_end,
    table_prefix,
)
from argosy.testing.checkers.history import Violation
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import Aborted
from tests.simulator.workloads.recipes.base import EMPTY_SECONDS_MAX, EXPECTED_ERRORS, RecipeWorkload
from tests.simulator.workloads.sql.connections import (
    TRANSIENT_STATES,
    GatewayWorkload,
    SimulatedSession,
    query,
)

LOST_STATES = (*TRANSIENT_STATES, "57P01")
PAUSE_SECONDS = (0.0, 0.02, 0.4)  # between two statements of a session
TABLE_NAMES = "SELECT relname FROM pg_class WHERE relpersistence = 't'"


class TemporaryTableWorkload(GatewayWorkload, RecipeWorkload):
    """Temporary tables that all have one name, with each of the ON COMMIT clauses that keep the table."""

    name = "sql-temp"
    schema = "CREATE TABLE IF NOT EXISTS work (id integer PRIMARY KEY)"

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [TABLES_PREFIX, NAMESPACES_PREFIX, TEMPORARY_SCHEMAS_PREFIX, table_prefix(FIRST_TABLE_ID)]
        self._misplaced: list[int] = []

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Revoke a lease, remove abandoned schemas, or run a session."""
        if (roll := self.rng.random()) < 0.1:
            yield from self.run_operation(client, self.revoke_a_lease(database))
        if roll < 0.4:
            yield from self.run_operation(client, self._sweep(database))
            return
        session = self._gateways.connect(database, {}, has_defaults=self.rng.random() < 0.5)
        yield from self._work(client, session)
        if self.rng.random() < 0.7:
            yield from session.close()
        else:
            self.count("abandoned sessions")

    def _sweep(self, database: KvDatabase) -> Coro[None]:
        try:
            yield from remove_abandoned(lambda _: self._gateways.engine_of(database))
        except EXPECTED_ERRORS as error:
            raise Aborted(str(error)) from error

    def _work(self, client: int, session: SimulatedSession) -> Coro[None]:
        """Run statements until one fails. Each must see exactly the rows that the session has kept."""
        keeps_rows, kept = self.rng.random() < 0.7, list[tuple[int]]()
        create = f"CREATE TEMP TABLE work (id integer) ON COMMIT {'PRESERVE' if keeps_rows else 'DELETE'} ROWS"
        if (yield from self.run_operation(client, query(session, create, LOST_STATES)))[1] is None:
            return
        for _ in range(3):
            yield Sleep(self.rng.choice(PAUSE_SECONDS))
            number = self.next_unique_id()
            text = f"INSERT INTO work VALUES ({number}); SELECT id FROM work ORDER BY id"
            if (rows := (yield from self.run_operation(client, query(session, text, LOST_STATES)))[1]) is None:
                return
            if rows != [*kept, (number,)]:
                raise Violation(f"a session that wrote {number} after {kept} saw {rows} in its temporary table")
            kept = rows if keeps_rows else []

    def finish(self, database: KvDatabase) -> Coro[None]:
        """End all gateways, and require that a new one removes their tables."""
        deadline, sql = self.clock() + EMPTY_SECONDS_MAX, database.with_keyspace(SQL_SPACE)
        session = self._gateways.connect(database, {})
        yield from self.revoke_all_leases(database)
        for prefix in (TEMPORARY_SCHEMAS_PREFIX, NAMESPACES_PREFIX):
            while left := (yield from self.retry_until_ok(partial(sql.scan, prefix, prefix_end(prefix))))[1]:
                if self.clock() > deadline:
                    raise Violation(f"temporary schemas were left behind: {left}")
                yield from self.run_operation(0, self._sweep(database))
                yield Sleep(0.5)
        if left := (yield from self.retry_until_ok(lambda: query(session, TABLE_NAMES)))[1]:
            raise Violation(f"temporary tables were left behind: {left}")
        _, rows = yield from self.retry_until_ok(lambda: query(session, "TABLE work"))
        self._misplaced = [number for (number,) in rows]
        yield from self.revoke_all_leases(database)

    def check(self) -> None:
        """Check that no session has written to the permanent table."""
        if self._misplaced:
            raise Violation(f"rows of temporary tables are in the permanent one: {self._misplaced}")
