"""Tests of the pace of cleanups, and of the cost of leases that are not due (rules E12 and E18)."""

from math import inf

import pytest

import argosy
import argosy.testing
from argosy.node.base.coroutine import CoroutineRunner, Sleep
from argosy.ranges.base.keys import COORDINATION_SPACE, USER_SPACE
from argosy.txn.client.database import KvDatabase
from argosy.txn.leases import cleanup, reaper
from argosy.txn.leases.attachments import commit_expiring
from argosy.txn.leases.naming import sweep
from argosy.txn.leases.naming.batches import BatchSender
from argosy.txn.leases.pacer import Pacer
from argosy.txn.leases.records import LeaseRecord, attachment_span, record_range_key
from argosy.txn.leases.table import LeaseEntry
from argosy.txn.requests.write import Prewrite
from tests.simulator.deadline_scenarios import open_cluster, restart
from tests.txn.leases.support import internal_rows, range_replicas

DAY = 86_400


@pytest.fixture
def cluster(calm_network):
    with argosy.testing.cluster(nodes=3, seed=1, network="random") as opened:
        yield opened


@pytest.fixture
def db(cluster):
    return cluster.database


def test_a_pacer_lets_groups_take_turns_and_bounds_the_running_jobs():
    def job(group):
        started.append(group)
        yield Sleep(1.0)

    started = []
    runner, pacer = CoroutineRunner(None), Pacer(3, inf)
    for group in 0, 1, 1, 1, 2:
        runner.start(pacer.run(job(group), group))
    for end, expected in (0.9, [0, 1, 2]), (inf, [0, 1, 2, 1, 1]):
        while runner.wake_at < end:
            runner.step(runner.wake_at)
        assert started == expected


def test_a_sweep_overlaps_its_ranges_and_pages(cluster, db, monkeypatch):
    def send_slowly(*arguments):
        yield Sleep(0.5)
        return (yield from send(*arguments))

    send = BatchSender._send_batch
    monkeypatch.setattr(BatchSender, "_send_batch", send_slowly)
    monkeypatch.setattr(sweep, "UNPACED_KEYS_MAX", 16)
    monkeypatch.setattr(sweep, "BATCH_KEYS", 63)
    for key in "2468":
        cluster.split(key)
    db.run(lambda tx: [tx.put(f"{number % 10}/{number}", "", ttl=2) for number in range(400)])
    cluster.run_for(4.2)
    assert db.count() == 0


@pytest.mark.parametrize("place", ["key", "row", "record"])
def test_an_intent_holds_up_no_other_key(cluster, db, monkeypatch, place):
    db.batch([(key, "") for key in "ab"], ttl=2)
    (window,) = db.leases()
    leases = [db.lease(2, keep_alive=False) for _ in range(3)]
    db.put("c", "", lease=leases[2])
    key = {
        "key": USER_SPACE + b"a",
        "row": COORDINATION_SPACE + attachment_span(window.id)[0] + b"\x00",
        "record": record_range_key(leases[1].id),
    }[place]
    ts = db.runner.run(db.router.get_timestamps())
    with monkeypatch.context() as patch:
        for each in range_replicas(cluster):
            patch.setattr(each.machine, "_resolve_intent", lambda intent: (yield Sleep(1.0)))
        prewrite = Prewrite(
            b"t" * 16, ts, ts, ts + 1, ((key, None if place == "row" else b"", False),), key, (key,), False
        )
        db.runner.run(db.router.call(key, prewrite, 5.0))
        cluster.run_for(3)
        assert all(each.machine.mvcc.get_intent(key) for each in range_replicas(cluster))
        assert db.get_many(["b", "c"]) == [None, None]
    cluster.run_for(15)
    assert internal_rows(db) == list(db.scan()) == []


def test_a_sweep_does_not_stop_for_the_writers_of_detached_keys(cluster, db, monkeypatch):
    monkeypatch.delattr(BatchSender, "_send_apart")
    db.batch([(key, "") for key in "ab"], ttl=2)
    db.put("a", "rewritten")
    with db.transaction() as tx:
        tx.get("a", for_update=True)
        cluster.run_for(3)
        assert (list(db.scan()), internal_rows(db)) == ([(b"a", b"rewritten")], [])


