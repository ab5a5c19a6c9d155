"""Batching of outgoing messages into frames, dialing, and proxying."""

from itertools import pairwise
from random import Random

from argosy.node.base.codec import UINT_MAX, decode
from argosy.node.base.config import DIAL_SLOW_SECONDS, MESSAGE_BYTES_MAX
from argosy.node.protocol.events import Effects, FrameKind
from argosy.node.raftstore.outbox import REPLY_BYTES_MAX, Outbox
from argosy.node.raftstore.proxy import ProxyRequest
from argosy.node.transport.frame import encode_payload
from argosy.node.transport.redial import REDIAL_SECONDS
from argosy.runtime.local_node import INCOMING_DIAL_WAIT_SECONDS

ROW = (1, 2, 3, b"body")


def drain(outbox, now=0.0):
    effects = Effects()
    outbox.drain_into(effects, now)
    return effects


def new_outbox():
    return Outbox({2: "two:1", 3: "three:1"}.get)


def test_one_frame_per_kind_and_connection():
    outbox = new_outbox()
    outbox.on_connected(2, 20)
    outbox.send_raft(2, [ROW], 0.0)
    outbox.send_raft(2, [ROW], 0.0)
    outbox.send_reply(7, 1, b"a")
    outbox.send_reply(7, 2, b"b")
    assert drain(outbox).sends == [(20, FrameKind.RAFT, (ROW, ROW)), (7, FrameKind.REPLIES, ((1, b"a"), (2, b"b")))]
    assert drain(outbox).sends == []


def test_oversized_reply_refuses_only_its_own_request():
    outbox, limit, advice = new_outbox(), REPLY_BYTES_MAX, "request less data at a time"
    for request_id, size in enumerate((1, limit, limit + 1)):
        outbox.send_reply(7, UINT_MAX - request_id, b"x" * size)
    sends = drain(outbox).sends
    assert all(len(encode_payload(kind, rows)) < MESSAGE_BYTES_MAX for _, kind, rows in sends)
    replies = sorted((row for _, _, rows in sends for row in rows), reverse=True)
    assert [request_id for request_id, _ in replies] == [UINT_MAX, UINT_MAX - 1, UINT_MAX - 2]
    assert [len(body) for _, body in replies[:2]] == [1, limit]
    assert decode(replies[2][1]).reason == f"the reply has {limit + 1} bytes, and the limit is {limit}; {advice}"


def test_request_waits_for_dial_but_raft_message_is_dropped():
    outbox = new_outbox()
    outbox.send_raft(2, [ROW], 0.0)
    outbox.send_request(2, ROW, 0.0)
    assert drain(outbox).dials == [(2, "two:1")]
    outbox.on_connected(2, 20)
    assert drain(outbox).sends == [(20, FrameKind.REQUESTS, (ROW,))]


def test_failed_dial_drops_queued_requests_and_reports_node():
    outbox = new_outbox()
    outbox.send_request(2, ROW, 0.0)
    assert outbox.on_disconnected(-1, 2, 0.0) == 2
    outbox.on_connected(2, 20)
    assert drain(outbox).sends == []


def test_request_right_after_failed_dial_is_not_queued():
    outbox = new_outbox()
    outbox.send_request(2, (1, 0, 0, b"first"), 0.0)
    drain(outbox)
    outbox.on_disconnected(-1, 2, 0.0)
    outbox.send_request(2, (2, 0, 0, b"second"), REDIAL_SECONDS / 2)
    assert not drain(outbox).dials
    outbox.on_connected(2, 7)
    assert not drain(outbox).sends, "the request had no dial to wait for"


