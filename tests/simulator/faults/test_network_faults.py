"""Tests that each network fault has its described effect, and leaves other traffic intact."""

from random import Random
from typing import Any

import pytest

from argosy.node.base.codec import encode
from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import Coro
from argosy.node.protocol.events import FrameKind
from argosy.node.protocol.messages import TransferLeader
from argosy.node.raft.messages import Append, Entry, EntryId
from argosy.node.raft.rows import encode_row
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.routing.router import Router
from argosy.testing.controls import split_at
from argosy.testing.sim.network import (
    DUPLICATED,
    ENTRIES_DROPPED,
    JITTERY,
    LAN,
    REORDERED,
    RESET_BEFORE_REPLY,
    RPC_DELAYED,
    SUPPORT_DROPPED,
    WAN,
    Slowdown,
    frame_bytes,
    random_link_model,
)
from argosy.testing.sim.world import SimProcess
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.replies import PrewriteResponse, TimestampPushed
from tests.argosy.testing.sim.world_support import ScriptedProcess, connected_pair, send
from tests.simulator.cluster_harness import RANGE_ID, ClusterHarness
from tests.simulator.injectors import network as network_faults
from tests.simulator.injectors.context import FaultContext


@pytest.fixture
def harness() -> ClusterHarness:
    return ClusterHarness(nodes=4)


def send_with_requests(process: ScriptedProcess, kind: FrameKind, count: int) -> None:
    """Send `count` frames of this kind, each followed by a request."""
    conn_id, sends = process.conn_id(), []
    for number in range(count):
        sends += [(conn_id, kind, number), (conn_id, FrameKind.REQUESTS, f"request {number}")]
    process.emit(sends=sends)


def test_raft_frames_are_duplicated_but_requests_are_not() -> None:
    world, first, second = connected_pair()
    world.network.fault_probabilities[DUPLICATED] = 1.0
    send_with_requests(first, FrameKind.RAFT, 20)
    world.run(5)
    assert sorted(frame for frame in second.frames() if isinstance(frame, int)) == sorted([*range(20), *range(20)])
    assert [frame for frame in second.frames() if isinstance(frame, str)] == [f"request {each}" for each in range(20)]


def test_support_frames_are_reordered_but_requests_are_not() -> None:
    world, first, second = connected_pair()
    world.network.fault_probabilities[REORDERED] = 0.5
    send_with_requests(first, FrameKind.SUPPORT, 40)
    world.run(5)
    support_frames = [frame for frame in second.frames() if isinstance(frame, int)]
    assert support_frames != sorted(support_frames)
    assert sorted(support_frames) == list(range(40))
    assert [frame for frame in second.frames() if isinstance(frame, str)] == [f"request {each}" for each in range(40)]
    assert world.network.fault_counts[REORDERED] > 5


def test_delayed_requests_arrive_once_and_snapshots_stay_in_order() -> None:
    world, first, second = connected_pair()
    world.network.fault_probabilities[RPC_DELAYED] = 0.5
    send_with_requests(first, FrameKind.SNAPSHOT, 10)
    world.run(5)
    requests = [frame for frame in second.frames() if isinstance(frame, str)]
    assert requests != sorted(requests) == [f"request {each}" for each in range(10)]
    assert [frame for frame in second.frames() if isinstance(frame, int)] == list(range(10))


def test_connection_reset_loses_a_write_reply_but_not_earlier_frames() -> None:
    world, first, second = connected_pair()
    world.network.fault_probabilities[RESET_BEFORE_REPLY] = 1.0
    other, write_reply = ((1, encode(TimestampPushed())),), ((2, encode(PrewriteResponse((5,)))),)
    first.emit(sends=[(first.conn_id(), FrameKind.REPLIES, each) for each in (other, write_reply, other)])
    world.run(5)
    assert second.frames() == [other]
    assert (first.disconnect_count(), second.disconnect_count()) == (1, 1)


def test_write_reply_to_a_client_is_not_reset() -> None:
    world, node, _ = connected_pair()
    client = ScriptedProcess(world, 0)
    client.emit(dials=[(1, "n1")])
    world.run(0.5)
    world.network.fault_probabilities[RESET_BEFORE_REPLY] = 1.0
    write_reply = ((2, encode(PrewriteResponse((5,)))),)
    send(node, write_reply, kind=FrameKind.REPLIES)
    world.run(5)
    assert (client.frames(), client.disconnect_count()) == ([write_reply], 0)


def test_support_frames_and_append_entries_are_dropped_selectively() -> None:
    world, first, second = connected_pair()
    world.network.fault_probabilities.update({SUPPORT_DROPPED: 1.0, ENTRIES_DROPPED: 1.0})
    full, empty = (encode_row(7, 1, 2, Append(3, EntryId(4, 2), each, 9)) for each in ([Entry(3, 0, b"x")], []))
    first.emit(sends=[(first.conn_id(), FrameKind.SUPPORT, "ask"), (first.conn_id(), FrameKind.RAFT, (full,))])
    world.run(5)
    assert second.frames() == [(empty,)]


