"""Tests of the heartbeat sender: full and incremental reports, load measurement, and the handling of responses."""

from typing import Any

import pytest

from argosy.node.base.coroutine import Coro, Send
from argosy.node.protocol.messages import DropReplica
from argosy.node.protocol.ports import NodeIdentity
from argosy.node.protocol.versions import VersionGate, VersionRange
from argosy.ranges.base.descriptor import RangeDescriptor, ReplicaDescriptor
from argosy.ranges.placement.controller.heartbeat_sender import HeartbeatSender, LocalReplica, ReplicaStats
from argosy.ranges.placement.protocol.config import RANGES_PER_HEARTBEAT_MAX, REASON_CHARACTERS_MAX
from argosy.ranges.placement.protocol.decommission import NodeRemoved, NodeSuperseded
from argosy.ranges.placement.protocol.messages import (
    GetRoutes,
    JoinCluster,
    NodeHeartbeat,
    NodeHeartbeatResponse,
    PutDescriptors,
)
from tests.ranges.support.catalog_harness import CatalogHarness


def local_replica(
    group_id: int,
    start: bytes = b"\x01",
    end: bytes = b"\xff",
    term: int = 1,
    *,
    range_version: int = 1,
    configuration: int = 1,
    size: int = 0,
    request_count: int = 0,
    split_sibling: RangeDescriptor | None = None,
) -> LocalReplica:
    descriptor = RangeDescriptor(group_id, start, end, range_version, configuration, (ReplicaDescriptor(1, 1, True),))
    stats = ReplicaStats(1, term, descriptor.epoch, size, request_count)
    return LocalReplica(group_id, stats, descriptor, 2, split_sibling)


def uninitialized(group_id: int) -> LocalReplica:
    """Return a replica that is waiting for its first snapshot."""
    return LocalReplica(group_id, ReplicaStats(1, 0, (0, 0), 0, 0), None, 0, None)


class FakeLocalReplicas:
    """A stand-in for `LocalReplicas` whose replicas a test sets."""

    def __init__(self) -> None:
        self.replicas: dict[int, LocalReplica] = {}
        self.changed: set[int] = set()
        self.addresses: tuple[tuple[int, str], ...] = ()
        self.routes: tuple[tuple[int, str], ...] = ()
        self.dropped: list[tuple[int, int]] = []
        self.stop_reason = ""
        self.stall_reason = ""
        self.problems: tuple[str, ...] = ()
        self.describe_calls = 0
        self.clock = 0.0
        self.stats_calls = 0

    def set(self, *replicas: LocalReplica) -> None:
        for each in replicas:
            self.replicas[each.group_id] = each
            self.changed.add(each.group_id)

    def identity(self) -> NodeIdentity:
        return NodeIdentity(b"c" * 16, 1, 0, "host1:1")

    def now(self) -> float:
        return self.clock

    def write_stall_reason(self) -> str:
        return self.stall_reason

    def vitals(self) -> None:
        return None

    def is_warming(self) -> bool:
        return False

    def gateway_problems(self) -> tuple[str, ...]:
        return self.problems

    def unreachable(self) -> tuple[int, ...]:
        return ()

    def quarantined(self) -> list[tuple[int, int]]:
        return []

    def inconsistent(self) -> list[int]:
        return []

    def take_changed(self) -> list[int]:
        changed, self.changed = sorted(self.changed), set()
        return changed

    def stats(self, group_id: int) -> ReplicaStats | None:
        self.stats_calls += 1
        each = self.replicas.get(group_id)
        return None if each is None else each.stats

    def describe(self, group_id: int) -> LocalReplica | None:
        self.describe_calls += 1
        return self.replicas.get(group_id)

    def apply_response(self, reply: NodeHeartbeatResponse, sent_at: float) -> None:
        self.addresses = reply.addresses or self.addresses
        self.routes = reply.pd_nodes

    def stop_removed(self, has_all_ranges: bool) -> None:
        self.stop_reason = "removed"

    def stop_superseded(self, address: str) -> None:
        self.stop_reason = f"superseded by {address}"

    def drop(self, group_id: int, replica_id: int) -> None:
        self.dropped.append((group_id, replica_id))
        del self.replicas[group_id]
        self.changed.add(group_id)


@pytest.mark.parametrize(
    ("reply", "stop_reason"), [(NodeRemoved(), "removed"), (NodeSuperseded("copy:1"), "superseded by copy:1")]
)
def test_removed_or_superseded_node_stops(reply: Any, stop_reason: str) -> None:
    def call_pd(message: Any, seconds: float) -> Coro[Any]:
        return reply
        yield

    local = FakeLocalReplicas()
    coroutine = HeartbeatSender(local, call_pd).send_heartbeat()
    assert not local.stop_reason
    for _ in coroutine:
        pass
    assert local.stop_reason == stop_reason


