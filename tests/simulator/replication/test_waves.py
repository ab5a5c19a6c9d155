"""Tests of the waves of saturated nodes, and of their margin (rule Z9).

The scenarios take a seed for the mutation runner. They are deterministic, and do not use it.
"""

from itertools import combinations
from math import inf
from statistics import median

import pytest
from hypothesis import given
from hypothesis import strategies as st

from argosy.node.base.config import NodeSettings
from argosy.node.liveness.delays import ROUND_TRIP_WINDOW
from argosy.node.waves.first_followers import spared_nodes
from argosy.node.waves.pacing import OFF
from argosy.node.waves.saturation import SaturationMeter
from argosy.ranges.placement.protocol.admin import MoveLeader
from argosy.ranges.placement.protocol.messages import ClusterSettings, SetSettings
from tests.perf.cost.load import SpreadMeter
from tests.simulator.replication.waves_support import Load


def deferred_follower_catches_up(_seed):
    load = Load()
    follower = load.nodes[load.await_backlog()]
    written = {group_id: raft.log.last_index for group_id, raft in load.leaders().items()}
    load.world.run(0.11)
    assert all(follower.store.replicas.by_group[each].raft.log.stable >= index for each, index in written.items())
    load.check_values()


def last_entries_reach_the_deferred_follower(_seed):
    load = Load()
    load.await_backlog()
    load._client.stop()
    assert load.world.run(0.5, lambda: all(raft.quiesced for raft in load.leaders().values()))
    assert load.world.run(2.0, lambda: load.nodes[3].store.batcher.waves.state is OFF)


def slow_first_follower(_seed):
    load = Load()
    usual = median(load.watch(0.1))
    load.nodes[3 - load.await_backlog()].extra_sync_seconds = 0.08
    latencies = load.watch(0.6)
    assert max(latencies) < 4 * usual
    assert sum(latencies) / len(latencies) < 1.15 * usual


def leader_dies(_seed):
    def outage(has_waves):
        load = Load(has_waves)
        if has_waves:
            load.await_backlog()
        groups = load.leaders()
        load.nodes[3].crash()
        rafts = [[load.nodes[node].store.replicas.by_group[each].raft for node in (1, 2)] for each in groups]
        # The support of a dead node ends at a time that depends on its last request, so the clock starts then.
        assert load.world.run(2.0, lambda: all(3 not in load.nodes[n].store.liveness.table.supporting for n in (1, 2)))
        started = load.world.now
        assert load.world.run(2.0, lambda: all(one.can_serve or other.can_serve for one, other in rafts))
        seconds = load.world.now - started
        load.check_values()
        return seconds

    assert outage(has_waves=True) < outage(has_waves=False) + 0.03


def transfer_to_deferred_follower(_seed):
    load = Load()
    target = load.nodes[load.await_backlog()]
    group_id = min(load.leaders())
    load._client.spawn(load._router.call_pd(MoveLeader(group_id, target.node), 10.0))
    assert load.world.run(0.05, lambda: target.store.replicas.by_group[group_id].raft.can_serve)
    load.check_values()


def follower_reads(_seed):
    load = Load()
    follower = load.await_backlog()
    load._router.nearest_node = lambda *_: follower
    reader = load._client.open_core(nearest=True)
    states = [each.leader_state for each in load.leaders().values()]
    load._client.spawn(reader.get(load.keys(3)[0]))
    assert load.world.run(0.015, lambda: any(each.follower_read_at > 0 for each in states))
    (leader,) = [each for each in states if each.follower_read_at > 0]
    assert leader.deferred is None, "the follower must not have to ask for its entries"
    for _ in range(20):
        started = load.world.now
        load._run(reader.get(load.keys(3)[0]))
        assert load.world.now - started < 0.015
        load.world.run(0.01)
    assert not load.world.run(0.2, lambda: leader.deferred is not None)


def is_saturated(busy_share, fixed_delay):
    """Sample a second in which 20 entries are in flight for 5 ms each."""
    meter = SaturationMeter(NodeSettings(), lambda: busy_share, now=0.0)
    meter.sample(1.0, steps=1_000, total_entries=4_000, total_seconds=20.0, fixed_delay=fixed_delay)
    return meter.latency > 0