def test_frames_in_flight_are_lost_with_their_connection() -> None:
    world, first, second = connected_pair()
    world.network.fault_probabilities[REORDERED] = 1.0
    send(first, *range(20), kind=FrameKind.RAFT)
    world.run(0.1)
    first.emit(dials=[(2, "n2")])
    assert world.run(1, lambda: second.disconnect_count() == 1)
    early = len(second.frames())
    world.run(5)
    assert len(second.frames()) == early < 20
    assert (first.disconnect_count(), second.disconnect_count()) == (1, 1), "a newer connection replaced the older one"


def test_slowdown_affects_only_one_direction() -> None:
    world, first, second = connected_pair()
    world.network.slowdowns["n1", "n2"] = Slowdown(factor=1000.0)
    send(first, "there")
    send(second, "back")
    world.run(0.1)
    assert (second.frames(), first.frames()) == ([], ["back"])
    world.run(2)
    assert second.frames() == ["there"]


def test_slowdown_delay_is_capped() -> None:
    slow = Slowdown(factor=200.0)
    assert slow.delivery_seconds(0.0, 0.001, ()) == 0.2
    assert slow.delivery_seconds(0.0, 1.5, ()) <= 5.0, "a latency spike is not multiplied in full"


def test_bandwidth_limit_paces_frames() -> None:
    world, first, second = connected_pair()
    world.network.slowdowns["n1", "n2"] = Slowdown(bytes_per_second=1000.0)
    send(first, *[((number, bytes(960)),) for number in range(10)])
    world.run(4.5)
    assert len(second.frames()) == 4
    world.run(6)
    assert len(second.frames()) == 10


def test_frame_size_reflects_its_payload() -> None:
    assert 1000 <= frame_bytes(((1, 2, 3, bytes(1000)),)) < 1100
    assert 1000 <= frame_bytes((bytes(500), bytes(500))) < 1100
    assert frame_bytes(()) > 0


def test_link_models_vary_by_seed_and_differ_in_latency() -> None:
    assert {random_link_model(seed) for seed in range(60)} == {LAN, WAN, JITTERY}
    rng = Random(1)
    seconds = {
        model: sorted(model.sample_latency(model.base_latency_range[1], rng) for _ in range(3000))
        for model in (LAN, WAN, JITTERY)
    }
    assert max(seconds[LAN]) < 0.1
    assert seconds[WAN][0] >= WAN.base_latency_range[1]
    assert seconds[JITTERY][1500] < 0.02 < 0.2 < seconds[JITTERY][-1]


def blocked(harness: ClusterHarness) -> set[tuple[str, str]]:
    return set(harness.world.network.blocked)


def test_partial_partition_separates_only_two_nodes(harness: ClusterHarness) -> None:
    description = [harness.inject(network_faults.partial_partition, seed) for seed in range(8)]
    assert any("→" in each for each in description)
    assert any("↔" in each for each in description)
    for partition in list(harness.world.network._partitions.values()):
        assert len({name for path in partition for name in path}) == 2
    harness.put(b"second", b"row")
    harness.world.run(6.0)
    assert not blocked(harness), "the partition heals by itself"


@pytest.mark.parametrize("unreachable", ["the old leader", "group 0"])
def test_path_is_blocked_once_a_leadership_transfer_starts(harness: ClusterHarness, unreachable: str) -> None:
    safety = harness.cluster.safety
    seeds = iter(range(100))
    while unreachable not in harness.inject(network_faults.block_one_way, next(seeds)):
        harness.world.network.heal()
    while safety.on_transfer is not None:
        assert not blocked(harness)
        harness.cluster.admin_operations["move leader"](harness.world.rng)
        harness.world.run(1.0, lambda: safety.on_transfer is None)
    assert len(blocked(harness)) == 1
    harness.put(b"second", b"row")


def test_range_leader_needs_no_connection_to_the_placement_driver(harness: ClusterHarness) -> None:
    pd_leader = harness.leader(PD_GROUP_ID)
    if harness.leader() is pd_leader:
        replica = pd_leader.store.replicas.by_group[RANGE_ID]
        replica.transfer_leadership(
            next(each.replica_id for each in replica.configuration.voters if each.replica_id != replica.replica_id)
        )
        harness.put(b"second", b"row")
    range_leader = harness.leader()
    assert range_leader is not pd_leader
    harness.world.network.block([(range_leader.name, pd_leader.name), (pd_leader.name, range_leader.name)])
    harness.put(b"second", b"another row")
    assert harness.get(b"second") == b"another row"
    assert (harness.leader(), harness.leader(PD_GROUP_ID)) == (range_leader, pd_leader)


