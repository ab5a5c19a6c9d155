"""What a node makes of messages that cannot be right, or that it has no room for."""

from collections.abc import Callable

import pytest

from argosy.node.base.config import FOLLOWER_LOAD_MAX
from argosy.node.protocol.events import Frame, FrameKind
from argosy.node.protocol.raft_codec import encode_raft_row
from argosy.node.raft.messages import Entry, EntryId, EntryKind, Heartbeat, Quiesce, RaftMessage
from argosy.node.raftstore import inbox
from tests.node.raftstore.test_store import GROUP, LINK, Node


@pytest.mark.parametrize("naming", [lambda commit: Heartbeat(1, commit, 0), lambda commit: Quiesce(1, commit)])
def test_a_node_that_lacks_what_it_has_acknowledged_stops_and_says_so(naming: Callable[[int], RaftMessage]) -> None:
    node = Node()
    node.append(EntryId(1, 1), Entry(1, EntryKind.COMMAND, b"x"))  # up to 2; the leader knows of 3
    for commit in (2, 3):
        assert node.host.stop_reason is None
        stop = node.step(Frame(LINK, FrameKind.RAFT, (encode_raft_row(GROUP, 1, 2, naming(commit)),))).stop_reason
    assert stop is not None and f"lacks what it has acknowledged in group {GROUP}" in stop


def test_with_too_much_that_is_not_durable_a_node_follows_group_0_alone(monkeypatch: pytest.MonkeyPatch) -> None:
    """Its entries take no room, and all others wait for them: for ticks, say."""
    node = Node()
    monkeypatch.setattr(node.state, "load", lambda: FOLLOWER_LOAD_MAX)
    entry = Entry(1, EntryKind.COMMAND, b"x")
    assert node.append(EntryId(1, 1), entry).record is None
    monkeypatch.setattr(inbox, "PD_GROUP_ID", GROUP)
    assert node.append(EntryId(1, 1), entry).record is not None
