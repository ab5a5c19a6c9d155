"""The books of support on one node: which groups share which node, which of them sleep, and whom an event reaches."""

from collections.abc import Iterable
from typing import Any

from argosy.node.base.codec import decode
from argosy.node.base.config import NodeSettings
from argosy.node.liveness.quiesced_set import hash_group
from argosy.node.liveness.support import GetQuiesced, QuiescedResponse, SupportGrant, SupportRequest
from argosy.node.protocol.events import Frame, FrameKind
from argosy.node.protocol.ports import NodeIdentity
from argosy.node.protocol.raft_codec import encode_raft_row
from argosy.node.protocol.state_machine import StartGroup
from argosy.node.raft.config import RaftSettings
from argosy.node.raft.core import Raft
from argosy.node.raft.lease import FortifiedLeader
from argosy.node.raft.membership import EMPTY_CONFIGURATION, encode_configuration
from argosy.node.raft.messages import (
    Append,
    Campaign,
    Configuration,
    EntryId,
    HardState,
    Member,
    RaftInput,
    Role,
    SupportGranted,
    SupportWithdrawn,
    Tick,
    Unquiesce,
)
from argosy.node.replica.liveness import ReplicaLiveness
from argosy.node.replica.replica import Replica
from tests.node.raftstore.test_store import GROUP, LINK, TWO, Node
from tests.node.support.replica_harness import INITIAL_ENTRY_ID, FakeStore, ScriptedMachine

HERE, LIFE = 11, 1
STRETCH = LIFE << 32 | 1


class Listening(Raft):
    """A core that notes what it was told, ticks apart."""

    def __init__(self, *args: Any) -> None:
        self.heard: list[RaftInput] = []
        super().__init__(*args)

    def step(self, event: RaftInput) -> None:
        if type(event) is not Tick:
            self.heard.append(event)
        super().step(event)


def members(nodes: Iterable[int]) -> tuple[Member, ...]:
    return tuple(Member(node - 10, node) for node in nodes)


class House:
    """Node 11 as its liveness sees it. Replica n of every group lives on node 10 + n."""

    def __init__(self, life: int = LIFE) -> None:
        self.identity = NodeIdentity(b"c" * 16, HERE, life, "n11")
        self.settings = NodeSettings()
        self.now = 10.0
        self.by_group: dict[int, Replica] = {}
        self.touched: list[int] = []
        self.sent: list[tuple[int, Any]] = []
        self.replicas = self
        self.liveness = ReplicaLiveness(self, self, self.now)  # type: ignore[arg-type]

    def schedule(self, replica: Replica) -> None:
        self.touched.append(replica.group_id)
        replica.raft.step(Tick(self.now))

    def send_support(self, node: int, body: bytes, now: float) -> None:
        assert now == self.now
        self.sent.append((node, decode(body)))

    def add(self, number: int, voters: Iterable[int], learners: Iterable[int] = ()) -> Replica:
        configuration = Configuration(1, 9, members(voters), (), members(learners))
        settings = RaftSettings(support=True)
        hard, table = HardState(1, 0, 1), self.liveness.table
        raft = Listening(
            1, configuration, hard, INITIAL_ENTRY_ID, (), INITIAL_ENTRY_ID.index, settings, lambda: 0.5, self.now, table
        )
        keeper = FakeStore(self.settings)
        group = self.by_group[number] = Replica(keeper, number, 1, raft, ScriptedMachine(keeper.calls))  # type: ignore[arg-type]
        self.liveness.on_ready_handled(group)
        return group

    def led(self, number: int, *learners: int) -> Replica:
        """A group that this node leads, as its only voter, in term 2."""
        group = self.add(number, (HERE,), learners)
        group.raft.step(Campaign())
        assert group.raft.role is Role.LEADER
        return group

    def followed(self, number: int, *voters: int) -> Replica:
        """A group whose leader, in term 1, is on the first of these nodes."""
        group = self.add(number, (HERE, *voters))
        group.raft.receive(voters[0] - 10, Append(1, INITIAL_ENTRY_ID, (), 1))
        return group

    def sleep(self, *groups: Replica, asleep: bool = True) -> None:
        for group in groups:
            group.raft.quiesced = asleep
            self.liveness.on_ready_handled(group)

    def reconfigure(self, group: Replica, *configuration: Any) -> None:
        group.raft.configuration = Configuration(*configuration)
        self.liveness.on_ready_handled(group)

    def pass_time(self, seconds: float) -> None:
        """In steps that are no pause."""
        for _ in range(round(seconds * 10)):
            self.now = round(self.now + 0.1, 6)
            self.liveness.tick()

    def take(self, node: int, *messages: Any) -> None:
        self.liveness.handle_messages(node, list(messages))
        self.liveness.tick()

    def listen(self) -> None:
        """Forget what was heard so far."""
        self.touched.clear()
        self.sent.clear()
        for group in self.by_group.values():
            group.raft.heard.clear()  # type: ignore[attr-defined]

    @property
    def heard(self) -> dict[int, list[RaftInput]]:
        """What each group has been told, those apart that were told nothing."""
        rows = {number: group.raft.heard for number, group in self.by_group.items()}  # type: ignore[attr-defined]
        return {number: heard for number, heard in rows.items() if heard}

    @property
    def asked(self) -> set[int]:
        return {node for node, message in self.sent if type(message) is SupportRequest}

    @property
    def books(self) -> dict[int, list[int]]:
        nodes = sorted({node for place in self.liveness._groups_by_nodes for node in place})
        return {node: sorted(self.liveness._groups_on_node(node)) for node in nodes}

    def ask(self, asleep: int = 0) -> SupportRequest:
        """What another node says when it wants this one's support, and has heard it lately."""
        return SupportRequest(1, 3.0, 0.7, self.now, self.identity.incarnation, asleep)


