"""A node's liveness indexes: which groups share each node, which are quiesced, and which ones an event reaches."""

from collections.abc import Iterable
from typing import Any

from argosy.node.base.codec import decode
from argosy.node.base.config import NodeSettings
from argosy.node.liveness.quiesced_set import hash_group
from argosy.node.liveness.support import GetQuiesced, QuiescedResponse, SupportGrant, SupportRequest
from argosy.node.protocol.events import Frame, FrameKind
from argosy.node.protocol.ports import NodeIdentity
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
from argosy.node.raft.rows import encode_row
from argosy.node.replica.liveness import ReplicaLiveness
from argosy.node.replica.replica import Replica
from tests.node.raft.single_replica import receive
from tests.node.raftstore.store_support import CONN_ID, GROUP, TWO_VOTERS, Node
from tests.node.support.replica_harness import INITIAL_ENTRY_ID, FakeStore, ScriptedMachine

NODE_ID, INCARNATION = 11, 1
SUPPORT_EPOCH = INCARNATION << 32 | 1


class RecordingRaft(Raft):
    """A Raft core that records all inputs except ticks."""

    def __init__(self, *args: Any) -> None:
        self.inputs: list[RaftInput] = []
        super().__init__(*args)

    def step(self, event: RaftInput) -> None:
        if type(event) is not Tick:
            self.inputs.append(event)
        super().step(event)


def members(nodes: Iterable[int]) -> tuple[Member, ...]:
    return tuple(Member(node - 10, node) for node in nodes)


class LivenessHarness:
    """The store of node 11, as `ReplicaLiveness` sees it. Replica n of every group is on node 10 + n."""

    def __init__(self, incarnation: int = INCARNATION) -> None:
        self.identity = NodeIdentity(b"c" * 16, NODE_ID, incarnation, "n11")
        self.settings = NodeSettings()
        self.now = 10.0
        self.by_group: dict[int, Replica] = {}
        self.scheduled: list[int] = []
        self.sent: list[tuple[int, Any]] = []
        self.replicas = self
        self.liveness = ReplicaLiveness(self, self, self.now)  # type: ignore[arg-type]

    def schedule(self, replica: Replica) -> None:
        self.scheduled.append(replica.group_id)
        replica.raft.step(Tick(self.now))

    def send_support(self, node: int, body: bytes, now: float) -> None:
        assert now == self.now
        self.sent.append((node, decode(body)))

    def add(self, group_id: int, voters: Iterable[int], learners: Iterable[int] = ()) -> Replica:
        configuration = Configuration(1, 9, members(voters), (), members(learners))
        settings = RaftSettings()
        hard, table = HardState(1, 0, 1), self.liveness.table
        raft = RecordingRaft(
            1, configuration, hard, INITIAL_ENTRY_ID, (), INITIAL_ENTRY_ID.index, settings, lambda: 0.5, self.now, table
        )
        replica_store = FakeStore(self.settings)
        replica = self.by_group[group_id] = Replica(
            replica_store, group_id, 1, raft, ScriptedMachine(replica_store.calls)
        )  # type: ignore[arg-type]
        self.liveness.reindex(replica)
        return replica

    def add_leader(self, group_id: int, *learners: int) -> Replica:
        """Add a group that this node leads in term 2, as its only voter."""
        replica = self.add(group_id, (NODE_ID,), learners)
        replica.raft.step(Campaign())
        assert replica.raft.role is Role.LEADER
        return replica

    def add_follower(self, group_id: int, *voters: int) -> Replica:
        """Add a group whose leader in term 1 is on the first node of `voters`."""
        replica = self.add(group_id, (NODE_ID, *voters))
        receive(replica.raft, voters[0] - 10, Append(1, INITIAL_ENTRY_ID, (), 1))
        return replica

    def set_quiesced(self, *replicas: Replica, quiesced: bool = True) -> None:
        for replica in replicas:
            replica.raft.quiesced = quiesced
            self.liveness.reindex(replica)

    def reconfigure(self, replica: Replica, *configuration: Any) -> None:
        replica.raft.configuration = Configuration(*configuration)
        self.liveness.reindex(replica)

    def advance(self, seconds: float) -> None:
        """Advance the clock in steps that are too short to count as a pause."""
        for _ in range(round(seconds * 10)):
            self.now = round(self.now + 0.1, 6)
            self.liveness.tick()

    def receive(self, node: int, *messages: Any) -> None:
        self.liveness.handle_messages(node, list(messages))
        self.liveness.tick()

    def clear_records(self) -> None:
        """Clear the recorded inputs, messages and scheduled groups."""
        self.scheduled.clear()
        self.sent.clear()
        for replica in self.by_group.values():
            replica.raft.inputs.clear()  # type: ignore[attr-defined]

    @property
    def inputs(self) -> dict[int, list[RaftInput]]:
        """The recorded inputs of each group that has any."""
        rows = {group_id: replica.raft.inputs for group_id, replica in self.by_group.items()}  # type: ignore[attr-defined]
        return {group_id: inputs for group_id, inputs in rows.items() if inputs}

    @property
    def requested_nodes(self) -> set[int]:
        return {node for node, message in self.sent if type(message) is SupportRequest}

    @property
    def groups_by_node(self) -> dict[int, list[int]]:
        nodes = sorted({node for node_set in self.liveness._groups_by_nodes for node in node_set})
        return {node: sorted(self.liveness._groups_on_node(node)) for node in nodes}

    def support_request(self, quiesced_checksum: int = 0) -> SupportRequest:
        """Return a support request from a node that has recently heard from this one."""
        return SupportRequest(1, 3.0, 0.7, self.now, self.identity.incarnation, quiesced_checksum)


