"""Placement rules follow their data through schema changes, copies and backups."""

from contextlib import suppress
from functools import partial
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

import argosy
from argosy.api import placement
from argosy.backup import create, restore
from argosy.backup.copies.tables import SqlCopy
from argosy.backup.jobs import ignore_progress, run_job
from argosy.backup.placement import fetch_rules, place_copy
from argosy.backup.repository import Repository
from argosy.node.base.codec import encode_plain
from argosy.node.base.coroutine import Gather, Sleep, Spawn
from argosy.ranges.base.keys import ETCD_SPACE, SQL_SPACE, USER_SPACE
from argosy.ranges.base.sql_layout import DEFAULT_DATABASE_ID, CatalogPart, catalog_key
from argosy.ranges.placement.catalog.rules import RuleCatalog
from argosy.ranges.placement.protocol.admin import ListRanges
from argosy.ranges.placement.protocol.messages import ClusterSettings, GetRoutes, SetSettings
from argosy.ranges.placement.protocol.rules import RemovePlacementRule, SetPlacementRule
from argosy.sql.session.session import SqlEngine
from argosy.sql.statements import index
from argosy.sql.storage.catalog import all_tables
from argosy.sql.storage.databases import resolve_database
from argosy.sql.storage.key_encoding import lease_key, table_prefix
from argosy.sql.storage.unpublished import storage
from argosy.sql.storage.unpublished.placement import WAIT_SECONDS_MAX
from argosy.sql.watch.lookup import sql_database
from argosy.testing.sim.zones import ZoneLayout, parse_sites
from argosy.txn.access.acting import act_as
from argosy.txn.client.database import KvDatabase
from argosy.txn.gc.dropped_tables import DroppedTableCleaner
from argosy.txn.placement import follower
from tests.simulator.invariants.convergence import run_full_gc
from tests.simulator.invariants.rest import check_rest
from tests.simulator.invariants.rules import check_rules_met
from tests.simulator.invariants.spread import groups
from tests.simulator.runner.simulation import Simulation
from tests.simulator.workloads.sql.connections import Gateways, query
from tests.simulator.workloads.sql.schema import SqlSchemaWorkload
from tests.simulator.zone_scenarios import ZonedCluster
from tests.txn.access.support import RULES, change

SETTLE_SECONDS = 15.0
CREATE = "CREATE TABLE {0} (k int PRIMARY KEY, a int); INSERT INTO {0} VALUES (1, 2)"


def range_of(database, key):
    return (yield from database.router.call_pd(ListRanges(key, 1), 10.0)).ranges[0]


class Regions(ZonedCluster):
    """One node in each of three regions, so a rule with one replica names its node."""

    def __init__(self, sites="us/a eu/a asia/a"):
        super().__init__(1, ZoneLayout(parse_sites(sites)), ranges=1)
        self.core = self.admin_client.open_core()
        self.db = argosy.Database(self.core, SimpleNamespace(run=self.execute, try_read=lambda *_: None))
        self._session = Gateways().connect(self.core, {})

    def sql(self, text):
        return self.execute(query(self._session, text))

    def pin(self, region, **data):
        self.db.set_placement(replicas=1, require=f"region={region}", **data)
        self.db.wait_for_placement()

    def regions_of(self, key):
        routes = yield from self.core.router.call_pd(GetRoutes(key, 1), 10.0)
        voters = next(voters for each, _, voters in groups(self.cluster) if each == routes.descriptors[0].group_id)
        return " ".join(sorted(each.locality.region for each in voters))

    def prefixes(self, database=None):
        tables = self.execute(self.execute(sql_database(self.core, database)).run(all_tables))
        return {each.name: SQL_SPACE + each.prefix for each in tables}

    def tables(self, database=None):
        self.world.run(SETTLE_SECONDS)
        return {name: self.execute(self.regions_of(key)) for name, key in self.prefixes(database).items()}

    def clear_dropped(self):
        safe_point = self.execute(run_full_gc(self.core.router))
        self.execute(DroppedTableCleaner(self.core.with_keyspace(SQL_SPACE)).resume(safe_point))
        self.world.run(SETTLE_SECONDS)

    def rule_names(self):
        return {each.name for each in self.db.placement_rules()}


