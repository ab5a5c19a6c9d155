"""Large messages travel in fragments. Other traffic overtakes them, except that of their own Raft group."""

import pytest

from argosy.node.base.config import FRAME_BYTES_MAX
from argosy.node.base.errors import Malformed
from argosy.node.protocol.events import RAFT, REPLIES, REQUESTS, SUPPORT, Frame, FrameKind, PartialFrame
from argosy.node.transport import frame, large_messages
from argosy.node.transport.frame import FrameDecoder, encode_fragment, encode_payload
from argosy.node.transport.large_messages import SNAPSHOT, LargeMessageQueue
from tests.node.support.loopback import raft_row

LARGE = bytes(range(256)) * (FRAME_BYTES_MAX // 256 + 1)


def append(group_id, body):
    tag, _, *rest = raft_row(body)
    return (tag, group_id, *rest)


def drain(queue):
    messages = []
    while queue.messages:
        messages.append(queue.first())
        queue.remove_first()
    return messages


def test_only_the_group_of_a_large_entry_waits_for_it():
    queue = LargeMessageQueue(threshold=10)
    before, large, after, other = append(5, b"a"), append(5, bytes(10)), append(5, b"b"), append(6, b"c")
    assert queue.divert(RAFT, (before, large, after, other)) == (before, other)
    assert queue.divert(REQUESTS, ((1, 5, 0, b"x"), (2, 6, 0, b"y"))) == ((2, 6, 0, b"y"),)
    assert queue.divert(REPLIES, ((1, b""),)) == ((1, b""),)
    assert queue.divert(SUPPORT, (b"s",)) == (b"s",)
    assert drain(queue) == [(RAFT, (large,)), (RAFT, (after,)), (REQUESTS, ((1, 5, 0, b"x"),))]
    assert queue.divert(RAFT, (after,)) == (after,) and queue.size == 0


def test_snapshot_and_its_offer_keep_their_order():
    queue, offer = LargeMessageQueue(threshold=10), append(5, b"")
    chunks = [(5, 1, 2, position, body, 9) for position, body in enumerate((b"a", bytes(10), b"b"))]
    assert [queue.divert(SNAPSHOT, each) for each in chunks] == [chunks[0], None, None]
    assert queue.divert(RAFT, (offer,)) is None
    assert drain(queue) == [(SNAPSHOT, chunks[1]), (SNAPSHOT, chunks[2]), (RAFT, (offer,))]


def test_full_queue_drops_only_raft_messages(monkeypatch):
    monkeypatch.setattr(large_messages, "LARGE_QUEUE_BYTES_MAX", 15)
    queue = LargeMessageQueue(threshold=10)
    assert queue.divert(RAFT, tuple(append(each, bytes(10)) for each in (1, 2, 3))) is None
    assert queue.divert(REPLIES, ((7, bytes(10)),)) is None
    assert [(kind, rows[0][kind == RAFT]) for kind, rows in drain(queue)] == [(RAFT, 1), (RAFT, 2), (REPLIES, 7)]


def test_small_reply_overtakes_one_that_has_begun(network):
    node, client, node_conn, _ = network.pair()
    assert node.transport.send(node_conn, REPLIES, ((1, LARGE), (2, LARGE[1:])))
    network.run_until(lambda: client.events_of(PartialFrame))
    assert node.transport.send(node_conn, REPLIES, ((3, b"small"),))
    network.run_until(lambda: len(client.events_of(Frame)) == 3)
    assert client.payloads(REPLIES) == [((3, b"small"),), ((1, LARGE),), ((2, LARGE[1:]),)]


@pytest.mark.parametrize(
    ("kind", "size", "problem"),
    [(REQUESTS, 600_000, "exceeds the limit"), (RAFT, 1, "unexpected"), (FrameKind.FRAGMENT, 1, "unexpected")],
)
def test_fragments_obey_the_limit_and_the_allowed_kinds(kind, size, problem, monkeypatch):
    monkeypatch.setattr(frame, "MESSAGE_BYTES_MAX", 500_000)
    decoder = FrameDecoder((REQUESTS, FrameKind.FRAGMENT))
    rest = memoryview(encode_payload(REQUESTS, ((1, 2, 3, bytes(size)),)))
    with pytest.raises(Malformed, match=problem):
        while rest:
            fragment, rest = encode_fragment(kind, rest)
            assert decoder.feed(fragment) == []
