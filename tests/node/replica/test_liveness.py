"""What a lapse or a grant of support costs a node with many groups: never more in a step than a few milliseconds."""

from collections.abc import Callable
from dataclasses import dataclass, field
from math import inf
from types import SimpleNamespace
from typing import Any

import pytest

from argosy.node.base.codec import encode
from argosy.node.base.config import NodeSettings
from argosy.node.liveness.support import QuiescedResponse, SupportGrant, SupportRequest
from argosy.node.protocol.ports import NodeIdentity
from argosy.node.raft.lease import FortifiedLeader
from argosy.node.raft.messages import Configuration, Member, Role, SupportGranted, SupportWithdrawn, Tick, Unquiesce
from argosy.node.replica.liveness import NOTIFICATIONS_PER_STEP_MAX, ReplicaLiveness

MEMBERS = Configuration(1, 4, (Member(1, 1), Member(2, 2), Member(3, 3)))
GROUPS = 3 * NOTIFICATIONS_PER_STEP_MAX


@dataclass(eq=False)
class FakeRaft:
    configuration: Configuration = MEMBERS
    quiesced: bool = False
    role: Role = Role.FOLLOWER
    term: int = 1
    leader: int = 2
    fortified_leader: FortifiedLeader | None = None
    inputs: list[Any] = field(default_factory=list)
    host: Any = None
    now: float = 0.0
    deadline: float = inf
    has_ready: Callable[[], bool] = lambda: False
    answer: Callable[[], None] = lambda: None

    def step(self, event: Any) -> None:
        self.answer()
        if type(event) is Tick:
            self.host.ticked.append(self)
        else:
            self.inputs.append(event)
            self.host.told.append(self)


@dataclass(eq=False)
class FakeGroup:
    group_id: int
    raft: FakeRaft
    replica_id: int = 1
    scheduled_at: float = inf
    booked: Any = None
    indexed_configuration: Any = None


class FakeReplicas:
    def __init__(self) -> None:
        self.by_group: dict[int, FakeGroup] = {}


class FakeOutbox:
    def __init__(self) -> None:
        self.sent: list[tuple[int, bytes]] = []

    def send_support(self, node: int, body: bytes, now: float) -> None:
        self.sent.append((node, body))


class Node:
    """A host as far as liveness needs one: node 1, in its first life, with followers of node 2."""

    def __init__(self, groups: int = GROUPS) -> None:
        self.identity = NodeIdentity(b"c" * 16, 1, 1, "host1:1")
        self.settings = NodeSettings()
        self.now = 0.0
        self.replicas = FakeReplicas()
        self.outbox = FakeOutbox()
        self.told: list[FakeRaft] = []
        self.touched: list[int] = []
        self.scheduled: list[int] = []
        self.ticked: list[FakeRaft] = []
        self.timers = SimpleNamespace(reschedule=lambda group: self.scheduled.append(group.group_id))
        self.liveness = ReplicaLiveness(self, self.outbox, 0.0)  # type: ignore[arg-type]
        for number in range(groups):
            follow = (
                FortifiedLeader(2, 2, 1) if number % 3 == 0 else FortifiedLeader(3, 3, 1) if number % 3 == 1 else None
            )
            group = FakeGroup(number, FakeRaft(host=self, fortified_leader=follow))
            self.replicas.by_group[number] = group
            self.liveness.on_ready_handled(group)  # type: ignore[arg-type]

    def schedule(self, replica: FakeGroup) -> None:
        self.touched.append(replica.group_id)

    def go(self, number: int) -> None:
        """The group leaves this node."""
        self.liveness.on_replica_removed(self.replicas.by_group.pop(number))  # type: ignore[arg-type]

    def step(self, now: float, *messages: Any) -> list[Any]:
        """One step; what each group was told in it."""
        self.now = now
        self.told, self.touched = [], []
        self.liveness.handle_messages(2, list(messages))
        self.liveness.tick()
        return [each.inputs[-1] for each in self.told]

    def ask(self, now: float) -> SupportRequest:
        return SupportRequest(1, now + 50.0, 0.7, now, 1, 0)

    def grants(self) -> int:
        return sum(body == encode(SupportGrant(1, self.now + 50.0, 1 << 32 | 2)) for _, body in self.outbox.sent)


@pytest.fixture
def node() -> Node:
    """Node 2 was promised support until 0.8."""
    made = Node()
    made.step(0.1, made.ask(0.1))
    for now in (0.3, 0.5, 0.7):
        made.step(now)
    return made


def lapse(node: Node) -> list[Any]:
    told = node.step(0.9)
    assert 2 not in node.liveness.table.supporting
    return told