@pytest.mark.parametrize("group_id", [PD_GROUP_ID, RANGE_ID])
@pytest.mark.parametrize("embedded", [False, True])
def test_caller_needs_no_direct_connection_to_the_leader(
    harness: ClusterHarness, group_id: int, embedded: bool
) -> None:
    leader = harness.leader(group_id)
    others = [each for each in harness.cluster.nodes if each not in (leader, harness.leader())]
    caller: SimProcess = others[0] if embedded else harness.admin_client
    router = harness.admin_client.client.router
    if embedded:
        router = Router(others[0].store.hooks.routes, lambda: 0.5, lambda: others[0].store.now)
    database = KvDatabase(router)
    harness.world.network.block([(leader.name, caller.name), (caller.name, leader.name)])

    def work() -> Coro[Any]:
        yield from database.put(b"second", b"another row")
        yield from database.run(change)
        return (yield from database.get(b"first"))

    def change(transaction: KvTransaction) -> Coro[None]:
        transaction.put(b"first", (yield from transaction.get(b"second")))

    results: list[Any] = []
    (others[0].store if embedded else harness.admin_client.client).start_task(
        work(), lambda *outcome: results.append(outcome)
    )
    caller.request_step()
    assert harness.world.run(60.0, lambda: bool(results))
    assert results == [(b"another row", None)]
    assert harness.leader(group_id) is leader


def test_commit_spans_two_ranges_whose_leaders_are_partitioned(harness: ClusterHarness) -> None:
    router = harness.admin_client.client.router
    harness.execute(split_at(router, b"g"))
    harness.put(b"second", b"row")
    replica, pd_leader = harness.leader().store.replicas.by_group[RANGE_ID], harness.leader(PD_GROUP_ID)
    nodes = [each.node for each in replica.configuration.voters if each.node != pd_leader.node]
    for key, node in zip((b"first", b"second"), nodes, strict=False):
        harness.execute(router.call(USER_SPACE + key, TransferLeader(node), 5.0))
        harness.put(key, b"row")
    names = [f"n{node}" for node in nodes[:2]]
    harness.world.network.block([tuple(names), tuple(reversed(names))])
    for _ in range(3):
        transaction = harness.admin_client.database.begin()
        for key in (b"first", b"second"):
            transaction.put(key, b"row")
        harness.execute(transaction.commit())


def test_bridge_node_is_the_only_path_between_two_halves(harness: ClusterHarness) -> None:
    description = harness.inject(network_faults.bridge_partition)
    bridge = description.split("only through ")[1].split()[0]
    paths = blocked(harness)
    assert all((other, one) in paths for one, other in paths)
    assert {name for path in paths for name in path} == {"n1", "n2", "n3", "n4"} - {bridge}
    harness.put(b"second", b"row")


def test_isolation_is_symmetric_and_a_one_way_block_is_not(harness: ClusterHarness) -> None:
    harness.inject(network_faults.isolate)
    assert all((other, one) in blocked(harness) for one, other in blocked(harness))
    harness.world.network.heal()
    harness.inject(network_faults.block_one_way, 2)
    assert blocked(harness)
    assert not any((other, one) in blocked(harness) for one, other in blocked(harness))


def test_unblocking_one_partition_keeps_the_others() -> None:
    world, first, second = connected_pair()
    network = world.network
    one, other = network.block([("n1", "n2")]), network.block([("n1", "n2"), ("n2", "n1")])
    send(first, "there")
    network.unblock(other)
    world.run(0.1)
    assert second.frames() == []
    network.unblock(one)
    world.run(0.1)
    assert second.frames() == ["there"]
    network.unblock(one)
    assert not network.blocked


def test_degraded_node_is_first_slow_and_then_isolated(harness: ClusterHarness) -> None:
    network = harness.world.network
    description = harness.inject(network_faults.degrade_then_isolate)
    paths = set(network.slowdowns)
    assert {description.split()[0] in path for path in paths} == {True}
    assert len(paths) == 6
    assert not blocked(harness)
    harness.world.run(network_faults.DEGRADE_SECONDS[1], lambda: bool(blocked(harness)))
    assert blocked(harness) == paths
    assert not network.slowdowns
    harness.world.run(10.0)
    assert not blocked(harness), "the isolation ends by itself"


@pytest.mark.parametrize("name", ["lose frames", "double frames", "disorder frames", "slow way", "narrow way"])
def test_link_degradation_ends_by_itself(name: str) -> None:
    world, first, _ = connected_pair()
    network = world.network

    class FakeCluster:
        def __init__(self) -> None:
            self.world = world

        def live_nodes(self) -> list[ScriptedProcess]:
            return [first]

        def process_names(self) -> list[str]:
            return ["n1", "n2"]

    cluster: Any = FakeCluster()
    assert network_faults.FAULTS[name][1](FaultContext(cluster, Random(3), lambda: False))
    assert network.fault_probabilities or network.slowdowns
    world.run(network_faults.SLOW_SECONDS[1])
    assert not network.fault_probabilities
    assert not network.slowdowns


def test_heal_clears_all_network_faults(harness: ClusterHarness) -> None:
    for _, injector in network_faults.FAULTS.values():
        harness.inject(injector)
    harness.cluster.heal()
    network = harness.world.network
    assert not (network.blocked or network.fault_probabilities or network.slowdowns)