@pytest.fixture
def regions():
    return Regions()


@pytest.fixture
def spills(regions, monkeypatch):
    """The regions that held unpublished storage at the moments when rows were written there."""
    found, write = [], storage.write_in_batches

    def observed(database, prefixes, keys, writes):
        if keys:
            found.append((yield from regions.regions_of(SQL_SPACE + keys[0])))
        yield from write(database, prefixes, keys, writes)

    monkeypatch.setattr(storage, "write_in_batches", observed)
    return found


@pytest.fixture
def without_waits(monkeypatch):
    """Let CREATE TABLE commit at once, as a client of release 0.6.0 does."""
    monkeypatch.setattr(storage.UnpublishedStorage, "add_table", lambda *_: ())


FILL = "INSERT INTO {} SELECT 'secret' || g, 'secret' || -g, g FROM generate_series(1, 12) g"
SCHEMA_CHANGES = (
    "CREATE TABLE t (k text PRIMARY KEY, a text, n int)",
    FILL.format("t"),
    "CREATE INDEX by_a ON t (a)",
    "CREATE UNIQUE INDEX ON t (a)",
    "CREATE INDEX ON t (a) WHERE n < 0",
    "BEGIN; CREATE UNIQUE INDEX ON t (a, n); COMMIT",
    "ALTER TABLE t ADD UNIQUE (n, a)",
    "REINDEX TABLE t",
    "ALTER TABLE t ALTER n TYPE numeric",
    "ALTER TABLE t ADD FOREIGN KEY (k) REFERENCES t",
    "ANALYZE t",
    "DROP INDEX by_a",
    "CREATE TABLE copied AS SELECT * FROM t",
    "TRUNCATE t; " + FILL.format("t"),
    "TRUNCATE t",
    FILL.format("t"),
    "DROP TABLE t",
)


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize(("batch_rows", "isolation"), [(5, "serializable"), (50, "read committed")])
def test_schema_changes_log_no_pinned_value_in_other_regions(regions, monkeypatch, batch_rows, isolation):
    monkeypatch.setattr(index, "BACKFILL_BATCH_ROWS", batch_rows)
    regions.sql(f"SET default_transaction_isolation = '{isolation}'")
    regions.pin("eu", database="argosy")
    seen_in = set()

    def search(region, submit, record):
        if "secret" in repr(record):
            seen_in.add(region)
        return submit(record)

    for node in regions.cluster.nodes:
        node.log_store.submit = partial(search, node.locality.region, node.log_store.submit)
    for statement in SCHEMA_CHANGES:
        regions.sql(statement)
        assert seen_in <= {"eu"}, statement
    regions.clear_dropped()
    assert seen_in == {"eu"}


def test_index_of_a_pinned_table_is_complete_beside_a_writer(regions, monkeypatch):
    monkeypatch.setattr(index, "BACKFILL_BATCH_ROWS", 2)
    regions.sql("; ".join(SCHEMA_CHANGES[:2]))
    regions.pin("eu", table="t")

    def write():
        session = Gateways().connect(regions.core, {})
        for number in range(1, 13, 2):
            yield from query(session, f"UPDATE t SET a = 'x' || a WHERE n = {number}")

    regions.execute(iter(Gather((write(), query(Gateways().connect(regions.core, {}), "CREATE INDEX by_a ON t (a)")))))
    lookup = "SELECT k FROM t WHERE a = '{}'"
    assert "by_a" in str(regions.sql("EXPLAIN " + lookup))
    for key, value in regions.sql("SELECT k, a FROM t"):
        assert regions.sql(lookup.format(value)) == [(key,)]


@pytest.mark.long
def test_rules_follow_tables_until_their_rows_are_cleared(regions, spills):
    regions.sql(CREATE.format("orders"))
    regions.pin("asia", table="orders")
    regions.pin("eu", database="argosy")
    assert regions.tables() == {"orders": "asia"}
    regions.sql("ALTER TABLE orders ALTER a TYPE text")
    assert spills == ["asia"]
    regions.sql("TRUNCATE orders; ALTER TABLE orders RENAME TO sales")
    regions.sql(CREATE.format("orders"))
    assert regions.tables() == {"sales": "asia", "orders": "eu"}

    dropped = regions.prefixes()["sales"]
    regions.sql("DROP TABLE sales")
    assert regions.tables() == {"orders": "eu"}
    assert regions.execute(regions.regions_of(dropped)) == "asia"
    assert regions.rule_names() == {"database argosy", "table argosy.sales (dropped)"}
    regions.clear_dropped()
    assert regions.rule_names() == {"database argosy"}


