"""The wire format of Raft messages (node/raft/messages.py): one row of a RAFT frame per message.

All rows have the same type, so that msgspec decodes a whole frame in one call: a tag (1 to 15), the group id, the
source and target replica ids, four integers, and a tuple of entries. A field that does not fit into the integers is
carried in a dummy entry.
"""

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

_ENTRY_KINDS: Final = frozenset(map(int, EntryKind))
_new_tuple: Final[Any] = tuple.__new__  # This builds an EntryId in a third of the time of its constructor.

Entries = Annotated[tuple[Entry, ...], max_length(ENTRIES_PER_APPEND_MAX)]
RaftRow = tuple[UInt, UInt, UInt, UInt, UInt, UInt, UInt, UInt, Entries]


def encode_raft_row(group_id: int, source: int, target: int, message: RaftMessage) -> RaftRow:
    """Encode a message from one replica of a group to another as a row."""
    if type(message) is Append:
        prev = message.prev
        return 3, group_id, source, target, message.term, prev.index, prev.term, message.commit, tuple(message.entries)
    if type(message) is AppendReply:
        return 4, group_id, source, target, message.term, message.matched, message.support_epoch, 0, ()
    if type(message) is Heartbeat:
        return 6, group_id, source, target, message.term, message.commit, message.round, 0, ()
    if type(message) is HeartbeatReply:
        return 7, group_id, source, target, message.term, message.round, message.support_epoch, 0, ()
    tag, numbers, entries = _encode_uncommon(message)
    field1, field2, field3, field4 = (*numbers, 0, 0, 0, 0)[:4]
    return tag, group_id, source, target, field1, field2, field3, field4, entries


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


def decode_raft_row(row: RaftRow) -> tuple[int, int, int, Any]:
    """Decode a row into (group id, source, target, message). Raises `Malformed`."""
    tag, group_id, source, target, field1, field2, field3, field4, entries = row
    if tag == 3:
        for entry in entries:
            if entry.kind not in _ENTRY_KINDS:
                raise Malformed("Append contains an entry of an unknown kind")
        return group_id, source, target, Append(field1, _new_tuple(EntryId, (field2, field3)), entries, field4)
    if tag == 4:
        return group_id, source, target, AppendReply(field1, field2, field3)
    if tag == 6 and not entries:
        return group_id, source, target, Heartbeat(field1, field2, field3)
    if tag == 7 and not entries:
        return group_id, source, target, HeartbeatReply(field1, field2, field3)
    return group_id, source, target, _decode_uncommon(tag, field1, field2, field3, field4, entries)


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
