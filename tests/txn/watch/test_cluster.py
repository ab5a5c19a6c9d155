"""Tests of watches on a simulated cluster: single faults, limits, and the cost of idle and shared watches."""

from dataclasses import astuple

import pytest

import argosy
import argosy.testing
from argosy.node.base.codec import decode, encode
from argosy.node.base.coroutine import Send
from argosy.node.base.errors import Malformed
from argosy.node.protocol.messages import Refused
from argosy.ranges.state.mvcc import MvccStorage
from argosy.testing.sim import builder
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.gc.worker import GcWorker
from argosy.txn.requests.large import FindIntents, LargePrewrite
from argosy.txn.requests.resolve import PutTxnRecord
from argosy.txn.watch.client import KvWatch
from argosy.txn.watch.limits import IDLE_SECONDS, POLL_ADDS_MAX, PROGRESS_SECONDS, WatchCounters, WatchLimits
from argosy.txn.watch.messages import ChangesRequest, PollResponse, PollWatches
from tests.shortcuts.selection import Selection


@pytest.fixture
def cluster(calm_network, monkeypatch):
    monkeypatch.setattr(builder, "SCRUB_SECONDS", (3600.0,))  # A scrub would wake the groups, as a slow link does.
    with argosy.testing.cluster() as cluster:
        yield cluster


def stores(cluster):
    return [node.store for node in cluster._ready_cluster.cluster.nodes if node.up]


def totals(cluster):
    counters = [astuple(store.hooks.services[PollWatches].counters) for store in stores(cluster)]
    return WatchCounters(*map(sum, zip(*counters, strict=True)))


def set_limits(cluster, **limits):
    for store in stores(cluster):
        store.hooks.services[PollWatches]._limits = WatchLimits(**limits)


def keys_of(batch):
    return [change.key for change in batch.changes]


def test_watch_follows_split_crash_and_partition(cluster):
    db = cluster.database
    faults = (
        lambda: cluster.split("m"),
        lambda: cluster.crash(cluster.leader("z"), silent=True),
        lambda: cluster.restart(min(set(cluster.nodes) - set(cluster.running))),
        # The deposed leader still answers the client's polls.
        lambda: cluster.partition({cluster.leader("a")}, set(cluster.nodes) - {cluster.leader("a")}),
        cluster.heal,
        # The client reaches the leader only through another node.
        lambda: cluster.partition({cluster.leader("a")}, {"client"}),
    )
    with db.watch(prefix="") as wide, db.watch("a") as narrow:
        for fault in faults:
            fault()
            cluster.run_for(6)
            db.run(lambda tx: (tx.put("a", "1"), tx.put("z", "1")))
            assert keys_of(wide.next_batch(2)) == [b"a", b"z"]
            assert keys_of(narrow.next_batch(2)) == [b"a"]


def test_watch_takes_the_normal_path_if_a_local_read_is_declined(cluster):
    with Selection(off=("local-reads",)).applied(), cluster.database.watch("a") as watch:
        cluster.database.put("a", "1")
        assert keys_of(watch.next_batch(2)) == [b"a"]


def test_waiting_watch_follows_its_key_into_a_new_range(cluster):
    with cluster.database.watch("z") as watch:
        cluster.run_for(3)
        cluster.split("m")
        cluster.database.put("z", "1")
        assert keys_of(watch.next_batch(2)) == [b"z"]


def test_deeply_overlapping_spans_share_a_tracker(cluster):
    db, keys = cluster.database, [b"%02d" % number for number in range(40)]
    watches = [db.watch(start=key, end="30x") for key in keys[:31]]
    cluster.run_for(2)
    db.run(lambda tx: [tx.put(key, "x") for key in keys])
    assert [keys_of(watch.next_batch(1)) for watch in watches] == [keys[first:31] for first in range(31)]
    assert totals(cluster).trackers == WatchLimits().overlap + 1


@pytest.mark.long
def test_idle_watches_wake_no_group_and_are_freed(cluster):
    db = cluster.database
    cluster.split("500")
    cluster.run_for(20)
    replicas, woken = [each for store in stores(cluster) for each in store.replicas.by_group.values()], set()
    cluster._ready_cluster.cluster.step_observers.append(
        lambda _, changed: woken.update(each.group_id for each in changed if not each.raft.quiesced)
    )
    watches = [db.watch(b"%03d" % number) for number in range(1_000)]
    cluster.run_for(5)
    polls = totals(cluster).polls
    woken.clear()  # A request that first went to a follower made it look for its leader.
    cluster.run_for(PROGRESS_SECONDS + 5)
    assert woken <= {0}
    assert totals(cluster).polls - polls < 100
    assert (totals(cluster).requests, totals(cluster).trackers) == (1_000, 1_000)
    for watch in watches:
        watch.close()
    cluster.run_for(2 * IDLE_SECONDS)
    assert astuple(totals(cluster))[:4] == (0, 0, 0, 0)
    assert all(replica.machine.mvcc.observer is None for replica in replicas if replica.group_id)


def test_watches_of_one_span_share_their_requests(cluster):
    db = cluster.database
    watches = [db.watch(prefix="a") for _ in range(20)]
    db.put("a", "first")
    cluster.run_for(2)
    sent = totals(cluster).changes_sent
    for _ in range(10):
        db.put("a", "more")
    assert all(len([next(watch) for _ in range(11)]) == 11 for watch in watches)
    assert totals(cluster).changes_sent - sent == 10