# -- the index of groups by node -------------------------------------------------------------------------------------


def test_index_lists_groups_under_each_member_node():
    harness = LivenessHarness()
    harness.add(1, (11, 12, 13))
    harness.add(2, (11, 13), (14,))
    assert harness.groups_by_node == {11: [1, 2], 12: [1], 13: [1, 2], 14: [2]}
    assert all(replica.indexed_configuration is replica.raft.configuration for replica in harness.by_group.values())


def test_index_follows_joint_configuration_change():
    harness = LivenessHarness()
    harness.add(1, (11, 13))
    replica = harness.add(2, (11, 12))
    harness.reconfigure(replica, 2, 9, members((11, 13)), members((11, 12)))
    assert harness.groups_by_node == {11: [1, 2], 12: [2], 13: [1, 2]}
    harness.reconfigure(replica, 3, 9, members((11, 13)))
    assert harness.groups_by_node == {11: [1, 2], 13: [1, 2]}
    harness.reconfigure(replica, 4, 9, members((13,)))
    assert harness.groups_by_node == {11: [1], 13: [1, 2]}
    assert replica.indexed_configuration is replica.raft.configuration


def test_uninitialized_replica_is_indexed_under_no_node():
    harness = LivenessHarness()
    replica = harness.add(1, (11, 12))
    harness.reconfigure(
        replica, EMPTY_CONFIGURATION.version, EMPTY_CONFIGURATION.next_replica_id, EMPTY_CONFIGURATION.voters
    )
    assert harness.groups_by_node == {}
    assert replica.indexed_configuration is replica.raft.configuration


def test_support_is_requested_only_from_nodes_sharing_a_group():
    harness = LivenessHarness()
    assert harness.liveness.wake_at == float("inf"), "nothing is due without peers"
    harness.add(1, (11, 12))
    replica = harness.add(2, (11, 13), (14,))
    assert harness.liveness.wake_at == harness.now
    harness.liveness.tick()
    assert harness.requested_nodes == {12, 13, 14}
    harness.reconfigure(replica, 2, 9, members((11, 15)))
    harness.clear_records()
    harness.advance(0.3)
    assert harness.requested_nodes == {12, 15}


def test_removed_group_leaves_all_indexes():
    harness = LivenessHarness()
    harness.add(1, (11, 12))
    leader, follower = harness.add_leader(2, 13), harness.add_follower(3, 14)
    harness.set_quiesced(leader, follower)
    for group_id in (2, 3):
        harness.liveness.on_replica_removed(harness.by_group.pop(group_id))
    assert harness.groups_by_node == {11: [1], 12: [1]}
    assert len(harness.liveness.support.quiesced) == 0
    assert harness.liveness.support.quiesced.led_groups(13) == ()
    assert harness.liveness.support.quiesced.follower_checksum(14) == 0
    harness.advance(0.1)
    assert harness.requested_nodes == {12}