# -- books -----------------------------------------------------------------------------------------------------------


def test_the_groups_of_a_node_are_those_whose_configuration_names_it():
    house = House()
    house.add(1, (11, 12, 13))
    house.add(2, (11, 13), (14,))
    assert house.books == {11: [1, 2], 12: [1], 13: [1, 2], 14: [2]}
    assert all(group.indexed_configuration is group.raft.configuration for group in house.by_group.values())


def test_the_books_follow_a_configuration_through_its_joint_half():
    house = House()
    house.add(1, (11, 13))
    group = house.add(2, (11, 12))
    house.reconfigure(group, 2, 9, members((11, 13)), members((11, 12)))
    assert house.books == {11: [1, 2], 12: [2], 13: [1, 2]}
    house.reconfigure(group, 3, 9, members((11, 13)))
    assert house.books == {11: [1, 2], 13: [1, 2]}
    house.reconfigure(group, 4, 9, members((13,)))
    assert house.books == {11: [1], 13: [1, 2]}
    assert group.indexed_configuration is group.raft.configuration


def test_a_replica_that_knows_no_members_yet_shares_no_node():
    house = House()
    group = house.add(1, (11, 12))
    house.reconfigure(
        group, EMPTY_CONFIGURATION.version, EMPTY_CONFIGURATION.next_replica_id, EMPTY_CONFIGURATION.voters
    )
    assert house.books == {}
    assert group.indexed_configuration is group.raft.configuration


def test_exactly_the_nodes_that_share_a_group_are_asked_for_support():
    house = House()
    assert house.liveness.wake_at == float("inf"), "with nobody"
    house.add(1, (11, 12))
    group = house.add(2, (11, 13), (14,))
    assert house.liveness.wake_at == house.now
    house.liveness.tick()
    assert house.asked == {12, 13, 14}
    house.reconfigure(group, 2, 9, members((11, 15)))
    house.listen()
    house.pass_time(0.3)
    assert house.asked == {12, 15}


