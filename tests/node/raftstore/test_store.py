"""One store in a group of two, with disks that the test controls: nothing is acknowledged or deleted too early."""

import pytest

from argosy.node.base.codec import encode
from argosy.node.base.config import NodeSettings
from argosy.node.protocol.events import (
    TOMBSTONE_INDEX,
    Connected,
    Disconnected,
    Frame,
    FrameKind,
    Hello,
    LogSynced,
    PeerRole,
    RecoveredLog,
    StateFlushed,
)
from argosy.node.protocol.messages import GroupNotFound, NotLeader
from argosy.node.protocol.replica_state import encode_replica_state, encode_tombstone
from argosy.node.protocol.state_machine import StartGroup
from argosy.node.raft.membership import encode_configuration
from argosy.node.raft.messages import (
    Append,
    AppendReply,
    Configuration,
    Entry,
    EntryId,
    EntryKind,
    Member,
    ProbeLeader,
    SteppedDown,
)
from argosy.node.raft.progress import ProgressState
from argosy.node.raft.rows import encode_row
from argosy.node.replica.lifecycle import INITIAL_ENTRY_ID
from tests.node.raftstore.store_support import (
    CONN_ID,
    GROUP,
    TWO_VOTERS,
    Node,
    become_leader,
    chunk_positions,
    export_snapshot,
    sent_raft_messages,
    sent_replies,
)


def test_stalled_disk_is_reported_until_it_responds():
    node = Node()
    node.step(LogSynced(node.first.record.sequence))
    node.store.step(9.0, ())
    assert node.store.write_stall_reason() == "", "no write is in flight"
    record = node.append(EntryId(1, 1), Entry(1, EntryKind.COMMAND, b"x")).record
    node.store.step(2.9, ())
    assert node.store.write_stall_reason() == ""
    node.store.step(4.0, ())
    assert node.store.write_stall_reason() == "node 2 takes no writes: its disk has not responded for 4 s"
    node.step(LogSynced(record.sequence))
    assert node.store.write_stall_reason() == ""


def test_append_is_acknowledged_only_after_sync():
    node = Node()
    effects = node.append(EntryId(1, 1), Entry(1, EntryKind.COMMAND, b"x"))
    assert effects.record is not None
    assert not sent_raft_messages(effects)
    duplicate = node.append(EntryId(1, 1), Entry(1, EntryKind.COMMAND, b"x"))
    assert not sent_raft_messages(duplicate), "a duplicate needs no record, but waits for the original's record"
    assert AppendReply(1, 2) in sent_raft_messages(node.step(LogSynced(effects.record.sequence)))


def test_leader_missing_from_configuration_is_answered_on_its_connection():
    node = Node()
    append = Append(1, EntryId(1, 1), (Entry(1, EntryKind.COMMAND, b"x"),), 1)
    effects = node.step(Frame(CONN_ID, FrameKind.RAFT, (encode_row(GROUP, 9, 2, append),)))
    sends = node.step(LogSynced(effects.record.sequence)).sends
    assert [(kind, rows[0][3]) for conn_id, kind, rows in sends if conn_id == CONN_ID] == [(FrameKind.RAFT, 9)]


def test_entry_is_applied_only_after_local_sync():
    node = Node()
    effects = node.append(EntryId(1, 1), Entry(1, EntryKind.COMMAND, b"x"), commit=2)
    raft = node.store.replicas.by_group[GROUP].raft
    assert (raft.commit, raft.applied) == (2, 1)
    node.step(LogSynced(effects.record.sequence))
    assert raft.applied == 2


def test_log_record_is_issued_before_deferred_apply():
    node = Node(settings=NodeSettings(deferred_apply_bytes=0))
    raft = node.store.replicas.by_group[GROUP].raft
    first = node.append(EntryId(1, 1), Entry(1, EntryKind.COMMAND, b"x"))
    node.step(LogSynced(first.record.sequence))
    second = node.append(EntryId(2, 1), Entry(1, EntryKind.COMMAND, b"y"), commit=2)
    assert second.record is not None
    assert (raft.commit, raft.applied) == (2, 1)
    assert node.store.wake_at <= 0.0, "the deferred apply is due immediately"
    node.step()
    assert raft.applied == 2
    assert node.store.wake_at > 0.0
    node.step(LogSynced(second.record.sequence))
    assert node.append(EntryId(3, 1), commit=3).record is None
    assert raft.applied == 3, "a step without a log record does not defer the apply"


