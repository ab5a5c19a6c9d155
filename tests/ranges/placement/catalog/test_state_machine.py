"""Tests of the cluster catalog: timestamps, nodes, ranges, determinism and unsafe recovery."""

from typing import Any

import pytest

from argosy.node.base.codec import decode, encode
from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.state_machine import Answer, Request
from argosy.node.raft.messages import Configuration, Member
from argosy.ranges.base.locality import Locality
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
    SetLeaderPreferences,
    SetNodeState,
    SetSettings,
    TimestampsResponse,
)
from tests.ranges.support.catalog_harness import CLUSTER, FULL_RANGE, CatalogHarness, join_nodes, make_descriptor
from tests.ranges.support.fakes import FakeView

# -- timestamps ------------------------------------------------------------------------------------------------------


def windows(harness: CatalogHarness) -> list[ExtendWindow]:
    return [each for each in harness.entries if type(each) is ExtendWindow]


def test_timestamps_wait_until_the_first_window_is_applied() -> None:
    harness = CatalogHarness()
    harness.catalog.on_become_leader(1)
    request = Request(0, 1, 0, 0, b"", GetTimestamps(2), 0.0)
    outcome = harness.catalog.read(request, 0.0)
    assert getattr(outcome, "token", None) == WINDOW_TOKEN
    harness.run_until_idle()
    assert windows(harness) == [ExtendWindow(1 + WINDOW_TIMESTAMPS)]
    assert harness.catalog.read(request, 0.0) == Answer(TimestampsResponse(1 * TIMESTAMP_STEP))


def test_local_allocation_succeeds_until_the_window_is_low() -> None:
    harness = CatalogHarness()
    assert harness.catalog.allocate_timestamps(1, 0.0) is None, "the node is not the leader"
    harness.become_leader(1)
    first = harness.call(GetTimestamps(1)).first
    assert harness.catalog.allocate_timestamps(1, 0.0) == first + TIMESTAMP_STEP
    assert harness.call(GetTimestamps(1)).first == first + 2 * TIMESTAMP_STEP
    window = harness.catalog.leader_state.window
    window.next = window.upper_bound - 1
    assert harness.catalog.allocate_timestamps(1, 0.0) is None, "a low window needs a regular request, which extends it"


def test_a_new_leader_starts_above_every_window() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    old = harness.call(GetTimestamps(1)).first
    upper_bound = windows(harness)[-1].upper_bound
    harness.catalog.on_step_down()
    harness.become_leader(2)
    assert harness.call(GetTimestamps(1)).first == upper_bound * TIMESTAMP_STEP > old