def abandon(regions, engine, statement="ALTER TABLE orders ALTER a TYPE text"):
    """Leave a statement uncommitted, with a lease on its new storage."""
    session = engine.session()
    for text in ("BEGIN", statement):
        regions.execute(session.execute(text))
    regions.execute(session.within(lambda state: state.transaction.loading.lease(), writes=True))


def check_rule_names_stay(regions, expected):
    for _ in range(2):
        regions.world.run(follower.MARKER_SECONDS + 1)
        assert regions.rule_names() == expected


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("drop", ["DROP TABLE orders", "DROP TABLE orders; " + CREATE.format("orders")])
def test_rule_of_a_dropped_table_is_marked_although_a_rewrite_still_has_a_lease(regions, drop):
    regions.sql(CREATE.format("orders"))
    regions.pin("asia", table="orders")
    abandon(regions, SqlEngine(regions.core.router))
    regions.sql(drop)
    check_rule_names_stay(regions, {"table argosy.orders (dropped)"})


@pytest.mark.long
def test_rules_of_a_dropped_database_are_marked_although_a_rewrite_still_has_a_lease(regions):
    regions.sql("CREATE DATABASE shop")
    database_id = regions.execute(resolve_database(regions.core.with_keyspace(SQL_SPACE), "shop"))
    engine = SqlEngine(regions.core.router, database_id=database_id)
    for text in CREATE.format("orders").split(";"):
        regions.execute(engine.session().execute(text))
    regions.pin("asia", table="orders", database="shop")
    regions.pin("eu", database="shop")
    abandon(regions, engine)
    regions.sql("DROP DATABASE shop")
    check_rule_names_stay(regions, {"database shop (dropped)", "table shop.orders (dropped)"})


@pytest.mark.long
def test_rule_of_a_dropped_database_is_marked_although_its_only_table_was_never_committed(regions):
    regions.sql("CREATE DATABASE shop")
    regions.pin("eu", database="shop")
    database_id = regions.execute(resolve_database(regions.core.with_keyspace(SQL_SPACE), "shop"))
    abandon(regions, SqlEngine(regions.core.router, database_id=database_id), "CREATE TABLE orders (k int)")
    regions.sql("DROP DATABASE shop")
    check_rule_names_stay(regions, {"database shop (dropped)"})


def test_schema_change_makes_the_follower_read_only_its_descriptor(regions, monkeypatch):
    regions.sql("; ".join(CREATE.format(name) for name in "abc"))
    regions.pin("eu", database="argosy")
    decoded, decode = [], follower.table_storage
    monkeypatch.setattr(follower, "table_storage", lambda stored: decoded.append(decode(stored).name) or decode(stored))
    regions.sql("TRUNCATE b")
    assert regions.tables() == dict.fromkeys("abc", "eu")
    assert decoded == ["b"]


def test_rewrite_by_a_user_who_cannot_see_rules_stays_inside(regions, spills):
    regions.sql(CREATE.format("orders"))
    regions.pin("eu", database="argosy")
    change(SimpleNamespace(database=regions.db, run_for=regions.world.run), lambda _: RULES)
    rewrite = query(Gateways().connect(regions.core, {}), "ALTER TABLE orders ALTER a TYPE text")
    regions.execute(act_as("sql_writer", rewrite))
    assert spills == ["eu"]
    with pytest.raises(argosy.PermissionDenied):
        regions.execute(act_as("sql_writer", fetch_rules(regions.core)))


