"""Raft messages that reveal lost log entries, or that arrive while the memtable is full."""

from collections.abc import Callable

import pytest

from argosy.node.base.config import FOLLOWER_LOAD_MAX
from argosy.node.protocol.events import Frame, FrameKind
from argosy.node.protocol.raft_codec import encode_raft_row
from argosy.node.raft.messages import Entry, EntryId, EntryKind, Heartbeat, Quiesce, RaftMessage
from argosy.node.raftstore import inbox
from tests.node.raftstore.test_store import CONN_ID, GROUP, Node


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
        stop = node.step(
            Frame(CONN_ID, FrameKind.RAFT, (encode_raft_row(GROUP, 1, 2, make_message(commit)),))
        ).stop_reason
    assert stop is not None and f"has lost log entries that it acknowledged in group {GROUP}" in stop


def test_full_memtable_accepts_appends_only_for_pd(monkeypatch: pytest.MonkeyPatch) -> None:
    """The placement driver's entries are small, and all other groups depend on them, for example for timestamps."""
    node = Node()
    monkeypatch.setattr(node.state, "load", lambda: FOLLOWER_LOAD_MAX)
    entry = Entry(1, EntryKind.COMMAND, b"x")
    assert node.append(EntryId(1, 1), entry).record is None
    monkeypatch.setattr(inbox, "PD_GROUP_ID", GROUP)
    assert node.append(EntryId(1, 1), entry).record is not None
