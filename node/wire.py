"""Raft's messages on the wire: the rows of a RAFT frame, one for each.

Owns their form, which is the same for all, so that msgspec reads a whole frame at once: the class, the group and both
replicas; four numbers; entries, which also carry what has no place in these. Does not own the messages
(node/raft/messages.py), which know nothing of bytes. Read next: node/frame.py.
"""

from typing import Annotated, Any, Final

from node.codec import Natural, at_most
from node.config import ENTRIES_PER_APPEND_MAX
from node.errors import Malformed
from node.raft.membership import decode_configuration, encode_configuration
from node.raft.messages import (
    Append,
    AppendReject,
    AppendReply,
    AskLeader,
    Entry,
    GoToSleep,
    Heartbeat,
    HeartbeatReply,
    Kind,
    Message,
    Position,
    SnapshotOffer,
    Stopped,
    TimeoutNow,
    VoteReply,
    VoteRequest,
)

_KINDS: Final = frozenset(map(int, Kind))
_new: Final[Any] = tuple.__new__  # three times as fast as Position(…)

Entries = Annotated[tuple[Entry, ...], at_most(ENTRIES_PER_APPEND_MAX)]
Row = tuple[Natural, Natural, Natural, Natural, Natural, Natural, Natural, Natural, Entries]


def pack_row(group: int, source: int, target: int, sent: Message) -> Row:
    """A message from one replica of a group to another, as a row of a frame."""
    if type(sent) is Append:
        base = sent.base
        return 3, group, source, target, sent.term, base.index, base.term, sent.commit, tuple(sent.entries)
    if type(sent) is AppendReply:
        return 4, group, source, target, sent.term, sent.matched, sent.stretch, 0, ()
    if type(sent) is Heartbeat:
        return 6, group, source, target, sent.term, sent.commit, sent.round, 0, ()
    if type(sent) is HeartbeatReply:
        return 7, group, source, target, sent.term, sent.round, sent.stretch, 0, ()
    tag, numbers, entries = _rare(sent)
    one, two, three, four = (*numbers, 0, 0, 0, 0)[:4]
    return tag, group, source, target, one, two, three, four, entries


def _rare(sent: Message) -> tuple[int, tuple[int, ...], tuple[Entry, ...]]:
    match sent:
        case VoteRequest(term, last, pre, forced):
            return 1, (term, *last, pre + 2 * forced), ()
        case VoteReply(term, granted, pre):
            return 2, (term, int(granted), int(pre)), ()
        case AppendReject(term, refused, hint, stretch):
            return 5, (term, refused, *hint), (Entry(stretch, 0, b""),)
        case SnapshotOffer(term, base, configuration):
            return 8, (term, *base), (Entry(0, 0, encode_configuration(configuration)),)
        case GoToSleep(term, commit):
            return 10, (term, commit), ()
    return {TimeoutNow: 9, Stopped: 11, AskLeader: 12}[type(sent)], (sent.term,), ()


def unpack_row(row: Row) -> tuple[int, int, int, Any]:
    """(group, source, target, message). Raises `Malformed` for what `pack_row` cannot have made."""
    tag, group, source, target, one, two, three, four, entries = row
    if tag == 3:
        for entry in entries:
            if entry.kind not in _KINDS:
                raise Malformed("an Append with entries of unknown kinds")
        return group, source, target, Append(one, _new(Position, (two, three)), entries, four)
    if tag == 4:
        return group, source, target, AppendReply(one, two, three)
    if tag == 6 and not entries:
        return group, source, target, Heartbeat(one, two, three)
    if tag == 7 and not entries:
        return group, source, target, HeartbeatReply(one, two, three)
    return group, source, target, _read_rare(tag, one, two, three, four, entries)


def _read_rare(tag: int, one: int, two: int, three: int, four: int, entries: tuple[Entry, ...]) -> Message:
    match tag, len(entries):
        case 1, 0 if four < 4:  # two flags
            return VoteRequest(one, Position(two, three), bool(four & 1), bool(four & 2))
        case 2, 0 if two < 2 and three < 2:
            return VoteReply(one, bool(two), bool(three))
        case 5, 1:
            return AppendReject(one, two, Position(three, four), entries[0].term)
        case 8, 1:
            try:
                return SnapshotOffer(one, Position(two, three), decode_configuration(entries[0].body))
            except ValueError as trouble:
                raise Malformed("a snapshot's configuration is none") from trouble
        case 9, 0:
            return TimeoutNow(one)
        case 10, 0:
            return GoToSleep(one, two)
        case 11, 0:
            return Stopped(one)
        case 12, 0:
            return AskLeader(one)
    raise Malformed("a row is nothing that one replica says to another")
