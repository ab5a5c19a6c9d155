"""Each fault of the network does what it says, and what it must not touch stays in order."""

from random import Random
from typing import Any

import pytest

from argosy.node.base.codec import encode
from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import Coro
from argosy.node.protocol.events import FrameKind
from argosy.node.protocol.messages import TransferLeader
from argosy.node.protocol.raft_codec import encode_raft_row
from argosy.node.raft.messages import Append, Entry, EntryId
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.routing.router import Router
from argosy.testing.controls import split_at
from argosy.testing.faults import network as network_faults
from argosy.testing.faults.context import FaultContext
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
from tests.argosy.testing.sim.test_world import Speaker, pair, say
from tests.simulator.cluster_harness import RANGE_ID, ClusterHarness


@pytest.fixture
def formed() -> ClusterHarness:
    return ClusterHarness(nodes=4)


def say_both(speaker: Speaker, kind: FrameKind, count: int) -> None:
    """So many frames of a kind, and a request after each."""
    link, frames = speaker.link(), range(count)
    speaker.do(sends=[each for n in frames for each in ((link, kind, n), (link, FrameKind.REQUESTS, f"request {n}"))])


def test_raft_frames_come_twice_and_requests_do_not() -> None:
    world, first, second = pair()
    world.network.fault_probabilities[DUPLICATED] = 1.0
    say_both(first, FrameKind.RAFT, 20)
    world.run(5)
    assert sorted(frame for frame in second.frames() if isinstance(frame, int)) == sorted([*range(20), *range(20)])
    assert [frame for frame in second.frames() if isinstance(frame, str)] == [f"request {each}" for each in range(20)]


def test_raft_frames_come_out_of_order_and_requests_do_not() -> None:
    world, first, second = pair()
    world.network.fault_probabilities[REORDERED] = 0.5
    say_both(first, FrameKind.SUPPORT, 40)
    world.run(5)
    loose = [frame for frame in second.frames() if isinstance(frame, int)]
    assert loose != sorted(loose)
    assert sorted(loose) == list(range(40))
    assert [frame for frame in second.frames() if isinstance(frame, str)] == [f"request {each}" for each in range(40)]
    assert world.network.fault_counts[REORDERED] > 5


def test_requests_straggle_and_come_once_and_snapshots_stay_in_order() -> None:
    world, first, second = pair()
    world.network.fault_probabilities[RPC_DELAYED] = 0.5
    say_both(first, FrameKind.SNAPSHOT, 10)
    world.run(5)
    requests = [frame for frame in second.frames() if isinstance(frame, str)]
    assert requests != sorted(requests) == [f"request {each}" for each in range(10)]
    assert [frame for frame in second.frames() if isinstance(frame, int)] == list(range(10))


def test_word_of_a_deed_is_lost_with_its_link_and_what_was_sent_before_arrives() -> None:
    world, first, second = pair()
    world.network.fault_probabilities[RESET_BEFORE_REPLY] = 1.0
    other, deed = ((1, encode(TimestampPushed())),), ((2, encode(PrewriteResponse((5,)))),)
    first.do(sends=[(first.link(), FrameKind.REPLIES, each) for each in (other, deed, other)])
    world.run(5)
    assert second.frames() == [other]
    assert (first.downs(), second.downs()) == (1, 1)


def test_a_client_gets_word_of_a_deed_all_the_same() -> None:
    world, node, _ = pair()
    client = Speaker(world, 0)
    client.do(dials=[(1, "n1")])
    world.run(0.5)
    world.network.fault_probabilities[RESET_BEFORE_REPLY] = 1.0
    deed = ((2, encode(PrewriteResponse((5,)))),)
    say(node, deed, kind=FrameKind.REPLIES)
    world.run(5)
    assert (client.frames(), client.downs()) == ([deed], 0)


def test_support_is_lost_alone_and_an_append_loses_nothing_but_its_entries() -> None:
    world, first, second = pair()
    world.network.fault_probabilities.update({SUPPORT_DROPPED: 1.0, ENTRIES_DROPPED: 1.0})
    whole, empty = (encode_raft_row(7, 1, 2, Append(3, EntryId(4, 2), each, 9)) for each in ([Entry(3, 0, b"x")], []))
    first.do(sends=[(first.link(), FrameKind.SUPPORT, "ask"), (first.link(), FrameKind.RAFT, (whole,))])
    world.run(5)
    assert second.frames() == [(empty,)]


def test_what_was_under_way_on_a_link_ends_with_it() -> None:
    world, first, second = pair()
    world.network.fault_probabilities[REORDERED] = 1.0
    say(first, *range(20), kind=FrameKind.RAFT)
    world.run(0.1)
    early = len(second.frames())
    first.do(dials=[(2, "n2")])
    world.run(5)
    assert len(second.frames()) == early < 20
    assert (first.downs(), second.downs()) == (1, 1), "a newer link took the older one's place"