def test_log_is_deleted_only_after_tombstone_is_durable():
    node = Node()
    node.store.replicas.remove(GROUP, 2)
    assert node.step().record is None
    assert node.step(StateFlushed(((GROUP, 1),))).record is None, "an earlier batch of the group is not the tombstone"
    assert node.step(StateFlushed(((GROUP, 0),))).record is None, "nor is the creation of an uninitialized replica"
    record = node.step(StateFlushed(((GROUP, TOMBSTONE_INDEX),))).record
    assert [(each.group_id, each.destroyed) for each in record.groups] == [(GROUP, True)]


def test_late_message_does_not_recreate_removed_replica():
    node = Node()
    node.store.replicas.remove(GROUP, 2)
    record = node.step(StateFlushed(((GROUP, TOMBSTONE_INDEX),))).record
    node.step(LogSynced(record.sequence))
    node.append(EntryId(1, 1))
    assert GROUP not in node.store.replicas.by_group
    node.step(frame_for_next_replica())
    assert node.store.replicas.by_group[GROUP].replica_id == 3, "the next replica id is a new member"


def frame_for_next_replica() -> Frame:
    """Return a message for the group's next replica on this node."""
    return Frame(CONN_ID, FrameKind.RAFT, (encode_row(GROUP, 1, 3, Append(1, EntryId(1, 1), (), 1)),))


def test_new_replica_waits_for_durable_deletion_of_old_log():
    node = Node()
    node.store.replicas.remove(GROUP, 2)
    record = node.step(StateFlushed(((GROUP, TOMBSTONE_INDEX),))).record
    node.step(frame_for_next_replica())
    assert GROUP not in node.store.replicas.by_group, (
        "a crash could leave the new replica's empty state beside the old log"
    )
    node.step(LogSynced(record.sequence - 1))
    node.step(frame_for_next_replica())
    assert GROUP not in node.store.replicas.by_group
    node.step(LogSynced(record.sequence))
    node.step(frame_for_next_replica())
    assert node.store.replicas.by_group[GROUP].replica_id == 3


def test_new_replica_waits_for_log_deletion_after_crash():
    log = RecoveredLog((1, 0, 1), (1, 1), [Entry(1, EntryKind.COMMAND, b"x")])
    node = Node(replica_state=(0, encode_tombstone(3)), g5=log)
    record = node.first.record
    assert [(each.group_id, each.destroyed) for each in record.groups] == [(GROUP, True)]
    node.step(frame_for_next_replica())
    assert GROUP not in node.store.replicas.by_group
    node.step(LogSynced(record.sequence))
    node.step(frame_for_next_replica())
    assert node.store.replicas.by_group[GROUP].replica_id == 3


def test_probe_of_removed_replica_gets_stepped_down():
    node = Node()
    probe = Frame(CONN_ID, FrameKind.RAFT, (encode_row(GROUP, 1, 2, ProbeLeader(7)),))
    assert not [each for each in sent_raft_messages(node.step(probe)) if type(each) is SteppedDown], (
        "an existing replica answers for itself"
    )
    node.store.replicas.remove(GROUP, 2)
    assert sent_raft_messages(node.step(probe)) == [SteppedDown(7)], "the tombstone need not be durable"
    later_probe = Frame(CONN_ID, FrameKind.RAFT, (encode_row(GROUP, 1, 3, ProbeLeader(7)),))
    assert sent_raft_messages(node.step(later_probe)) == [], "a later replica may be the leader"
    node.step(StateFlushed(((GROUP, TOMBSTONE_INDEX),)))
    assert sent_raft_messages(node.step(probe)) == [SteppedDown(7)]
    unknown_probe = Frame(CONN_ID, FrameKind.RAFT, (encode_row(GROUP, 1, 9, ProbeLeader(7)),))
    assert sent_raft_messages(node.step(unknown_probe)) == [], (
        "nothing is known about a replica that was never on this node"
    )


