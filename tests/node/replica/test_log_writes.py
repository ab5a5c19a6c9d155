"""The limit on log records in flight, beyond which commands wait for the log store."""

from argosy.node.base.codec import encode
from argosy.node.protocol.events import Frame, FrameKind, LogSynced
from argosy.node.protocol.messages import GroupNotFound
from argosy.node.raft.messages import Entry, EntryId, EntryKind
from argosy.node.replica.log_writes import RECORDS_IN_FLIGHT_MAX
from argosy.txn.requests.put import Put
from tests.node.raftstore.store_support import GROUP, Node, sent_replies


def test_commands_wait_when_too_many_records_are_in_flight():
    node = Node()
    command = Frame(7, FrameKind.REQUESTS, ((1, 9, 0, encode(Put(bytes(16), 0, b"k", None))),))
    log, replies = node.store.replicas.by_group[GROUP].raft.log, []
    for _ in range(RECORDS_IN_FLIGHT_MAX):  # The first record in flight is the one written at startup.
        replies.append(sent_replies(node.step(command)))
        node.append(EntryId(log.last_index, log.last_term), Entry(1, EntryKind.COMMAND, b"x"))
    assert replies == [[GroupNotFound(9)]] * (RECORDS_IN_FLIGHT_MAX - 1) + [[]]
    assert sent_replies(node.step(LogSynced(node.first.record.sequence))) == [GroupNotFound(9)]
