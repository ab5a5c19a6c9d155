"""Restart of a replica from disk: it sends nothing in a term that is not durable in its log."""

from argosy.node.protocol.events import LogSynced, RecoveredLog
from argosy.node.raft.messages import AppendReply
from argosy.node.replica.lifecycle import INITIAL_ENTRY_ID
from tests.node.raftstore.test_store import GROUP, Node, sent_raft_messages


def test_term_taken_from_log_base_is_persisted_before_replying():
    node = Node(g5=RecoveredLog((0, 0, INITIAL_ENTRY_ID.index), INITIAL_ENTRY_ID))
    assert not sent_raft_messages(node.append(INITIAL_ENTRY_ID)), "the term is not durable yet"
    (persisted,) = node.first.record.groups
    assert (persisted.group_id, persisted.hard_state, persisted.base) == (
        GROUP,
        (INITIAL_ENTRY_ID.term, 0, INITIAL_ENTRY_ID.index),
        None,
    )
    assert [type(each) for each in sent_raft_messages(node.step(LogSynced(node.first.record.sequence)))] == [
        AppendReply
    ]
