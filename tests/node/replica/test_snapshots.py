"""What a leader keeps and holds for a follower whose rows are on their way."""

from collections.abc import Sequence
from typing import Any

import pytest

from argosy.node.base.codec import encode
from argosy.node.base.config import CONCURRENT_SNAPSHOTS_MAX, SMALL_LOG_BYTES, SNAPSHOT_POLL_SECONDS
from argosy.node.protocol.events import Connected, Disconnected, Frame, FrameKind, Hello, PeerRole, SnapshotExported
from argosy.node.protocol.messages import NotLeader
from argosy.node.protocol.replica_state import encode_replica_state
from argosy.node.raft.membership import EMPTY_CONFIGURATION
from argosy.node.raft.messages import Entry
from argosy.node.raft.progress import ProgressState
from argosy.node.replica import lifecycle
from argosy.node.replica.lifecycle import INITIAL_ENTRY_ID
from argosy.ranges.state.state_machine import unpack_range_state
from tests.node.raftstore.test_store import GROUP, LINK, TWO, Node, dump, led, pieces


class File(Sequence[bytes]):
    """Chunks that are read when somebody asks for them."""

    def __init__(self) -> None:
        self.read: list[int] = []

    def __len__(self) -> int:
        return 4

    def __getitem__(self, place: Any) -> Any:
        self.read.append(place)
        return ([b"rows"] * len(self))[place]


def test_a_large_snapshot_is_read_as_it_leaves() -> None:
    node, file = Node(), File()
    effects = dump(node, led(node), b"echo", file)  # type: ignore[arg-type]
    assert pieces(effects) == file.read == [0, 1]
    ((_, _, ((copy, *_),)),) = effects.sends[2:]
    assert pieces(node.step(Frame(LINK, FrameKind.REPLIES, ((copy, encode(NotLeader(GROUP, 2))),)))) == [2, 3]
    assert file.read == [0, 1, 2, 3]


def test_no_snapshot_is_made_of_the_empty_replica_that_a_leader_was() -> None:
    node = Node()
    group = led(node)
    node.state.export_snapshot = lambda *_: None  # type: ignore[method-assign]
    node.host.snapshots.queue_snapshot(group, 1)
    group.machine.span_of_state = unpack_range_state  # that of a range takes no empty mark
    assert not pieces(node.step(SnapshotExported(1, 0, encode_replica_state(2, EMPTY_CONFIGURATION, b""), ())))
    assert not node.host.snapshots._active_nodes