def test_copies_get_the_rules_of_their_source_before_their_rows(regions, spills, tmp_path):
    db = regions.db
    regions.sql(CREATE.format("orders"))
    regions.pin("asia", table="orders")
    regions.pin("eu", database="argosy")
    regions.pin("eu", prefix="a")
    regions.pin("us", prefix="a/b/c")
    at = db.backup(tmp_path).timestamp
    regions.sql("DROP TABLE orders")
    regions.world.run(3.0)
    db.restore_copy(table="orders", to="undone", at=at, allow_empty=True)
    db.remove_placement(table="orders")
    db.restore_copy(database="argosy", to="shop", source=tmp_path, allow_empty=True)
    assert spills == ["asia", "asia"]
    assert (regions.tables(), regions.tables("shop")) == ({"undone": "asia"}, {"orders": "asia"})
    assert {"table argosy.undone", "database shop", "table shop.orders"} <= regions.rule_names()
    db.restore_copy(prefix="a/b", to="z", at=at, allow_empty=True)
    assert [regions.execute(regions.regions_of(USER_SPACE + key)) for key in (b"z/a", b"z/c")] == ["eu", "us"]


def test_rules_of_an_unfinished_copy_are_not_marked_as_dropped(regions, tmp_path, monkeypatch):
    regions.sql("; ".join(CREATE.format(name) for name in ("orders", "sales")))
    regions.pin("asia", table="orders")
    regions.pin("eu", database="argosy")
    regions.db.backup(tmp_path)
    names, write = set(), storage.write_in_batches

    def write_late(database, *arguments):
        yield Sleep(follower.MARKER_SECONDS + 1)
        names.update(each.name for each in (yield from fetch_rules(database)))
        yield from write(database, *arguments)

    monkeypatch.setattr(storage, "write_in_batches", write_late)
    regions.db.restore_copy(database="argosy", to="shop", source=tmp_path, allow_empty=True)
    assert names == {"database argosy", "table argosy.orders", "database shop", "table shop.orders"}


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize(
    ("source", "namesake", "expected"),
    [
        ({"table": "orders"}, CREATE.format("shop"), {"table argosy.shop (dropped)"}),
        ({"database": "argosy"}, "CREATE DATABASE shop", {"database shop (dropped)", "table shop.orders (dropped)"}),
    ],
)
def test_rules_of_an_abandoned_copy_do_not_seem_to_hold_for_a_namesake(
    regions, tmp_path, monkeypatch, source, namesake, expected
):
    regions.sql(CREATE.format("orders"))
    regions.pin("asia", table="orders")
    regions.pin("eu", database="argosy")
    regions.db.backup(tmp_path)

    def die(*_):
        raise GeneratorExit

    with monkeypatch.context() as patch, pytest.raises(GeneratorExit):
        patch.setattr(SqlCopy, "_write", die)
        regions.db.restore_copy(**source, to="shop", source=tmp_path, allow_empty=True)
    regions.execute(fetch_rules(regions.core))  # The follower has then seen the leases.
    regions.sql(namesake)
    assert expected <= {each.name for each in regions.execute(fetch_rules(regions.core))}
    check_rule_names_stay(regions, {"database argosy", "table argosy.orders", *expected})


def test_restore_writes_rows_only_where_the_rules_allow(regions, tmp_path, monkeypatch):
    with argosy.open(tmp_path / "old", locality="region=eu") as old:
        old["eu/ada"] = "1"
        old.set_placement(prefix="eu/", replicas=1, require="region=eu")
        old.backup(tmp_path / "backups")
    found, load = [], KvDatabase.bulk_load

    def observed(database, rows):
        found.append((yield from regions.regions_of(USER_SPACE + b"eu/ada")))
        return (yield from load(database, rows))

    monkeypatch.setattr(KvDatabase, "bulk_load", observed)
    regions.db.restore(tmp_path / "backups")
    assert set(found) == {"eu"}
    assert regions.db["eu/ada"] == b"1"


@pytest.mark.sampled(every=4)
@pytest.mark.parametrize("fault", ["read", "timeout", "change"])
def test_wait_and_backup_fail_while_the_rules_cannot_follow(regions, tmp_path, monkeypatch, fault, without_waits):
    def fail_to_read(_):
        yield Sleep(regions.core.timeout if fault == "timeout" else 0.1)
        raise argosy.Unavailable("the range has no quorum")

    regions.pin("eu", database="argosy")
    with monkeypatch.context() as patch:
        if fault != "change":
            patch.setattr(follower, "database_names", fail_to_read)
        else:
            patch.setattr(RuleCatalog, "refusal", lambda *_: "the leader is busy")
        regions.sql(CREATE.format("orders"))
        for operation in (regions.db.wait_for_placement, lambda: regions.db.backup(tmp_path)):
            with pytest.raises(argosy.Unavailable, match="cannot be brought up to date"):
                operation()
    regions.db.wait_for_placement()
    assert regions.execute(regions.regions_of(regions.prefixes()["orders"])) == "eu"