def test_a_group_that_is_gone_is_forgotten_everywhere():
    house = House()
    house.add(1, (11, 12))
    leader, follower = house.led(2, 13), house.followed(3, 14)
    house.sleep(leader, follower)
    for number in (2, 3):
        house.liveness.on_replica_removed(house.by_group.pop(number))
    assert house.books == {11: [1], 12: [1]}
    assert len(house.liveness._support.quiesced) == 0
    assert house.liveness._support.quiesced.led_groups(13) == ()
    assert house.liveness._support.quiesced.follower_checksum(14) == 0
    house.pass_time(0.1)
    assert house.asked == {12}


def test_gone_is_said_in_peace_of_a_group_that_has_not_cycled_yet():
    house, other = House(), House()
    house.add(1, (11, 12))
    group = other.add(9, (11, 12))
    group.indexed_configuration = None
    house.liveness.on_replica_removed(group)
    assert house.books == {11: [1], 12: [1]}


def test_a_right_side_takes_the_place_of_the_replica_that_waited_for_it():
    node = Node(leases=True)
    node.step(Frame(LINK, FrameKind.RAFT, (encode_raft_row(7, 1, 2, Append(4, EntryId(1, 1), (), 1)),)))
    replicas, placed = node.host.replicas, node.host.liveness._groups_by_nodes
    assert 7 in placed[()], "it knows no members yet"
    replicas.apply_split(replicas.by_group[GROUP], StartGroup(7, 0, encode_configuration(TWO), b"echo"))
    node.step()
    assert [nodes for nodes, groups in placed.items() if 7 in groups] == [(1, 2)]


# -- sleep -----------------------------------------------------------------------------------------------------------


def test_a_sleeping_leader_stands_in_the_books_of_each_node_that_follows_it():
    house = House()
    group = house.led(1, 12, 13)
    sleepers = house.liveness._support.quiesced
    house.sleep(group)
    assert len(sleepers) == 1
    assert [sleepers.led_groups(node) for node in (11, 12, 13)] == [(), ((1, 2),), ((1, 2),)]
    house.pass_time(0.1)
    assert {message.quiesced_checksum for _, message in house.sent} == {hash_group(1, 2)}, (
        "which is what it says with each ask"
    )
    house.sleep(group, asleep=False)
    assert not len(sleepers)
    assert [sleepers.led_groups(node) for node in (12, 13)] == [(), ()]


def test_a_sleeping_follower_stands_in_the_books_of_its_leaders_node_alone():
    house = House()
    group = house.followed(1, 13, 12)
    sleepers = house.liveness._support.quiesced
    house.sleep(group)
    assert [sleepers.follower_checksum(node) for node in (11, 12, 13)] == [0, 0, hash_group(1, 1)]
    assert sleepers.led_groups(13) == ()
    house.sleep(group, asleep=False)
    assert sleepers.follower_checksum(13) == 0


def test_the_books_of_sleep_follow_members_and_terms():
    house = House()
    group = house.led(1, 12)
    sleepers = house.liveness._support.quiesced
    house.sleep(group)
    group.raft.configuration = Configuration(2, 9, members((11,)), (), members((13,)))
    group.raft.term = 5
    house.sleep(group)
    assert (sleepers.led_groups(12), sleepers.led_groups(13)) == ((), ((1, 5),))


# -- events ----------------------------------------------------------------------------------------------------------


def test_the_books_of_support_hear_of_a_group_that_falls_asleep_and_of_one_that_wakes():
    node = Node(leases=True)
    host, group = node.host, node.host.replicas.by_group[GROUP]
    asleep = host.liveness._support.quiesced.groups
    group.raft.fortified_leader = FortifiedLeader(1, 1, 1)
    for sleeps in (False, True, False, True):
        group.raft.quiesced = sleeps
        host.schedule(group)
        node.step()
        assert (GROUP in asleep) is sleeps, "two nodes compare these (Z3)"


