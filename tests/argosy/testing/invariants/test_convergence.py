"""What must hold once the faults are over: each demand fails where it is not met."""

from dataclasses import replace
from itertools import chain

import pytest

from argosy.node.base.config import INBOX_REQUESTS_MAX
from argosy.node.protocol.events import RecoveredLog
from argosy.ranges.base.keys import INTENT_SUFFIX, ROLLBACK_SUFFIX, version_suffix
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.testing.checkers.history import Violation
from argosy.testing.invariants.convergence import (
    check_garbage_collected,
    check_queues_drained,
    check_replicas_caught_up,
)
from argosy.testing.invariants.queue_bounds import (
    CONTAINERS,
    IDLE_SIZE_MAX,
    RETAINED_WHEN_IDLE,
    _attributes,
    _components,
    check_bounds,
    container_sizes,
    leaked_containers,
)
from argosy.testing.runner.simulation import Simulation


@pytest.fixture(scope="module")
def simulation():
    return Simulation(2, "bank", 2.0, nodes=3, faults=(), ranges=3).run()


@pytest.fixture(scope="module")
def placed(simulation):
    """A node that leads a range of users' keys, and the head of a row there."""
    return next(
        (node, place)
        for node in simulation.cluster.nodes
        for group in node.store.replicas.by_group.values()
        if group.leader_term and isinstance(group.machine, RangeStateMachine)
        for place, _, _ in node.state_store.scan(*group.machine.span())
    )


@pytest.fixture
def node(placed):
    return placed[0]


def test_after_a_run_nothing_is_left(simulation):
    check_garbage_collected(simulation.cluster.nodes, TIMESTAMP_MAX)
    check_queues_drained(simulation.cluster.nodes, simulation.world.run)
    for node in simulation.cluster.nodes:
        check_bounds(node)
    assert simulation.recovery_seconds < 1.0


@pytest.mark.parametrize(
    ("tail", "what"),
    [
        (INTENT_SUFFIX, "an intent"),
        (ROLLBACK_SUFFIX + bytes(16), "a verdict or a bar"),
        (version_suffix(5), "superseded"),
    ],
)
def test_rows_that_a_collection_leaves_are_found(simulation, placed, tail, what):
    node, place = placed
    node.state_store.put(place, tail, b"row")
    with pytest.raises(Violation, match=what):
        check_garbage_collected(simulation.cluster.nodes, TIMESTAMP_MAX)
    node.state_store.delete(place, tail)
    node.state_store._unsealed_rows.clear()


def test_what_was_superseded_after_the_collection_may_be_left(simulation, placed):
    node, place = placed
    node.state_store.put(place, version_suffix(5), b"row")
    check_garbage_collected(simulation.cluster.nodes, 5)
    node.state_store.delete(place, version_suffix(5))
    node.state_store._unsealed_rows.clear()


def test_the_walk_finds_containers_in_every_part(node):
    found = container_sizes(node)
    assert {
        "ObservedStore._inbox",
        "Dispatcher.batched",
        "Outbox._awaiting_dial",
        "CoroutineRunner._waiting",
    } <= found.keys()
    assert {
        "LogWriteBatcher._in_flight",
        "SnapshotManager._exports",
        "SupportManager._peers",
        "RaftLog.entries",
    } <= found.keys()
    assert {"RangeLeaderState._recent", "PendingRequests.node_by_replica", "PendingRequests.parked"} <= found.keys()
    assert found["ReplicaManager.by_group"] == len(node.store.replicas.by_group)


def still(seconds):
    """Time stands still."""


def test_the_walk_misses_no_container_of_a_part(simulation):
    for part in chain.from_iterable(map(_components, simulation.cluster.nodes)):
        held = {name for name, value in getattr(part, "__dict__", {}).items() if isinstance(value, CONTAINERS)}
        assert held <= {name for name, _ in _attributes(part)}


def test_what_waits_in_quiet_is_found(simulation, node):
    node.store._inbox.append("something")
    with pytest.raises(Violation, match=f"held: WatchedHost._inbox of {node.name} 1$"):
        check_queues_drained(simulation.cluster.nodes, still)
    node.store._inbox.clear()


