"""Records of a node: how many the journal may have to write before commands wait for it."""

from argosy.node.base.codec import encode
from argosy.node.protocol.events import Frame, FrameKind, LogSynced
from argosy.node.protocol.messages import GroupNotFound
from argosy.node.raft.messages import Entry, EntryId, EntryKind
from argosy.node.replica.log_writes import RECORDS_IN_FLIGHT_MAX
from argosy.txn.requests.put import Put
from tests.node.raftstore.test_store import GROUP, Node, answers


def test_commands_go_on_while_the_journal_has_a_few_records_to_write_and_then_gather():
    node = Node()
    command = Frame(7, FrameKind.REQUESTS, ((1, 9, 0, encode(Put(bytes(16), 0, b"k", None))),))
    log, heard = node.host.replicas.by_group[GROUP].raft.log, []
    for _ in range(RECORDS_IN_FLIGHT_MAX):  # that of its start is the first
        heard.append(answers(node.step(command)))
        node.append(EntryId(log.last_index, log.last_term), Entry(1, EntryKind.COMMAND, b"x"))
    assert heard == [[GroupNotFound(9)]] * (RECORDS_IN_FLIGHT_MAX - 1) + [[]]
    assert answers(node.step(LogSynced(node.first.record.sequence))) == [GroupNotFound(9)]
