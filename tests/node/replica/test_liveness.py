"""Withdrawal and grant of support on a node with many groups: no step may take more than a few milliseconds."""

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
    steady: bool = False
    quiesced: bool = False
    role: Role = Role.FOLLOWER
    term: int = 1
    leader: int = 2
    fortified_leader: FortifiedLeader | None = None
    inputs: list[Any] = field(default_factory=list)
    store: Any = None
    now: float = 0.0
    deadline: float = inf
    has_output: Callable[[], bool] = lambda: False
    on_step: Callable[[], None] = lambda: None

    def step(self, event: Any) -> None:
        self.on_step()
        if type(event) is Tick:
            self.store.ticked.append(self)
        else:
            self.inputs.append(event)
            self.store.notified.append(self)


@dataclass(eq=False)
class FakeReplica:
    group_id: int
    raft: FakeRaft
    replica_id: int = 1
    scheduled_at: float = inf
    indexed_configuration: Any = None


class FakeReplicas:
    def __init__(self) -> None:
        self.by_group: dict[int, FakeReplica] = {}


class FakeOutbox:
    def __init__(self) -> None:
        self.sent: list[tuple[int, bytes]] = []

    def send_support(self, node: int, body: bytes, now: float) -> None:
        self.sent.append((node, body))


class FakeLivenessStore:
    """The part of a store that `ReplicaLiveness` uses: node 1 in its first incarnation, with followers of node 2."""

    def __init__(self, groups: int = GROUPS) -> None:
        self.identity = NodeIdentity(b"c" * 16, 1, 1, "host1:1")
        self.settings = NodeSettings()
        self.now = 0.0
        self.replicas = FakeReplicas()
        self.outbox = FakeOutbox()
        self.notified: list[FakeRaft] = []
        self.scheduled: list[int] = []
        self.rescheduled: list[int] = []
        self.ticked: list[FakeRaft] = []
        self.timers = SimpleNamespace(reschedule=lambda replica: self.rescheduled.append(replica.group_id))
        self.liveness = ReplicaLiveness(self, self.outbox, 0.0)  # type: ignore[arg-type]
        for group_id in range(groups):
            fortified_leader = (
                FortifiedLeader(2, 2, 1)
                if group_id % 3 == 0
                else FortifiedLeader(3, 3, 1)
                if group_id % 3 == 1
                else None
            )
            replica = FakeReplica(group_id, FakeRaft(store=self, fortified_leader=fortified_leader))
            self.replicas.by_group[group_id] = replica
            self.liveness.reindex(replica)  # type: ignore[arg-type]

    def schedule(self, replica: FakeReplica) -> None:
        self.scheduled.append(replica.group_id)

    def remove_replica(self, group_id: int) -> None:
        """Remove the group's replica from this node."""
        self.liveness.on_replica_removed(self.replicas.by_group.pop(group_id))  # type: ignore[arg-type]

    def step(self, now: float, *messages: Any) -> list[Any]:
        """Run one step, and return the input that each notified group received in it."""
        self.now = now
        self.notified, self.scheduled = [], []
        self.liveness.handle_messages(2, list(messages))
        self.liveness.tick()
        return [each.inputs[-1] for each in self.notified]

    def support_request(self, now: float) -> SupportRequest:
        return SupportRequest(1, now + 50.0, 0.7, now, 1, 0)

    def grant_count(self) -> int:
        return sum(body == encode(SupportGrant(1, self.now + 50.0, 1 << 32 | 2)) for _, body in self.outbox.sent)


@pytest.fixture
def node() -> FakeLivenessStore:
    """Return a node that supports node 2 until 0.8."""
    node = FakeLivenessStore()
    node.step(0.1, node.support_request(0.1))
    for now in (0.3, 0.5, 0.7):
        node.step(now)
    return node


def withdraw_support(node: FakeLivenessStore) -> list[Any]:
    inputs = node.step(0.9)
    assert 2 not in node.liveness.table.supporting
    return inputs


