from typing import Any

import pytest

from argosy.node.base.codec import decode, encode
from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.state_machine import Answer, Request
from argosy.node.raft.messages import Configuration, Member
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.placement.catalog.state_machine import WINDOW_TOKEN, ClusterCatalog
from argosy.ranges.placement.metadata.format import NextIds, NodeRecord, PendingMerge
from argosy.ranges.placement.metadata.unsafe_recovery import UnsafeRecoverCluster
from argosy.ranges.placement.protocol.admin import ListNodes, ListRanges
from argosy.ranges.placement.protocol.config import (
    JOIN_TOKEN_BYTES,
    RANGES_PER_HEARTBEAT_MAX,
    TIMESTAMPS_PER_REQUEST_MAX,
    WINDOW_TIMESTAMPS,
    WINDOW_TIMESTAMPS_MAX,
)
from argosy.ranges.placement.protocol.decommission import NodeRemoved, NodeSuperseded
from argosy.ranges.placement.protocol.messages import (
    AllocateGroup,
    AllocateGroupResponse,
    ClusterSettings,
    ExtendWindow,
    GetRoutes,
    GetTimestamps,
    JoinCluster,
    JoinResponse,
    NodeHeartbeat,
    NodeHeartbeatResponse,
    PutDescriptors,
    RangeReport,
    RoutesResponse,
    SetNodeState,
    SetSettings,
    TimestampsResponse,
)
from tests.ranges.support.catalog_harness import CLUSTER, FULL_RANGE, CatalogHarness, join_nodes, make_descriptor
from tests.ranges.support.fakes import FakeView

# -- ticks -----------------------------------------------------------------------------------------------------------


def test_ticks_wait_until_the_first_window_is_applied() -> None:
    world = CatalogHarness()
    world.catalog.on_become_leader(1)
    request = Request(0, 1, 0, 0, b"", GetTimestamps(2), 0.0)
    outcome = world.catalog.read(request, 0.0)
    assert getattr(outcome, "token", None) == WINDOW_TOKEN
    world.run_until_idle()
    assert world.entries == [ExtendWindow(1 + WINDOW_TIMESTAMPS)]
    assert world.catalog.read(request, 0.0) == Answer(TimestampsResponse(1 * TIMESTAMP_STEP))


def test_a_tick_can_be_taken_at_once_while_the_window_is_long() -> None:
    world = CatalogHarness()
    assert world.catalog.allocate_timestamp(0.0) is None, "it does not lead"
    world.become_leader(1)
    first = world.call(GetTimestamps(1)).first
    assert world.catalog.allocate_timestamp(0.0) == first + TIMESTAMP_STEP
    assert world.call(GetTimestamps(1)).first == first + 2 * TIMESTAMP_STEP
    window = world.catalog.leader_state.window
    window.next = window.upper_bound - 1
    assert world.catalog.allocate_timestamp(0.0) is None, "who asks for it the ordinary way has the window extended"


def test_a_new_leader_starts_above_every_window() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    old = world.call(GetTimestamps(1)).first
    ceiling = world.entries[-1].upper_bound
    world.catalog.on_step_down()
    world.become_leader(2)
    assert world.call(GetTimestamps(1)).first == ceiling * TIMESTAMP_STEP > old


