from dataclasses import dataclass
from typing import Any

from argosy.node.protocol.ports import NodeIdentity
from argosy.node.raft.messages import Configuration, Member
from argosy.ranges.placement.controller.heartbeat_sender import LocalReplicas, ReplicaStats
from argosy.ranges.state.state_machine import RangeStateMachine
from tests.ranges.support.fakes import standalone_range

TWO = Configuration(3, 7, (Member(1, 1), Member(4, 2)))


@dataclass(eq=False)
class FakeGroup:
    machine: Any
    replica_id: int = 1
    leader_term: int = 0
    configuration: Configuration = TWO


class FakeReplicas:
    def __init__(self) -> None:
        self.by_group: dict[int, FakeGroup] = {}
        self.dropped: list[tuple[int, int]] = []

    def remove(self, group: int, replica_id: int) -> None:
        self.dropped.append((group, replica_id))


class FakeHost:
    def __init__(self) -> None:
        self.identity = NodeIdentity(b"c" * 16, 1, 2, "host1:1")
        self.replicas = FakeReplicas()
        self.stirred: dict[int, None] = {}
        self.stopped = ""
        self.left = False

    def pop_changed_groups(self) -> dict[int, None]:
        stirred, self.stirred = self.stirred, {}
        return stirred


def machine() -> RangeStateMachine:
    made = standalone_range(group_id=3)
    made.configuration = TWO
    return made


def holdings() -> tuple[FakeHost, LocalReplicas]:
    host = FakeHost()
    return host, LocalReplicas(host, lambda addresses, routes: None, {})  # type: ignore[arg-type]


def test_only_groups_that_moved_are_named_again() -> None:
    host, each = holdings()
    host.stirred = {3: None, 4: None}
    assert sorted(each.take_changed()) == [3, 4]
    assert sorted(each.take_changed()) == []
    host.stirred = {4: None}
    assert sorted(each.take_changed()) == [4]


def test_a_range_is_described_by_its_machine_and_its_members() -> None:
    host, each = holdings()
    host.replicas.by_group = {3: FakeGroup(machine(), leader_term=8)}
    held = each.describe(3)
    assert held is not None
    assert held.descriptor is not None
    assert (held.group_id, held.stats, held.next_replica_id) == (3, each.stats(3), 7)
    assert (held.descriptor.configuration_version, [each.node for each in held.descriptor.replicas]) == (3, [1, 2])
    assert held.split_sibling is None
    assert each.identity() == NodeIdentity(b"c" * 16, 1, 2, "host1:1")


def test_a_stamp_is_another_one_when_a_report_would_be() -> None:
    host, each = holdings()
    assert each.stats(3) is None
    host.replicas.by_group = {3: FakeGroup(machine(), leader_term=8), 0: FakeGroup(None, replica_id=2, leader_term=4)}
    assert each.stats(3) == ReplicaStats(1, 8, (1, 3), 0, 0)
    assert each.stats(0) == ReplicaStats(2, 0, (0, 0), 0, 0), "group 0 is not reported as led"
    host.replicas.by_group[3].machine.split(b"m", 9)
    assert each.stats(3) == ReplicaStats(1, 8, (2, 3), 0, 0)


def test_the_right_side_of_a_split_stands_beside() -> None:
    host, each = holdings()
    split = machine()
    split.split(b"m", 9)
    host.replicas.by_group = {3: FakeGroup(split)}
    held = each.describe(3)
    assert held is not None
    assert held.split_sibling is not None
    assert (held.split_sibling.group_id, held.split_sibling.start, held.split_sibling.end) == (9, b"m", b"\xff")


def test_what_is_no_range_is_only_held() -> None:
    host, each = holdings()
    host.replicas.by_group = {0: FakeGroup(None, replica_id=2, leader_term=4)}
    held = each.describe(0)
    assert held is not None
    assert (held.group_id, held.stats, held.descriptor) == (0, ReplicaStats(2, 0, (0, 0), 0, 0), None)
    assert each.describe(8) is None


def test_a_drop_reaches_the_host() -> None:
    host, each = holdings()
    each.drop(3, 1)
    assert host.replicas.dropped == [(3, 1)]


def test_a_frozen_replica_stays_while_its_heir_is_here_to_absorb_it() -> None:
    """The heir may be behind, and is to find it when it applies the merge (M3); when it is gone nobody will."""
    host, each = holdings()
    frozen = machine()
    frozen.prepare_merge(5, 8)
    host.replicas.by_group = {3: FakeGroup(frozen), 8: FakeGroup(None)}
    each.drop(3, 1)
    assert not host.replicas.dropped
    behind = machine()
    host.replicas.by_group[8] = FakeGroup(behind)
    each.drop(3, 1)
    assert not host.replicas.dropped
    behind.abort_merge(5)
    each.drop(3, 1)
    assert host.replicas.dropped == [(3, 1)], "a snapshot has brought the heir past the merge, and past a later split"
    del host.replicas.by_group[8]
    each.drop(3, 1)
    assert host.replicas.dropped == [(3, 1)] * 2


def test_a_process_that_gives_way_has_failed_and_one_that_leaves_has_not() -> None:
    host = FakeHost()
    LocalReplicas(host, lambda addresses, routes: None, {}).stop_superseded("copy:1")  # type: ignore[arg-type]
    assert host.stopped.startswith("node 1 runs at copy:1 already")
    assert not host.left