def pd_leader(regions):
    return next(leader for group_id, leader, _ in groups(regions.cluster) if not group_id)


def test_deposed_leader_does_not_uncover_a_newer_table(regions, monkeypatch, without_waits):
    regions.pin("eu", database="argosy")
    deposed, storage_spans = pd_leader(regions), follower.storage_spans
    paused = []

    def pause_before_change(prefixes):
        if prefixes and not paused:
            paused.append(deposed)
            deposed.stepper.pause(6.0)
        return storage_spans(prefixes)

    monkeypatch.setattr(follower, "storage_spans", pause_before_change)
    regions.sql(CREATE.format("orders"))
    assert regions.world.run(5.0, lambda: bool(paused))
    regions.sql(CREATE.format("sales"))
    key = regions.prefixes()["sales"]
    regions.execute(fetch_rules(regions.core))
    successor = next(each for each in regions.cluster.nodes if each is not deposed)
    rules = successor.store.replicas.by_group[0].machine.load_rules().map
    assert regions.world.run(1.0, lambda: bool(rules.covering(key)))
    assert not regions.world.run(8.0, lambda: not rules.covering(key))


def test_damaged_descriptor_fails_a_wait_but_not_a_backup(regions, tmp_path, without_waits):
    regions.pin("eu", prefix="a")
    key = catalog_key(DEFAULT_DATABASE_ID, CatalogPart.TABLES) + b"damaged"
    catalog = regions.core.with_keyspace(SQL_SPACE)
    regions.db.set_placement(database="argosy", replicas=1, require="region=eu")
    regions.execute(catalog.put(key, b"junk"))
    regions.sql(CREATE.format("orders"))
    with pytest.raises(argosy.Unavailable, match="database argosy may miss new tables"):
        regions.db.wait_for_placement()
    regions.db.wait_for_placement("prefix a")
    regions.db.backup(tmp_path)


def test_wait_fails_for_a_rule_that_cannot_cover_all_tables(regions, monkeypatch):
    regions.pin("eu", database="argosy")
    monkeypatch.setattr(follower, "RULE_SPANS_MAX", 0)
    regions.sql(CREATE.format("orders"))
    with pytest.raises(argosy.Unavailable, match=r"too many tables.*move some tables"):
        regions.db.wait_for_placement()


def test_backup_covers_a_new_table_that_is_dropped_after_its_timestamp(regions, tmp_path, monkeypatch, without_waits):
    regions.pin("eu", database="argosy")
    regions.sql(CREATE.format("orders"))
    key, closed_timestamp = regions.prefixes()["orders"], create.closed_timestamp
    timestamps = []

    def drop_after_last_timestamp(database):
        timestamps.append((yield from closed_timestamp(database)))
        if len(timestamps) == 2:  # The first is only for the hold.
            yield from query(Gateways().connect(regions.core, {}), "DROP TABLE orders")
        return timestamps[-1]

    monkeypatch.setattr(create, "closed_timestamp", drop_after_last_timestamp)
    regions.db.backup(tmp_path)
    assert not regions.prefixes()
    (rule,) = Repository(tmp_path, None).manifest(1).placement_rules
    assert any(start <= key < end for start, end in rule.spans)


