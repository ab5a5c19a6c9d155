"""Tests of `LocalReplicas`, the heartbeat sender's interface to the store."""

from dataclasses import dataclass
from typing import Any

from argosy.node.protocol.ports import NodeIdentity
from argosy.node.raft.messages import Configuration, Member
from argosy.ranges.placement.controller.heartbeat_sender import LocalReplicas, ReplicaStats
from argosy.ranges.state.state_machine import RangeStateMachine
from tests.ranges.support.fakes import standalone_range

TWO_VOTERS = Configuration(3, 7, (Member(1, 1), Member(4, 2)))


@dataclass(eq=False)
class FakeReplica:
    machine: Any
    replica_id: int = 1
    leader_term: int = 0
    configuration: Configuration = TWO_VOTERS


class FakeReplicaManager:
    def __init__(self) -> None:
        self.by_group: dict[int, FakeReplica] = {}
        self.dropped: list[tuple[int, int]] = []

    def remove(self, group: int, replica_id: int) -> None:
        self.dropped.append((group, replica_id))


class FakeStore:
    def __init__(self) -> None:
        self.identity = NodeIdentity(b"c" * 16, 1, 2, "host1:1")
        self.replicas = FakeReplicaManager()
        self.changed: dict[int, None] = {}
        self.stop_reason = ""
        self.superseded_by = ""
        self.removed_from_cluster = False

    def pop_changed_groups(self) -> dict[int, None]:
        changed, self.changed = self.changed, {}
        return changed


def range_machine() -> RangeStateMachine:
    machine = standalone_range(group_id=3)
    machine.configuration = TWO_VOTERS
    return machine


def make_local_replicas() -> tuple[FakeStore, LocalReplicas]:
    store = FakeStore()
    return store, LocalReplicas(store, lambda addresses, routes: None, {})  # type: ignore[arg-type]


def test_take_changed_returns_each_change_once() -> None:
    store, local = make_local_replicas()
    store.changed = {3: None, 4: None}
    assert sorted(local.take_changed()) == [3, 4]
    assert sorted(local.take_changed()) == []
    store.changed = {4: None}
    assert sorted(local.take_changed()) == [4]


def test_range_is_described_by_its_state_machine_and_members() -> None:
    store, local = make_local_replicas()
    store.replicas.by_group = {3: FakeReplica(range_machine(), leader_term=8)}
    description = local.describe(3)
    assert description is not None
    assert description.descriptor is not None
    assert (description.group_id, description.stats, description.next_replica_id) == (3, local.stats(3), 7)
    assert (description.descriptor.configuration_version, [each.node for each in description.descriptor.replicas]) == (
        3,
        [1, 2],
    )
    assert description.split_sibling is None
    assert local.identity() == NodeIdentity(b"c" * 16, 1, 2, "host1:1")


def test_stats_change_whenever_the_report_would() -> None:
    store, local = make_local_replicas()
    assert local.stats(3) is None
    store.replicas.by_group = {
        3: FakeReplica(range_machine(), leader_term=8),
        0: FakeReplica(None, replica_id=2, leader_term=4),
    }
    assert local.stats(3) == ReplicaStats(1, 8, (1, 3), 0, 0)
    assert local.stats(0) == ReplicaStats(2, 0, (0, 0), 0, 0), "the placement driver is not reported as a led range"
    store.replicas.by_group[3].machine.split(b"m", 9)
    assert local.stats(3) == ReplicaStats(1, 8, (2, 3), 0, 0)


def test_description_includes_the_right_side_of_a_split() -> None:
    store, local = make_local_replicas()
    split = range_machine()
    split.split(b"m", 9)
    store.replicas.by_group = {3: FakeReplica(split)}
    description = local.describe(3)
    assert description is not None
    assert description.split_sibling is not None
    assert (description.split_sibling.group_id, description.split_sibling.start, description.split_sibling.end) == (
        9,
        b"m",
        b"\xff",
    )


def test_pd_replica_is_described_without_a_descriptor() -> None:
    store, local = make_local_replicas()
    store.replicas.by_group = {0: FakeReplica(None, replica_id=2, leader_term=4)}
    description = local.describe(0)
    assert description is not None
    assert (description.group_id, description.stats, description.descriptor) == (
        0,
        ReplicaStats(2, 0, (0, 0), 0, 0),
        None,
    )
    assert local.describe(8) is None


def test_drop_removes_the_replica_from_the_store() -> None:
    store, local = make_local_replicas()
    local.drop(3, 1)
    assert store.replicas.dropped == [(3, 1)]


def test_frozen_replica_is_kept_while_its_merge_target_needs_it() -> None:
    """A lagging target needs the frozen replica to apply the merge (rule M3). If the target is gone, nothing does."""
    store, local = make_local_replicas()
    frozen = range_machine()
    frozen.prepare_merge(5, 8)
    store.replicas.by_group = {3: FakeReplica(frozen), 8: FakeReplica(None)}
    local.drop(3, 1)
    assert not store.replicas.dropped
    lagging_target = range_machine()
    store.replicas.by_group[8] = FakeReplica(lagging_target)
    local.drop(3, 1)
    assert not store.replicas.dropped
    lagging_target.abort_merge(5)
    local.drop(3, 1)
    assert store.replicas.dropped == [(3, 1)], "a snapshot has moved the target past the merge and a later split"
    del store.replicas.by_group[8]
    local.drop(3, 1)
    assert store.replicas.dropped == [(3, 1)] * 2


def test_superseded_node_stops_without_being_marked_removed() -> None:
    store = FakeStore()
    LocalReplicas(store, lambda addresses, routes: None, {}).stop_superseded("copy:1")  # type: ignore[arg-type]
    assert store.stop_reason.startswith("node 1 is already running at copy:1")
    assert store.superseded_by == "copy:1"
    assert not store.removed_from_cluster


def test_removed_node_advises_deleting_its_directory_unless_its_ranges_may_be_lost() -> None:
    store = FakeStore()
    local = LocalReplicas(store, lambda addresses, routes: None, {})  # type: ignore[arg-type]
    local.stop_removed(has_all_ranges=False)
    assert "You can delete its data directory" in store.stop_reason
    store.replicas.by_group[3] = FakeReplica(range_machine())
    local.stop_removed(has_all_ranges=False)
    assert "only copy" in store.stop_reason and "delete" not in store.stop_reason