def test_replica_removed_mid_step_stops_support_requests():
    node = Node()
    frame_kinds = [kind for _, kind, _ in node.store.step(1.0, ()).sends]
    assert FrameKind.SUPPORT in frame_kinds, "a node that shares a group is asked for support"
    node.store.schedule(node.store.replicas.by_group[GROUP])
    node.store.replicas.remove(GROUP, 2)
    node.store.step(1.0, ())
    assert not node.store.step(2.0, ()).sends


def test_vote_survives_without_durable_replica_state():
    node = Node(g7=RecoveredLog((4, 1, 0)))
    node.step(Frame(CONN_ID, FrameKind.RAFT, (encode_row(7, 1, 2, Append(1, EntryId(1, 1), (), 1)),)))
    raft = node.store.replicas.by_group[7].raft
    assert (raft.term, raft.vote) == (4, 1)


@pytest.mark.parametrize(
    ("entries", "last"), [([], INITIAL_ENTRY_ID), ([Entry(4, EntryKind.COMMAND, b"x")], EntryId(2, 4))]
)
def test_replayed_split_restores_right_side_with_its_log(entries, last):
    left = RecoveredLog((1, 0, 2), INITIAL_ENTRY_ID, [Entry(1, EntryKind.COMMAND, b"split")])
    early = Frame(CONN_ID, FrameKind.RAFT, (encode_row(7, 1, 2, Append(4, EntryId(1, 1), (), 1)),))
    node = Node(frames=[early], g7=RecoveredLog((4, 1, 1), INITIAL_ENTRY_ID, entries), **{f"g{GROUP}": left})
    assert 7 not in node.store.replicas.by_group, "only the replayed split can recreate the replica"
    parent = node.store.replicas.by_group[GROUP]
    node.store.replicas.apply_split(parent, StartGroup(7, 0, encode_configuration(TWO_VOTERS), b"echo"))
    right = node.store.replicas.by_group[7]
    assert right.machine is not None
    assert (right.raft.term, right.raft.vote, right.raft.last_entry_id) == (4, 1, last)


def test_split_persists_parent_commit_index_with_right_side_log():
    node = Node()
    node.append(INITIAL_ENTRY_ID, Entry(1, EntryKind.COMMAND, b"split"), commit=2)
    parent = node.store.replicas.by_group[GROUP]
    node.store.replicas.apply_split(parent, StartGroup(7, 0, encode_configuration(TWO_VOTERS), b"echo"))
    persisted = {each.group_id: each for each in node.step().record.groups}
    assert (persisted[7].base, persisted[GROUP].hard_state) == (INITIAL_ENTRY_ID, (1, 0, 2))


def test_snapshot_with_a_different_span_is_not_sent():
    node = Node()
    replica = become_leader(node)
    assert chunk_positions(export_snapshot(node, replica, b"echo", [b"rows"])) == [0, -2]
    assert chunk_positions(export_snapshot(node, replica, b"before the split", [b"rows"])) == []


def test_sole_voter_leads_from_the_first_step():
    alone = Configuration(1, 2, (Member(2, 2),))
    node = Node(replica_state=(1, encode_replica_state(2, alone, b"echo", INITIAL_ENTRY_ID)))
    assert node.store.replicas.by_group[GROUP].raft.leader_state is not None


def test_schedule_runs_due_leader_tick_but_not_due_election():
    """Many replicas may be due before the leader, and its followers would probe it for the missing heartbeats."""
    leader, follower = Node(), Node()
    for replica, deadline_advances in ((become_leader(leader), True), (follower.store.replicas.by_group[GROUP], False)):
        replica.store.now = replica.raft.deadline = 1.0
        replica.store.schedule(replica)
        assert (replica.raft.deadline > 1.0) is deadline_advances