def test_stuck_leases_hold_up_no_other_retry_and_go_soon_after_the_outage(calm_network, monkeypatch):
    def send_unless_stuck(sender, kind, batch):
        if batch[0][0][1:2] in stuck:
            return {key for key, _, _ in batch}
        return (yield from send(sender, kind, batch))

    send, stuck = BatchSender._send_batch, {b"c", b"x"}
    monkeypatch.setattr(BatchSender, "_send_batch", send_unless_stuck)
    monkeypatch.setattr(cleanup, "RETRY_PAUSE_SECONDS", 0.5)  # Each lease stands for 25.
    with argosy.testing.cluster(nodes=1, seed=1, network="random") as cluster:
        db = cluster.database
        cluster.split("m")
        for number in range(40):
            db.runner.run(commit_expiring(KvDatabase(db.router), b"c%d" % number, b"", ttl=1))
        db.put("x", "", ttl=2)
        cluster.run_for(3)
        for prefix, seconds, keys_left in (b"x", 2, 40), (b"c", 4, 0):
            stuck.remove(prefix)
            cluster.run_for(seconds)
            assert db.count() == keys_left


def test_connections_spread_their_windows(db):
    for _ in range(8):
        db.runner.run(commit_expiring(KvDatabase(db.router), b"a", b"", ttl=600))
    assert len({each.id >> 32 for each in db.leases()}) > 4


def test_long_leases_share_the_times_of_their_checkpoints():
    times = set()
    for ttl in range(DAY, 30 * DAY, 1_000):
        entry = LeaseEntry(LeaseRecord(False, ttl * 1000), inf)
        entry.on_stored(5_000.0, inf)
        assert 5_000 < entry.checkpoint_at <= 5_000 + ttl / 100
        times.add(entry.checkpoint_at)
    assert len(times) < 12


def test_a_lease_that_the_open_has_passed_over_expires_on_time(calm_network, monkeypatch):
    monkeypatch.setattr(reaper, "DISTANT_SECONDS", 10)
    monkeypatch.setattr(reaper, "DEFERRAL_SECONDS", 8)
    with open_cluster(1, 1) as (cluster, db, nodes):
        nodes[0].boot = b"same"
        restart(cluster, nodes, 0.1)
        db.put("a", "", ttl=20)
        end = cluster.now + 22
        restart(cluster, nodes, 0.1)
        assert "a" in db
        assert range_replicas(cluster)[0].machine.leader_observer.lease_count == 0
        cluster.run_for(end - cluster.now)
        assert "a" not in db


@pytest.mark.parametrize("seconds", [1.5, 3])
def test_the_remaining_time_is_a_valid_ttl_to_the_end(cluster, db, seconds):
    db.put("a", "", ttl=2)
    with db.transaction() as tx:
        tx.get("a", for_update=True)
        cluster.run_for(seconds)
        assert 0 < db.ttl("a") < 1 if seconds < 2 else db.ttl("a") == 0
        db.put("b", "", ttl=db.ttl("a"))
        assert "b" in db
    cluster.run_for(2)
    assert db.count() == 0


@pytest.mark.parametrize("ttl", [0, -0.5, float("nan"), True, "1"])
def test_a_batch_refuses_an_invalid_ttl(ttl):
    with argosy.open(":memory:") as db, pytest.raises(argosy.BadInput):
        db.batch([], ttl=ttl)


def test_an_async_batch_takes_a_ttl(calm_network):
    async def main(cluster):
        await cluster.database.batch([("a", "")], ttl=100)
        assert 95 < await cluster.database.ttl("a") < 105

    argosy.testing.run(main, nodes=1, seed=1, library="asyncio", network="random")


def test_a_batch_with_a_ttl_takes_small_transactions():
    with argosy.open(":memory:") as db:
        assert db.batch([(str(number), "") for number in range(1_000)], ttl=600) == 1_000
        assert len({db.get_versioned(str(number))[1] for number in range(1_000)}) >= 5