def test_a_slow_way_takes_longer_and_only_this_way() -> None:
    world, first, second = pair()
    world.network.slowdowns["n1", "n2"] = Slowdown(factor=1000.0)
    say(first, "there")
    say(second, "back")
    world.run(0.1)
    assert (second.frames(), first.frames()) == ([], ["back"])
    world.run(2)
    assert second.frames() == ["there"]


def test_a_slow_way_holds_no_frame_up_for_minutes() -> None:
    slow = Slowdown(factor=200.0)
    assert slow.delivery_seconds(0.0, 0.001, ()) == 0.2
    assert slow.delivery_seconds(0.0, 1.5, ()) <= 5.0, "a hiccup"


def test_a_narrow_way_lets_so_many_bytes_through() -> None:
    world, first, second = pair()
    world.network.slowdowns["n1", "n2"] = Slowdown(bytes_per_second=1000.0)
    say(first, *[((number, bytes(960)),) for number in range(10)])
    world.run(4.5)
    assert len(second.frames()) == 4
    world.run(6)
    assert len(second.frames()) == 10


def test_a_frame_is_as_large_as_what_it_holds() -> None:
    assert 1000 <= frame_bytes(((1, 2, 3, bytes(1000)),)) < 1100
    assert 1000 <= frame_bytes((bytes(500), bytes(500))) < 1100
    assert frame_bytes(()) > 0


def test_ways_differ_by_seed_and_in_what_they_are_like() -> None:
    assert {random_link_model(seed) for seed in range(60)} == {LAN, WAN, JITTERY}
    chance = Random(1)
    seconds = {
        ways: sorted(ways.sample_latency(ways.base_latency_range[1], chance) for _ in range(3000))
        for ways in (LAN, WAN, JITTERY)
    }
    assert max(seconds[LAN]) < 0.1
    assert seconds[WAN][0] >= WAN.base_latency_range[1]
    assert seconds[JITTERY][1500] < 0.02 < 0.2 < seconds[JITTERY][-1]


def blocked(formed: ClusterHarness) -> set[tuple[str, str]]:
    return set(formed.world.network.blocked)


def test_two_that_are_parted_reach_all_others(formed: ClusterHarness) -> None:
    said = [formed.inject(network_faults.partial_partition, seed) for seed in range(8)]
    assert any("→" in each for each in said)
    assert any("↔" in each for each in said)
    for cut in list(formed.world.network._partitions.values()):
        assert len({name for way in cut for name in way}) == 2
    formed.put(b"second", b"row")
    formed.world.run(6.0)
    assert not blocked(formed), "it ends by itself"


@pytest.mark.parametrize("unreached", ["its forerunner", "group 0"])
def test_a_hand_over_is_cut_once_it_is_under_way(formed: ClusterHarness, unreached: str) -> None:
    safety = formed.cluster.safety
    seeds = iter(range(100))
    while unreached not in formed.inject(network_faults.block_one_way, next(seeds)):
        formed.world.network.heal()
    while safety.on_transfer is not None:
        assert not blocked(formed)
        formed.cluster.admin_operations["move leader"](formed.world.rng)
        formed.world.run(1.0, lambda: safety.on_transfer is None)
    assert len(blocked(formed)) == 1
    formed.put(b"second", b"row")


def test_whoever_leads_a_range_needs_no_link_to_group_0(formed: ClusterHarness) -> None:
    oracle = formed.leader(PD_GROUP_ID)
    if formed.leader() is oracle:
        group = oracle.store.replicas.by_group[RANGE_ID]
        group.transfer_leadership(
            next(each.replica_id for each in group.configuration.voters if each.replica_id != group.replica_id)
        )
        formed.put(b"second", b"row")
    parted = formed.leader()
    assert parted is not oracle
    formed.world.network.block([(parted.name, oracle.name), (oracle.name, parted.name)])
    formed.put(b"second", b"another row")
    assert formed.get(b"second") == b"another row"
    assert (formed.leader(), formed.leader(PD_GROUP_ID)) == (parted, oracle)