def test_a_grant_reaches_exactly_the_groups_that_share_its_node():
    house = House()
    asleep = house.led(1, 12)
    house.followed(2, 13, 12)
    house.led(3, 13)
    house.sleep(asleep)
    house.liveness.tick()
    house.listen()
    house.take(12, SupportGrant(LIFE, house.now, STRETCH))
    until = house.liveness.table.supported_by[12][1]
    assert until > house.now
    assert house.heard == {1: [SupportGranted(12, STRETCH)], 2: [SupportGranted(12, STRETCH)]}
    assert house.touched == [1, 2]


def test_the_end_of_a_promise_reaches_exactly_the_groups_that_share_its_node():
    house = House()
    asleep = house.followed(1, 12)
    house.followed(2, 13, 12)
    house.followed(3, 13)
    house.liveness.tick()
    house.take(12, house.ask())
    assert SupportGrant(1, 3.0, STRETCH) in [message for _, message in house.sent]
    house.sleep(asleep)
    house.listen()
    house.pass_time(0.6)
    assert (house.heard, house.touched) == ({}, [])
    house.pass_time(0.2)
    assert house.heard == {1: [SupportWithdrawn(12, 1)], 2: [SupportWithdrawn(12, 1)]}, (
        "one of them follows a leader there"
    )
    assert house.touched == [1, 2]


def test_z6_the_end_of_a_grant_touches_only_leaders_that_sleep_and_share_its_node():
    house = House()
    sleeping, awake, elsewhere = house.led(1, 12), house.led(2, 12), house.led(3, 13)
    follower = house.followed(4, 12)
    house.liveness.tick()
    house.take(12, SupportGrant(LIFE, house.now, STRETCH))
    house.sleep(sleeping, elsewhere, follower)
    house.listen()
    house.pass_time(0.6)
    assert not house.touched
    house.pass_time(0.2)
    assert house.touched == [1]
    assert house.heard == {}, "the time is all that it needs to hear"
    assert not awake.raft.quiesced


def test_z3_a_sleeper_that_its_leaders_node_does_not_list_wakes_and_no_other():
    house = House()
    groups = [house.followed(number, 12) for number in (1, 2, 3)] + [house.followed(4, 13)]
    house.sleep(groups[0], groups[1], groups[3])
    house.liveness.tick()
    house.listen()
    house.take(12, house.ask(asleep=hash_group(1, 1)))
    (question,) = [each.query_id for _, each in house.sent if type(each) is GetQuiesced]
    house.take(12, QuiescedResponse(question, ((1, 1),)))
    assert house.heard == {2: [Unquiesce()]}
    assert house.touched == [2]
    assert not groups[1].raft.quiesced


def test_another_node_is_told_which_of_its_groups_sleep_here():
    house = House()
    house.sleep(house.led(1, 12), house.led(2, 13), house.led(3, 12, 13))
    house.take(12, GetQuiesced(8))
    assert (12, QuiescedResponse(8, ((1, 2), (3, 2)))) in house.sent


def test_an_event_for_a_replica_that_was_just_dropped_touches_nothing():
    house = House()
    house.sleep(house.followed(1, 12), house.led(2, 12))
    house.liveness.tick()
    house.take(12, house.ask(), SupportGrant(LIFE, house.now, STRETCH))
    house.by_group.clear()
    house.touched.clear()
    house.pass_time(1.0)
    question = [each.query_id for _, each in house.sent if type(each) is GetQuiesced][-1]
    house.take(12, QuiescedResponse(question, ()))
    assert not house.touched


def test_answers_leave_with_the_step_that_brought_the_question_though_no_tick_is_due():
    house = House()
    house.add(1, (11, 12))
    house.liveness.tick()
    house.listen()
    assert house.liveness.wake_at > house.now
    house.take(12, house.ask())
    assert house.sent == [(12, SupportGrant(1, 3.0, STRETCH))], "and nothing is asked before its time"


def test_p6_a_node_that_was_there_before_promises_nothing_for_the_length_of_a_promise():
    house = House(life=2)
    house.add(1, (11, 12))
    house.take(12, house.ask())
    assert not house.liveness.table.supporting
    house.pass_time(0.8)
    house.take(12, house.ask())
    assert house.liveness.table.supporting == {12: 2 << 32 | 1}