def test_removing_unindexed_replica_changes_nothing():
    harness, other = LivenessHarness(), LivenessHarness()
    harness.add(1, (11, 12))
    replica = other.add(9, (11, 12))
    replica.indexed_configuration = None
    harness.liveness.on_replica_removed(replica)
    assert harness.groups_by_node == {11: [1], 12: [1]}


def test_split_replaces_index_entry_of_uninitialized_replica():
    node = Node()
    node.step(Frame(CONN_ID, FrameKind.RAFT, (encode_row(7, 1, 2, Append(4, EntryId(1, 1), (), 1)),)))
    replicas, groups_by_nodes = node.store.replicas, node.store.liveness._groups_by_nodes
    assert 7 in groups_by_nodes[()], "an uninitialized replica has no members"
    replicas.apply_split(replicas.by_group[GROUP], StartGroup(7, 0, encode_configuration(TWO_VOTERS), b"echo"))
    node.step()
    assert [nodes for nodes, group_ids in groups_by_nodes.items() if 7 in group_ids] == [(1, 2)]


# -- quiescence ------------------------------------------------------------------------------------------------------


def test_quiesced_leader_is_indexed_under_each_follower_node():
    harness = LivenessHarness()
    replica = harness.add_leader(1, 12, 13)
    quiesced = harness.liveness.support.quiesced
    harness.set_quiesced(replica)
    assert len(quiesced) == 1
    assert [quiesced.led_groups(node) for node in (11, 12, 13)] == [(), ((1, 2),), ((1, 2),)]
    harness.advance(0.1)
    assert {message.quiesced_checksum for _, message in harness.sent} == {hash_group(1, 2)}, (
        "each support request carries the checksum"
    )
    harness.set_quiesced(replica, quiesced=False)
    assert not len(quiesced)
    assert [quiesced.led_groups(node) for node in (12, 13)] == [(), ()]


def test_quiesced_follower_is_indexed_only_under_leader_node():
    harness = LivenessHarness()
    replica = harness.add_follower(1, 13, 12)
    quiesced = harness.liveness.support.quiesced
    harness.set_quiesced(replica)
    assert [quiesced.follower_checksum(node) for node in (11, 12, 13)] == [0, 0, hash_group(1, 1)]
    assert quiesced.led_groups(13) == ()
    harness.set_quiesced(replica, quiesced=False)
    assert quiesced.follower_checksum(13) == 0


def test_quiesced_set_follows_membership_and_term_changes():
    harness = LivenessHarness()
    replica = harness.add_leader(1, 12)
    quiesced = harness.liveness.support.quiesced
    harness.set_quiesced(replica)
    replica.raft.configuration = Configuration(2, 9, members((11,)), (), members((13,)))
    replica.raft.term = 5
    harness.set_quiesced(replica)
    assert (quiesced.led_groups(12), quiesced.led_groups(13)) == ((), ((1, 5),))


# -- events ----------------------------------------------------------------------------------------------------------


def test_store_updates_quiesced_set_on_quiesce_and_unquiesce():
    node = Node()
    store, replica = node.store, node.store.replicas.by_group[GROUP]
    quiesced_groups = store.liveness.support.quiesced.groups
    replica.raft.fortified_leader = FortifiedLeader(1, 1, 1)
    for is_quiesced in (False, True, False, True):
        replica.raft.quiesced = is_quiesced
        store.schedule(replica)
        node.step()
        assert (GROUP in quiesced_groups) is is_quiesced, "nodes compare their quiesced sets (rule Z3)"


def test_grant_reaches_only_groups_sharing_the_node():
    harness = LivenessHarness()
    quiesced_leader = harness.add_leader(1, 12)
    harness.add_follower(2, 13, 12)
    harness.add_leader(3, 13)
    harness.set_quiesced(quiesced_leader)
    harness.liveness.tick()
    harness.clear_records()
    harness.receive(12, SupportGrant(INCARNATION, harness.now, SUPPORT_EPOCH))
    until = harness.liveness.table.supported_by[12][1]
    assert until > harness.now
    assert harness.inputs == {1: [SupportGranted(12, SUPPORT_EPOCH)], 2: [SupportGranted(12, SUPPORT_EPOCH)]}
    assert harness.scheduled == [1, 2]


