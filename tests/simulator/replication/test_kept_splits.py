"""Simulated runs of splits that wait for their load."""

from itertools import pairwise

import pytest

from argosy.ranges.base.keys import MAX_KEY, SQL_SPACE, SYSTEM_SPACE, USER_SPACE
from argosy.ranges.base.sql_layout import encode_ids
from argosy.ranges.placement.protocol.admin import AdminSplit, MoveLeader
from argosy.ranges.placement.protocol.merge import AdminMerge
from argosy.ranges.placement.protocol.messages import NEW_CLUSTER_SETTINGS, SetSettings
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.storage.key_owners import SEARCH_SECONDS, all_owners, find_owners
from argosy.txn.client.admin import ranges_between
from argosy.txn.placement import kept_splits
from argosy.txn.placement.messages import KeepSplit
from argosy.txn.protocol.errors import Unavailable
from tests.simulator.cluster_harness import ClusterHarness
from tests.sql.support.postgres_client import PostgresClient

KEYS = [USER_SPACE + b"k%d" % each for each in range(7)]
IDLE_SECONDS = 10.0


def order(harness, *requests):
    for each in requests:
        harness.execute(harness.admin_operations.send_until_done(each))


def ranges(harness):
    return harness.execute(ranges_between(harness.admin_client.database, USER_SPACE, MAX_KEY))


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("tolerance_percent", [10, 1000], ids=["small cluster", "counts within the tolerance"])
def test_neighbors_get_different_leaders_and_keep_them(monkeypatch, tolerance_percent):
    monkeypatch.setattr("argosy.ranges.placement.scheduler.policy.LEADER_TOLERANCE_PERCENT", tolerance_percent)
    harness = ClusterHarness()
    order(harness, *map(AdminSplit, KEYS), *map(KeepSplit, KEYS))
    harness.world.run(15.0)
    leaders = [each.leader for each in ranges(harness)]
    assert sorted(map(leaders.count, (1, 2, 3))) == [2, 3, 3]
    assert all(left != right for left, right in pairwise(leaders))
    harness.world.run(15.0)
    assert [each.leader for each in ranges(harness)] == leaders


@pytest.mark.long
def test_split_outlasts_the_leader_until_it_is_filled_or_expires(monkeypatch):
    monkeypatch.setattr(kept_splits, "MERGE_IDLE_SECONDS", IDLE_SECONDS)
    monkeypatch.setattr(kept_splits, "REVIEW_SECONDS", IDLE_SECONDS / 10)
    harness = ClusterHarness()
    system = harness.admin_client.database.with_keyspace(SYSTEM_SPACE)
    for node in harness.cluster.nodes:
        node.store.replicas.by_group[0].machine.cluster_view.merge_idle_seconds = IDLE_SECONDS

    def starts_after(seconds):
        harness.world.run(seconds)
        return [each.descriptor.start for each in ranges(harness)[1:]]

    def row_count():
        return len(harness.execute(system.scan(kept_splits.SPLITS_START, kept_splits.SPLITS_END)))

    order(harness, SetSettings(NEW_CLUSTER_SETTINGS.replace(merge_bytes=10_000)))
    order(harness, *map(AdminSplit, KEYS[:4]), *map(KeepSplit, KEYS[:3]))
    order(harness, MoveLeader(0, harness.leader(0).node % 3 + 1))
    assert starts_after(4 * IDLE_SECONDS) == KEYS[:3]
    harness.put(b"k2", bytes(20_000))
    assert (starts_after(IDLE_SECONDS), row_count()) == (KEYS[:3], 2)
    monkeypatch.setattr(kept_splits, "KEPT_SECONDS_MAX", 0.0)
    assert KEYS[1] not in starts_after(3 * IDLE_SECONDS)
    assert row_count() == 0


def test_new_leader_merges_nothing_until_it_has_read_the_rows(monkeypatch):
    def unavailable(*_):
        raise Unavailable("the first range has no leader")

    monkeypatch.setattr(kept_splits, "MERGE_IDLE_SECONDS", IDLE_SECONDS)
    monkeypatch.setattr(kept_splits, "REVIEW_SECONDS", IDLE_SECONDS / 10)
    harness = ClusterHarness()
    for node in harness.cluster.nodes:
        node.store.replicas.by_group[0].machine.cluster_view.merge_idle_seconds = IDLE_SECONDS
    order(harness, SetSettings(NEW_CLUSTER_SETTINGS.replace(merge_bytes=10_000)))
    order(harness, *map(AdminSplit, KEYS[:3]), *map(KeepSplit, KEYS[:2]))
    with monkeypatch.context() as outage:
        outage.setattr(kept_splits, "_review", unavailable)
        order(harness, MoveLeader(0, harness.leader(0).node % 3 + 1))
        harness.world.run(4 * IDLE_SECONDS)
    harness.world.run(2 * IDLE_SECONDS)
    assert [each.descriptor.start for each in ranges(harness)[1:]] == KEYS[:2]


@pytest.mark.long
def test_rows_end_with_a_merge_and_with_their_table_or_index(monkeypatch):
    monkeypatch.setattr(kept_splits, "MERGE_IDLE_SECONDS", IDLE_SECONDS)
    monkeypatch.setattr(kept_splits, "REVIEW_SECONDS", IDLE_SECONDS / 2)
    harness = ClusterHarness()
    system = harness.admin_client.database.with_keyspace(SYSTEM_SPACE)

    def remaining_rows():
        harness.world.run(2 * IDLE_SECONDS)
        return len(harness.execute(system.scan(kept_splits.SPLITS_START, kept_splits.SPLITS_END)))

    order(harness, AdminSplit(KEYS[0]), KeepSplit(KEYS[0]), AdminMerge(KEYS[0]))
    assert remaining_rows() == 0
    sql = PostgresClient(PostgresEngine(system.router), harness.execute)
    sql("CREATE TABLE t (k int PRIMARY KEY, n int); CREATE INDEX i ON t (n)")
    keys = [each.prefix + encode_ids(7) for each in harness.execute(all_owners(system))]
    order(harness, *map(AdminSplit, keys), *map(KeepSplit, keys))
    assert remaining_rows() == 2
    sql("DROP INDEX i")
    assert remaining_rows() == 1
    sql("DROP TABLE t")
    assert remaining_rows() == 0
    assert not harness.leader(0).store.replicas.by_group[0].machine.cluster_view.kept


def test_search_for_names_ends_soon_without_a_quorum():
    harness = ClusterHarness()
    for node in harness.cluster.nodes[:2]:
        node.crash()
    started_at = harness.world.now
    keys = [SQL_SPACE + encode_ids(each, 1) for each in range(1_000)]
    assert harness.execute(find_owners(harness.admin_client.client.router, keys)) == []
    assert harness.world.now - started_at <= 2 * SEARCH_SECONDS
