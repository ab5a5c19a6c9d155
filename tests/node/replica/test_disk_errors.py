"""Disk errors in a store: snapshot exports are retried after a delay, and a mismatched log and state are rejected."""

from typing import Any

import pytest

from argosy.node.base.config import EXPORT_RETRY_SECONDS
from argosy.node.base.errors import DiskError
from argosy.node.protocol.events import Frame, FrameKind, RecoveredLog, SnapshotExported
from argosy.node.protocol.replica_state import encode_replica_state
from argosy.node.raft.messages import Entry, EntryKind, Member, SnapshotOffer, SnapshotSent
from argosy.node.replica.lifecycle import INITIAL_ENTRY_ID
from argosy.node.storage.disk.space import DiskSpaceMonitor
from tests.node.raftstore.store_support import (
    GROUP,
    TWO_VOTERS,
    Node,
    await_snapshot,
    become_leader,
    sent_raft_messages,
)


class RecordingRaft:
    """A wrapper around a Raft core that records its `SnapshotSent` inputs."""

    def __init__(self, raft: Any, reports: list[Any]) -> None:
        self._raft = raft
        self._reports = reports

    def __getattr__(self, name: str) -> Any:
        return getattr(self._raft, name)

    def step(self, message: Any) -> None:
        if isinstance(message, SnapshotSent):
            self._reports.append(message)
        self._raft.step(message)


class LeaderNode(Node):
    """A node that leads its group and has a follower that needs a snapshot."""

    def __init__(self) -> None:
        super().__init__()
        self.replica = become_leader(self)
        self.reports: list[Any] = []
        self.replica.raft = RecordingRaft(self.replica.raft, self.reports)

    def start_export(self) -> int:
        await_snapshot(self.replica, Member(1, 1))
        self.store.snapshots.queue_snapshot(self.replica, 1)
        return self.store.snapshots._last_export_id


def test_export_without_disk_space_is_retried_after_a_delay():
    node = LeaderNode()
    export_id = node.start_export()
    effects = node.step(SnapshotExported(export_id, 0, b"", ()))
    assert FrameKind.SNAPSHOT not in [kind for _, kind, _ in effects.sends]
    assert not any(isinstance(each, SnapshotOffer) for each in sent_raft_messages(effects))
    node.store.step(EXPORT_RETRY_SECONDS / 2, ())
    assert node.reports == []
    node.store.step(EXPORT_RETRY_SECONDS + 0.1, ())
    assert [each.base for each in node.reports] == [None]
    export_id = node.start_export()
    node.step(SnapshotExported(export_id, 1, encode_replica_state(2, TWO_VOTERS, b"echo", INITIAL_ENTRY_ID), [b"rows"]))
    assert [each.base for each in node.reports] == [None, INITIAL_ENTRY_ID]


def test_export_is_not_retried_after_replica_is_removed():
    node = LeaderNode()
    export_id = node.start_export()
    node.step(SnapshotExported(export_id, 0, b"", ()))
    node.replica.raft.configuration = TWO_VOTERS  # An only voter cannot be removed.
    node.store.replicas.remove(GROUP, 2)
    node.store.step(EXPORT_RETRY_SECONDS + 0.1, ())
    assert node.reports == []


def test_state_that_does_not_match_log_raises_disk_error():
    entries = [Entry(1, EntryKind.COMMAND, b"x")]
    with pytest.raises(DiskError, match=r"group 5 is applied up to index 1, but its log covers 7 to 8"):
        Node(g5=RecoveredLog((1, 0, 7), (7, 1), entries))


def test_incoming_frame_does_not_shorten_export_retry_delay():
    node = LeaderNode()
    export_id = node.start_export()
    node.step(SnapshotExported(export_id, 0, b"", ()))
    node.step(Frame(7, FrameKind.REQUESTS, ()))
    assert node.reports == []


def test_snapshot_that_exceeds_the_room_of_its_receiver_waits(tmp_path):
    node = LeaderNode()
    space = node.store.state.space = node.store.state_disk = DiskSpaceMonitor(tmp_path)
    space.snapshot_room = {1: 3}
    replica_state = encode_replica_state(2, TWO_VOTERS, b"echo", INITIAL_ENTRY_ID)
    node.step(SnapshotExported(node.start_export(), 1, replica_state, [b"rows"]))
    node.store.step(EXPORT_RETRY_SECONDS / 2, ())
    assert node.reports == []
    node.store.step(EXPORT_RETRY_SECONDS + 0.1, ())
    assert [each.base for each in node.reports] == [INITIAL_ENTRY_ID]
