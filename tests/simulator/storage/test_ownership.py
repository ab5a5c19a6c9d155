"""Published storage has one owner and keeps its rows, under revoked leases, false markers and restores."""

from functools import partial
from itertools import count
from random import Random
from tempfile import TemporaryDirectory

import pytest

import argosy.testing
from argosy.node.base.codec import decode_plain
from argosy.node.base.coroutine import Sleep
from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.integrity.check import check_databases
from argosy.sql.storage.catalog import Schema
from argosy.sql.storage.catalog_writes import FIRST_TABLE_ID, mark_dropped
from argosy.sql.storage.key_encoding import LEASES_PREFIX, prefix_end, table_prefix
from argosy.sql.storage.unpublished.leases import revoke_leases
from argosy.sql.storage.unpublished.storage import LoadLimits
from argosy.testing.checkers.history import Violation
from argosy.txn.gc.dropped_tables import DroppedTableCleaner
from tests.simulator.invariants.convergence import run_full_gc
from tests.simulator.runner.simulation import Simulation
from tests.simulator.workloads.drops import expect_false_markers
from tests.simulator.workloads.sql.connections import TRANSIENT_STATES, Gateways, GatewayWorkload, query

pytestmark = pytest.mark.quick

LIMITS = LoadLimits(inline_bytes=0, inline_index_rows=1)
LEVELS = ("READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE")
TABLES = ("marked", "first", "second")
CREATE = "CREATE TABLE IF NOT EXISTS {0} (k int PRIMARY KEY, a int UNIQUE)"
FILL = "INSERT INTO {0} VALUES (1, 3), (2, 2), (3, 1) ON CONFLICT DO NOTHING"
LOADS = ("TRUNCATE {0}; " + FILL, "ALTER TABLE {0} ALTER a TYPE bigint USING a + 0", "REINDEX TABLE {0}")


class LoadWorkload(GatewayWorkload):
    """Tables get new storage with the same rows, while client 0 revokes leases. Only `marked` gets false markers."""

    name = "loads"
    schema = "; ".join(each.format(table) for table in TABLES for each in (CREATE, FILL))

    def __init__(self, rng, clock):
        super().__init__(rng, clock)
        expect_false_markers()
        self.keys = [table_prefix(FIRST_TABLE_ID + each) for each in range(0, 40, 5)]
        self._errors = []

    def step(self, client, database):
        (work,) = self.rng.choices((self._load, self._mark, self._clean), (8, 1, 1))
        yield from self.run_operation(client, work(database) if client else self._revoke(database))

    def finish(self, database):
        yield from self.retry_until_ok(lambda: self._mark(database))
        safe_point = yield from run_full_gc(database.router)
        yield from DroppedTableCleaner(database.with_keyspace(SQL_SPACE)).resume(safe_point)
        yield from self.retry_until_ok(lambda: self._verify(database))

    def check(self):
        if self._errors:
            raise Violation(self._errors[0])

    def _load(self, database):
        self._gateways.engine_of(database).load_limits = LIMITS
        session = self._gateways.connect(database, {"lock_timeout": "1s"}, has_defaults=True)
        load = self.rng.choice(LOADS).format(self.rng.choice(TABLES))
        text = f"BEGIN ISOLATION LEVEL {self.rng.choice(LEVELS)}; {load}; COMMIT"
        _, rows = yield from self.run_operation(0, query(session, text, (*TRANSIENT_STATES, "72000")))
        yield from session.close()
        if rows is not None:
            self.count("loads")
            yield from self._verify(database)

    def _revoke(self, database):
        sql = database.with_keyspace(SQL_SPACE)
        began_at = self.clock()
        leases = yield from sql.scan(LEASES_PREFIX, prefix_end(LEASES_PREFIX))
        yield Sleep(self.rng.uniform(0, 8) * min(0.1, self.clock() - began_at))  # A commit takes a few round trips.
        yield from sql.run(partial(revoke_leases, [decode_plain(value)[1] for _, value in leases]))

    def _mark(self, database):
        def mark(transaction):
            table = yield from Schema().table(transaction, "marked")
            prefixes = (table_prefix(table.storage_id), *map(table.index_prefix, table.indexes))
            mark_dropped(self.rng.choice(prefixes), transaction)

        return database.with_keyspace(SQL_SPACE).run(mark)

    def _clean(self, database):
        return DroppedTableCleaner(database.with_keyspace(SQL_SPACE)).resume(database.router.latest_ts)

    def _verify(self, database):
        report = yield from check_databases(database, self._gateways.engine_of(database).workspace)
        for finding in report.damaged:
            if (finding.table, finding.kind) != ("marked", "marked_storage"):
                self._errors.append(f"table {finding.table}: {finding.problem}")
        if report.rows != 3 * len(TABLES):
            self._errors.append(f"the tables have {report.rows} rows")


def move_table(seed):
    """Pass a table through the backups of several clusters, each of which changes its indexes at random."""
    rng = Random(seed)
    numbers = count()
    with TemporaryDirectory() as backups:
        for generation in range(3):
            with argosy.testing.cluster(nodes=1, seed=seed + generation, network="random") as cluster:
                db = cluster.database
                gateways = Gateways()
                engine = gateways.engine_of(db._core)
                engine.load_limits = LIMITS
                session = gateways.connect(db._core, {})
                if generation:
                    db.restore_copy(table="t", to="t", source=backups)
                else:
                    db.runner.run(query(session, f"{CREATE}; {FILL}".format("t")))
                for _ in range(rng.randint(2, 6)):
                    number = next(numbers)
                    create = f"CREATE INDEX i{number} ON t ((a + {number}))"
                    drop = f"DROP INDEX IF EXISTS i{rng.randint(0, number)}"
                    change = rng.choice((create, create, drop, rng.choice(LOADS).format("t")))
                    db.runner.run(query(session, f"BEGIN; {change}; COMMIT"))
                    report = db.runner.run(check_databases(db._core, engine.workspace))
                    assert report.is_sound, report
                db.backup(backups, full=True)


SCENARIOS = {"loads": lambda seed: Simulation(seed, LoadWorkload).run(), "moved-tables": move_table}


@pytest.mark.sampled(every=2, first=1)
@pytest.mark.extended
@pytest.mark.parametrize("scenario", SCENARIOS)
@pytest.mark.parametrize("seed", [1, *(pytest.param(each, marks=pytest.mark.long) for each in range(2, 6))])
def test_published_storage_stays_intact(scenario, seed):
    SCENARIOS[scenario](seed)


def test_only_voter_of_a_range_is_not_removed(caplog):
    with argosy.testing.cluster(nodes=1, seed=1, network="random") as cluster:
        cluster.database.put("key", "value")
        (node,) = cluster._ready_cluster.cluster.nodes
        node.store.replicas.remove(group_id=1, replica_id=1)
        assert cluster.database.get("key") == b"value"
    assert "its only voter" in caplog.text