@pytest.mark.parametrize("number", [PD_GROUP_ID, RANGE_ID])
@pytest.mark.parametrize("embedded", [False, True])
def test_nobody_needs_a_link_to_whoever_leads(formed: ClusterHarness, number: int, embedded: bool) -> None:
    leader = formed.leader(number)
    others = [each for each in formed.cluster.nodes if each not in (leader, formed.leader())]
    caller: SimProcess = others[0] if embedded else formed.admin_client
    router = formed.admin_client.client.router
    if embedded:
        router = Router(others[0].store.hooks.routes, lambda: 0.5, lambda: others[0].store.now)
    database = KvDatabase(router)
    formed.world.network.block([(leader.name, caller.name), (caller.name, leader.name)])

    def work() -> Coro[Any]:
        yield from database.put(b"second", b"another row")
        yield from database.run(change)
        return (yield from database.get(b"first"))

    def change(transaction: KvTransaction) -> Coro[None]:
        transaction.put(b"first", (yield from transaction.get(b"second")))

    told: list[Any] = []
    (others[0].store if embedded else formed.admin_client.client).start_task(work(), lambda *ended: told.append(ended))
    caller.request_step()
    assert formed.world.run(60.0, lambda: bool(told))
    assert told == [(b"another row", None)]
    assert formed.leader(number) is leader


def test_two_ranges_commit_together_whose_leaders_do_not_reach_each_other(formed: ClusterHarness) -> None:
    router = formed.admin_client.client.router
    formed.execute(split_at(router, b"g"))
    formed.put(b"second", b"row")
    group, oracle = formed.leader().store.replicas.by_group[RANGE_ID], formed.leader(PD_GROUP_ID)
    nodes = [each.node for each in group.configuration.voters if each.node != oracle.node]
    for key, node in zip((b"first", b"second"), nodes, strict=False):
        formed.execute(router.call(USER_SPACE + key, TransferLeader(node), 5.0))
        formed.put(key, b"row")
    names = [f"n{node}" for node in nodes[:2]]
    formed.world.network.block([tuple(names), tuple(reversed(names))])
    for _ in range(3):
        transaction = formed.admin_client.database.begin()
        for key in (b"first", b"second"):
            transaction.put(key, b"row")
        formed.execute(transaction.commit())


def test_a_bridge_is_the_only_way_between_two_halves(formed: ClusterHarness) -> None:
    said = formed.inject(network_faults.bridge_partition)
    middle = said.split("only at ")[1].split()[0]
    ways = blocked(formed)
    assert all((other, one) in ways for one, other in ways)
    assert {name for way in ways for name in way} == {"n1", "n2", "n3", "n4"} - {middle}
    formed.put(b"second", b"row")


def test_isolation_is_both_ways_and_one_way_is_not(formed: ClusterHarness) -> None:
    formed.inject(network_faults.isolate)
    assert all((other, one) in blocked(formed) for one, other in blocked(formed))
    formed.world.network.heal()
    formed.inject(network_faults.block_one_way, 2)
    assert blocked(formed)
    assert not any((other, one) in blocked(formed) for one, other in blocked(formed))


def test_a_cut_that_ends_leaves_other_cuts_as_they_are() -> None:
    world, first, second = pair()
    network = world.network
    one, other = network.block([("n1", "n2")]), network.block([("n1", "n2"), ("n2", "n1")])
    say(first, "there")
    network.unblock(other)
    world.run(0.1)
    assert second.frames() == []
    network.unblock(one)
    world.run(0.1)
    assert second.frames() == ["there"]
    network.unblock(one)
    assert not network.blocked


def test_who_fades_is_slow_and_then_silent(formed: ClusterHarness) -> None:
    network = formed.world.network
    said = formed.inject(network_faults.degrade_then_isolate)
    ways = set(network.slowdowns)
    assert {said.split()[0] in way for way in ways} == {True}
    assert len(ways) == 6
    assert not blocked(formed)
    formed.world.run(network_faults.DEGRADE_SECONDS[1], lambda: bool(blocked(formed)))
    assert blocked(formed) == ways
    assert not network.slowdowns
    formed.world.run(10.0)
    assert not blocked(formed), "it ends by itself"


@pytest.mark.parametrize("name", ["lose frames", "double frames", "disorder frames", "slow way", "narrow way"])
def test_what_makes_ways_worse_ends_by_itself(name: str) -> None:
    world, first, _ = pair()
    network = world.network

    class Both:
        def __init__(self) -> None:
            self.world = world

        def live_nodes(self) -> list[Speaker]:
            return [first]

        def process_names(self) -> list[str]:
            return ["n1", "n2"]

    cluster: Any = Both()
    assert network_faults.FAULTS[name][1](FaultContext(cluster, Random(3), lambda: False))
    assert network.fault_probabilities or network.slowdowns
    world.run(network_faults.SLOW_SECONDS[1])
    assert not network.fault_probabilities
    assert not network.slowdowns


def test_calm_makes_all_ways_good(formed: ClusterHarness) -> None:
    for _, act in network_faults.FAULTS.values():
        formed.inject(act)
    formed.cluster.heal()
    network = formed.world.network
    assert not (network.blocked or network.fault_probabilities or network.slowdowns)