class Node(CatalogHarness):
    """A node that leads the placement driver and sends its heartbeats to itself."""

    def __init__(self) -> None:
        super().__init__()
        self.local = FakeLocalReplicas()
        # The release supports only the version that the catalog has, so no upgrade adds heartbeats.
        self.sender = HeartbeatSender(self.local, self.call_pd, versions=VersionGate(VersionRange(1, 1), 1, 1))
        self.heartbeats: list[NodeHeartbeat] = []
        self.request_count = 0
        self.become_leader(1)

    def call_pd(self, message: Any, seconds: float) -> Coro[Any]:
        self.heartbeats.append(message)
        return (yield Send(0, 0, 0, message, seconds))

    def send(self) -> list[NodeHeartbeat]:
        """Run one round of the sender, and return the heartbeats that it sent."""
        self.heartbeats = []
        self.start(self.sender.send_heartbeat())
        return self.heartbeats


def sync(node: Node) -> Node:
    """Send heartbeats until the placement driver knows all of the node's replicas."""
    node.send()
    assert node.send()[0].led_ranges == ()
    return node


def test_full_report_is_sent_once_the_pd_term_is_known() -> None:
    node = Node()
    node.local.set(local_replica(1))
    first, second = node.send()
    assert (first.pd_term, second.pd_term, second.full_sync) == (0, 1, True)
    assert [each.descriptor.group_id for each in second.led_ranges] == [1]
    assert second.replicas == ((1, 1),)
    assert node.local.routes == ((1, "host1:1"),)
    assert node.catalog.cluster_view.stats(1).leader == 1


def test_acknowledged_state_is_not_sent_again() -> None:
    node = Node()
    node.local.set(*(local_replica(group_id) for group_id in range(1, 11)))
    sync(node)
    (report,) = node.send()
    assert report == NodeHeartbeat(1, 0, "host1:1", 1, node.catalog.leader_state.address_version, sequence=4)  # type: ignore[union-attr]
    node.local.describe_calls = 0
    node.send()
    assert node.local.describe_calls == 0, "idle ranges are not examined"


def test_stepped_but_unchanged_replica_is_checked_but_not_described() -> None:
    node = Node()
    node.local.set(*(local_replica(group_id) for group_id in range(1, 11)))
    sync(node)
    node.local.describe_calls = node.local.stats_calls = 0
    node.local.set(*node.local.replicas.values())
    assert node.send()[0].led_ranges == ()
    assert (node.local.describe_calls, node.local.stats_calls) == (0, 10)


def test_only_the_changed_range_is_reported() -> None:
    node = Node()
    node.local.set(local_replica(1, end=b"m"), local_replica(2, b"m"))
    sync(node)
    node.local.set(local_replica(2, b"m", configuration=2))
    (report,) = node.send()
    assert [each.descriptor.configuration_version for each in report.led_ranges] == [2]


def test_lost_leadership_and_significant_size_changes_are_reported() -> None:
    node = Node()
    node.local.set(local_replica(1, size=1000))
    sync(node)
    node.local.set(local_replica(1, size=1100))
    assert node.send()[0].led_ranges == (), "growth of 10% is not reported"
    node.local.set(local_replica(1, size=1200))
    assert [each.size for each in node.send()[0].led_ranges] == [1200]
    node.local.set(local_replica(1, size=1200, term=0))
    assert node.send()[0].replicas == ((1, 1),)
    assert node.send()[0].replicas == ()


def test_load_is_a_moving_average_of_requests() -> None:
    node = Node()
    loads: list[int] = []

    def apply_load(requests: int, seconds: float, range_version: int = 1) -> None:
        for _ in range(int(seconds * 2)):
            node.request_count += requests // 2
            node.local.clock += 0.5
            node.local.set(local_replica(1, request_count=node.request_count, range_version=range_version))
            loads.extend(each.load for each in node.send()[0].led_ranges)

    node.request_count = 50
    node.local.set(local_replica(1, request_count=50))
    sync(node)
    apply_load(1000, 0.5)
    assert loads[-1] < 200, "a short burst barely raises the load"
    apply_load(1000, 30)
    assert 850 < loads[-1] <= 1000
    before = len(loads)
    apply_load(1000, 30)
    assert len(loads) - before <= 1, "a constant load is not reported again"
    apply_load(1000, 0.5, range_version=2)
    assert 400 < loads[-1] < 600, "a split halves the load immediately"
    apply_load(0, 60, range_version=2)
    assert loads[-1] == 0, "an idle range reports zero load"
    apply_load(24, 60, range_version=2)
    assert 20 < loads[-1] <= 24
    apply_load(0, 60, range_version=2)
    assert loads[-1] == 0, "zero is reported even after a small load"
    before = len(loads)
    apply_load(2, 60, range_version=2)
    assert len(loads) == before, "a negligible load is not reported"


