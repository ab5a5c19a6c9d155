"""Rows, the form in which the core takes and gives messages. They are also the wire format of a RAFT frame.

All rows have the same type, so that msgspec decodes a whole frame in one call: a tag (1 to 15), the group id, the
source and target replica ids, the term, three integers, and a tuple of entries. A field that does not fit into the
integers is carried in a dummy entry.

The core builds and reads appends and acknowledgements as rows, because every write needs them. It handles the rarer
kinds as the classes of node/raft/messages.py.
"""

from collections.abc import Iterable
from typing import Final

from argosy.node.raft.membership import decode_configuration, encode_configuration
from argosy.node.raft.messages import (
    Append,
    AppendReject,
    AppendReply,
    Entry,
    EntryId,
    EntryKind,
    Heartbeat,
    HeartbeatReply,
    ProbeLeader,
    Quiesce,
    RaftMessage,
    SnapshotOffer,
    SteppedDown,
    TimeoutNow,
    VoteReply,
    VoteRequest,
)

APPEND: Final = 3
APPEND_REPLY: Final = 4
HEARTBEAT: Final = 6
HEARTBEAT_REPLY: Final = 7
SNAPSHOT_OFFER: Final = 8
QUIESCE: Final = 10
PROBE_LEADER: Final = 12
REPLICATION_TAGS: Final = frozenset((APPEND, APPEND_REPLY, HEARTBEAT, HEARTBEAT_REPLY))
_ENTRY_KINDS: Final = frozenset(map(int, EntryKind))

RaftRow = tuple[int, int, int, int, int, int, int, int, tuple[Entry, ...]]


def encode_row(group_id: int, source: int, target: int, message: RaftMessage) -> RaftRow:
    """Return the row of a message from the replica `source` to the replica `target`."""
    tag, first, second, third, entries = _encode_fields(message)
    return tag, group_id, source, target, message.term, first, second, third, entries


def _encode_fields(message: RaftMessage) -> tuple[int, int, int, int, tuple[Entry, ...]]:
    match message:
        case Heartbeat():
            return HEARTBEAT, message.commit, message.round, message.activity, ()
        case HeartbeatReply():
            return HEARTBEAT_REPLY, message.round, message.support_epoch, message.steady_commit, ()
        case VoteRequest(_, last, pre_vote, forced):
            return 1, last.index, last.term, pre_vote + 2 * forced, ()
        case VoteReply(_, granted, pre_vote):
            return 2, int(granted), int(pre_vote), 0, ()
        case Append(_, prev, entries, commit):
            return APPEND, prev.index, prev.term, commit, tuple(entries)
        case AppendReply(_, matched, epoch):
            return APPEND_REPLY, matched, epoch, 0, ()
        case AppendReject(_, rejected_index, hint, epoch):
            return 5, rejected_index, hint.index, hint.term, (Entry(epoch, 0, b""),)
        case SnapshotOffer(_, base, configuration):
            return SNAPSHOT_OFFER, base.index, base.term, 0, (Entry(0, 0, encode_configuration(configuration)),)
        case Quiesce(_, commit):
            return QUIESCE, commit, 0, 0, ()
    return {TimeoutNow: 9, SteppedDown: 11, ProbeLeader: PROBE_LEADER}[type(message)], 0, 0, 0, ()


def decode_row(row: RaftRow) -> RaftMessage:
    """Return the message of a row. Raises `ValueError`."""
    tag, _, _, _, term, first, second, third, entries = row
    if tag == HEARTBEAT and not entries:
        return Heartbeat(term, first, second, third)
    if tag == HEARTBEAT_REPLY and not entries:
        return HeartbeatReply(term, first, second, third)
    match tag, len(entries):
        case 1, 0 if third < 4:  # The field holds two flags.
            return VoteRequest(term, EntryId(first, second), bool(third & 1), bool(third & 2))
        case 2, 0 if first < 2 and second < 2:
            return VoteReply(term, bool(first), bool(second))
        case 3, _:
            return Append(term, EntryId(first, second), entries, third)
        case 4, _:
            return AppendReply(term, first, second)
        case 5, 1:
            return AppendReject(term, first, EntryId(second, third), entries[0].term)
        case 8, 1:
            return SnapshotOffer(term, EntryId(first, second), decode_configuration(entries[0].body))
        case 10, 0:
            return Quiesce(term, first)
        case 9 | 11 | 12, 0:
            return TimeoutNow(term) if tag == 9 else SteppedDown(term) if tag == 11 else ProbeLeader(term)
    raise ValueError(f"invalid Raft message with tag {tag}")


def check_rows(rows: Iterable[RaftRow]) -> None:
    """Raise `ValueError` if a row from another node is not a valid message."""
    for row in rows:
        if row[0] == APPEND:
            for entry in row[8]:
                if entry.kind not in _ENTRY_KINDS:
                    raise ValueError("Append contains an entry of an unknown kind")
        elif row[8] or row[0] not in REPLICATION_TAGS:  # These take any numbers.
            decode_row(row)