def test_wait_covers_a_table_that_was_just_created(regions, without_waits):
    regions.pin("eu", database="argosy")
    regions.sql(CREATE.format("orders"))
    with pytest.raises(argosy.Unavailable, match="not met after 0 s"):
        regions.db.wait_for_placement(timeout=0)
    regions.db.wait_for_placement("database argosy")
    assert regions.execute(regions.regions_of(regions.prefixes()["orders"])) == "eu"
    with pytest.raises(argosy.BadInput, match="no placement rule has the name"):
        regions.db.wait_for_placement("argosy")


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("form", ["{}", "BEGIN; {}; COMMIT"])
def test_write_during_the_move_does_not_abort_a_rewrite(regions, monkeypatch, form):
    regions.sql(CREATE.format("orders"))
    regions.pin("eu", table="orders")
    wait = storage.wait_until_placed

    def wait_beside_writer(*arguments):
        yield Spawn(query(Gateways().connect(regions.core, {}), "UPDATE orders SET a = a + 1"))
        yield from wait(*arguments)

    monkeypatch.setattr(storage, "wait_until_placed", wait_beside_writer)
    regions.sql(form.format("ALTER TABLE orders ALTER a TYPE bigint USING a * 10"))
    regions.world.run(SETTLE_SECONDS)
    assert regions.sql("SELECT a FROM orders") == [(21,)]


def test_retry_keeps_out_the_writer_that_aborted_a_copy_of_its_table(regions):
    regions.sql(CREATE.format("orders"))
    regions.pin("eu", database="argosy")
    ranges = len(regions.db.ranges())

    def write():
        session = Gateways().connect(regions.core, {})
        while True:
            yield from query(session, "UPDATE orders SET a = a + 1")

    regions.admin_client.spawn(write())
    regions.sql("CREATE TABLE copied AS SELECT * FROM orders")
    assert len(regions.db.ranges()) <= ranges + 2


def test_truncate_does_not_wait_on_full_disks(regions):
    regions.sql(CREATE.format("orders"))
    regions.pin("eu", table="orders")
    for key in "ab":
        regions.db[key] = bytes(1_000_000)
    regions.world.run(3.0)
    for node in regions.cluster.nodes:
        node.disk.capacity = 2 << 20
    regions.world.run(5.0)
    with pytest.raises(argosy.Aborted, match="disk full"):
        regions.sql("INSERT INTO orders VALUES (2, 2)")
    started_at = regions.world.now
    regions.sql("TRUNCATE orders")
    assert regions.world.now - started_at < WAIT_SECONDS_MAX / 4


@pytest.mark.long
def test_only_rows_wait_for_a_node_that_stays_away():
    regions = Regions("us/a us/b eu/a asia/a")
    regions.order(SetSettings(ClusterSettings()))
    (spare,) = (each for each in regions.cluster.nodes if each.node not in regions.db.ranges()[0].replicas)
    regions.pin(f"us,zone={spare.locality.zone}", database="argosy")
    spare.crash()
    regions.world.run(WAIT_SECONDS_MAX + 2)
    for statement, waits in (("CREATE TABLE t (k int)", False), (CREATE.format("orders"), True)):
        started_at = regions.world.now
        regions.sql(statement)
        assert (regions.world.now - started_at >= WAIT_SECONDS_MAX) == waits
        assert "written outside" in regions._session.state.notices.pop().message


def test_new_storage_disturbs_the_data_behind_it_only_once(regions):
    """Each split cancels a repair of its range, which could then never finish."""
    regions.execute(regions.core.with_keyspace(ETCD_SPACE).put(b"k", bytes(300_000)))
    regions.pin("eu", database="argosy")
    regions.world.run(3.0)
    regions.sql(CREATE.format("orders"))
    before = regions.execute(range_of(regions.core, ETCD_SPACE)).descriptor
    regions.sql("TRUNCATE orders")
    assert regions.execute(range_of(regions.core, ETCD_SPACE)).descriptor == before


def test_rewrite_warns_at_once_if_its_rule_cannot_be_met(regions, caplog):
    regions.sql(CREATE.format("orders"))
    rule = regions.execute(placement.find_data(regions.core, table="orders"))
    regions.order(SetPlacementRule(rule.replace(required=(("region", "eu"),)), is_forced=True))
    started_at = regions.world.now
    regions.sql("ALTER TABLE orders ALTER a TYPE text")
    assert regions.world.now - started_at < WAIT_SECONDS_MAX / 4
    (notice,) = regions._session.state.notices
    assert "'orders' are written outside" in notice.message
    assert notice.message in caplog.messages


