"""Tests that the convergence checks and the queue bounds detect each kind of violation."""

import sys
from importlib import import_module
from itertools import chain

import pytest

from argosy.node.base.config import INBOX_REQUESTS_MAX
from argosy.node.protocol.events import RecoveredLog
from argosy.ranges.base.keys import INTENT_SUFFIX, ROLLBACK_SUFFIX, version_suffix
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.testing.checkers.history import Violation
from tests.simulator.invariants.convergence import (
    check_garbage_collected,
    check_queues_drained,
    check_replicas_caught_up,
)
from tests.simulator.invariants.queue_bounds import (
    CONTAINERS,
    GROWS_WITH_DATA,
    IDLE_SIZE_MAX,
    NODE_BOUNDS,
    REPLICA_BOUNDS,
    RETAINED_WHEN_IDLE,
    _attribute_names,
    _attributes,
    _components,
    check_bounds,
    container_sizes,
    leaked_containers,
)
from tests.simulator.runner.simulation import Simulation


@pytest.fixture(scope="module")
def simulation():
    return Simulation(2, "bank", 2.0, nodes=3, faults=(), ranges=3).run()


@pytest.fixture(scope="module")
def leader_row(simulation):
    """Return a node that leads a range of user keys, and the key prefix of a row in that range."""
    return next(
        (node, prefix)
        for node in simulation.cluster.nodes
        for replica in node.store.replicas.by_group.values()
        if replica.leader_term and isinstance(replica.machine, RangeStateMachine)
        for prefix, _, _ in node.state_store.scan(*replica.machine.span())
    )


@pytest.fixture
def node(leader_row):
    return leader_row[0]


def test_completed_run_passes_all_convergence_checks(simulation):
    check_garbage_collected(simulation.cluster.nodes, TIMESTAMP_MAX)
    check_queues_drained(simulation.cluster.nodes, simulation.world.run)
    for node in simulation.cluster.nodes:
        check_bounds(node)
    assert simulation.recovery_seconds < 1.0


@pytest.mark.parametrize(
    ("suffix", "message"),
    [
        (INTENT_SUFFIX, "an intent"),
        (ROLLBACK_SUFFIX + bytes(16), "a transaction or rollback record"),
        (version_suffix(5), "superseded"),
    ],
)
def test_rows_that_survive_garbage_collection_are_detected(simulation, leader_row, suffix, message):
    node, prefix = leader_row
    node.state_store.put(prefix, suffix, b"row")
    with pytest.raises(Violation, match=message):
        check_garbage_collected(simulation.cluster.nodes, TIMESTAMP_MAX)
    node.state_store.delete(prefix, suffix)
    node.state_store._unsealed_rows.clear()


def test_version_superseded_after_the_safe_point_may_remain(simulation, leader_row):
    node, prefix = leader_row
    node.state_store.put(prefix, version_suffix(5), b"row")
    check_garbage_collected(simulation.cluster.nodes, 5)
    node.state_store.delete(prefix, version_suffix(5))
    node.state_store._unsealed_rows.clear()


def test_container_sizes_covers_every_component(node):
    node.store.replicas.by_group[0].pending()  # An idle replica may have freed its queues.
    sizes = container_sizes(node)
    assert {
        "ObservedStore._inbox",
        "CommandBatcher.batched",
        "Outbox._awaiting_dial",
        "CoroutineRunner._waiting",
    } <= sizes.keys()
    assert {
        "LogWriteBatcher._in_flight",
        "SnapshotManager._exports",
        "SupportManager._peers",
        "RaftLog.entries",
    } <= sizes.keys()
    assert {"RangeLeaderState._recent", "PendingRequests.node_by_replica", "PendingRequests.parked"} <= sizes.keys()
    assert sizes["ReplicaManager.by_group"] == len(node.store.replicas.by_group)


def freeze_time(seconds):
    """Do nothing, in place of advancing the simulated time."""


def test_attribute_discovery_misses_no_container(simulation):
    for component in chain.from_iterable(map(_components, simulation.cluster.nodes)):
        containers = {
            name for name, value in getattr(component, "__dict__", {}).items() if isinstance(value, CONTAINERS)
        }
        assert containers <= {name for name, _ in _attributes(component)}


@pytest.mark.parametrize("key", sorted({*NODE_BOUNDS, *REPLICA_BOUNDS, *RETAINED_WHEN_IDLE, *GROWS_WITH_DATA}))
def test_queue_bound_key_names_an_existing_attribute(key):
    """A bound whose class or attribute has been renamed matches no container, and would never be checked."""
    class_name, attribute = key.split(".")
    import_module("tests.simulator.real_files.directories")  # The simulator imports the real stores only on demand.
    packages = ("argosy.", "tests.simulator.real_files.")
    simulated = [name for name in sys.modules if name.startswith(packages) and not name.startswith("argosy.gateway")]
    modules = map(sys.modules.get, simulated)
    (cls,) = {vars(module)[class_name] for module in modules if class_name in vars(module)}
    assert attribute in _attribute_names(cls, None)