def test_large_snapshot_is_paced_by_follower_replies():
    node = Node()
    effects = export_snapshot(node, become_leader(node), b"echo", [b"rows"] * 5)
    for sent in ([0, 1], [2, 3]):
        assert chunk_positions(effects) == sent
        ((_, kind, ((request_id, *_),)),) = effects.sends[len(sent) :]
        assert kind == FrameKind.REQUESTS, "the reply confirms that all earlier chunks have arrived"
        effects = node.step(Frame(CONN_ID, FrameKind.REPLIES, ((request_id, encode(NotLeader(GROUP, 2))),)))
    assert chunk_positions(effects) == [4, -6]


def test_large_snapshot_stops_on_leadership_loss():
    node = Node()
    replica = become_leader(node)
    ((_, _, ((request_id, *_),)),) = export_snapshot(node, replica, b"echo", [b"rows"] * 5).sends[2:]
    node.step(
        Frame(
            CONN_ID,
            FrameKind.RAFT,
            (encode_row(GROUP, 1, 2, Append(replica.raft.term + 1, EntryId(1, 1), (), 1)),),
        )
    )
    effects = node.step(Frame(CONN_ID, FrameKind.REPLIES, ((request_id, encode(NotLeader(GROUP, 2))),)))
    assert chunk_positions(effects) == []


def test_large_snapshot_fails_on_disconnect():
    node = Node()
    replica = become_leader(node)
    export_snapshot(node, replica, b"echo", [b"rows"] * 5)
    replica.raft.leader_state.set_configuration(TWO_VOTERS, 1)
    progress = replica.raft.leader_state.progress_of(1)
    progress.state = ProgressState.SNAPSHOT
    node.step(Disconnected(CONN_ID, 1))
    assert progress.state is ProgressState.PROBE, "the leader probes the log again after the next heartbeat reply"


def test_non_leader_redirects_with_node_and_address():
    node = Node()
    node.append(EntryId(1, 1))
    non_request = encode(GroupNotFound(1))  # This is not a request, so the replica refuses it.
    rows = ((1, GROUP, 1, encode_read()), (2, 0, 0, encode_read()), (3, 9, 0, encode_read()))
    assert sent_replies(node.step(Frame(7, FrameKind.REQUESTS, rows))) == [
        NotLeader(GROUP, 1, "n1:1"), NotLeader(0, 1, "n1:1"), GroupNotFound(9),
    ]  # fmt: skip
    assert (
        "is not a request"
        in sent_replies(node.step(Frame(7, FrameKind.REQUESTS, ((4, GROUP, 1, non_request),))))[0].reason
    )


def test_malformed_frame_closes_connection_without_effect():
    node = Node()
    node.step()  # This requests support from the leader's node.
    effects = node.step(Frame(7, FrameKind.REQUESTS, ((1, GROUP, 1, encode_read()), (2, GROUP, 1, b"\xff"))))
    assert effects.disconnects == [7]
    assert not effects.sends
    assert node.step(Frame(7, FrameKind.RAFT, ())).disconnects == [7], "a client may not send Raft messages"


def test_invalid_request_is_refused_and_its_connection_stays_open():
    from argosy.txn.requests.read import ReadRequest

    node = Node()
    effects = node.step(Frame(7, FrameKind.REQUESTS, ((1, GROUP, 1, encode(ReadRequest((), 1))),)))
    assert not effects.disconnects
    assert sent_replies(effects)[0].reason.startswith("invalid ReadRequest message: a read needs 1 to")


def encode_read() -> bytes:
    from argosy.txn.requests.read import ReadRequest

    return encode(ReadRequest((b"\x10a",), 1 << 16))


def test_pd_addresses_are_learned_from_nodes_but_not_clients():
    """A client's list may be long out of date."""
    node, known = Node(), ((3, "n3:1"),)
    node.step(Connected(CONN_ID + 1, Hello(PeerRole.CLIENT, b"c" * 16, 0, 0, "", ((1, "n1:1"),))))
    node.step(Connected(CONN_ID + 2, Hello(PeerRole.NODE, b"c" * 16, 3, 1, "n3:1", known)))
    assert node.store.hooks.routes.learned[-1] == known
    assert ((1, "n1:1"),) not in node.store.hooks.routes.learned
