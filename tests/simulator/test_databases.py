"""Databases that are created, copied, written and dropped under faults. A drop must leave no rows behind."""

from collections import Counter

from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.base.errors import SqlError
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.postgres.session import PostgresSession
from argosy.sql.session.sources import simulated_sources
from argosy.sql.statements.table import purge_dropped
from argosy.sql.storage.catalog_writes import FIRST_TABLE_ID
from argosy.sql.storage.databases import resolve_database
from argosy.sql.storage.key_encoding import CATALOGS_PREFIX, DROPPED_PREFIX, prefix_end, table_prefix
from argosy.testing.checkers.history import Violation
from argosy.testing.workloads.base import Workload
from argosy.txn.gc.dropped_tables import DroppedTableCleaner
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown
from tests.simulator.invariants.convergence import run_full_gc
from tests.simulator.runner.simulation import Simulation
from tests.sql.support.postgres_client import simple_query

NAMES = ("left", "right")
WRITE = "CREATE TABLE IF NOT EXISTS {} (id integer PRIMARY KEY); INSERT INTO {} VALUES ({})"


class DatabasesWorkload(Workload):
    name = "databases"
    keyspace = SQL_SPACE

    def __init__(self, rng, clock):
        super().__init__(rng, clock)
        self.keys = [CATALOGS_PREFIX, *(table_prefix(FIRST_TABLE_ID + each) for each in (0, 8))]

    def step(self, client, database):
        name, other = self.rng.sample(NAMES, 2)
        table = self.rng.choice("ab")
        write = name, WRITE.format(table, table, self.next_unique_id())
        changes = (
            f'CREATE DATABASE "{name}"',
            f'CREATE DATABASE "{name}" TEMPLATE "{other}"',
            f'DROP DATABASE "{name}"',
        )
        target, text = self.rng.choice([write] * 4 + [("argosy", each) for each in changes])
        yield from self.run_operation(client, self._send(database, target, text))

    def _send(self, database, name, text):
        sql = database.with_keyspace(SQL_SPACE)
        try:
            engine = PostgresEngine(database.router, (yield from resolve_database(sql, name)))
            sql.keyspace = engine.database.keyspace
            engine.sources, engine.database = simulated_sources(database.router), sql
            yield from simple_query(PostgresSession(engine, "argosy", name, 1, {}), text)
        except SqlError as error:
            if error.state not in ("40001", "40003", "53100", "3D000", "42P04", "57P01"):
                raise Violation(f"unexpected error: {error}") from error
            raise (OutcomeUnknown if error.state == "40003" else Aborted)(str(error)) from error

    def finish(self, database):
        yield from self.retry_until_ok(lambda: self._drop_all(database))

    def _drop_all(self, database):
        sql = database.with_keyspace(SQL_SPACE)
        for name in NAMES:
            yield from self._send(database, "argosy", f'DROP DATABASE IF EXISTS "{name}"')
        yield from purge_dropped(sql, lambda *_: None)
        yield from DroppedTableCleaner(sql).resume((yield from run_full_gc(sql.router)))
        if (yield from sql.count(DROPPED_PREFIX, prefix_end(DROPPED_PREFIX))):
            raise Aborted("the purge did not finish")
        self._left = yield from sql.scan(CATALOGS_PREFIX)

    def check(self):
        if self.clocks_are_bounded and self._left:
            raise Violation(f"dropped databases left keys behind: {self._left}")


def test_dropped_databases_leave_nothing_behind():
    totals = Counter()
    for seed in range(2):
        totals.update(Simulation(seed, DatabasesWorkload, 10.0).run().totals())
    assert totals["committed"] > 20 and totals["aborted"] and totals["faults"]