def test_request_for_unreachable_node_is_proxied():
    outbox = new_outbox()
    outbox.on_connected(3, 30)
    outbox.send_raft(2, [ROW], 0.0)
    assert outbox.on_disconnected(-1, 2, 0.0) == 0, "no request waited for this dial"
    outbox.send_request(2, ROW, 1.0)
    effects = drain(outbox)
    assert effects.dials == [(2, "two:1")] * 2
    ((conn_id, kind, ((request_id, group, range_version, body),)),) = effects.sends
    assert (conn_id, kind, request_id, group, range_version, decode(body)) == (
        30,
        FrameKind.REQUESTS,
        1,
        0,
        0,
        ProxyRequest(2, *ROW[1:]),
    )
    assert outbox.on_disconnected(-1, 2, 0.0) == 0, "a proxied request is not lost"
    outbox.on_connected(2, 20)
    outbox.send_request(2, ROW, 2.0)
    assert drain(outbox).sends == [(20, FrameKind.REQUESTS, (ROW,))]


def test_dials_are_rate_limited_and_need_an_address():
    outbox = new_outbox()
    outbox.send_request(9, ROW, 0.0)
    outbox.dial(2, 0.0)
    outbox.dial(2, REDIAL_SECONDS / 2)
    assert drain(outbox).dials == [(2, "two:1")]
    outbox.dial(2, REDIAL_SECONDS)
    assert not drain(outbox).dials, "the first dial is still in progress"
    outbox.on_disconnected(-1, 2, REDIAL_SECONDS)
    outbox.dial(2, REDIAL_SECONDS)
    assert drain(outbox).dials == [(2, "two:1")]
    outbox.dial(2, REDIAL_SECONDS + DIAL_SLOW_SECONDS + 0.01)
    assert drain(outbox).dials == [(2, "two:1")], "a dial that hangs is repeated"


def test_messages_for_lost_connection_are_dropped():
    outbox = new_outbox()
    outbox.on_connected(2, 20)
    outbox.send_raft(2, [ROW], 0.0)
    assert outbox.on_disconnected(20, 0, 0.0) == 2
    assert drain(outbox).sends == []


def test_closing_old_connection_keeps_the_newer_one():
    outbox = new_outbox()
    outbox.on_connected(2, 20)
    outbox.on_connected(2, 21)
    outbox.on_disconnected(20, 0, 0.0)
    outbox.send_raft(2, [ROW], 0.0)
    assert drain(outbox).sends == [(21, FrameKind.RAFT, (ROW,))]


def test_snapshot_chunks_are_sent_before_raft_messages():
    outbox = new_outbox()
    outbox.on_connected(2, 20)
    outbox.send_raft(2, [ROW], 0.0)
    assert outbox.send_snapshot_chunk(2, (1, 2, 3, 0, b"rows", 0))
    assert [kind for _, kind, _ in drain(outbox).sends] == [FrameKind.SNAPSHOT, FrameKind.RAFT]
    assert not outbox.send_snapshot_chunk(3, (1, 2, 3, 0, b"rows", 0))


def dial_times(outbox, start, seconds, rejected):
    """Ask for a dial every 10 ms, and fail each one at once. Returns the times of the dials."""
    times = []
    for now in (start + step / 100 for step in range(100 * seconds)):
        outbox.dial(2, now)
        if drain(outbox).dials:
            times.append(now)
            outbox.on_disconnected(-1, 2, now, rejected)
    return times


def test_dials_back_off_with_jitter_and_furthest_if_they_are_rejected():
    addresses = {2: "two:1"}
    outbox = Outbox(addresses.get, Random(1).random)
    gaps = [round(later - earlier, 2) for earlier, later in pairwise(dial_times(outbox, 0, 30, rejected=False))]
    assert gaps[0] <= REDIAL_SECONDS + 0.01
    assert all(0.4 < gap < INCOMING_DIAL_WAIT_SECONDS for gap in gaps[15:])
    assert len(set(gaps[15:])) > 5
    assert len(dial_times(outbox, 30, 10, rejected=True)) <= 5
    assert len(dial_times(outbox, 40, 60, rejected=True)) <= 16
    addresses[2] = "moved:1"
    assert len(dial_times(outbox, 100, 1, rejected=False)) >= 4, "a new address starts afresh"
    dial_times(outbox, 101, 20, rejected=True)
    outbox.on_connected(2, 7)
    outbox.on_disconnected(7, 2, 121.0)
    assert len(dial_times(outbox, 121, 1, rejected=False)) >= 4, "so does a connection"