def test_load_is_computed_over_the_elapsed_time() -> None:
    """A heartbeat that was delayed by the placement driver must not make a range look busier."""
    node = Node()
    node.local.set(local_replica(1))
    sync(node)
    node.local.clock += 50
    node.local.set(local_replica(1, request_count=5000))
    assert [each.load for each in node.send()[0].led_ranges] == [99]


def test_unacknowledged_changes_are_sent_again() -> None:
    node = Node()
    node.local.set(local_replica(1))
    sync(node)
    node.unresponsive_groups = {0}
    node.local.set(local_replica(1, configuration=2))
    node.send()
    node.run(3)
    node.unresponsive_groups = set()
    assert len(node.send()[0].led_ranges) == 1


def test_pd_leader_of_a_new_term_gets_a_full_report() -> None:
    node = Node()
    node.local.set(local_replica(1))
    sync(node)
    node.catalog.on_step_down()
    node.become_leader(2)
    first, second = node.send()
    assert (first.led_ranges, second.full_sync, len(second.led_ranges)) == ((), True, 1)
    assert node.catalog.cluster_view.stats(1).leader == 1


def test_large_report_is_split_into_several_heartbeats() -> None:
    node = Node()
    count = RANGES_PER_HEARTBEAT_MAX + 10
    node.local.set(*(uninitialized(group_id) for group_id in range(1, count + 1)))
    _, first, second = node.send()
    assert (len(first.replicas), len(second.replicas)) == (RANGES_PER_HEARTBEAT_MAX, 10)
    assert (first.full_sync, second.full_sync) == (True, False)


def test_write_stall_reason_is_sent_with_every_heartbeat() -> None:
    node = Node()
    node.local.stall_reason = "x" * 1000
    assert node.send()[-1].write_stall_reason == "x" * REASON_CHARACTERS_MAX
    node.local.stall_reason = ""
    assert node.send()[-1].write_stall_reason == ""


def test_drop_is_executed_and_reported() -> None:
    node = Node()
    node.call(JoinCluster(b"t" * 16, "host2:2"))
    node.local.set(uninitialized(1))
    sync(node)
    moved = RangeDescriptor(1, b"\x01", b"\xff", 1, 2, (ReplicaDescriptor(2, 2, True),))
    node.call(PutDescriptors((moved,), (3,)))
    assert node.catalog.leader_state.pending_drops(1) == (DropReplica(1, 1),)  # type: ignore[union-attr]
    assert node.local.dropped == []
    node.send()
    assert node.local.dropped == [(1, 1)]
    assert node.send()[0].removed_groups == (1,)
    assert node.catalog.leader_state.pending_drops(1) == ()  # type: ignore[union-attr]
    assert node.local.dropped == [(1, 1)]


def test_split_is_reported_with_its_right_side() -> None:
    node = Node()
    node.local.set(local_replica(1))
    sync(node)
    right = RangeDescriptor(2, b"m", b"\xff", 2, 1, (ReplicaDescriptor(1, 1, True),))
    node.local.set(local_replica(1, end=b"m", range_version=2, split_sibling=right))
    assert node.send()[0].split_siblings == (right,)
    assert node.call(GetRoutes(b"z", 1)).descriptors == (right,)


def test_sender_loop_sends_a_heartbeat_every_half_second() -> None:
    node = Node()
    node.heartbeats = []
    node.start(node.sender.run())
    node.run(2.0)
    assert len(node.heartbeats) == 1 + 1 + 4, (
        "two at first, because the PD term was unknown, and then one every half second"
    )


def test_gateway_problems_are_sent() -> None:
    sent = []

    def call_pd(message: Any, seconds: float) -> Coro[Any]:
        yield from ()
        sent.append(message.gateway_problems)
        return NodeHeartbeatResponse(0, 0, (), (), ())

    local = FakeLocalReplicas()
    local.problems = ("hung",)
    sender = HeartbeatSender(local, call_pd)
    assert not list(sender.send_heartbeat())
    assert sent == [("hung",)]