def test_withdrawal_reaches_only_groups_sharing_the_node():
    harness = LivenessHarness()
    quiesced_follower = harness.add_follower(1, 12)
    harness.add_follower(2, 13, 12)
    harness.add_follower(3, 13)
    harness.liveness.tick()
    harness.receive(12, harness.support_request())
    assert SupportGrant(1, 3.0, SUPPORT_EPOCH) in [message for _, message in harness.sent]
    harness.set_quiesced(quiesced_follower)
    harness.clear_records()
    harness.advance(0.6)
    assert (harness.inputs, harness.scheduled) == ({}, [])
    harness.advance(0.2)
    assert harness.inputs == {1: [SupportWithdrawn(12, 1)], 2: [SupportWithdrawn(12, 1)]}, (
        "one of the groups has its leader on that node"
    )
    assert harness.scheduled == [1, 2]


def test_z6_expired_grant_schedules_only_affected_quiesced_leaders():
    harness = LivenessHarness()
    quiesced, active, elsewhere = harness.add_leader(1, 12), harness.add_leader(2, 12), harness.add_leader(3, 13)
    follower = harness.add_follower(4, 12)
    harness.liveness.tick()
    harness.receive(12, SupportGrant(INCARNATION, harness.now, SUPPORT_EPOCH))
    harness.set_quiesced(quiesced, elsewhere, follower)
    harness.clear_records()
    harness.advance(0.6)
    assert not harness.scheduled
    harness.advance(0.2)
    assert harness.scheduled == [1]
    assert harness.inputs == {}, "the leader needs only a tick"
    assert not active.raft.quiesced


def test_z3_only_follower_missing_from_leader_list_unquiesces():
    harness = LivenessHarness()
    replicas = [harness.add_follower(group_id, 12) for group_id in (1, 2, 3)] + [harness.add_follower(4, 13)]
    harness.set_quiesced(replicas[0], replicas[1], replicas[3])
    harness.liveness.tick()
    harness.clear_records()
    harness.receive(12, harness.support_request(quiesced_checksum=hash_group(1, 1)))
    (query_id,) = [each.query_id for _, each in harness.sent if type(each) is GetQuiesced]
    harness.receive(12, QuiescedResponse(query_id, ((1, 1),)))
    assert harness.inputs == {2: [Unquiesce()]}
    assert harness.scheduled == [2]
    assert not replicas[1].raft.quiesced


def test_get_quiesced_lists_groups_shared_with_the_sender():
    harness = LivenessHarness()
    harness.set_quiesced(harness.add_leader(1, 12), harness.add_leader(2, 13), harness.add_leader(3, 12, 13))
    harness.receive(12, GetQuiesced(8))
    assert (12, QuiescedResponse(8, ((1, 2), (3, 2)))) in harness.sent


def test_event_for_dropped_replica_schedules_nothing():
    harness = LivenessHarness()
    harness.set_quiesced(harness.add_follower(1, 12), harness.add_leader(2, 12))
    harness.liveness.tick()
    harness.receive(12, harness.support_request(), SupportGrant(INCARNATION, harness.now, SUPPORT_EPOCH))
    harness.by_group.clear()
    harness.scheduled.clear()
    harness.advance(1.0)
    query_id = [each.query_id for _, each in harness.sent if type(each) is GetQuiesced][-1]
    harness.receive(12, QuiescedResponse(query_id, ()))
    assert not harness.scheduled


def test_grant_is_sent_in_same_step_without_due_tick():
    harness = LivenessHarness()
    harness.add(1, (11, 12))
    harness.liveness.tick()
    harness.clear_records()
    assert harness.liveness.wake_at > harness.now
    harness.receive(12, harness.support_request())
    assert harness.sent == [(12, SupportGrant(1, 3.0, SUPPORT_EPOCH))], "no support request is sent before it is due"


def test_p6_restarted_node_grants_no_support_during_grace_period():
    harness = LivenessHarness(incarnation=2)
    harness.add(1, (11, 12))
    harness.receive(12, harness.support_request())
    assert not harness.liveness.table.supporting
    harness.advance(0.8)
    harness.receive(12, harness.support_request())
    assert harness.liveness.table.supporting == {12: 2 << 32 | 1}