@pytest.mark.parametrize(
    ("leases", "count", "found"), [(True, 1, True), (False, IDLE_SIZE_MAX, False), (False, IDLE_SIZE_MAX + 1, True)]
)
def test_beats_are_left_in_quiet_only_without_leases_and_only_so_many(node, monkeypatch, leases, count, found):
    monkeypatch.setattr(node.store, "settings", replace(node.store.settings, leases=leases))
    monkeypatch.setattr(node.store.timers, "_deadlines", [(0.0, 1)] * count)
    assert ("ReplicaTimers._deadlines" in leaked_containers(node)) == found


def test_what_is_busy_now_and_then_is_quiet(simulation, node):
    node.store._resumptions.append("something")
    passed = []

    def run(seconds):
        passed.append(seconds)
        if len(passed) == 3:
            node.store._resumptions.clear()

    check_queues_drained(simulation.cluster.nodes, run)
    assert len(passed) == 3


def test_two_that_are_busy_in_turns_are_quiet(simulation, node):
    busy, idle = node.store._resumptions, node.store._inbox
    busy.append("something")

    def run(seconds):
        nonlocal busy, idle
        busy, idle = idle, busy
        busy.append(idle.pop())

    check_queues_drained(simulation.cluster.nodes, run)
    busy.clear()


def test_who_ends_while_it_is_looked_at_holds_nothing(simulation, node):
    node.store._resumptions.append("something")
    host = node.port

    def run(seconds):
        node.port = None  # as one that was removed hears of it

    check_queues_drained(simulation.cluster.nodes, run)
    node.port = host
    host._resumptions.clear()


def test_a_replica_that_is_missing_or_behind_is_found(simulation):
    nodes = simulation.cluster.nodes
    check_replicas_caught_up(nodes, still)
    groups, group = next(
        (node.store.replicas.by_group, group)
        for node in nodes
        for group in node.store.replicas.by_group.values()
        if not group.leader_term
    )
    del groups[group.group_id]
    with pytest.raises(Violation, match=f"replica {group.replica_id} of group {group.group_id} on n. has not applied"):
        check_replicas_caught_up(nodes, still)
    groups[group.group_id] = group
    group.raft.applied -= 1
    with pytest.raises(Violation, match="has not applied"):
        check_replicas_caught_up(nodes, still)
    group.raft.applied += 1
    group.raft.quiesced = False
    with pytest.raises(Violation, match="stays awake"):
        check_replicas_caught_up(nodes, still)
    group.raft.quiesced = True


def test_of_a_replica_without_a_mark_a_vote_may_stay_and_no_log(simulation, node):
    node.store.replicas._logs_without_state[9] = log = RecoveredLog((5, 1, 0))
    check_queues_drained(simulation.cluster.nodes, still)
    log.base = (1, 1)
    with pytest.raises(Violation, match="logs without a replica"):
        check_queues_drained(simulation.cluster.nodes, still)
    del node.store.replicas._logs_without_state[9]


def test_what_may_hold_something_may_not_grow(node):
    node.store._changed_groups.update(dict.fromkeys(range(IDLE_SIZE_MAX)))
    assert "ObservedStore._changed_groups" in RETAINED_WHEN_IDLE
    assert leaked_containers(node) == {}
    node.store._changed_groups[IDLE_SIZE_MAX] = None
    assert leaked_containers(node) == {"ObservedStore._changed_groups": IDLE_SIZE_MAX + 1}
    node.store._changed_groups.clear()


def test_more_than_what_the_configuration_states_is_found(node):
    node.store._inbox.extend([None] * INBOX_REQUESTS_MAX)
    check_bounds(node)
    node.store._inbox.append(None)
    with pytest.raises(Violation, match=r"Host\._inbox of n. holds 20001, and 20000"):
        check_bounds(node)
    node.store._inbox.clear()


def test_a_cluster_that_does_not_take_writes_again_is_found(monkeypatch):
    simulation = Simulation(2, "bank", 1.0, nodes=3, faults=())
    nodes = simulation.cluster.nodes
    monkeypatch.setattr(simulation.nemesis, "stop", lambda: [node.crash() for node in nodes])
    with pytest.raises(Violation, match="a write to every range did not come within 30"):
        simulation.run()
