"""A replica begins again from its disk: it says nothing in a term that its journal does not hold."""

from node.ports import Recovered, Synced
from node.raft.messages import AppendReply
from node.replicas import FIRST
from tests.node.test_host import GROUP, Node, said


def test_a_right_side_that_never_had_a_leader_writes_down_the_term_that_it_takes_from_its_base():
    node = Node(g5=Recovered((0, 0, FIRST.index), FIRST))
    assert not said(node.append(FIRST)), "the term is not durable yet"
    (persisted,) = node.first.record.groups
    assert (persisted.group, persisted.hard, persisted.base) == (GROUP, (FIRST.term, 0, FIRST.index), None)
    assert [type(each) for each in said(node.step(Synced(node.first.record.sequence)))] == [AppendReply]
