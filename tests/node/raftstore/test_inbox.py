"""Decoding of the rows of incoming frames."""

import pytest

from argosy.node.base.codec import encode
from argosy.node.base.errors import Malformed
from argosy.node.liveness.support import GetQuiesced
from argosy.node.protocol.messages import Busy, Done
from argosy.node.raft.messages import Heartbeat
from argosy.node.raft.rows import encode_row
from argosy.node.raftstore.inbox import check_raft_rows, decode_replies, decode_requests, decode_support_messages

BODY = encode(Done())


def test_decoded_request_has_connection_and_arrival_time():
    (request,) = decode_requests(7, ((3, 1, 2, BODY),), 5.0)
    assert (request.conn_id, request.request_id, request.group_id, request.range_version, request.message) == (
        7,
        3,
        1,
        2,
        Done(),
    )
    assert (request.arrived_at, request.ts) == (5.0, 0)


def test_replies_raft_and_support_messages_are_decoded():
    heartbeat, query = Heartbeat(3, 4, 5), GetQuiesced(9)
    assert decode_replies(((1, encode(Busy())),)) == [(1, Busy())]
    assert check_raft_rows((encode_row(2, 1, 3, heartbeat),)) == ((6, 2, 1, 3, 3, 4, 5, 0, ()),)
    assert decode_support_messages((encode(query),)) == [query]


@pytest.mark.parametrize(
    ("read", "payload"),
    [
        (lambda rows: decode_requests(1, rows, 0.0), ((1, 2, 3, b"\xff"),)),
        (decode_replies, ((1, b"\xff"),)),
        (check_raft_rows, ((99, 2, 1, 3, 0, 0, 0, 0, ()),)),
        (check_raft_rows, ((5, 2, 1, 3, 0, 0, 0, 0, ()),)),
        (decode_support_messages, (BODY,)),
        (decode_support_messages, (b"\xff",)),
    ],
)
def test_invalid_payload_raises_malformed(read, payload):
    with pytest.raises(Malformed):
        read(payload)
