"""A replica begins again from its disk: it says nothing in a term that its journal does not hold."""

from argosy.node.protocol.events import LogSynced, RecoveredLog
from argosy.node.raft.messages import AppendReply
from argosy.node.replica.lifecycle import INITIAL_ENTRY_ID
from tests.node.raftstore.test_store import GROUP, Node, said


def test_a_right_side_that_never_had_a_leader_writes_down_the_term_that_it_takes_from_its_base():
    node = Node(g5=RecoveredLog((0, 0, INITIAL_ENTRY_ID.index), INITIAL_ENTRY_ID))
    assert not said(node.append(INITIAL_ENTRY_ID)), "the term is not durable yet"
    (persisted,) = node.first.record.groups
    assert (persisted.group_id, persisted.hard_state, persisted.base) == (
        GROUP,
        (INITIAL_ENTRY_ID.term, 0, INITIAL_ENTRY_ID.index),
        None,
    )
    assert [type(each) for each in said(node.step(LogSynced(node.first.record.sequence)))] == [AppendReply]
