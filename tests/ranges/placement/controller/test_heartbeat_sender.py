from typing import Any

import pytest

from argosy.node.base.coroutine import Coro, Send
from argosy.node.protocol.messages import DropReplica
from argosy.node.protocol.ports import NodeIdentity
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


def held(group: int, start: bytes = b"\x01", end: bytes = b"\xff", term: int = 1, **more: Any) -> LocalReplica:
    descriptor = RangeDescriptor(
        group, start, end, more.pop("span", 1), more.pop("configuration", 1), (ReplicaDescriptor(1, 1, True),)
    )
    stamp = ReplicaStats(1, term, descriptor.epoch, more.pop("size", 0), more.pop("asked", 0))
    return LocalReplica(group, stamp, descriptor, 2, more.pop("beside", None))


def unplaced(group: int) -> LocalReplica:
    """One that waits for its first snapshot."""
    return LocalReplica(group, ReplicaStats(1, 0, (0, 0), 0, 0), None, 0, None)


class FakeHoldings:
    """A node's replicas as a test sets them."""

    def __init__(self) -> None:
        self.replicas: dict[int, LocalReplica] = {}
        self.touched: set[int] = set()
        self.addresses: tuple[tuple[int, str], ...] = ()
        self.routes: tuple[tuple[int, str], ...] = ()
        self.dropped: list[tuple[int, int]] = []
        self.end = ""
        self.full = ""
        self.asked = 0
        self.clock = 0.0
        self.stamped = 0

    def set(self, *replicas: LocalReplica) -> None:
        for each in replicas:
            self.replicas[each.group_id] = each
            self.touched.add(each.group_id)

    def identity(self) -> NodeIdentity:
        return NodeIdentity(b"c" * 16, 1, 0, "host1:1")

    def now(self) -> float:
        return self.clock

    def write_stall_reason(self) -> str:
        return self.full

    def unreachable(self) -> tuple[int, ...]:
        return ()

    def quarantined(self) -> list[tuple[int, int]]:
        return []

    def inconsistent(self) -> list[int]:
        return []

    def take_changed(self) -> list[int]:
        touched, self.touched = sorted(self.touched), set()
        return touched

    def stats(self, group_id: int) -> ReplicaStats | None:
        self.stamped += 1
        each = self.replicas.get(group_id)
        return None if each is None else each.stats

    def describe(self, group_id: int) -> LocalReplica | None:
        self.asked += 1
        return self.replicas.get(group_id)

    def apply_response(self, reply: NodeHeartbeatResponse) -> None:
        self.addresses = reply.addresses or self.addresses
        self.routes = reply.pd_nodes

    def stop_removed(self) -> None:
        self.end = "left"

    def stop_superseded(self, address: str) -> None:
        self.end = f"gave way to {address}"

    def drop(self, group_id: int, replica_id: int) -> None:
        self.dropped.append((group_id, replica_id))
        del self.replicas[group_id]
        self.touched.add(group_id)


@pytest.mark.parametrize(("reply", "end"), [(NodeRemoved(), "left"), (NodeSuperseded("copy:1"), "gave way to copy:1")])
def test_a_node_that_is_to_end_is_told_so(reply: Any, end: str) -> None:
    def control(message: Any, seconds: float) -> Coro[Any]:
        return reply
        yield

    holdings = FakeHoldings()
    flow = HeartbeatSender(holdings, control).send_heartbeat()
    assert not holdings.end
    for _ in flow:
        pass
    assert holdings.end == end


class Node(CatalogHarness):
    """A world whose node reports to itself."""

    def __init__(self) -> None:
        super().__init__()
        self.holdings = FakeHoldings()
        self.reporter = HeartbeatSender(self.holdings, self.control)
        self.reports: list[NodeHeartbeat] = []
        self.asked = 0
        self.become_leader(1)

    def control(self, message: Any, seconds: float) -> Coro[Any]:
        self.reports.append(message)
        return (yield Send(0, 0, 0, message, seconds))

    def tell(self) -> list[NodeHeartbeat]:
        self.reports = []
        self.start(self.reporter.send_heartbeat())
        return self.reports


def told(node: Node) -> Node:
    node.tell()
    assert node.tell()[0].led_ranges == ()
    return node


def test_the_first_report_is_told_whole_once_the_generation_is_known() -> None:
    node = Node()
    node.holdings.set(held(1))
    first, second = node.tell()
    assert (first.pd_term, second.pd_term, second.full_sync) == (0, 1, True)
    assert [each.descriptor.group_id for each in second.led_ranges] == [1]
    assert second.replicas == ((1, 1),)
    assert node.holdings.routes == ((1, "host1:1"),)
    assert node.catalog.cluster_view.stats(1).leader == 1


def test_nothing_that_is_known_is_told_again() -> None:
    node = Node()
    node.holdings.set(*(held(group) for group in range(1, 11)))
    told(node)
    (report,) = node.tell()
    assert report == NodeHeartbeat(1, 0, "host1:1", 1, node.catalog.leader_state.address_version, sequence=4)  # type: ignore[union-attr]
    node.holdings.asked = 0
    node.tell()
    assert node.holdings.asked == 0, "idle ranges are not even looked at"


def test_what_was_stirred_and_is_as_it_was_told_is_looked_at_but_not_described() -> None:
    node = Node()
    node.holdings.set(*(held(group) for group in range(1, 11)))
    told(node)
    node.holdings.asked = node.holdings.stamped = 0
    node.holdings.set(*node.holdings.replicas.values())
    assert node.tell()[0].led_ranges == ()
    assert (node.holdings.asked, node.holdings.stamped) == (0, 10)


