"""The events that simulated nodes log about joins, splits, merges, moves and leaders."""

from collections import Counter, defaultdict

import pytest

from argosy.cli.node_log.event_log import Event
from argosy.cli.node_log.event_observer import EventObserver
from argosy.node.protocol.messages import Done
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import AdminSplit, MoveLeader, MoveReplica
from argosy.ranges.placement.protocol.merge import AdminMerge
from argosy.ranges.placement.protocol.messages import ClusterSettings, SetNodeState, SetSettings
from tests.simulator.cluster_harness import ClusterHarness
from tests.simulator.runner.simulation import Simulation

SECONDS = 120.0


class RecordedEvents:
    """A stand-in for `EventLog` that keeps all events of a node, across its restarts."""

    def __init__(self):
        self.events, self.replayed = [], 0

    def add(self, event, **fields):
        self.events.append((event, fields))

    def add_replayed(self):
        self.replayed += 1

    def of(self, *kinds):
        return [fields for event, fields in self.events if event in kinds]


class Observed:
    """A mixin that attaches an observer to each store, as `argosy start` does."""

    def __init__(self, *arguments, **options):
        self.logs = defaultdict(RecordedEvents)
        super().__init__(*arguments, **options)

    def _build_store(self, node):
        store = super()._build_store(node)
        store.observer = EventObserver(store.replicas.by_group, self.logs[node.node])
        return store


class ObservedCluster(Observed, ClusterHarness):
    def command(self, message):
        """Send a request until it succeeds, and give all replicas time to apply it."""
        end = self.world.now + SECONDS
        while (reply := self.execute(self.admin_client.client.router.call_pd(message, 20.0))) != Done():
            assert self.world.now < end, reply
            self.world.run(0.5)
        self.world.run(1.0)


class ObservedSimulation(Observed, Simulation):
    pass


def test_joins_and_state_changes_are_logged():
    harness = ObservedCluster()
    harness.command(SetNodeState(3, "draining"))
    harness.command(SetNodeState(3, "up"))
    assert harness.logs[1].of(Event.NODE_JOINED) == [{"node": each, "address": f"n{each}:4480"} for each in (2, 3)]
    assert sorted(each["node"] for each in harness.logs[1].of(Event.REPLICA_ADDED)) == [2, 2, 3, 3]
    for log in harness.logs.values():
        changes = [(each["node"], each["previous"], each["state"]) for each in log.of(Event.NODE_STATE_CHANGED)]
        assert changes == [(3, "up", "draining"), (3, "draining", "up")]
        assert log.of(Event.NODE_RESTARTED) == []
    assert harness.logs[3].of(Event.NODE_JOINED) == [], "the nodes in the first snapshot are not news"
    assert {each["range"] for each in harness.logs[3].of(Event.SNAPSHOT_RESTORED)} == {0, 1}


def test_every_replica_logs_a_split_and_a_merge_without_the_key():
    harness = ObservedCluster()
    harness.command(AdminSplit(USER_SPACE + b"m\n\x1b[2J"))
    harness.command(AdminMerge(USER_SPACE + b"m\n\x1b[2J"))
    for log in harness.logs.values():
        assert log.of(Event.RANGE_SPLIT) == [{"range": 1, "new_range": 2}]
        assert log.of(Event.RANGE_MERGED) == [{"range": 2, "into_range": 1}]


@pytest.mark.parametrize(
    ("group_id", "gained", "lost"),
    [(0, Event.PD_LEADERSHIP_GAINED, Event.PD_LEADERSHIP_LOST), (1, Event.LEADERSHIP_GAINED, Event.LEADERSHIP_LOST)],
)
def test_both_nodes_log_a_leadership_transfer(group_id, gained, lost):
    harness = ObservedCluster()
    old = harness.leader(group_id)
    new, term = old.node % 3 + 1, old.store.replicas.by_group[group_id].leader_term
    harness.command(MoveLeader(group_id, new))
    assert term in [each["term"] for each in harness.logs[old.node].of(lost)]
    assert term + 1 in [each["term"] for each in harness.logs[new].of(gained)]


def test_move_is_one_event_and_removal_is_another():
    harness = ObservedCluster(nodes=4)
    leader = harness.leader()
    voters = {each.node for each in leader.store.replicas.by_group[1].configuration.voters}
    source, (target,) = max(voters - {leader.node}), {1, 2, 3, 4} - voters
    log = harness.logs[leader.node]
    log.events.clear()
    harness.command(MoveReplica(1, source, target))
    assert harness.world.run(SECONDS, lambda: {"range": 1} in harness.logs[source].of(Event.REPLICA_DELETED))
    changes = log.of(Event.REPLICA_MOVED, Event.REPLICA_ADDED, Event.REPLICA_REMOVED)
    assert [each for each in changes if each["range"] == 1] == [
        {"range": 1, "from_node": source, "to_node": target, "replicas": sorted(voters ^ {source, target})}
    ]
    harness.command(SetSettings(ClusterSettings(replicas=1)))
    logs = harness.logs.values()
    assert harness.world.run(
        SECONDS, lambda: any(len(each["replicas"]) == 1 for log in logs for each in log.of(Event.REPLICA_REMOVED))
    )


def test_restart_counts_replayed_changes_and_logs_missed_ones():
    harness = ObservedCluster()
    node, log = harness.cluster.nodes[2], harness.logs[3]
    node.state_store._latency = lambda: 10 * SECONDS  # From here on, the node flushes nothing.
    harness.command(AdminSplit(USER_SPACE + b"m"))
    harness.command(AdminSplit(USER_SPACE + b"t"))  # This one is in the log of the first split's right side.
    harness.command(SetNodeState(2, "draining"))
    harness.command(SetNodeState(2, "up"))
    node.crash()
    harness.command(SetNodeState(2, "leaving"))
    node.restart()
    assert harness.world.run(SECONDS, lambda: bool(log.of(Event.NODE_RESTARTED)))
    assert [(each["range"], each["new_range"]) for each in log.of(Event.RANGE_SPLIT)] == [(1, 2), (2, 3)]
    assert [each["state"] for each in log.of(Event.NODE_STATE_CHANGED)] == ["draining", "up", "leaving"]
    assert log.replayed >= 4


def test_puts_and_idle_ranges_do_not_call_the_observer():
    harness = ObservedCluster()
    harness.world.run(30.0)
    for node in harness.cluster.nodes:
        node.store.observer = None
    harness.put(b"key", b"value")
    harness.world.run(10.0)
    assert harness.get(b"key") == b"value"


@pytest.mark.long
@pytest.mark.parametrize("seed", [100, 107])
def test_faults_repeat_no_event_and_observing_does_not_change_the_run(seed):
    observed, plain = ObservedSimulation(seed, seconds=10.0, ranges=3), Simulation(seed, seconds=10.0, ranges=3)
    observed.run()
    plain.run()
    assert observed.totals() == plain.totals()
    for log in observed.logs.values():
        assert set(Counter(each["new_range"] for each in log.of(Event.RANGE_SPLIT)).values()) <= {1}
    logged = {each["new_range"] for log in observed.logs.values() for each in log.of(Event.RANGE_SPLIT)}
    existing = {group_id for node in observed.cluster.nodes if node.up for group_id in node.store.replicas.by_group}
    assert len(logged) >= 2 and existing - {0, 1} <= logged
