"""Tests of the wire format of Raft messages: valid messages round-trip, and malformed rows are rejected."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from argosy.node.base.errors import Malformed
from argosy.node.protocol.events import FrameKind
from argosy.node.raft.config import ENTRIES_PER_APPEND_MAX
from argosy.node.raft.messages import (
    Append,
    AppendReject,
    AppendReply,
    Configuration,
    Entry,
    EntryId,
    Heartbeat,
    HeartbeatReply,
    Member,
    ProbeLeader,
    Quiesce,
    SnapshotOffer,
    SteppedDown,
    TimeoutNow,
    VoteReply,
    VoteRequest,
)
from argosy.node.raft.rows import decode_row, encode_row
from argosy.node.raftstore.inbox import check_raft_rows
from argosy.node.transport.frame import decode_payload, encode_payload

CONFIGURATION = Configuration(3, 5, (Member(1, 1), Member(2, 2)), (Member(1, 1),), (Member(4, 9),))
MESSAGES = [
    VoteRequest(7, EntryId(9, 6), True, False),
    VoteReply(7, False, True),
    Append(7, EntryId(9, 6), (), 8),
    Append(7, EntryId(9, 6), (Entry(7, 0, b"a"), Entry(7, 0, b"")), 8),
    Append(7, EntryId(9, 6), (Entry(6, 0, b"a"), Entry(7, 1, b""), Entry(7, 2, b"c")), 8),
    Append(7, EntryId(9, 6), (Entry(7, 1, b""),), 8),
    AppendReply(7, 9, 1 << 40),
    AppendReject(7, 9, EntryId(3, 2), 4),
    Heartbeat(7, 9, 1),
    HeartbeatReply(7, 1, 2),
    SnapshotOffer(7, EntryId(100, 6), CONFIGURATION),
    TimeoutNow(7),
    Quiesce(7, 9),
    SteppedDown(7),
    ProbeLeader(7),
]


ROUTE = (5, 2, 3)  # The group and the two replicas.


def round_trip(*rows: Any) -> list[Any]:
    """Encode rows as a frame, and return the messages that the receiver decodes."""
    received = check_raft_rows(decode_payload(FrameKind.RAFT, encode_payload(FrameKind.RAFT, rows)))
    return [(*row[1:4], decode_row(row)) for row in received]


@pytest.mark.parametrize("sent", MESSAGES, ids=str)
def test_raft_message_round_trip(sent: Any) -> None:
    ((*route, received),) = round_trip(encode_row(*ROUTE, sent))
    assert (tuple(route), received) == (ROUTE, sent)
    assert type(received) is type(sent)


def test_named_tuples_keep_their_types() -> None:
    (append, offer) = (
        each[3] for each in round_trip(*(encode_row(*ROUTE, MESSAGES[position]) for position in (4, 10)))
    )
    assert [type(each) for each in append.entries] == [Entry] * 3
    assert type(append.prev) is EntryId
    assert type(offer.configuration.learners[0]) is Member


def test_first_number_identifies_message_class() -> None:
    assert {encode_row(*ROUTE, sent)[0]: type(sent).__name__ for sent in MESSAGES} == {
        1: "VoteRequest", 2: "VoteReply", 3: "Append", 4: "AppendReply", 5: "AppendReject", 6: "Heartbeat",
        7: "HeartbeatReply", 8: "SnapshotOffer", 9: "TimeoutNow", 10: "Quiesce", 11: "SteppedDown", 12: "ProbeLeader",
    }  # fmt: skip


NUMBERS = (5, 2, 3, 7, 9, 6, 8)


@pytest.mark.parametrize(
    "row",
    [
        (),
        7,
        b"row",
        (3, *NUMBERS),
        (3, *NUMBERS[1:], ()),
        (3, *NUMBERS, ((7, 3, b""),)),
        (3, *NUMBERS, ((7, -1, b""),)),
        (3, *NUMBERS, ((7, 0, "a"),)),
        (3, *NUMBERS, ((b"7", 0, b"a"),)),
        (3, *NUMBERS, ((7, b"a"),)),
        (3, *NUMBERS, 7),
        (3, *NUMBERS, ((7, 0, b""),) * (ENTRIES_PER_APPEND_MAX + 1)),
        (3, -5, *NUMBERS[1:], ()),
        (3, 1 << 63, *NUMBERS[1:], ()),
        (4, 5, 2, 3, "7", 9, 1, 0, ()),
        (0, *NUMBERS, ()),
        (99, *NUMBERS, ()),
        (8, *NUMBERS, ()),
        (8, *NUMBERS, ((0, 0, b"x"),)),
        (12, *NUMBERS, ((0, 0, b""),)),
        (5, *NUMBERS, ()),
        (1, *NUMBERS, ()),
        (2, *ROUTE, 7, 2, 0, 0, ()),
        (2, *ROUTE, 7, 0, 2, 0, ()),
    ],
)
def test_malformed_row_is_rejected(row: Any) -> None:
    with pytest.raises(Malformed):
        round_trip(row)


ENTRIES = st.lists(
    st.builds(Entry, st.integers(0, 3), st.sampled_from([0, 0, 0, 1, 2]), st.binary(max_size=5)), max_size=6
)


@given(ENTRIES)
def test_arbitrary_entries_round_trip(entries: list[Entry]) -> None:
    entries.sort(key=lambda each: each.term)
    sent = Append(3, EntryId(1, 0), tuple(entries), 0)
    assert round_trip(encode_row(*ROUTE, sent)) == [(*ROUTE, sent)]
