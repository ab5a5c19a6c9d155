"""Reads that take longer than a lease, and nodes that still verify their rows (rules IO1 and IO2)."""

from collections import Counter

import pytest

from argosy.node.base.coroutine import Gather, Send, Sleep
from argosy.node.protocol.messages import OVERLOADED
from argosy.node.protocol.state_machine import Request
from argosy.node.raftstore import page_waits
from argosy.node.raftstore.local_reads import LOCAL_CONNECTION
from argosy.ranges.base.keys import USER_SPACE, encode_key
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.txn.requests.read import Refresh
from tests.simulator.cluster_harness import ClusterHarness
from tests.simulator.runner.simulation import Simulation

READ_SECONDS = 2.0
KEYS = [b"key %02d" % number for number in range(12)]
MANY_KEYS = tuple(USER_SPACE + b"key %03d" % number for number in range(1000))
LARGE_READ = Refresh(bytes(16), start_ts=1, priority=1, commit_ts=2, reads=MANY_KEYS, spans=())


def cold_cluster(seed):
    harness = ClusterHarness(seed)
    for key in KEYS:
        harness.put(key, key)
    harness.world.run(5.0)
    for node in harness.cluster.nodes:
        node.state_store.evict(encode_key(USER_SPACE + KEYS[0]), READ_SECONDS)
    return harness


def together(*coroutines):
    return (yield from Gather(coroutines))


def cached_reads(harness):
    for _ in range(20):
        yield Sleep(READ_SECONDS / 10)
        started = harness.world.now
        assert (yield from harness.admin_client.database.get(b"first")) == b"row"
        assert harness.world.now - started < READ_SECONDS / 10, "a cached read has waited for the disk"