def test_withdrawal_notifies_pd_first_and_other_groups_in_batches(node: FakeLivenessStore) -> None:
    """Each group also learns how many will campaign: the third of them whose leader is on the affected node."""
    inputs = withdraw_support(node)
    assert node.notified[0] is node.replicas.by_group[0].raft
    assert len(inputs) == NOTIFICATIONS_PER_STEP_MAX + 1 and set(inputs) == {SupportWithdrawn(2, GROUPS // 3)}, (
        "the notice counts the groups that will campaign"
    )
    assert node.liveness.wake_at <= node.now, "the next step is due immediately"
    while node.liveness.wake_at <= node.now:
        assert 0 < len(node.step(node.now)) <= NOTIFICATIONS_PER_STEP_MAX
    assert all(replica.raft.inputs == [SupportWithdrawn(2, GROUPS // 3)] for replica in node.replicas.by_group.values())


def test_p2_new_epoch_waits_until_all_groups_are_notified(node: FakeLivenessStore) -> None:
    """A group that still fortifies a leader in the old support epoch would acknowledge it in the new one."""
    withdraw_support(node)
    now = 0.91
    while node.liveness.wake_at <= node.now:
        node.step(now, node.support_request(now))
        assert 2 not in node.liveness.table.supporting and not node.grant_count()
        now += 0.001
    assert all(replica.raft.inputs for replica in node.replicas.by_group.values())
    node.step(now, node.support_request(now))
    assert node.liveness.table.supporting[2] == 1 << 32 | 2 and node.grant_count() == 1


def test_grant_notifies_groups_in_batches(node: FakeLivenessStore) -> None:
    inputs = node.step(0.75, SupportGrant(1, 0.7, 2 << 32 | 1))
    assert len(inputs) == NOTIFICATIONS_PER_STEP_MAX + 1 and all(type(each) is SupportGranted for each in inputs)


def test_grant_schedules_only_groups_that_have_work(node: FakeLivenessStore) -> None:
    """On an overloaded node, each late grant concerns all groups. Scheduling them all would prolong the overload."""
    rafts = {group_id: node.replicas.by_group[group_id].raft for group_id in range(5)}
    rafts[1].on_step = lambda: setattr(rafts[1], "has_output", lambda: True)
    rafts[2].on_step = lambda: setattr(rafts[2], "quiesced", True)
    rafts[3].on_step = lambda: setattr(rafts[3], "fortified_leader", None)
    rafts[4].on_step = lambda: setattr(rafts[4], "deadline", 0.8)
    scheduled, rescheduled = [], []
    node.step(0.75, SupportGrant(1, 0.7, 2 << 32 | 1))
    while node.liveness.wake_at <= node.now:
        scheduled, rescheduled = scheduled + node.scheduled, rescheduled + node.rescheduled
        node.step(node.now)
    scheduled, rescheduled = scheduled + node.scheduled, rescheduled + node.rescheduled
    assert sorted(scheduled) == [1, 2, 3] and set(rescheduled) == {4}


def test_z6_only_quiesced_leaders_are_ticked_when_support_expires(node: FakeLivenessStore) -> None:
    for group_id in (0, 5):
        node.replicas.by_group[group_id].raft.quiesced = True
        node.replicas.by_group[group_id].raft.role = Role.LEADER
    node.replicas.by_group[6].raft.quiesced = True
    node.step(0.75, SupportGrant(1, 0.7, 2 << 32 | 1))
    while node.liveness.wake_at <= node.now:
        node.step(node.now)
    node.ticked.clear()
    for now in (0.9, 1.1, 1.3, 1.5, 1.5, 1.5, 1.5):
        inputs = node.step(now, node.support_request(now))
        assert inputs == []
    assert node.ticked == [node.replicas.by_group[group_id].raft for group_id in (0, 5)]


def test_z3_quiescence_mismatch_unquiesces_the_group(node: FakeLivenessStore) -> None:
    for group_id in (3, 4):
        raft = node.replicas.by_group[group_id].raft
        raft.quiesced, raft.fortified_leader = True, FortifiedLeader(2, 2, 1)
        node.liveness.reindex(node.replicas.by_group[group_id])  # type: ignore[arg-type]
    node.step(0.75, node.support_request(0.75))
    assert node.step(0.76, QuiescedResponse(1, ((3, 1),))) == [Unquiesce()]
    assert node.notified == [node.replicas.by_group[4].raft]


def test_support_table_counts_active_groups() -> None:
    node = FakeLivenessStore(5)
    assert node.liveness.table.active_groups == 5
    node.replicas.by_group[3].raft.quiesced = True
    node.liveness.reindex(node.replicas.by_group[3])  # type: ignore[arg-type]
    assert node.liveness.table.active_groups == 4
    node.replicas.by_group[3].raft.quiesced = False
    node.liveness.reindex(node.replicas.by_group[3])  # type: ignore[arg-type]
    assert node.liveness.table.active_groups == 5


def test_removed_group_is_not_notified(node: FakeLivenessStore) -> None:
    node.remove_replica(0)
    assert len(withdraw_support(node)) == NOTIFICATIONS_PER_STEP_MAX


def test_support_is_requested_while_a_group_shares_the_node() -> None:
    node = FakeLivenessStore(2)
    node.step(0.2)
    assert sorted(to for to, _ in node.outbox.sent) == [2, 3]
    node.remove_replica(0)
    node.replicas.by_group[1].raft.configuration = Configuration(2, 4, (Member(1, 1), Member(3, 3)))
    node.liveness.reindex(node.replicas.by_group[1])  # type: ignore[arg-type]
    node.outbox.sent.clear()
    node.step(0.4)
    assert [to for to, _ in node.outbox.sent] == [3]
    node.remove_replica(1)
    node.outbox.sent.clear()
    node.step(0.6)
    assert node.outbox.sent == []


def test_groups_without_quorum_are_reported_with_missing_nodes() -> None:
    node = FakeLivenessStore(groups=3)
    alone = Configuration(1, 4, (Member(1, 1),), learners=(Member(4, 4),))
    node.replicas.by_group[2].raft.configuration = alone
    node.liveness.reindex(node.replicas.by_group[2])  # type: ignore[arg-type]
    assert node.liveness.unavailable_groups() == ((0, 1), (2, 3)), "no node has granted support yet"
    node.liveness.table.record_grant(3, 1, 1.0)
    assert node.liveness.unavailable_groups() == ((), ())
    node.now = 1.0
    assert node.liveness.unavailable_groups() == ((0, 1), (2, 3))


def test_z3_quiesced_leader_entry_tracks_role_and_term() -> None:
    node = FakeLivenessStore(2)
    replica, quiesced = node.replicas.by_group[1], node.liveness.support.quiesced
    replica.raft.quiesced, replica.raft.fortified_leader = True, FortifiedLeader(2, 2, 1)
    for role, term, led in ((Role.FOLLOWER, 1, ()), (Role.LEADER, 1, ((1, 1),)), (Role.LEADER, 2, ((1, 2),))):
        replica.raft.role, replica.raft.term = role, term
        for _ in range(2):
            node.liveness.reindex(replica)  # type: ignore[arg-type]
            assert quiesced.led_groups(2) == led