def test_a_window_is_extended_before_it_is_used_up() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    last = 0
    for _ in range(4 * WINDOW_TIMESTAMPS // TIMESTAMPS_PER_REQUEST_MAX):
        reply = world.call(GetTimestamps(TIMESTAMPS_PER_REQUEST_MAX))
        assert type(reply) is TimestampsResponse, "never a wait after the first window"
        assert reply.first > last
        last = reply.first + (TIMESTAMPS_PER_REQUEST_MAX - 1) * TIMESTAMP_STEP
    assert 4 <= len(world.entries) <= 10, "a window is not extended for every request"


def test_an_extension_that_is_not_taken_is_proposed_again() -> None:
    world = CatalogHarness()
    world.unresponsive_groups = {0}
    world.become_leader(1)
    assert world.call(GetTimestamps(1)) is None
    world.unresponsive_groups = set()
    world.run(3)
    assert world.replies == [TimestampsResponse(TIMESTAMP_STEP)]


def test_the_ceiling_cannot_be_pushed_to_the_end_of_time() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    assert type(world.call(ExtendWindow(1 + 2 * WINDOW_TIMESTAMPS_MAX))) is Refused
    assert world.call(GetTimestamps(1)) == TimestampsResponse(TIMESTAMP_STEP)


# -- nodes -----------------------------------------------------------------------------------------------------------


def test_a_join_may_be_repeated() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    join = JoinCluster(b"t" * 16, "host2:2", (("host", "b"),))
    assert world.call(join) == JoinResponse(CLUSTER, 2, ((1, "host1:1"),))
    assert world.call(join) == JoinResponse(CLUSTER, 2, ((1, "host1:1"),))
    assert world.call(JoinCluster(b"u" * 16, "host3:3")).node == 3
    assert world.catalog.nodes[2].label("host") == "b"


def test_a_removed_node_stays_removed() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    join_nodes(world, 2)
    assert world.call(SetNodeState(2, "leaving")) == Done()
    assert world.call(SetNodeState(2, "removed")) == Done()
    assert type(world.call(SetNodeState(2, "up"))) is Refused
    assert world.heartbeat(2) == NodeRemoved()
    assert type(world.call(SetNodeState(9, "up"))) is Refused


def test_what_a_removed_node_said_last_is_forgotten() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    join_nodes(world, 2)
    world.heartbeat(2, write_stall_reason="node 2 takes no writes: its disk is full")
    assert world.catalog.leader_state is not None and world.catalog.leader_state.write_stall_reasons
    world.call(SetNodeState(2, "leaving"))
    world.call(SetNodeState(2, "removed"))
    assert not world.catalog.leader_state.write_stall_reasons


def test_a_new_life_or_address_goes_through_the_log_and_an_old_life_gives_way() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    before = len(world.entries)
    world.heartbeat(1)
    assert len(world.entries) == before, "liveness costs no entry"
    world.call(NodeHeartbeat(1, 3, "elsewhere:1", 1, 1))
    assert (world.catalog.nodes[1].incarnation, world.catalog.nodes[1].address) == (3, "elsewhere:1")
    assert len(world.entries) == before + 1
    assert world.call(NodeHeartbeat(1, 2, "host1:1", 1, 1)) == NodeSuperseded("elsewhere:1")


def test_a_node_has_the_labels_that_it_was_last_started_with() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    for life, labels in ((1, (("host", "a"),)), (2, (("host", "b"),)), (3, ())):
        world.call(NodeHeartbeat(1, life, "host1:1", 1, 1, labels=labels))
        assert world.catalog.nodes[1].incarnation == life
        assert world.catalog.nodes[1].label("host") == ("a" if life == 1 else "b")


def test_of_two_processes_in_the_same_life_the_first_stays() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    for _ in range(2):
        assert type(world.call(NodeHeartbeat(1, 3, "host1:1", 1, 1))) is NodeHeartbeatResponse
        assert world.call(NodeHeartbeat(1, 3, "copy:1", 1, 1)) == NodeSuperseded("host1:1")


def test_addresses_are_told_when_they_have_changed() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    taken = world.call(NodeHeartbeat(1, 0, "host1:1", 0, 0))
    assert taken.addresses == ((1, "host1:1"),)
    assert world.call(NodeHeartbeat(1, 0, "host1:1", taken.pd_term, taken.address_version)).addresses == ()
    join_nodes(world, 2)
    assert world.call(NodeHeartbeat(1, 0, "host1:1", taken.pd_term, taken.address_version)).addresses == (
        (1, "host1:1"),
        (2, "host2:2"),
    )


def silences(world: CatalogHarness) -> list[int]:
    return [each.silent_milliseconds for each in world.call(ListNodes()).nodes]


def test_a_new_leader_counts_silence_from_its_own_beginning() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    join_nodes(world, 2)
    world.run(100.0)
    assert silences(world) == [100_000, 100_000]
    world.catalog.on_step_down()
    world.become_leader(2)
    assert silences(world) == [0, 0]
    world.run(1.0)
    world.heartbeat(2)
    world.run(2.0)
    assert silences(world) == [3000, 2000]


def test_a_leader_that_slept_calls_nobody_dead() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    join_nodes(world, 2)
    world.run(1.0)
    world.heartbeat(1)
    world.now += 1000.0
    world.run_until_idle()
    assert silences(world) == [0, 0]
    world.run(1.0)
    assert silences(world) == [1000, 1000]


# -- ranges ----------------------------------------------------------------------------------------------------------


def test_a_lookup_names_ranges_nodes_and_leaders() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    join_nodes(world, 3)
    left = make_descriptor(1, b"\x01", b"\x10m", 2, 1, 1, 2)
    right = make_descriptor(2, b"\x10m", b"\xff", 2, 1, 3)
    world.call(PutDescriptors((left, right), (3, 2)))
    world.heartbeat(3, RangeReport(right, 2, 5, 1000, 7))
    routes = RoutesResponse((left,), ((1, "host1:1"), (2, "host2:2")), (0,), ((1, "host1:1"),))
    assert world.call(GetRoutes(b"\x10a", 1)) == routes
    assert world.call(GetRoutes(b"\x10a", 9)).leaders == (0, 3)
    assert world.call(GetRoutes(b"\x10m", 9)).descriptors == (right,)


def test_ranges_are_listed_in_pages() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    world.call(
        PutDescriptors((make_descriptor(1, b"\x01", b"m", 2, 0, 1), make_descriptor(2, b"m", b"\xff", 2, 0, 1)), (2, 2))
    )
    first = world.call(ListRanges(b"", 1))
    assert ([each.descriptor.group_id for each in first.ranges], first.resume_key) == ([1], b"m")
    rest = world.call(ListRanges(first.resume_key, 1))
    assert ([each.descriptor.group_id for each in rest.ranges], rest.resume_key) == ([2], None)


def test_group_ids_are_never_handed_out_twice() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    assert [world.call(AllocateGroup()) for _ in range(2)] == [AllocateGroupResponse(2), AllocateGroupResponse(3)]


# -- the machine -----------------------------------------------------------------------------------------------------


def history() -> list[Any]:
    return [
        JoinCluster(b"t" * 16, "host2:2", (("host", "b"),)),
        ExtendWindow(5000),
        AllocateGroup(),
        PutDescriptors(
            (make_descriptor(2, b"\x10m", b"\xff", 2, 1, 1, 2), make_descriptor(1, b"\x01", b"\x10m", 2, 1, 1)), (3, 2)
        ),
        SetSettings(ClusterSettings(5, 1000, 9, 3000)),
        SetNodeState(2, "draining"),
        JoinCluster(b"t" * 16, "host2:3"),
        PutDescriptors((make_descriptor(1, b"\x01", b"\x10m", 1, 9, 2),), (3,)),
    ]


def applied(view: FakeView, *, leads: bool) -> tuple[ClusterCatalog, list[Any]]:
    for row in CatalogHarness().view.scan(b"\x00", b"\x01"):
        view.put(*row)
    catalog = ClusterCatalog(view)
    catalog.configuration = Configuration(1, 2, (Member(1, 1),))
    if leads:
        catalog.on_become_leader(1)
    return catalog, [catalog.apply(encode(command), None).reply for command in history()]


def test_leader_and_follower_apply_the_same() -> None:
    one, other = FakeView(), FakeView()
    _, replies = applied(one, leads=True)
    assert replies == applied(other, leads=False)[1]
    assert one.values == other.values


def test_a_restored_catalog_is_the_one_that_was() -> None:
    view = FakeView()
    before, _ = applied(view, leads=False)
    after = ClusterCatalog(view, before.encode_state())
    after.configuration = before.configuration
    assert (after.nodes, after.next_ids, after.settings) == (before.nodes, before.next_ids, before.settings)
    assert list(after.range_index.iter_from(b"")) == list(before.range_index.iter_from(b""))
    assert after.cluster_view.groups_by_placement == before.cluster_view.groups_by_placement
    after.range_index.check()
    after.cluster_view.check()


def test_a_replica_without_rows_waits_for_its_snapshot() -> None:
    catalog = ClusterCatalog(FakeView())
    assert len(catalog.range_index) == 0
    assert catalog.span() == (b"\x00", b"\x01")


def test_what_group_zero_does_not_know_is_refused() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    assert type(world.catalog.admit(Request(0, 1, 0, 0, b"", GetTimestamps(1), 0.0), 0.0)) is Answer
    assert type(world.catalog.read(Request(0, 1, 0, 0, b"", AllocateGroup(), 0.0), 0.0)) is Answer


def test_a_follower_forgets_what_it_knew_as_leader() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    world.heartbeat(1, RangeReport(FULL_RANGE, 2, 5, 10, 0))
    assert world.catalog.cluster_view.stats(1).leader == 1
    world.catalog.on_step_down()
    assert world.catalog.cluster_view.stats(1).leader == 0
    assert world.catalog.background_tasks(0.0) == ()
    world.catalog.cluster_view.check()


@pytest.mark.parametrize(
    "make",
    [
        lambda: GetTimestamps(0),
        lambda: GetTimestamps(TIMESTAMPS_PER_REQUEST_MAX + 1),
        lambda: GetRoutes(b"", 0),
        lambda: JoinCluster(b"short", "a:1"),
        lambda: JoinCluster(b"t" * 16, ""),
        lambda: JoinCluster(b"t" * 16, "a" * 300),
        lambda: JoinCluster(b"t" * 16, "a:1", (("host", "x" * 300),)),
        lambda: JoinCluster(b"t" * 16, "a:1", (("k", "v"),) * 17),
        lambda: ExtendWindow(1 << 48),
        lambda: PutDescriptors((FULL_RANGE,), ()),
        lambda: NodeHeartbeat(1, 0, "a:1", 0, 0, replicas=((1, 1),) * (RANGES_PER_HEARTBEAT_MAX + 1)),
        lambda: RangeReport(FULL_RANGE, 2, 1, -1, 0),
        lambda: ClusterSettings(replicas=2),
        lambda: SetNodeState(1, "asleep"),
    ],
)
def test_a_message_beyond_a_limit_is_refused(make: Any) -> None:
    with pytest.raises(ValueError):
        make().check()


def test_every_message_comes_back_from_its_bytes() -> None:
    for command in [*history(), NodeHeartbeat(1, 0, "a:1", 0, 0, led_ranges=(RangeReport(FULL_RANGE, 2, 1, 5, 0),))]:
        assert decode(encode(command)) == command


# -- a recovery ------------------------------------------------------------------------------------------------------


def replayed(world: CatalogHarness, message: Any) -> Any:
    """As at a start: nobody leads yet."""
    return world.catalog.apply(encode(message), None).reply


def test_a_recovered_cluster_goes_on_above_everything_and_without_the_lost() -> None:
    world = CatalogHarness()
    for token in (b"2" * JOIN_TOKEN_BYTES, b"3" * JOIN_TOKEN_BYTES):
        replayed(world, JoinCluster(token, "host2:1", ()))
    replayed(world, UnsafeRecoverCluster(b"n" * 16, (2, 9), (), 5_000, (40, 50, 60), (7,), ((3, 1, 8),)))
    for catalog in (world.catalog, ClusterCatalog(world.view)):  # as it is, and as the next start finds it
        assert {node: row.state for node, row in catalog.nodes.items()} == {1: "up", 2: "removed", 3: "up"}
        assert catalog.next_ids == NextIds(40, 50, 60)
        assert catalog.is_removed(7, 1, 1)
        assert list(catalog.merges.pending.values()) == [PendingMerge(3, 1, 8)]
    world.become_leader(9)
    assert world.call(GetTimestamps(1)) == TimestampsResponse(5_000 * TIMESTAMP_STEP)
    fresh = world.call(JoinCluster(b"4" * JOIN_TOKEN_BYTES, "host4:1", ()))
    assert (fresh.cluster, fresh.node) == (b"n" * 16, 40)


def test_who_joined_after_the_surviving_log_ended_is_of_the_cluster() -> None:
    world = CatalogHarness()
    replayed(world, UnsafeRecoverCluster(b"n" * 16, (), ((1, "host1:1"), (6, "host6:1")), 5_000, (40, 50, 60), (), ()))
    world.become_leader(9)
    assert type(world.call(NodeHeartbeat(6, 4, "host6:1", 1, 1, labels=(("host", "f"),)))) is NodeHeartbeatResponse
    assert world.catalog.nodes[6] == NodeRecord(6, 4, "up", "host6:1", (("host", "f"),))


def test_nobody_may_order_a_recovery() -> None:
    world = CatalogHarness()
    world.catalog.on_become_leader(1)
    message = UnsafeRecoverCluster(b"n" * 16, (2,), (), 5_000, (40, 50, 60), (), ())
    outcome = world.catalog.admit(Request(0, 1, 0, 0, encode(message), message, 0.0), 0.0)
    assert type(outcome) is Answer and type(outcome.reply) is Refused
