"""Raft messages that reveal lost log entries, or that arrive while the memtable is full."""

from collections.abc import Callable

import pytest

from argosy.node.base.config import FOLLOWER_LOAD_MAX
from argosy.node.protocol.events import Frame, FrameKind, LogSynced
from argosy.node.raft.messages import (
    Append,
    Compact,
    Entry,
    EntryId,
    EntryKind,
    Heartbeat,
    Quiesce,
    RaftMessage,
    SnapshotOffer,
)
from argosy.node.raft.rows import encode_row
from argosy.node.raftstore import inbox
from tests.node.raftstore.store_support import CONN_ID, GROUP, TWO_VOTERS, Node


@pytest.mark.parametrize(
    "make_message",
    [lambda commit: Heartbeat(1, commit, 0), lambda commit: Quiesce(1, commit)],
    ids=["heartbeat", "quiesce"],
)
def test_node_stops_if_it_lost_acknowledged_entries(make_message: Callable[[int], RaftMessage]) -> None:
    node = Node()
    # The log ends at index 2, so commit index 3 reveals a loss.
    node.append(EntryId(1, 1), Entry(1, EntryKind.COMMAND, b"x"))
    for commit in (2, 3):
        assert node.store.stop_reason is None
        stop = node.step(Frame(CONN_ID, FrameKind.RAFT, (encode_row(GROUP, 1, 2, make_message(commit)),))).stop_reason
    assert stop is not None and f"has lost log entries that it acknowledged in group {GROUP}" in stop


def test_full_memtable_accepts_appends_only_for_pd(monkeypatch: pytest.MonkeyPatch) -> None:
    """The placement driver's entries are small, and all other groups depend on them, for example for timestamps."""
    node = Node()
    monkeypatch.setattr(node.state, "load", lambda: FOLLOWER_LOAD_MAX)
    entry = Entry(1, EntryKind.COMMAND, b"x")
    assert node.append(EntryId(1, 1), entry).record is None
    monkeypatch.setattr(inbox, "PD_GROUP_ID", GROUP)
    assert node.append(EntryId(1, 1), entry).record is not None


def entries(*terms: int) -> tuple[Entry, ...]:
    return tuple(Entry(term, EntryKind.NOOP, b"") for term in terms)


@pytest.mark.parametrize("compacted", [False, True])
@pytest.mark.parametrize(
    ("message", "stops"),
    [
        (Append(2, EntryId(2, 1), entries(2), 1), True),
        (Append(2, EntryId(1, 1), entries(2, 2, 2, 2), 1), True),
        (Append(2, EntryId(2, 2), (), 1), True),
        (SnapshotOffer(2, EntryId(3, 2), TWO_VOTERS), True),
        (Append(2, EntryId(1, 1), entries(1, 1, 2), 1), False),
        (Append(2, EntryId(3, 1), entries(2), 1), False),
        (SnapshotOffer(2, EntryId(3, 1), TWO_VOTERS), False),
    ],
)
def test_node_stops_before_a_leader_replaces_committed_entries(
    message: RaftMessage, stops: bool, compacted: bool
) -> None:
    """The log has entries 2 to 4, of which 2 and 3 are committed."""
    node = Node()
    node.step(LogSynced(node.append(EntryId(1, 1), *entries(1, 1, 1), commit=3).record.sequence))
    raft = node.store.replicas.by_group[GROUP].raft
    if compacted:
        raft.step(Compact(3))
    assert (raft.commit, raft.log.offset) == (3, 3 if compacted else 1)
    effects = node.step(Frame(CONN_ID, FrameKind.RAFT, (encode_row(GROUP, 1, 2, message),)))
    assert node.store.holds_lost_writes == (effects.stop_reason is not None) == stops
    if stops:
        assert "Do not delete this data directory" in effects.stop_reason
        assert (effects.record, raft.log.last) == (None, (4, 1))