def test_a_window_is_extended_before_it_is_used_up() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    last = 0
    for _ in range(4 * WINDOW_TIMESTAMPS // TIMESTAMPS_PER_REQUEST_MAX):
        reply = harness.call(GetTimestamps(TIMESTAMPS_PER_REQUEST_MAX))
        assert type(reply) is TimestampsResponse, "no request waits after the first window"
        assert reply.first > last
        last = reply.first + (TIMESTAMPS_PER_REQUEST_MAX - 1) * TIMESTAMP_STEP
    assert 4 <= len(harness.entries) <= 10, "a window is not extended for every request"


def test_unanswered_window_extension_is_proposed_again() -> None:
    harness = CatalogHarness()
    harness.unresponsive_groups = {0}
    harness.become_leader(1)
    assert harness.call(GetTimestamps(1)) is None
    harness.unresponsive_groups = set()
    harness.run(3)
    assert harness.replies == [TimestampsResponse(TIMESTAMP_STEP)]


def test_oversized_window_extension_is_refused() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    assert type(harness.call(ExtendWindow(1 + 2 * WINDOW_TIMESTAMPS_MAX))) is Refused
    assert harness.call(GetTimestamps(1)) == TimestampsResponse(TIMESTAMP_STEP)


# -- nodes -----------------------------------------------------------------------------------------------------------


def test_join_is_idempotent() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    join = JoinCluster(b"t" * 16, "host2:2", (("host", "b"),))
    assert harness.call(join) == JoinResponse(CLUSTER, 2, ((1, "host1:1"),))
    assert harness.call(join) == JoinResponse(CLUSTER, 2, ((1, "host1:1"),))
    assert harness.call(JoinCluster(b"u" * 16, "host3:3")).node == 3
    assert harness.catalog.nodes[2].label("host") == "b"


def test_a_removed_node_stays_removed() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    join_nodes(harness, 2)
    assert harness.call(SetNodeState(2, "leaving")) == Done()
    assert harness.call(SetNodeState(2, "removed")) == Done()
    assert type(harness.call(SetNodeState(2, "up"))) is Refused
    assert harness.heartbeat(2) == NodeRemoved(has_all_ranges=True)
    assert type(harness.call(SetNodeState(9, "up"))) is Refused


def test_write_stall_reason_of_a_removed_node_is_forgotten() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    join_nodes(harness, 2)
    harness.heartbeat(2, write_stall_reason="node 2 takes no writes: its disk is full")
    assert harness.catalog.leader_state is not None and harness.catalog.leader_state.write_stall_reasons
    harness.call(SetNodeState(2, "leaving"))
    harness.call(SetNodeState(2, "removed"))
    assert not harness.catalog.leader_state.write_stall_reasons


def test_new_incarnation_is_logged_and_supersedes_the_old_one() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    before = len(harness.entries)
    harness.heartbeat(1)
    assert len(harness.entries) == before, "an ordinary heartbeat needs no log entry"
    harness.call(NodeHeartbeat(1, 3, "elsewhere:1", 1, 1))
    assert (harness.catalog.nodes[1].incarnation, harness.catalog.nodes[1].address) == (3, "elsewhere:1")
    assert len(harness.entries) == before + 1
    assert harness.call(NodeHeartbeat(1, 2, "host1:1", 1, 1)) == NodeSuperseded("elsewhere:1")


def test_node_keeps_the_labels_it_was_last_started_with() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    for incarnation, labels in ((1, (("host", "a"),)), (2, (("host", "b"),)), (3, ())):
        harness.call(NodeHeartbeat(1, incarnation, "host1:1", 1, 1, labels=labels))
        assert harness.catalog.nodes[1].incarnation == incarnation
        assert harness.catalog.nodes[1].label("host") == ("a" if incarnation == 1 else "b")


def test_second_process_with_the_same_incarnation_is_superseded() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    for _ in range(2):
        assert type(harness.call(NodeHeartbeat(1, 3, "host1:1", 1, 1))) is NodeHeartbeatResponse
        assert harness.call(NodeHeartbeat(1, 3, "copy:1", 1, 1)) == NodeSuperseded("host1:1")


def test_addresses_are_sent_only_after_a_change() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    response = harness.call(NodeHeartbeat(1, 0, "host1:1", 0, 0))
    assert response.addresses == ((1, "host1:1"),)
    assert harness.call(NodeHeartbeat(1, 0, "host1:1", response.pd_term, response.address_version)).addresses == ()
    join_nodes(harness, 2)
    assert harness.call(NodeHeartbeat(1, 0, "host1:1", response.pd_term, response.address_version)).addresses == (
        (1, "host1:1"),
        (2, "host2:2"),
    )


def silent_milliseconds(harness: CatalogHarness) -> list[int]:
    return [each.silent_milliseconds for each in harness.call(ListNodes()).nodes]


def test_new_leader_measures_silence_from_its_election() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    join_nodes(harness, 2)
    harness.run(100.0)
    assert silent_milliseconds(harness) == [100_000, 100_000]
    harness.catalog.on_step_down()
    harness.become_leader(2)
    assert silent_milliseconds(harness) == [0, 0]
    harness.run(1.0)
    harness.heartbeat(2)
    harness.run(2.0)
    assert silent_milliseconds(harness) == [3000, 2000]


def test_paused_leader_declares_no_node_dead() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    join_nodes(harness, 2)
    harness.run(1.0)
    harness.heartbeat(1)
    harness.now += 1000.0
    harness.run_until_idle()
    assert silent_milliseconds(harness) == [0, 0]
    harness.run(1.0)
    assert silent_milliseconds(harness) == [1000, 1000]


# -- ranges ----------------------------------------------------------------------------------------------------------


def test_route_lookup_returns_ranges_nodes_and_leaders() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    join_nodes(harness, 3)
    left = make_descriptor(1, b"\x01", b"\x10m", 2, 1, 1, 2)
    right = make_descriptor(2, b"\x10m", b"\xff", 2, 1, 3)
    harness.call(PutDescriptors((left, right), (3, 2)))
    harness.heartbeat(3, RangeReport(right, 2, 5, 1000, 7))
    routes = RoutesResponse((left,), ((1, "host1:1"), (2, "host2:2")), (0,), ((1, "host1:1"),))
    incarnations = tuple((node, harness.catalog.nodes[node].incarnation) for node in (1, 2))
    assert harness.call(GetRoutes(b"\x10a", 1)) == routes.replace(incarnations=incarnations)
    assert harness.call(GetRoutes(b"\x10a", 9)).leaders == (0, 3)
    assert harness.call(GetRoutes(b"\x10m", 9)).descriptors == (right,)


def test_ranges_are_listed_in_pages() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    harness.call(
        PutDescriptors((make_descriptor(1, b"\x01", b"m", 2, 0, 1), make_descriptor(2, b"m", b"\xff", 2, 0, 1)), (2, 2))
    )
    first = harness.call(ListRanges(b"", 1))
    assert ([each.descriptor.group_id for each in first.ranges], first.resume_key) == ([1], b"m")
    rest = harness.call(ListRanges(first.resume_key, 1))
    assert ([each.descriptor.group_id for each in rest.ranges], rest.resume_key) == ([2], None)


def test_group_ids_are_never_allocated_twice() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    assert [harness.call(AllocateGroup()) for _ in range(2)] == [AllocateGroupResponse(2), AllocateGroupResponse(3)]


# -- the state machine -----------------------------------------------------------------------------------------------


def sample_commands() -> list[Any]:
    return [
        JoinCluster(b"t" * 16, "host2:2", (("host", "b"),)),
        ExtendWindow(5000),
        AllocateGroup(),
        PutDescriptors(
            (make_descriptor(2, b"\x10m", b"\xff", 2, 1, 1, 2), make_descriptor(1, b"\x01", b"\x10m", 2, 1, 1)), (3, 2)
        ),
        SetSettings(ClusterSettings(5, 1000, 9, 3000)),
        SetLeaderPreferences((Locality("east", "a"), Locality("east"))),
        SetNodeState(2, "draining"),
        JoinCluster(b"t" * 16, "host2:3"),
        PutDescriptors((make_descriptor(1, b"\x01", b"\x10m", 1, 9, 2),), (3,)),
    ]


def apply_sample_commands(view: FakeView, *, is_leader: bool) -> tuple[ClusterCatalog, list[Any]]:
    for row in CatalogHarness().view.scan(b"\x00", b"\x01"):
        view.put(*row)
    catalog = ClusterCatalog(view)
    catalog.configuration = Configuration(1, 2, (Member(1, 1),))
    if is_leader:
        catalog.on_become_leader(1)
    return catalog, [catalog.apply(encode(command), None).reply for command in sample_commands()]


def test_leader_preferences_survive_a_restart() -> None:
    view = FakeView()
    apply_sample_commands(view, is_leader=False)
    assert ClusterCatalog(view).cluster_view.leader_preferences == (Locality("east", "a"), Locality("east"))


def test_leader_and_follower_apply_commands_identically() -> None:
    one, other = FakeView(), FakeView()
    _, replies = apply_sample_commands(one, is_leader=True)
    assert replies == apply_sample_commands(other, is_leader=False)[1]
    assert one.values == other.values


def test_restored_catalog_equals_the_original() -> None:
    view = FakeView()
    before, _ = apply_sample_commands(view, is_leader=False)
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


def test_request_of_the_wrong_kind_is_answered_immediately() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    assert type(harness.catalog.admit(Request(0, 1, 0, 0, b"", GetTimestamps(1), 0.0), 0.0)) is Answer
    assert type(harness.catalog.read(Request(0, 1, 0, 0, b"", AllocateGroup(), 0.0), 0.0)) is Answer


def test_step_down_clears_leader_only_state() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    harness.heartbeat(1, RangeReport(FULL_RANGE, 2, 5, 10, 0))
    assert harness.catalog.cluster_view.stats(1).leader == 1
    harness.catalog.on_step_down()
    assert harness.catalog.cluster_view.stats(1).leader == 0
    assert harness.catalog.background_tasks(0.0) == ()
    harness.catalog.cluster_view.check()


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


def test_messages_survive_encoding() -> None:
    for command in [
        *sample_commands(),
        NodeHeartbeat(1, 0, "a:1", 0, 0, led_ranges=(RangeReport(FULL_RANGE, 2, 1, 5, 0),)),
    ]:
        assert decode(encode(command)) == command


# -- unsafe recovery -------------------------------------------------------------------------------------------------


def replay(harness: CatalogHarness, message: Any) -> Any:
    """Apply a command as during log replay at startup, when there is no leader yet."""
    return harness.catalog.apply(encode(message), None).reply


def test_recovery_raises_ids_and_timestamps_and_removes_lost_nodes() -> None:
    harness = CatalogHarness()
    for token in (b"2" * JOIN_TOKEN_BYTES, b"3" * JOIN_TOKEN_BYTES):
        replay(harness, JoinCluster(token, "host2:1", ()))
    replay(harness, UnsafeRecoverCluster(b"n" * 16, (2, 9), (), 5_000, (40, 50, 60), (7,), ((3, 1, 8),)))
    for catalog in (harness.catalog, ClusterCatalog(harness.view)):  # in memory, and as loaded at the next start
        assert {node: row.state for node, row in catalog.nodes.items()} == {1: "up", 2: "removed", 3: "up"}
        assert catalog.next_ids == NextIds(40, 50, 60)
        assert catalog.is_removed(7, 1, 1)
        assert list(catalog.merges.pending.values()) == [PendingMerge(3, 1, 8)]
    harness.become_leader(9)
    assert harness.call(GetTimestamps(1)) == TimestampsResponse(5_000 * TIMESTAMP_STEP)
    joined = harness.call(JoinCluster(b"4" * JOIN_TOKEN_BYTES, "host4:1", ()))
    assert (joined.cluster, joined.node) == (b"n" * 16, 40)


def test_recovery_adds_survivors_missing_from_the_catalog() -> None:
    harness = CatalogHarness()
    replay(harness, UnsafeRecoverCluster(b"n" * 16, (), ((1, "host1:1"), (6, "host6:1")), 5_000, (40, 50, 60), (), ()))
    harness.become_leader(9)
    assert type(harness.call(NodeHeartbeat(6, 4, "host6:1", 1, 1, labels=(("host", "f"),)))) is NodeHeartbeatResponse
    assert harness.catalog.nodes[6] == NodeRecord(6, 4, "up", "host6:1", (("host", "f"),))


def test_recovery_command_cannot_be_proposed() -> None:
    harness = CatalogHarness()
    harness.catalog.on_become_leader(1)
    message = UnsafeRecoverCluster(b"n" * 16, (2,), (), 5_000, (40, 50, 60), (), ())
    outcome = harness.catalog.admit(Request(0, 1, 0, 0, encode(message), message, 0.0), 0.0)
    assert type(outcome) is Answer and type(outcome.reply) is Refused
