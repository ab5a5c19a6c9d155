"""Sending snapshots: lazy reading of chunks, log retention for lagging followers, and the concurrency limit."""

from collections.abc import Sequence
from random import Random
from typing import Any

import pytest

from argosy.node.base.codec import encode
from argosy.node.base.config import CONCURRENT_SNAPSHOTS_MAX, SMALL_LOG_BYTES, SNAPSHOT_POLL_SECONDS
from argosy.node.protocol.events import Connected, Disconnected, Frame, FrameKind, Hello, PeerRole, SnapshotExported
from argosy.node.protocol.messages import NotLeader
from argosy.node.protocol.replica_state import encode_replica_state
from argosy.node.raft.membership import EMPTY_CONFIGURATION
from argosy.node.raft.messages import Compact, Entry, Member
from argosy.node.raft.progress import ProgressState
from argosy.node.replica import lifecycle
from argosy.node.replica.lifecycle import INITIAL_ENTRY_ID
from argosy.node.replica.snapshot_pacing import Bursts
from argosy.node.storage.state.compressed_chunks import compress_chunk
from argosy.ranges.state.state_machine import unpack_range_state
from tests.node.raftstore.store_support import (
    CONN_ID,
    GROUP,
    TWO_VOTERS,
    Node,
    await_snapshot,
    become_leader,
    chunk_positions,
    export_snapshot,
)


class RecordingChunks(Sequence[bytes]):
    """A sequence of four chunks that records which ones are read."""

    def __init__(self) -> None:
        self.read: list[int] = []

    def __len__(self) -> int:
        return 4

    def __getitem__(self, position: Any) -> Any:
        self.read.append(position)
        return ([b"rows"] * len(self))[position]


def test_snapshot_chunks_are_read_as_they_are_sent() -> None:
    node, chunks = Node(), RecordingChunks()
    effects = export_snapshot(node, become_leader(node), b"echo", chunks)  # type: ignore[arg-type]
    assert chunk_positions(effects) == chunks.read == [0, 1]
    ((_, _, ((request_id, *_),)),) = effects.sends[2:]
    assert chunk_positions(
        node.step(Frame(CONN_ID, FrameKind.REPLIES, ((request_id, encode(NotLeader(GROUP, 2))),)))
    ) == [2, 3]
    assert chunks.read == [0, 1, 2, 3]


@pytest.mark.parametrize("lost", [None, *range(6)])
def test_snapshot_is_complete_only_with_all_of_its_pieces(lost) -> None:
    chunks = [Random(size).randbytes(size) for size in (150_000, 150_001)]
    bursts, pieces, node = Bursts(chunks), [], Node()
    while not bursts.is_finished:
        pieces += bursts.take(rate=0)
    assert len(pieces) == 6
    target = become_leader(node).replica_id
    for number, (position, piece) in enumerate([*pieces, (-3, b"state")]):
        if number != lost:
            node.store.snapshots.handle_chunk((GROUP, 2, target, position, piece, 9))
    complete = [each.chunks for each in node.store.snapshots._incoming.values() if each.replica_state]
    assert complete == ([chunks] if lost is None else [])


def test_snapshot_ends_when_its_follower_leaves_the_group() -> None:
    node = Node()
    replica = become_leader(node)
    effects = export_snapshot(node, replica, b"echo", [b"rows"] * 8)
    ((request_id, *_),) = next(rows for _, kind, rows in effects.sends if kind == FrameKind.REQUESTS)
    replica.raft.leader_state.set_configuration(replica.raft.configuration, 1)
    effects = node.step(Frame(CONN_ID, FrameKind.REPLIES, ((request_id, encode(NotLeader(GROUP, 2))),)))
    assert not chunk_positions(effects)
    assert not node.store.snapshots._active_lanes


def test_export_of_uninitialized_state_is_not_sent() -> None:
    node = Node()
    replica = become_leader(node)
    await_snapshot(replica, Member(1, 1))
    node.state.export_snapshot = lambda *_: None  # type: ignore[method-assign]
    node.store.snapshots.queue_snapshot(replica, 1)
    replica.machine.span_of_state = unpack_range_state  # A range's decoder rejects an empty state.
    assert not chunk_positions(node.step(SnapshotExported(1, 0, encode_replica_state(2, EMPTY_CONFIGURATION, b""), ())))
    assert not node.store.snapshots._active_lanes