def test_lease_of_an_earlier_release_is_not_claimed(regions):
    """It names the session's database, even if the storage is for a new one."""
    regions.pin("eu", database="argosy")
    prefix = table_prefix(500)
    regions.execute(regions.core.with_keyspace(SQL_SPACE).put(lease_key(prefix), encode_plain((1, prefix, 0))))
    regions.world.run(3.0)
    assert [each.spans for each in regions.execute(fetch_rules(regions.core))] == [()]


@pytest.mark.long
def test_restore_between_backups_has_the_rules_of_the_tables_of_that_time(regions, tmp_path, monkeypatch):
    regions.sql(CREATE.format("orders"))
    regions.pin("eu", table="orders")
    at = regions.db.backup(tmp_path).timestamp + 1
    regions.sql("DROP TABLE orders; " + CREATE.format("later"))
    regions.pin("asia", table="later")
    regions.db.remove_placement(table="orders")
    regions.db.backup(tmp_path)
    target = Regions()
    select = restore.select_target

    def from_other_cluster(*arguments):  # All simulated clusters have the same id.
        found = select(*arguments)
        return found._replace(chain=[replace(each, cluster_id="ab" * 16) for each in found.chain])

    monkeypatch.setattr(restore, "select_target", from_other_cluster)
    target.db.restore(tmp_path, at=at)
    assert target.rule_names() == {"table argosy.orders"}
    target.sql(CREATE.format("other"))  # It gets the id of `later`.
    assert target.tables() == {"orders": "eu", "other": "asia eu us"}


def test_copy_by_a_user_who_cannot_set_rules_has_a_note(regions):
    regions.pin("eu", prefix="a")
    rules = regions.execute(fetch_rules(regions.core))
    change(SimpleNamespace(database=regions.db, run_for=regions.world.run), lambda _: RULES)
    (note,) = run_job(
        place_copy(regions.core, rules, ignore_progress), lambda step: regions.execute(act_as("sql_writer", step))
    )
    assert "only an admin" in note


class PinnedSchemaWorkload(SqlSchemaWorkload):
    """Rules change while the tables do. In the end, each table must lie in a range of its most specific rule."""

    def prepare(self, database):
        yield from super().prepare(database)
        yield from self.retry_until_ok(lambda: self._change_rule(database, "items"))

    def step(self, client, database):
        if self.rng.random() < 0.1:
            yield from self.run_operation(
                client, self._change_rule(database, self.rng.choice((None, "items", "batch")))
            )
        else:
            yield from super().step(client, database)

    def _change_rule(self, database, table):
        data = placement.find_data(database, database="argosy", table=table)
        with suppress(argosy.BadInput):  # There is no such rule, or too few nodes are up.
            if table != "items" and self.rng.random() < 0.3:
                yield from placement.remove_rule(database, data, False)
            else:
                labels = self.rng.choice(("region=us", "region=eu", ""))
                yield from placement.set_rule(database, data, 3, labels, (), False)

    def finish(self, database):
        yield from super().finish(database)
        while not (yield from self.retry_until_ok(lambda: self._is_followed(database)))[1]:
            yield Sleep(2.0)

    def _is_followed(self, database):
        names = {each.name for each in (yield from placement.list_rules(database))}
        for table in (yield from database.with_keyspace(SQL_SPACE).run(all_tables)):
            wanted = next((each for each in (f"table argosy.{table.name}", "database argosy") if each in names), "")
            if (yield from range_of(database, SQL_SPACE + table.prefix)).rule != wanted:
                return False
        return True


class PinnedSimulation(Simulation):
    """A run with only the workload's rules. They are removed before the check of the spread, which ignores rules."""

    def _run_with_rules(self, end):
        self.world.run(self.seconds)

    def _check_convergence(self, watch_checker):
        check_rules_met(self.cluster)
        check_rest(self.cluster)
        for rule in self._run_until_done("the export", 60.0, fetch_rules(self.admin_client.open_core())):
            removal = self.admin_operations.send_until_done(RemovePlacementRule(rule.subject, rule.name))
            self._run_until_done("a removal", 60.0, removal)
        super()._check_convergence(watch_checker)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(1, 5))
def test_rules_change_under_faults_and_schema_changes(seed):
    layout = ZoneLayout(parse_sites("us/a eu/a us/b eu/b us/c eu/c"))
    PinnedSimulation(seed, PinnedSchemaWorkload, zones=layout).run()