def slow_reads(seed):
    harness = cold_cluster(seed)
    database = harness.admin_client.database
    elections = len(harness.cluster.safety.leaders)

    def cold_get(key):
        started = harness.world.now
        assert (yield from database.get(key)) == key
        assert harness.world.now - started < 2 * READ_SECONDS, "pages are fetched together"

    def cold_put(number):
        yield Sleep(number // 2 * 0.3)
        yield from database.put(KEYS[number], b"new")
        yield from database.put(b"cached", KEYS[number])

    harness.execute(together(cached_reads(harness), *map(cold_put, range(6)), *map(cold_get, KEYS[6:])))
    harness.world.run(2 * READ_SECONDS)
    assert [node.state_store.page_cache.faults for node in harness.cluster.nodes] == [0, 0, 0]
    assert len(harness.cluster.safety.leaders) == elections
    assert len({node.store.replicas.by_group[1].raft.applied for node in harness.cluster.nodes}) == 1
    harness.cluster.compare_replicas()


def warming(seed):
    harness = ClusterHarness(seed)
    for key in KEYS[:8]:
        harness.execute(harness.admin_client.client.router.call_pd(AdminSplit(USER_SPACE + key), 10.0))
        harness.world.run(1.0)
    node = harness.leader()

    def leads():
        return any(each.leader_term for each in node.store.replicas.by_group.values())

    node.crash()
    harness.world.run(5.0)
    node.first_pass_steps = 10**6
    node.restart()
    assert not harness.world.run(20.0, leads), "a warming node was given a leadership"
    node.end_slow_reads()
    assert harness.world.run(20.0, leads)


def late_split(seed):
    """A follower is offered a snapshot of a new range while the split still waits for its disk."""
    harness = ClusterHarness(seed)
    harness.put(KEYS[0], b"old")
    harness.world.run(5.0)
    follower = next(node for node in harness.cluster.nodes if node is not harness.leader())
    follower.state_store.evict(encode_key(USER_SPACE + KEYS[0]), 10.0)
    harness.put(KEYS[0], b"new")
    harness.execute(harness.admin_client.client.router.call_pd(AdminSplit(USER_SPACE + KEYS[1]), 10.0))
    harness.put(KEYS[1], b"new")

    def has_new_range():
        return any(group > 1 and each.machine for group, each in follower.store.replicas.by_group.items())

    assert not harness.world.run(5.0, has_new_range)
    assert harness.world.run(60.0, has_new_range)


SCENARIOS = {"slow-reads": slow_reads, "warming": warming, "late-split": late_split}


@pytest.mark.parametrize("name", SCENARIOS)
def test_scenario(name):
    SCENARIOS[name](1)


def test_cached_reads_pass_when_too_many_requests_wait(monkeypatch):
    monkeypatch.setattr(page_waits, "WAITING_REQUESTS_MAX", 6)
    harness = cold_cluster(1)
    gets = map(harness.admin_client.database.get, KEYS[:7])
    assert list(harness.execute(together(cached_reads(harness), *gets)))[1:] == KEYS[:7]


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("prefix", [b"absent", b"key"], ids=["cached", "evicted"])
def test_burst_of_large_reads_is_probed_over_many_steps(monkeypatch, prefix):
    harness = cold_cluster(1)
    node = harness.leader()
    keys = [b"%s %02d" % (prefix, number) for number in range(1000)]
    fetch = node.state_store.fetch
    probes = Counter()

    def counted_fetch(footprint):
        probes[node.store.steps] += len(footprint.keys) == len(keys)
        return fetch(footprint)

    monkeypatch.setattr(node.state_store, "fetch", counted_fetch)
    reads = [harness.admin_client.database.begin().get_many(keys) for _ in range(40)]
    expected = [key if key in KEYS else None for key in keys]
    assert [list(each) for each in harness.execute(together(*reads))] == [expected] * len(reads)
    assert 0 < max(probes.values()) <= 2
    assert prefix == b"key" or probes.total() <= 2 * len(reads)


def hold_large_reads(harness, monkeypatch, count):
    """Pass large reads of cached keys to the leader in one step. Returns their outcomes and the list of probes."""
    assert harness.get(b"first") == b"row"
    store = harness.leader().store
    probes, outcomes = [], Counter()
    monkeypatch.setattr(store.state, "fetch", lambda footprint: probes.append(footprint) or 0)
    monkeypatch.setattr(store.state, "is_cached", lambda footprint: probes.append(footprint) or True)
    monkeypatch.setattr(store, "dispatch_to_replica", lambda request: outcomes.update(["dispatched"]))
    monkeypatch.setattr(store, "reply", lambda request, reply: outcomes.update([reply]))
    for _ in range(count):
        request = Request(LOCAL_CONNECTION, 0, 1, 1, b"", LARGE_READ, store.now, 0)
        outcomes["passed"] += not store.page_waits.hold_request(store.replicas.by_group[1], request)
    return outcomes, probes


@pytest.mark.parametrize("event", ["expiry", "warm store"])
def test_queued_request_is_not_probed_in_vain(monkeypatch, event):
    harness = cold_cluster(1)
    outcomes, probes = hold_large_reads(harness, monkeypatch, count=5)
    store = harness.leader().store
    if event == "expiry":
        store.now += page_waits.REQUEST_TIMEOUT_SECONDS + 1
    else:
        store.state.is_cold = False
    list(store.page_waits._probe_later())
    assert len(probes) == outcomes["passed"] == 1
    assert outcomes["dispatched"] == (0 if event == "expiry" else 4)


def test_full_backlog_rejects_a_large_request_without_probing_it(monkeypatch):
    harness = cold_cluster(1)
    monkeypatch.setattr(page_waits, "WAITING_REQUESTS_MAX", 2)
    outcomes, probes = hold_large_reads(harness, monkeypatch, count=5)
    assert (len(probes), outcomes) == (1, {"passed": 1, OVERLOADED: 2})


def test_local_reads_share_the_budget_for_probes(monkeypatch):
    harness = cold_cluster(1)
    assert harness.get(b"first") == b"row"
    node = harness.leader()
    probes = []
    monkeypatch.setattr(node.state_store, "is_cached", probes.append)
    for _ in range(10):
        assert node.store.local_reader.try_read(Send(node.node, 1, 1, LARGE_READ, 1.0)) is None
    assert len(probes) == 1


@pytest.mark.long
def test_ranges_are_served_while_all_nodes_are_warming():
    harness = ClusterHarness()
    for node in harness.cluster.nodes:
        node.crash()
        node.first_pass_steps = 10**6
        node.restart()
    harness.put(b"second", b"row")
    assert harness.leader().state_store.is_warming()


@pytest.mark.long
def test_liveness_is_checked_only_after_the_page_faults_of_the_last_step():
    simulation = Simulation(1, "bank", seconds=2.0, faults=(), nodes=3, ranges=1)
    fault_seconds = 100.0

    def block_once():
        node = simulation.cluster.nodes[0]
        store, step = node.store, node.store.step

        def blocked_step(*arguments):
            store.step = step
            assert node.stepper.block(fault_seconds)
            return step(*arguments)

        store.step = blocked_step
        node.stepper.request_step()

    stop = simulation.nemesis.stop
    simulation.nemesis.stop = lambda: (block_once(), simulation.world.run(0.1), stop())
    simulation.run()
    assert simulation.world.now > fault_seconds