def test_a_change_is_told_alone() -> None:
    node = Node()
    node.holdings.set(held(1, end=b"m"), held(2, b"m"))
    told(node)
    node.holdings.set(held(2, b"m", configuration=2))
    (report,) = node.tell()
    assert [each.descriptor.configuration_version for each in report.led_ranges] == [2]


def test_a_lost_leadership_and_a_size_are_told_when_they_matter() -> None:
    node = Node()
    node.holdings.set(held(1, size=1000))
    told(node)
    node.holdings.set(held(1, size=1100))
    assert node.tell()[0].led_ranges == (), "a tenth more is no news"
    node.holdings.set(held(1, size=1200))
    assert [each.size for each in node.tell()[0].led_ranges] == [1200]
    node.holdings.set(held(1, size=1200, term=0))
    assert node.tell()[0].replicas == ((1, 1),)
    assert node.tell()[0].replicas == ()


def test_load_is_a_mean_of_the_requests_of_some_seconds() -> None:
    node = Node()
    loads: list[int] = []

    def ask(requests: int, seconds: float, span: int = 1) -> None:
        for _ in range(int(seconds * 2)):
            node.asked += requests // 2
            node.holdings.clock += 0.5
            node.holdings.set(held(1, asked=node.asked, span=span))
            loads.extend(each.load for each in node.tell()[0].led_ranges)

    node.asked = 50
    node.holdings.set(held(1, asked=50))
    told(node)
    ask(1000, 0.5)
    assert loads[-1] < 200, "a moment is no load"
    ask(1000, 30)
    assert 850 < loads[-1] <= 1000
    before = len(loads)
    ask(1000, 30)
    assert len(loads) - before <= 1, "what stays the same is not told"
    ask(1000, 0.5, span=2)
    assert 400 < loads[-1] < 600, "after a split half of it counts at once"
    ask(0, 60, span=2)
    assert loads[-1] == 0, "it went idle, and says so"
    ask(24, 60, span=2)
    assert 20 < loads[-1] <= 24
    ask(0, 60, span=2)
    assert loads[-1] == 0, "however little it was"
    before = len(loads)
    ask(2, 60, span=2)
    assert len(loads) == before, "a few requests are none"


def test_load_is_counted_over_the_time_that_has_passed() -> None:
    """A report that waited for group 0 does not make a range busier."""
    node = Node()
    node.holdings.set(held(1))
    told(node)
    node.holdings.clock += 50
    node.holdings.set(held(1, asked=5000))
    assert [each.load for each in node.tell()[0].led_ranges] == [99]


def test_silence_keeps_what_was_not_taken() -> None:
    node = Node()
    node.holdings.set(held(1))
    told(node)
    node.unresponsive_groups = {0}
    node.holdings.set(held(1, configuration=2))
    node.tell()
    node.run(3)
    node.unresponsive_groups = set()
    assert len(node.tell()[0].led_ranges) == 1


def test_a_leader_of_another_generation_is_told_everything() -> None:
    node = Node()
    node.holdings.set(held(1))
    told(node)
    node.catalog.on_step_down()
    node.become_leader(2)
    first, second = node.tell()
    assert (first.led_ranges, second.full_sync, len(second.led_ranges)) == ((), True, 1)
    assert node.catalog.cluster_view.stats(1).leader == 1


def test_much_is_told_in_pieces() -> None:
    node = Node()
    count = RANGES_PER_HEARTBEAT_MAX + 10
    node.holdings.set(*(unplaced(group) for group in range(1, count + 1)))
    _, first, second = node.tell()
    assert (len(first.replicas), len(second.replicas)) == (RANGES_PER_HEARTBEAT_MAX, 10)
    assert (first.full_sync, second.full_sync) == (True, False)


def test_a_full_disk_is_told_with_every_report() -> None:
    node = Node()
    node.holdings.full = "x" * 1000
    assert node.tell()[-1].write_stall_reason == "x" * REASON_CHARACTERS_MAX
    node.holdings.full = ""
    assert node.tell()[-1].write_stall_reason == ""


def test_a_drop_is_carried_out_and_told() -> None:
    node = Node()
    node.call(JoinCluster(b"t" * 16, "host2:2"))
    node.holdings.set(unplaced(1))
    told(node)
    moved = RangeDescriptor(1, b"\x01", b"\xff", 1, 2, (ReplicaDescriptor(2, 2, True),))
    node.call(PutDescriptors((moved,), (3,)))
    assert node.catalog.leader_state.pending_drops(1) == (DropReplica(1, 1),)  # type: ignore[union-attr]
    assert node.holdings.dropped == []
    node.tell()
    assert node.holdings.dropped == [(1, 1)]
    assert node.tell()[0].removed_groups == (1,)
    assert node.catalog.leader_state.pending_drops(1) == ()  # type: ignore[union-attr]
    assert node.holdings.dropped == [(1, 1)]


def test_a_split_is_told_with_its_right_side() -> None:
    node = Node()
    node.holdings.set(held(1))
    told(node)
    right = RangeDescriptor(2, b"m", b"\xff", 2, 1, (ReplicaDescriptor(1, 1, True),))
    node.holdings.set(held(1, end=b"m", span=2, beside=right))
    assert node.tell()[0].split_siblings == (right,)
    assert node.call(GetRoutes(b"z", 1)).descriptors == (right,)


def test_a_node_reports_for_as_long_as_it_lives() -> None:
    node = Node()
    node.reports = []
    node.start(node.reporter.run())
    node.run(2.0)
    assert len(node.reports) == 1 + 1 + 4, "twice at first: the generation was not known; then every half second"