def test_cheap_node_forms_waves_unless_they_wait_for_distance_or_a_disk():
    assert is_saturated(0.3, fixed_delay=0.0005)
    assert not is_saturated(0.3, fixed_delay=0.002)
    assert is_saturated(0.6, fixed_delay=inf)
    assert not is_saturated(0.15, fixed_delay=0.0)


def slow_cluster(seconds_per_message=0.003):
    load = Load(leading=(1, 2, 3))
    for node in load.nodes.values():
        node.stepper.seconds_per_message = seconds_per_message
    load.world.run(3.0)
    return load


def saturated_node_pauses(_seed):
    load = slow_cluster()
    assert all(node.store.liveness.table.heartbeat_stretch > 1 for node in load.nodes.values())
    elections = len(load._cluster.safety.leaders)
    load.nodes[3].pause(1.6)
    load.world.run(3.0)
    assert len(load._cluster.safety.leaders) == elections


def saturated_node_is_killed(_seed):
    load = slow_cluster()
    assert not load.world.run(1.0, lambda: any(raft.leader_state.deferred for raft in load.leaders().values()))
    load.nodes[3].crash()
    # A step of this node can take half a second, so the clock starts with the one that sees the closed connection.
    assert load.world.run(1.0, lambda: load.nodes[1].store.liveness.support._peer(3).has_disconnected)
    assert load.world.run(0.9, lambda: 3 not in load.nodes[1].store.liveness.table.supporting)


SCENARIOS = {
    each.__name__: each
    for each in (
        deferred_follower_catches_up,
        last_entries_reach_the_deferred_follower,
        slow_first_follower,
        leader_dies,
        transfer_to_deferred_follower,
        follower_reads,
        saturated_node_pauses,
        saturated_node_is_killed,
    )
}


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize("name", SCENARIOS)
def test_scenario(name):
    SCENARIOS[name](0)


@pytest.mark.long
def test_fixed_delay_counts_the_farthest_partner_and_the_disk(monkeypatch):
    load = Load(writers=1)
    delays = []
    monkeypatch.setattr(load.nodes[3].store.batcher.waves.meter, "sample", lambda *each: delays.append(each[-1]))
    load.world.run(0.3)
    assert delays[-1] < 0.005
    load.nodes[3].extra_sync_seconds = 0.01
    for _ in range(ROUND_TRIP_WINDOW):
        load.nodes[3].store.liveness.support._peer(2).round_trips.add(0.02)
    load.nodes[2].pause(0.45)  # No quicker round trip is added.
    load.world.run(0.45)
    assert 0.03 < delays[-1] < 0.035


@pytest.mark.long
def test_few_clients_never_wait_for_a_wave():
    assert Load(writers=4).watch(0.2) == Load(writers=4, has_waves=False).watch(0.2)


@pytest.mark.long
def test_last_client_of_a_slow_node_is_not_delayed():
    load = slow_cluster(0.001)
    assert load.nodes[3].store.batcher.waves.meter.gather_seconds
    load.only_key = load.keys(3)[0]
    load.world.run(0.8)
    soon = median(load.watch(0.2))
    load.world.run(1.0)
    assert soon < 1.1 * median(load.watch(0.2))


@pytest.mark.long
def test_node_without_partners_ends_its_waves():
    load = Load()
    store = load.nodes[3].store
    load._client.spawn(load._router.call_pd(SetSettings(ClusterSettings(replicas=1, merge_bytes=0)), 10.0))
    load.only_key = b"no writer"
    store.batcher.waves.meter._saturated_until = inf  # The load lasts until the partners are gone.
    assert load.world.run(60.0, lambda: store.liveness.wake_at == inf)
    assert store.batcher.waves.state is OFF


@pytest.mark.parametrize("nodes", [pytest.param(each, marks=pytest.mark.long) for each in (9, 27)])
def test_a_put_takes_few_frames_on_many_nodes(nodes):
    assert SpreadMeter(nodes).measure_puts().frames <= 0.78


@given(st.sets(st.sampled_from(list(combinations(range(1, 9), 2)))), st.integers(0, 9))
def test_spared_nodes_leave_each_group_a_follower_and_cannot_be_extended(pairs, leader_node):
    spared = spared_nodes(pairs, leader_node)
    assert not any(spared.issuperset(pair) for pair in pairs)
    for node in set().union(*pairs) - spared:
        assert any(node in pair and spared.intersection(pair) for pair in pairs)
