from argosy.node.base.codec import UINT_MAX, decode
from argosy.node.base.config import DIAL_SLOW_SECONDS
from argosy.node.protocol.events import Effects, FrameKind
from argosy.node.raftstore.outbox import REDIAL_SECONDS, REPLY_BYTES_MAX, Outbox
from argosy.node.raftstore.proxy import ProxyRequest
from argosy.node.transport.frame import FrameDecoder, encode_frames

ROW = (1, 2, 3, b"body")


def emptied(outbox, now=0.0):
    effects = Effects()
    outbox.drain_into(effects, now)
    return effects


def outbox():
    return Outbox({2: "two:1", 3: "three:1"}.get)


def test_one_frame_of_each_kind_for_each_link():
    box = outbox()
    box.on_connected(2, 20)
    box.send_raft(2, ROW, 0.0)
    box.send_raft(2, ROW, 0.0)
    box.send_reply(7, 1, b"a")
    box.send_reply(7, 2, b"b")
    assert emptied(box).sends == [(20, FrameKind.RAFT, (ROW, ROW)), (7, FrameKind.REPLIES, ((1, b"a"), (2, b"b")))]
    assert emptied(box).sends == []


def test_a_reply_that_no_frame_holds_is_a_refusal_of_its_own_request_alone():
    box = outbox()
    for copy, size in enumerate((1, REPLY_BYTES_MAX, REPLY_BYTES_MAX + 1)):
        box.send_reply(7, UINT_MAX - copy, b"x" * size)
    stream = b"".join(each for _, kind, rows in emptied(box).sends for each in encode_frames(kind, rows))
    frames = sorted((row for _, part in FrameDecoder().feed(stream) for row in part), reverse=True)
    assert [copy for copy, _ in frames] == [UINT_MAX, UINT_MAX - 1, UINT_MAX - 2]
    assert [len(body) for _, body in frames[:2]] == [1, REPLY_BYTES_MAX]
    assert decode(frames[2][1]).reason.startswith(f"the answer has {REPLY_BYTES_MAX + 1} bytes")


def test_a_request_waits_for_the_dial_and_a_raft_message_does_not():
    box = outbox()
    box.send_raft(2, ROW, 0.0)
    box.send_request(2, ROW, 0.0)
    assert emptied(box).dials == [(2, "two:1")]
    box.on_connected(2, 20)
    assert emptied(box).sends == [(20, FrameKind.REQUESTS, (ROW,))]


def test_a_failed_dial_loses_what_waited_and_tells_the_node():
    box = outbox()
    box.send_request(2, ROW, 0.0)
    assert box.on_disconnected(-1, 2, 0.0) == 2
    box.on_connected(2, 20)
    assert emptied(box).sends == []


def test_a_request_that_comes_just_after_a_failed_dial_does_not_wait():
    box = outbox()
    box.send_request(2, (1, 0, 0, b"first"), 0.0)
    emptied(box)
    box.on_disconnected(-1, 2, 0.0)
    box.send_request(2, (2, 0, 0, b"second"), REDIAL_SECONDS / 2)
    assert not emptied(box).dials
    box.on_connected(2, 7)
    assert not emptied(box).sends, "no dial would have brought it on its way"


def test_others_pass_on_what_is_for_a_node_without_a_link():
    box = outbox()
    box.on_connected(3, 30)
    box.send_raft(2, ROW, 0.0)
    assert box.on_disconnected(-1, 2, 0.0) == 0, "nothing has waited for this dial"
    box.send_request(2, ROW, 1.0)
    effects = emptied(box)
    assert effects.dials == [(2, "two:1")] * 2
    ((link, kind, ((copy, group, span, body),)),) = effects.sends
    assert (link, kind, copy, group, span, decode(body)) == (30, FrameKind.REQUESTS, 1, 0, 0, ProxyRequest(2, *ROW[1:]))
    assert box.on_disconnected(-1, 2, 0.0) == 0, "what another one passes on is not lost"
    box.on_connected(2, 20)
    box.send_request(2, ROW, 2.0)
    assert emptied(box).sends == [(20, FrameKind.REQUESTS, (ROW,))]


def test_nobody_is_dialled_too_often_nor_without_an_address():
    box = outbox()
    box.send_request(9, ROW, 0.0)
    box.dial(2, 0.0)
    box.dial(2, REDIAL_SECONDS / 2)
    assert emptied(box).dials == [(2, "two:1")]
    box.dial(2, REDIAL_SECONDS)
    assert not emptied(box).dials, "the first dial is still under way"
    box.on_disconnected(-1, 2, REDIAL_SECONDS)
    box.dial(2, REDIAL_SECONDS)
    assert emptied(box).dials == [(2, "two:1")]
    box.dial(2, REDIAL_SECONDS + DIAL_SLOW_SECONDS + 0.01)
    assert emptied(box).dials == [(2, "two:1")], "a dial that hangs is repeated"


def test_what_was_gathered_for_a_lost_link_is_dropped():
    box = outbox()
    box.on_connected(2, 20)
    box.send_raft(2, ROW, 0.0)
    assert box.on_disconnected(20, 0, 0.0) == 2
    assert emptied(box).sends == []


def test_an_older_links_end_leaves_the_newer_one_standing():
    box = outbox()
    box.on_connected(2, 20)
    box.on_connected(2, 21)
    box.on_disconnected(20, 0, 0.0)
    box.send_raft(2, ROW, 0.0)
    assert emptied(box).sends == [(21, FrameKind.RAFT, (ROW,))]


def test_chunks_leave_before_the_message_that_offers_them():
    box = outbox()
    box.on_connected(2, 20)
    box.send_raft(2, ROW, 0.0)
    assert box.send_snapshot_chunk(2, (1, 2, 3, 0, b"rows", 0))
    assert [kind for _, kind, _ in emptied(box).sends] == [FrameKind.SNAPSHOT, FrameKind.RAFT]
    assert not box.send_snapshot_chunk(3, (1, 2, 3, 0, b"rows", 0))