@pytest.mark.parametrize(("is_live", "others", "kept"), [(False, 0, 10), (True, 0, 40), (False, 63, 5), (True, 63, 5)])
def test_more_log_is_retained_for_a_live_follower(
    is_live: bool, others: int, kept: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A live follower may be receiving a snapshot. Without the entries written meanwhile, it would need another.

    If the followers of many groups lag, as after a node failure, there is not enough memory to retain that much for
    each.
    """
    monkeypatch.setattr(lifecycle, "LOG_RETAINED_BYTES", 100)
    node = Node()
    replica = become_leader(node, live=())
    raft = replica.raft
    raft.leader_state.set_configuration(TWO_VOTERS, 1)
    raft.log.extend([Entry(raft.term, 0, b"ten bytes.")] * 100)
    raft.commit = raft.applied = last = raft.log.last_index
    raft.log.stable = raft.log.submitted = last
    if is_live:
        raft.support.record_grant(1, 1, 9.0)
    node.store.replicas.by_group.update(dict.fromkeys(range(1000), replica))
    node.store.replicas._lagging[is_live].update(dict.fromkeys(range(100, 100 + others)))
    node.store.replicas._lagging[not is_live].update(dict.fromkeys(range(1000)))
    node.store.replicas.on_state_flushed(GROUP, last)
    assert last - raft.log.base.index == kept


def test_fully_compacted_log_takes_no_retention_budget(monkeypatch: pytest.MonkeyPatch) -> None:
    """The range may stay idle from here on, and then its log is never examined again."""
    monkeypatch.setattr(lifecycle, "LOG_RETAINED_BYTES", 5)
    node = Node()
    raft = become_leader(node, live=()).raft
    raft.leader_state.set_configuration(TWO_VOTERS, 1)
    raft.log.extend([Entry(raft.term, 0, b"ten bytes.")])
    raft.commit = raft.applied = raft.log.stable = raft.log.submitted = last = raft.log.last_index
    node.store.replicas.on_state_flushed(GROUP, last)
    assert raft.log.base.index == last and not any(node.store.replicas._lagging.values())


def test_compaction_past_the_durable_rows_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    node = Node()
    raft = become_leader(node, live=()).raft
    raft.log.extend([Entry(raft.term, 0, b"x")] * 3)
    raft.commit = raft.applied = raft.log.stable = raft.log.submitted = last = raft.log.last_index
    monkeypatch.setattr(lifecycle, "Compact", lambda index: Compact(index + 1))
    with pytest.raises(AssertionError, match="rows are not durable"):
        node.store.replicas.on_state_flushed(GROUP, last - 1)


def test_small_retained_log_takes_no_retention_budget() -> None:
    """After a node fails, thousands of ranges have a new leader whose first entry the failed node lacks."""
    node = Node()
    raft = become_leader(node, live=()).raft
    raft.leader_state.set_configuration(TWO_VOTERS, 1)
    before = raft.log.base.index
    for count, is_lagging in ((3, False), (SMALL_LOG_BYTES, True)):
        raft.log.extend([Entry(raft.term, 0, b"x")] * count)
        raft.commit = raft.applied = raft.log.stable = raft.log.submitted = last = raft.log.last_index
        node.store.replicas.on_state_flushed(GROUP, last)
        assert raft.log.base.index == before
        assert node.store.replicas._lagging[False] == ({GROUP: None} if is_lagging else {})


def test_small_snapshots_pass_large_ones_and_have_their_own_limit() -> None:
    node, export_ids = Node(), []
    replica = become_leader(node)
    replica.raft.leader_state.set_configuration(TWO_VOTERS, 1)
    node.state.export_snapshot = lambda export_id, *span: export_ids.append(export_id)  # type: ignore[method-assign]
    for size in (8 << 20, 0):
        replica.machine.size = size
        for _ in range(CONCURRENT_SNAPSHOTS_MAX + 1):
            node.store.snapshots.queue_snapshot(replica, 1)
    assert len(export_ids) == 2 * CONCURRENT_SNAPSHOTS_MAX


def test_concurrent_snapshots_are_limited_per_node() -> None:
    """A returning node may need a snapshot for every range, and holds each in memory until it is durable."""
    node, export_ids = Node(), []
    replica = become_leader(node, live=(1, 3))
    replica.raft.leader_state.set_configuration(TWO_VOTERS, 1)
    progress = replica.raft.leader_state.progress_of(1)
    node.state.export_snapshot = lambda export_id, *span: export_ids.append(export_id)  # type: ignore[method-assign]
    for _ in range(CONCURRENT_SNAPSHOTS_MAX + 2):
        node.store.snapshots.queue_snapshot(replica, 1)
    assert export_ids == [1, 2]
    replica.pending().node_by_replica[7] = 3
    await_snapshot(replica, Member(7, 3))
    node.store.snapshots.queue_snapshot(replica, 7)
    assert export_ids.pop() == 3, "a node does not wait for another, whose disk may be full"
    progress.state = ProgressState.SNAPSHOT
    replica_state = encode_replica_state(2, TWO_VOTERS, b"echo", INITIAL_ENTRY_ID)
    effects, now = node.step(SnapshotExported(1, 1, replica_state, [b"rows"] * 2)), 0.0
    for _ in range(3):
        assert export_ids == [1, 2], "the snapshot is sent, but not yet durable on the follower"
        ((request_id, *_),) = next(rows for _, kind, rows in effects.sends if kind == FrameKind.REQUESTS)
        now += SNAPSHOT_POLL_SECONDS
        node.store.step(now, (Frame(CONN_ID, FrameKind.REPLIES, ((request_id, encode(NotLeader(GROUP, 2))),)),))
        effects = node.store.step(now + SNAPSHOT_POLL_SECONDS, ())
    progress.state = ProgressState.REPLICATE
    ((request_id, *_),) = next(rows for _, kind, rows in effects.sends if kind == FrameKind.REQUESTS)
    node.step(Frame(CONN_ID, FrameKind.REPLIES, ((request_id, encode(NotLeader(GROUP, 2))),)))
    assert export_ids == [1, 2, 4]


def test_disconnected_follower_releases_its_snapshot_slot() -> None:
    """A proxy answers the polls in its place, with the reply that it cannot reach the follower either."""
    node, export_ids = Node(), []
    replica = become_leader(node)
    replica.raft.leader_state.set_configuration(TWO_VOTERS, 1)
    node.state.export_snapshot = lambda export_id, *span: export_ids.append(export_id)  # type: ignore[method-assign]
    for _ in range(CONCURRENT_SNAPSHOTS_MAX + 1):
        node.store.snapshots.queue_snapshot(replica, 1)
    replica.raft.leader_state.progress_of(1).state = ProgressState.SNAPSHOT
    effects = node.step(
        SnapshotExported(1, 1, encode_replica_state(2, TWO_VOTERS, b"echo", INITIAL_ENTRY_ID), [b"rows"] * 2)
    )
    ((request_id, *_),) = next(rows for _, kind, rows in effects.sends if kind == FrameKind.REQUESTS)
    node.step(Frame(CONN_ID, FrameKind.REPLIES, ((request_id, encode(NotLeader(GROUP, 2))),)))
    node.step(Connected(33, Hello(PeerRole.NODE, b"c" * 16, 3, 1, "n3:1", ())), Disconnected(CONN_ID))
    effects = node.store.step(SNAPSHOT_POLL_SECONDS, ())
    ((request_id, *_),) = next(rows for _, kind, rows in effects.sends if kind == FrameKind.REQUESTS)
    node.step(Frame(33, FrameKind.REPLIES, ((request_id, encode(NotLeader(GROUP, 0))),)))
    assert export_ids == [1, 2, 3]


def test_a_compressed_snapshot_needs_room_for_its_plain_bytes() -> None:
    node = Node()
    chunk = compress_chunk(bytes(4 + 100_000))
    node.store.snapshots.handle_chunk((GROUP, 2, become_leader(node).replica_id, 0, chunk, 9))
    assert node.store.snapshots._incoming[GROUP].size == 100_000