@pytest.mark.parametrize(("runs", "others", "kept"), [(False, 0, 10), (True, 0, 40), (False, 63, 5), (True, 63, 5)])
def test_more_of_a_log_is_kept_for_a_follower_whose_node_runs(
    runs: bool, others: int, kept: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its rows may be on their way: without what was written meanwhile it would need them again, and so on. But where
    followers of many groups lag, as after a death, a node has no memory for so much of each."""
    monkeypatch.setattr(lifecycle, "LOG_RETAINED_BYTES", 100)
    node = Node()
    group = led(node)
    raft = group.raft
    raft.leader_state.set_configuration(TWO, 1)
    raft.log.extend([Entry(raft.term, 0, b"ten bytes.")] * 100)
    raft.commit = raft.applied = last = raft.log.last_index
    raft.log.stable = raft.log.submitted = last
    if runs:
        raft.support.record_grant(1, 1, 9.0)
    node.host.replicas.by_group.update(dict.fromkeys(range(1000), group))
    node.host.replicas._lagging[runs].update(dict.fromkeys(range(100, 100 + others)))
    node.host.replicas._lagging[not runs].update(dict.fromkeys(range(1000)))
    node.host.replicas.on_state_flushed(GROUP, last)
    assert last - raft.log.base.index == kept


def test_a_log_of_which_nothing_is_kept_takes_no_room_from_others(monkeypatch: pytest.MonkeyPatch) -> None:
    """Its range may rest from now on, and then nobody looks at it again."""
    monkeypatch.setattr(lifecycle, "LOG_RETAINED_BYTES", 5)
    node = Node()
    raft = led(node).raft
    raft.leader_state.set_configuration(TWO, 1)
    raft.log.extend([Entry(raft.term, 0, b"ten bytes.")])
    raft.commit = raft.applied = raft.log.stable = raft.log.submitted = last = raft.log.last_index
    node.host.replicas.on_state_flushed(GROUP, last)
    assert raft.log.base.index == last and not any(node.host.replicas._lagging.values())


def test_a_log_of_which_little_is_kept_takes_no_room_from_others() -> None:
    """After a death thousands of ranges have another leader, whose first entry the dead node lacks."""
    node = Node()
    raft = led(node).raft
    raft.leader_state.set_configuration(TWO, 1)
    before = raft.log.base.index
    for count, counts in ((3, False), (SMALL_LOG_BYTES, True)):
        raft.log.extend([Entry(raft.term, 0, b"x")] * count)
        raft.commit = raft.applied = raft.log.stable = raft.log.submitted = last = raft.log.last_index
        node.host.replicas.on_state_flushed(GROUP, last)
        assert raft.log.base.index == before
        assert node.host.replicas._lagging[False] == ({GROUP: None} if counts else {})


def test_few_snapshots_are_under_way_at_once() -> None:
    """A node that comes back may need those of all its ranges, and holds each whole until its rows are durable."""
    node, asked = Node(), []
    group = led(node)
    group.raft.leader_state.set_configuration(TWO, 1)
    standing = group.raft.leader_state.progress_of(1)
    node.state.export_snapshot = lambda ticket, *span: asked.append(ticket)  # type: ignore[method-assign]
    for _ in range(CONCURRENT_SNAPSHOTS_MAX + 2):
        node.host.snapshots.queue_snapshot(group, 1)
    assert asked == [1, 2]
    group.pending().node_by_replica[7] = 3
    node.host.snapshots.queue_snapshot(group, 7)
    assert asked.pop() == 3, "another node does not wait for one that may have no room"
    standing.state = ProgressState.SNAPSHOT
    mark = encode_replica_state(2, TWO, b"echo", INITIAL_ENTRY_ID)
    effects, now = node.step(SnapshotExported(1, 1, mark, [b"rows"] * 2)), 0.0
    for _ in range(3):
        assert asked == [1, 2], "it is sent, but not yet durable where it went"
        ((copy, *_),) = next(rows for _, kind, rows in effects.sends if kind == FrameKind.REQUESTS)
        now += SNAPSHOT_POLL_SECONDS
        node.host.step(now, (Frame(LINK, FrameKind.REPLIES, ((copy, encode(NotLeader(GROUP, 2))),)),))
        effects = node.host.step(now + SNAPSHOT_POLL_SECONDS, ())
    standing.state = ProgressState.REPLICATE
    ((copy, *_),) = next(rows for _, kind, rows in effects.sends if kind == FrameKind.REQUESTS)
    node.step(Frame(LINK, FrameKind.REPLIES, ((copy, encode(NotLeader(GROUP, 2))),)))
    assert asked == [1, 2, 4]


def test_a_follower_that_is_gone_gives_its_place_for_snapshots_back() -> None:
    """Others answer in its place, that they have no link to it either."""
    node, asked = Node(), []
    group = led(node)
    group.raft.leader_state.set_configuration(TWO, 1)
    node.state.export_snapshot = lambda ticket, *span: asked.append(ticket)  # type: ignore[method-assign]
    for _ in range(CONCURRENT_SNAPSHOTS_MAX + 1):
        node.host.snapshots.queue_snapshot(group, 1)
    group.raft.leader_state.progress_of(1).state = ProgressState.SNAPSHOT
    effects = node.step(SnapshotExported(1, 1, encode_replica_state(2, TWO, b"echo", INITIAL_ENTRY_ID), [b"rows"] * 2))
    ((copy, *_),) = next(rows for _, kind, rows in effects.sends if kind == FrameKind.REQUESTS)
    node.step(Frame(LINK, FrameKind.REPLIES, ((copy, encode(NotLeader(GROUP, 2))),)))
    node.step(Connected(33, Hello(PeerRole.NODE, b"c" * 16, 3, 1, "n3:1", ())), Disconnected(LINK))
    effects = node.host.step(SNAPSHOT_POLL_SECONDS, ())
    ((copy, *_),) = next(rows for _, kind, rows in effects.sends if kind == FrameKind.REQUESTS)
    node.step(Frame(33, FrameKind.REPLIES, ((copy, encode(NotLeader(GROUP, 0))),)))
    assert asked == [1, 2, 3]