def test_watch_catches_up_without_reading_an_unchanged_range(cluster, monkeypatch):
    db = cluster.database
    cluster.split("m")
    db.put("x", "old")
    after = db.put("a", "old")
    db.put("b", "new")
    visited = set()
    scan_keys = MvccStorage.scan_keys

    def recording_scan(*arguments):
        for row in scan_keys(*arguments):
            visited.add(row[0][1:2])
            yield row

    monkeypatch.setattr(MvccStorage, "scan_keys", recording_scan)
    with db.watch(prefix="", after=after) as watch:
        assert keys_of(watch.next_batch(5)) == [b"b"]
        db.put("y", "new")
        assert keys_of(watch.next_batch(5)) == [b"y"]
    assert visited == {b"a", b"b"}


def test_progress_keeps_an_idle_watch_above_the_safe_point(cluster):
    db = cluster.database
    old = db.put("a", "1")
    with db.watch("a", after=old, progress=True) as watch:
        assert not watch.next_batch(2).changes
        safe_point = db.put("b", "1")
        assert watch.next_batch(PROGRESS_SECONDS + 1).timestamp > safe_point
        assert db.runner.run(GcWorker(db.router, IntentResolver(db.router)).collect(safe_point))
        db.put("a", "2")
        assert keys_of(watch.next_batch(1)) == [b"a"]
    with db.watch("a", after=old) as watch, pytest.raises(argosy.HistoryCollected) as raised:
        next(watch)
    assert raised.value.safe_point == safe_point


@pytest.mark.parametrize("limits", [{"tracker_bytes": 0, "page_keys": 7}, {}])
def test_hot_key_and_large_transaction_pass_through_small_replies(cluster, limits):
    set_limits(cluster, reply_bytes=1_000, **limits)
    db, keys = cluster.database, [b"%02d" % number for number in range(40)]
    with db.watch(prefix="") as first:
        first.next_batch(0.1)
        start, versions = first.timestamp, [db.put("20", b"%d" % number) for number in range(30)]
        db.run(lambda tx: [tx.put(key, "x") for key in keys])
        with db.watch(prefix="", after=start, previous=True) as watch:
            batches = [watch.next_batch(5) for _ in range(31)]
    assert [batch.timestamp for batch in batches[:30]] == versions
    assert keys_of(batches[30]) == keys and batches[30].changes[20].previous == b"29"
    assert bool(totals(cluster).history_scans) == bool(limits)


@pytest.mark.parametrize("overlap", [0, 10], ids=["whole range", "own span"])
def test_late_intent_of_an_aborted_large_transaction_is_removed(cluster, overlap):
    set_limits(cluster, overlap=overlap)
    cluster.split("m")  # The range of the primary would refuse the prewrite.
    db, txn_id, primary, key = cluster.database, b"t" * 16, b"\x10a", b"\x10w1"
    start_ts = db.put("b", "1")
    late = LargePrewrite(txn_id, start_ts, start_ts, start_ts + 1, ((key, b"1", False),), primary, (), False)

    def has_intent():
        return db.runner.run(db.router.call(key, FindIntents(txn_id, key, b"\x10x"), 5.0)).reply.keys == (key,)

    with db.watch(prefix="w") as watch:
        assert watch.next_batch(1) is None
        db.runner.run(db.router.call(primary, PutTxnRecord(primary, txn_id, start_ts, 0, False), 5.0))
        db.runner.run(db.router.call(key, late, 5.0))
        assert has_intent()
        assert watch.next_batch(5) is None
        assert not has_intent()


def test_slow_consumer_buffers_little_and_misses_nothing(cluster):
    db = cluster.database
    watch = KvWatch(db._core, b"", None, None, buffer_bytes=2_000)
    db.runner.run(watch.open())
    versions = [db.put("a", b"x" * 300) for _ in range(50)]
    assert 2_000 <= watch.buffer.ready_bytes < 4_000 and totals(cluster).requests == 0
    assert [db.runner.run(watch.next_batch(1)).timestamp for _ in versions] == versions


def test_watch_beyond_the_tracker_limit_waits_for_room(cluster):
    set_limits(cluster, node_trackers=1)
    db = cluster.database
    first = db.watch("a")
    cluster.run_for(2)
    with db.watch("b") as second:
        db.put("b", "1")
        assert second.next_batch(3) is None and totals(cluster).rejections
        first.close()
        assert keys_of(second.next_batch(5)) == [b"b"]


def test_poll_out_of_sequence_is_refused(cluster):
    def poll(sequence):
        return (yield Send(1, 0, 0, PollWatches(bytes(16), sequence, (), (7,)), 5.0))

    replies = [type(cluster.database.runner.run(poll(sequence))) for sequence in (1, 0, 0, 2, 1)]
    assert replies == [Refused, PollResponse, Refused, Refused, PollResponse]


VALID = ChangesRequest(1, 1, b"\x10a", b"\x10c", b"\x10b", 0, 0, 0, False)


@pytest.mark.parametrize(
    "requests",
    [
        [VALID.replace(group_id=0)],
        [VALID.replace(first=b"\x10c")],
        [VALID.replace(start=b"")],
        [VALID.replace(end=b"\x10" + b"z" * 5000)],
        [VALID.replace(target=1 << 63)],
        [VALID] * (POLL_ADDS_MAX + 1),
    ],
)
def test_invalid_poll_is_rejected(requests):
    assert decode(encode(PollWatches(bytes(16), 0, ((1, VALID),), ())))
    with pytest.raises(Malformed):
        decode(encode(PollWatches(bytes(16), 0, tuple(enumerate(requests)), ())))
