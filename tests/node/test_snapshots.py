"""What a leader keeps and holds for a follower whose rows are on their way."""

from collections.abc import Sequence
from typing import Any

import pytest

from node import replicas
from node.codec import encode
from node.config import LOG_LIGHT_BYTES, SNAPSHOTS_AT_ONCE, TAKEN_LOOK_SECONDS
from node.mark import encode_mark
from node.messages import NotLeader
from node.ports import Dumped, Frame, Hello, Kind, LinkDown, LinkUp, Role
from node.raft.membership import NOBODY
from node.raft.messages import Entry
from node.raft.progress import Sending
from node.replicas import FIRST
from ranges.marks import unpack_mark
from tests.node.test_host import GROUP, LINK, TWO, Node, dump, led, pieces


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
    assert pieces(node.step(Frame(LINK, Kind.REPLIES, ((copy, encode(NotLeader(GROUP, 2))),)))) == [2, 3]
    assert file.read == [0, 1, 2, 3]


def test_no_snapshot_is_made_of_the_empty_replica_that_a_leader_was() -> None:
    node = Node()
    group = led(node)
    node.state.dump = lambda *_: None  # type: ignore[method-assign]
    node.host.snapshots.begin(group, 1)
    group.machine.span_of = unpack_mark  # that of a range takes no empty mark
    assert not pieces(node.step(Dumped(1, 0, encode_mark(2, NOBODY, b""), ())))
    assert not node.host.snapshots._busy


@pytest.mark.parametrize(("runs", "others", "kept"), [(False, 0, 10), (True, 0, 40), (False, 63, 5), (True, 63, 5)])
def test_more_of_a_log_is_kept_for_a_follower_whose_node_runs(
    runs: bool, others: int, kept: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its rows may be on their way: without what was written meanwhile it would need them again, and so on. But where
    followers of many groups lag, as after a death, a node has no memory for so much of each."""
    monkeypatch.setattr(replicas, "LOG_KEPT_BYTES", 100)
    node = Node()
    group = led(node)
    raft = group.raft
    raft.leadership.configure(TWO, 1)
    raft.log.extend([Entry(raft.term, 0, b"ten bytes.")] * 100)
    raft.commit = raft.applied = last = raft.log.last_index
    raft.log.stable = raft.log.submitted = last
    if runs:
        raft.support.grant(1, 1, 9.0)
    node.host.replicas.groups.update(dict.fromkeys(range(1000), group))
    node.host.replicas._lagging[runs].update(dict.fromkeys(range(100, 100 + others)))
    node.host.replicas._lagging[not runs].update(dict.fromkeys(range(1000)))
    node.host.replicas.flushed(GROUP, last)
    assert last - raft.log.base.index == kept


def test_a_log_of_which_nothing_is_kept_takes_no_room_from_others(monkeypatch: pytest.MonkeyPatch) -> None:
    """Its range may rest from now on, and then nobody looks at it again."""
    monkeypatch.setattr(replicas, "LOG_KEPT_BYTES", 5)
    node = Node()
    raft = led(node).raft
    raft.leadership.configure(TWO, 1)
    raft.log.extend([Entry(raft.term, 0, b"ten bytes.")])
    raft.commit = raft.applied = raft.log.stable = raft.log.submitted = last = raft.log.last_index
    node.host.replicas.flushed(GROUP, last)
    assert raft.log.base.index == last and not any(node.host.replicas._lagging.values())


def test_a_log_of_which_little_is_kept_takes_no_room_from_others() -> None:
    """After a death thousands of ranges have another leader, whose first entry the dead node lacks."""
    node = Node()
    raft = led(node).raft
    raft.leadership.configure(TWO, 1)
    before = raft.log.base.index
    for count, counts in ((3, False), (LOG_LIGHT_BYTES, True)):
        raft.log.extend([Entry(raft.term, 0, b"x")] * count)
        raft.commit = raft.applied = raft.log.stable = raft.log.submitted = last = raft.log.last_index
        node.host.replicas.flushed(GROUP, last)
        assert raft.log.base.index == before
        assert node.host.replicas._lagging[False] == ({GROUP: None} if counts else {})


def test_few_snapshots_are_under_way_at_once() -> None:
    """A node that comes back may need those of all its ranges, and holds each whole until its rows are durable."""
    node, asked = Node(), []
    group = led(node)
    group.raft.leadership.configure(TWO, 1)
    standing = group.raft.leadership.standing(1)
    node.state.dump = lambda ticket, *span: asked.append(ticket)  # type: ignore[method-assign]
    for _ in range(SNAPSHOTS_AT_ONCE + 2):
        node.host.snapshots.begin(group, 1)
    assert asked == [1, 2]
    group.desk().nodes[7] = 3
    node.host.snapshots.begin(group, 7)
    assert asked.pop() == 3, "another node does not wait for one that may have no room"
    standing.sending = Sending.SNAPSHOT
    mark = encode_mark(2, TWO, b"echo", FIRST)
    effects, now = node.step(Dumped(1, 1, mark, [b"rows"] * 2)), 0.0
    for _ in range(3):
        assert asked == [1, 2], "it is sent, but not yet durable where it went"
        ((copy, *_),) = next(rows for _, kind, rows in effects.sends if kind == Kind.REQUESTS)
        now += TAKEN_LOOK_SECONDS
        node.host.step(now, (Frame(LINK, Kind.REPLIES, ((copy, encode(NotLeader(GROUP, 2))),)),))
        effects = node.host.step(now + TAKEN_LOOK_SECONDS, ())
    standing.sending = Sending.STREAM
    ((copy, *_),) = next(rows for _, kind, rows in effects.sends if kind == Kind.REQUESTS)
    node.step(Frame(LINK, Kind.REPLIES, ((copy, encode(NotLeader(GROUP, 2))),)))
    assert asked == [1, 2, 4]


def test_a_follower_that_is_gone_gives_its_place_for_snapshots_back() -> None:
    """Others answer in its place, that they have no link to it either."""
    node, asked = Node(), []
    group = led(node)
    group.raft.leadership.configure(TWO, 1)
    node.state.dump = lambda ticket, *span: asked.append(ticket)  # type: ignore[method-assign]
    for _ in range(SNAPSHOTS_AT_ONCE + 1):
        node.host.snapshots.begin(group, 1)
    group.raft.leadership.standing(1).sending = Sending.SNAPSHOT
    effects = node.step(Dumped(1, 1, encode_mark(2, TWO, b"echo", FIRST), [b"rows"] * 2))
    ((copy, *_),) = next(rows for _, kind, rows in effects.sends if kind == Kind.REQUESTS)
    node.step(Frame(LINK, Kind.REPLIES, ((copy, encode(NotLeader(GROUP, 2))),)))
    node.step(LinkUp(33, Hello(Role.NODE, b"c" * 16, 3, 1, "n3:1", ())), LinkDown(LINK))
    effects = node.host.step(TAKEN_LOOK_SECONDS, ())
    ((copy, *_),) = next(rows for _, kind, rows in effects.sends if kind == Kind.REQUESTS)
    node.step(Frame(33, Kind.REPLIES, ((copy, encode(NotLeader(GROUP, 0))),)))
    assert asked == [1, 2, 3]