def test_a_lapse_is_told_to_group_0_at_once_and_to_so_many_in_each_step(node: Node) -> None:
    """And all hear how many will campaign: the third that follows a leader on the node whose promise has ended."""
    told = lapse(node)
    assert node.told[0] is node.replicas.by_group[0].raft
    assert len(told) == NOTIFICATIONS_PER_STEP_MAX + 1 and set(told) == {SupportWithdrawn(2, GROUPS // 3)}, (
        "as many will campaign"
    )
    assert node.liveness.wake_at <= node.now, "the next step comes at once"
    while node.liveness.wake_at <= node.now:
        assert 0 < len(node.step(node.now)) <= NOTIFICATIONS_PER_STEP_MAX
    assert all(group.raft.inputs == [SupportWithdrawn(2, GROUPS // 3)] for group in node.replicas.by_group.values())


def test_p2_no_new_stretch_begins_before_all_groups_have_heard_of_the_lapse(node: Node) -> None:
    """A group that still follows in the old stretch would acknowledge in the new one."""
    lapse(node)
    now = 0.91
    while node.liveness.wake_at <= node.now:
        node.step(now, node.ask(now))
        assert 2 not in node.liveness.table.supporting and not node.grants()
        now += 0.001
    assert all(group.raft.inputs for group in node.replicas.by_group.values())
    node.step(now, node.ask(now))
    assert node.liveness.table.supporting[2] == 1 << 32 | 2 and node.grants() == 1


def test_a_grant_is_told_in_steps_too(node: Node) -> None:
    told = node.step(0.75, SupportGrant(1, 0.7, 2 << 32 | 1))
    assert len(told) == NOTIFICATIONS_PER_STEP_MAX + 1 and all(type(each) is SupportGranted for each in told)


def test_only_groups_that_have_something_to_do_for_it_cycle(node: Node) -> None:
    """On a node so busy that grants come late, each is news to all groups: their cycles would keep it so busy."""
    rafts = {number: node.replicas.by_group[number].raft for number in range(5)}
    rafts[1].answer = lambda: setattr(rafts[1], "has_ready", lambda: True)
    rafts[2].answer = lambda: setattr(rafts[2], "quiesced", True)
    rafts[3].answer = lambda: setattr(rafts[3], "fortified_leader", None)
    rafts[4].answer = lambda: setattr(rafts[4], "deadline", 0.8)
    touched, scheduled = [], []
    node.step(0.75, SupportGrant(1, 0.7, 2 << 32 | 1))
    while node.liveness.wake_at <= node.now:
        touched, scheduled = touched + node.touched, scheduled + node.scheduled
        node.step(node.now)
    touched, scheduled = touched + node.touched, scheduled + node.scheduled
    assert sorted(touched) == [1, 2, 3] and set(scheduled) == {4}


def test_z6_only_sleeping_leaders_look_at_lost_support(node: Node) -> None:
    for number in (0, 5):
        node.replicas.by_group[number].raft.quiesced = True
        node.replicas.by_group[number].raft.role = Role.LEADER
    node.replicas.by_group[6].raft.quiesced = True
    node.step(0.75, SupportGrant(1, 0.7, 2 << 32 | 1))
    while node.liveness.wake_at <= node.now:
        node.step(node.now)
    node.ticked.clear()
    for now in (0.9, 1.1, 1.3, 1.5, 1.5, 1.5, 1.5):
        told = node.step(now, node.ask(now))
        assert told == []
    assert node.ticked == [node.replicas.by_group[number].raft for number in (0, 5)]


def test_z3_doubtful_groups_are_woken(node: Node) -> None:
    for number in (3, 4):
        raft = node.replicas.by_group[number].raft
        raft.quiesced, raft.fortified_leader = True, FortifiedLeader(2, 2, 1)
        node.liveness.on_ready_handled(node.replicas.by_group[number])  # type: ignore[arg-type]
    node.step(0.75, node.ask(0.75))
    assert node.step(0.76, QuiescedResponse(1, ((3, 1),))) == [Unquiesce()]
    assert node.told == [node.replicas.by_group[4].raft]


def test_how_many_are_awake_is_known_to_all() -> None:
    node = Node(5)
    assert node.liveness.table.active_groups == 5
    node.replicas.by_group[3].raft.quiesced = True
    node.liveness.on_ready_handled(node.replicas.by_group[3])  # type: ignore[arg-type]
    assert node.liveness.table.active_groups == 4
    node.replicas.by_group[3].raft.quiesced = False
    node.liveness.on_ready_handled(node.replicas.by_group[3])  # type: ignore[arg-type]
    assert node.liveness.table.active_groups == 5


def test_a_group_that_is_gone_is_not_told(node: Node) -> None:
    node.go(0)
    assert len(lapse(node)) == NOTIFICATIONS_PER_STEP_MAX


def test_nodes_are_asked_as_long_as_some_group_has_a_member_there() -> None:
    node = Node(2)
    node.step(0.2)
    assert sorted(to for to, _ in node.outbox.sent) == [2, 3]
    node.go(0)
    node.replicas.by_group[1].raft.configuration = Configuration(2, 4, (Member(1, 1), Member(3, 3)))
    node.liveness.on_ready_handled(node.replicas.by_group[1])  # type: ignore[arg-type]
    node.outbox.sent.clear()
    node.step(0.4)
    assert [to for to, _ in node.outbox.sent] == [3]
    node.go(1)
    node.outbox.sent.clear()
    node.step(0.6)
    assert node.outbox.sent == []


def test_groups_without_a_majority_are_named_with_the_nodes_that_they_miss() -> None:
    node = Node(groups=3)
    alone = Configuration(1, 4, (Member(1, 1),), learners=(Member(4, 4),))
    node.replicas.by_group[2].raft.configuration = alone
    node.liveness.on_ready_handled(node.replicas.by_group[2])  # type: ignore[arg-type]
    assert node.liveness.unavailable_groups() == ((0, 1), (2, 3)), "nobody has promised anything yet"
    node.liveness.table.record_grant(3, 1, 1.0)
    assert node.liveness.unavailable_groups() == ((), ())
    node.now = 1.0
    assert node.liveness.unavailable_groups() == ((0, 1), (2, 3))


def test_z3_a_sleeping_leader_is_booked_again_only_if_it_is_another_by_now() -> None:
    node = Node(2)
    group, sleepers = node.replicas.by_group[1], node.liveness._support.quiesced
    group.raft.quiesced, group.raft.fortified_leader = True, FortifiedLeader(2, 2, 1)
    for role, term, led in ((Role.FOLLOWER, 1, ()), (Role.LEADER, 1, ((1, 1),)), (Role.LEADER, 2, ((1, 2),))):
        group.raft.role, group.raft.term = role, term
        for _ in range(2):
            node.liveness.on_ready_handled(group)  # type: ignore[arg-type]
            assert sleepers.led_groups(2) == led
