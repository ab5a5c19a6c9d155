"""Simulated runs of the kept splits that follow a table into new storage."""

import pytest

import argosy.testing
from argosy.node.protocol.messages import Refused
from argosy.ranges.base.keys import SQL_SPACE, SYSTEM_SPACE
from argosy.ranges.base.sql_layout import encode_ids
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.ranges.placement.scheduler.merge_candidates import MergeCandidates
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.storage.key_notation import SqlNotation
from argosy.sql.storage.key_owners import all_owners
from argosy.sql.storage.unpublished.storage import LoadLimits
from argosy.txn.placement import kept_splits
from argosy.txn.placement.messages import GetKeptSplits, KeepSplit, SplitUnpublished
from tests.sql.support.postgres_client import PostgresClient

SPLITS = ["t(10)", "t(20)", "t@i(5)"]
ROWS = "INSERT INTO t SELECT n, n FROM generate_series(1, 30) n"


class Site:
    """A cluster with a table that was split for its load, and has one more split that is not kept."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.run = cluster.database.runner.run
        self.core = cluster._ready_cluster.core
        engine = PostgresEngine(self.core.router)
        engine.load_limits = LoadLimits(spill_bytes=2_000, inline_bytes=100, delete_keys=10)
        self.sql = PostgresClient(engine, self.run)
        self.sql("CREATE TABLE t (k int PRIMARY KEY, n int); CREATE INDEX i ON t (n)")
        notation = SqlNotation(self.run(all_owners(self.core)))
        keys = [notation.parse(f"sql:argosy.{each}") for each in (*SPLITS, "t(25)")]
        for request in (*map(AdminSplit, keys), *map(KeepSplit, keys[:-1])):
            while isinstance(self.ask(request), Refused):
                cluster.run_for(0.5)

    def ask(self, request):
        return self.run(self.core.router.call_pd(request, 10.0))

    def splits(self):
        """Return the kept splits in published storage."""
        notation = SqlNotation(self.run(all_owners(self.core)))
        names = [notation.format(SQL_SPACE + each) for each in self.ask(GetKeptSplits(b"")).keys]
        return [each.removeprefix("sql:argosy.") for each in names if each.startswith("sql:argosy.")]

    def catalog(self):
        return next(
            replica.machine
            for node in self.cluster._ready_cluster.cluster.nodes
            if (replica := node.store.replicas.by_group[0]).leader_term
        )

    def storage(self):
        return [each.prefix for each in self.run(all_owners(self.core))]

    def warnings(self):
        return " ".join(self.sql.notices())


@pytest.fixture
def site():
    with argosy.testing.cluster(3) as cluster:
        yield Site(cluster)


@pytest.mark.parametrize(
    ("statement", "expected"),
    [
        ("TRUNCATE t", SPLITS),
        ("DELETE FROM t", SPLITS),
        ("REINDEX TABLE t", SPLITS),
        ("ALTER TABLE t ADD r float DEFAULT random()", SPLITS),
        ("BEGIN; TRUNCATE t; ALTER TABLE t ADD r float DEFAULT random(); REINDEX INDEX i; COMMIT", SPLITS),
        ("BEGIN; SAVEPOINT s; TRUNCATE t; ROLLBACK TO s; REINDEX INDEX i; COMMIT", SPLITS),
        ("ALTER TABLE t SET (bucket_count = 2)", ["t#0(10)", "t#0(20)", "t#1(10)", "t#1(20)", "t@i(5)"]),
        ("ALTER INDEX i SET (bucket_count = 2); ALTER INDEX i RESET (bucket_count)", SPLITS),
    ],
)
def test_splits_follow_a_statement_that_replaces_storage(site, statement, expected):
    site.sql(ROWS)
    before = site.storage()
    site.sql(statement)
    assert site.storage() != before
    assert site.splits() == expected


def test_splits_that_are_still_to_be_made_follow_too(site):
    site.sql("BEGIN; REINDEX INDEX i; TRUNCATE t; COMMIT")
    assert site.splits() == SPLITS


def test_a_load_finds_its_splits_made_and_they_outlast_a_review(site):
    before = site.storage()
    site.sql("BEGIN")
    site.sql.answers("COPY t FROM STDIN", data=[b"".join(b"%d\t%d\n" % (each, each) for each in range(2_000))])
    assert len(site.ask(GetKeptSplits(b"")).keys) == 2 * len(SPLITS)
    site.run(kept_splits._delete_dropped(site.core.with_keyspace(SYSTEM_SPACE), site.catalog()))
    site.sql("COMMIT")
    assert site.storage() != before
    assert site.splits() == SPLITS


def test_a_restored_copy_gets_the_splits_of_its_source(site, tmp_path):
    db = site.cluster.database
    db.backup(tmp_path)
    db.restore_copy(table="t", to="u", at=db.put("marker", ""), allow_empty=True)
    db.restore_copy(table="t", to="v", source=tmp_path, allow_empty=True)
    assert [each.partition("(")[2] for each in site.splits()] == ["10)", "20)", "5)"] * 3


def test_splits_end_with_a_warning_if_the_key_changes_or_there_are_too_many(site, monkeypatch):
    site.sql("ALTER TABLE t ALTER k TYPE text")
    assert site.splits() == ["t@i(5)"]
    assert "its key has changed" in site.warnings()
    monkeypatch.setattr(kept_splits, "KEPT_SPLITS_MAX", 3)
    site.sql("TRUNCATE t")
    assert site.splits() == []
    assert "already keeps 3 splits" in site.warnings()


def test_new_storage_gets_no_splits_while_too_many_ranges_wait_to_merge(site, monkeypatch):
    monkeypatch.setattr(MergeCandidates, "idle_pairs", lambda *_: iter(range(kept_splits.KEPT_SPLITS_MAX)))
    assert "wait to merge" in site.run(kept_splits.split_unpublished(site.core.router, site.catalog(), b"k")).reason


def test_published_storage_cannot_be_split_without_the_admin_role(site):
    for key in (site.storage()[0].removeprefix(SQL_SPACE) + encode_ids(3), b""):
        assert "being loaded" in site.ask(SplitUnpublished(key)).reason