def test_queued_item_on_an_idle_node_is_detected(simulation, node):
    node.store._inbox.append("something")
    with pytest.raises(Violation, match=f"too many items: ObservedStore._inbox of {node.name} 1$"):
        check_queues_drained(simulation.cluster.nodes, freeze_time)
    node.store._inbox.clear()


def test_heartbeat_timer_of_an_idle_node_counts_as_leaked(node, monkeypatch):
    monkeypatch.setattr(node.store.timers, "_deadlines", [(0.0, 1)])
    assert "ReplicaTimers._deadlines" in leaked_containers(node)


def test_briefly_busy_queue_counts_as_drained(simulation, node):
    node.store._resumptions.append("something")
    waits = []

    def run(seconds):
        waits.append(seconds)
        if len(waits) == 3:
            node.store._resumptions.clear()

    check_queues_drained(simulation.cluster.nodes, run)
    assert len(waits) == 3


def test_alternately_busy_queues_count_as_drained(simulation, node):
    busy, idle = node.store._resumptions, node.store._inbox
    busy.append("something")

    def run(seconds):
        nonlocal busy, idle
        busy, idle = idle, busy
        busy.append(idle.pop())

    check_queues_drained(simulation.cluster.nodes, run)
    busy.clear()


def test_node_that_stops_during_the_check_counts_as_drained(simulation, node):
    node.store._resumptions.append("something")
    store = node.port

    def run(seconds):
        node.port = None  # as when a node learns that it has been removed

    check_queues_drained(simulation.cluster.nodes, run)
    node.port = store
    store._resumptions.clear()


def test_missing_lagging_or_unquiesced_replica_is_detected(simulation):
    nodes = simulation.cluster.nodes
    check_replicas_caught_up(nodes, freeze_time)
    replicas, replica = next(
        (node.store.replicas.by_group, replica)
        for node in nodes
        for replica in node.store.replicas.by_group.values()
        if not replica.leader_term
    )
    del replicas[replica.group_id]
    with pytest.raises(
        Violation, match=f"replica {replica.replica_id} of group {replica.group_id} on n. has not applied"
    ):
        check_replicas_caught_up(nodes, freeze_time)
    replicas[replica.group_id] = replica
    replica.raft.applied -= 1
    with pytest.raises(Violation, match="has not applied"):
        check_replicas_caught_up(nodes, freeze_time)
    replica.raft.applied += 1
    replica.raft.quiesced = False
    with pytest.raises(Violation, match="has not quiesced"):
        check_replicas_caught_up(nodes, freeze_time)
    replica.raft.quiesced = True


def test_log_without_replica_state_may_keep_only_its_vote(simulation, node):
    node.store.replicas._logs_without_state[9] = log = RecoveredLog((5, 1, 0))
    check_queues_drained(simulation.cluster.nodes, freeze_time)
    log.base = (1, 1)
    with pytest.raises(Violation, match="logs without a replica"):
        check_queues_drained(simulation.cluster.nodes, freeze_time)
    del node.store.replicas._logs_without_state[9]


def test_retained_container_is_limited_in_size(node):
    node.store._changed_groups.update(dict.fromkeys(range(IDLE_SIZE_MAX)))
    assert "ObservedStore._changed_groups" in RETAINED_WHEN_IDLE
    assert leaked_containers(node) == {}
    node.store._changed_groups[IDLE_SIZE_MAX] = None
    assert leaked_containers(node) == {"ObservedStore._changed_groups": IDLE_SIZE_MAX + 1}
    node.store._changed_groups.clear()


def test_queue_above_its_configured_bound_is_detected(node):
    node.store._inbox.extend([None] * INBOX_REQUESTS_MAX)
    check_bounds(node)
    node.store._inbox.append(None)
    with pytest.raises(Violation, match=r"ObservedStore\._inbox of n. holds 20001 items, above its bound of 20000"):
        check_bounds(node)
    node.store._inbox.clear()


def test_cluster_that_does_not_accept_writes_again_is_detected(monkeypatch):
    simulation = Simulation(2, "bank", 1.0, nodes=3, faults=())
    nodes = simulation.cluster.nodes
    monkeypatch.setattr(simulation.nemesis, "stop", lambda: [node.crash() for node in nodes])
    with pytest.raises(Violation, match="a write to every range did not finish within 30"):
        simulation.run()
