"""The wire format of Raft messages (node/raft/messages.py): one row of a RAFT frame per message.

All rows have the same type, so that msgspec decodes a whole frame in one call: a tag (1 to 15), the group id, the
source and target replica ids, four integers, and a tuple of entries. A field that does not fit into the integers is
carried in a dummy entry.
"""

from collections.abc import Iterable, Sequence
from typing import Annotated, Any, Final

from argosy.node.base.codec import UInt, max_length
from argosy.node.base.errors import Malformed
from argosy.node.raft.config import ENTRIES_PER_APPEND_MAX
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

APPEND: Final = 3  # The tags of the rows that steady groups handle without a message.
APPEND_REPLY: Final = 4
_ENTRY_KINDS: Final = frozenset(map(int, EntryKind))
_new_tuple: Final[Any] = tuple.__new__  # This builds an EntryId in a third of the time of its constructor.

Entries = Annotated[tuple[Entry, ...], max_length(ENTRIES_PER_APPEND_MAX)]
RaftRow = tuple[UInt, UInt, UInt, UInt, UInt, UInt, UInt, UInt, Entries]
RoutedMessage = tuple[int, int, int, RaftMessage]  # The group id, the source and target replica ids, and the message.


def encode_raft_messages(messages: Iterable[RoutedMessage]) -> list[RaftRow]:
    """Encode the messages for one node as the rows of a frame."""
    rows: list[RaftRow] = []
    for group_id, source, target, message in messages:
        if type(message) is Append:
            prev = message.prev
            entries = tuple(message.entries)
            rows.append((3, group_id, source, target, message.term, prev.index, prev.term, message.commit, entries))
        elif type(message) is AppendReply:
            rows.append((4, group_id, source, target, message.term, message.matched, message.support_epoch, 0, ()))
        elif type(message) is Heartbeat:
            rows.append(
                (6, group_id, source, target, message.term, message.commit, message.round, message.activity, ())
            )
        elif type(message) is HeartbeatReply:
            epoch, steady_commit = message.support_epoch, message.steady_commit
            rows.append((7, group_id, source, target, message.term, message.round, epoch, steady_commit, ()))
        else:
            tag, numbers, entries = _encode_uncommon(message)
            field1, field2, field3, field4 = (*numbers, 0, 0, 0, 0)[:4]
            rows.append((tag, group_id, source, target, field1, field2, field3, field4, entries))
    return rows


def encode_raft_row(group_id: int, source: int, target: int, message: RaftMessage) -> RaftRow:
    """Encode a single message."""
    return encode_raft_messages([(group_id, source, target, message)])[0]


def _encode_uncommon(message: RaftMessage) -> tuple[int, tuple[int, ...], tuple[Entry, ...]]:
    match message:
        case VoteRequest(term, last, pre_vote, forced):
            return 1, (term, *last, pre_vote + 2 * forced), ()
        case VoteReply(term, granted, pre_vote):
            return 2, (term, int(granted), int(pre_vote)), ()
        case AppendReject(term, rejected_index, hint, epoch):
            return 5, (term, rejected_index, *hint), (Entry(epoch, 0, b""),)
        case SnapshotOffer(term, base, configuration):
            return 8, (term, *base), (Entry(0, 0, encode_configuration(configuration)),)
        case Quiesce(term, commit):
            return 10, (term, commit), ()
    return {TimeoutNow: 9, SteppedDown: 11, ProbeLeader: 12}[type(message)], (message.term,), ()


def decode_raft_messages(rows: Iterable[RaftRow]) -> list[RoutedMessage]:
    """Decode the rows of a frame. Raises `Malformed`."""
    messages: list[RoutedMessage] = []
    message: RaftMessage
    for tag, group_id, source, target, field1, field2, field3, field4, entries in rows:
        if tag == 3:
            _check_kinds(entries)
            message = Append(field1, _new_tuple(EntryId, (field2, field3)), entries, field4)
        elif tag == 4:
            message = AppendReply(field1, field2, field3)
        elif tag == 6 and not entries:
            message = Heartbeat(field1, field2, field3, field4)
        elif tag == 7 and not entries:
            message = HeartbeatReply(field1, field2, field3, field4)
        else:
            message = _decode_uncommon(tag, field1, field2, field3, field4, entries)
        messages.append((group_id, source, target, message))
    return messages


def _check_kinds(entries: tuple[Entry, ...]) -> None:
    for entry in entries:
        if entry.kind not in _ENTRY_KINDS:
            raise Malformed("Append contains an entry of an unknown kind")


def decode_raft_frame(rows: Sequence[RaftRow]) -> tuple[list[RaftRow], list[RaftRow], list[RoutedMessage]]:
    """Return the rows of a frame's AppendReplies and of its Appends, and its other messages. Raises `Malformed`."""
    acknowledgements: list[RaftRow] = []
    appends: list[RaftRow] = []
    others: list[RaftRow] = []
    for row in rows:
        tag = row[0]
        if tag == APPEND:
            _check_kinds(row[8])
            appends.append(row)
        elif tag == APPEND_REPLY:
            acknowledgements.append(row)
        else:
            others.append(row)
    return acknowledgements, appends, decode_raft_messages(others) if others else []


def decode_raft_row(row: RaftRow) -> RoutedMessage:
    """Decode a single row. Raises `Malformed`."""
    return decode_raft_messages([row])[0]


def _decode_uncommon(
    tag: int, field1: int, field2: int, field3: int, field4: int, entries: tuple[Entry, ...]
) -> RaftMessage:
    match tag, len(entries):
        case 1, 0 if field4 < 4:  # The field holds two flags.
            return VoteRequest(field1, EntryId(field2, field3), bool(field4 & 1), bool(field4 & 2))
        case 2, 0 if field2 < 2 and field3 < 2:
            return VoteReply(field1, bool(field2), bool(field3))
        case 5, 1:
            return AppendReject(field1, field2, EntryId(field3, field4), entries[0].term)
        case 8, 1:
            try:
                return SnapshotOffer(field1, EntryId(field2, field3), decode_configuration(entries[0].body))
            except ValueError as error:
                raise Malformed("snapshot offer contains an invalid configuration") from error
        case 9, 0:
            return TimeoutNow(field1)
        case 10, 0:
            return Quiesce(field1, field2)
        case 11, 0:
            return SteppedDown(field1)
        case 12, 0:
            return ProbeLeader(field1)
    raise Malformed(f"invalid Raft message with tag {tag}")
