"""What came in a frame, checked before anything acts on it: bytes from outside never reach further than here.

Whatever fails in here is the sender's fault and closes its link; whatever fails after it is our own fault and stops the
node. Does not own the forms of payloads (node/transport/frame.py) nor what the messages mean. Read next: node/raftstore/store.py.
"""

from collections.abc import Iterable
from typing import Any

from argosy.node.base.codec import decode
from argosy.node.base.errors import Malformed
from argosy.node.liveness.support import SupportMessage
from argosy.node.protocol.raft_codec import RaftRow, decode_raft_row
from argosy.node.protocol.state_machine import Request
from argosy.node.raft.messages import RaftMessage


def decode_requests(conn_id: int, payload: Iterable[tuple[int, int, int, bytes]], now: float) -> list[Request]:
    """REQUESTS: ((copy, group, span, body), …)."""
    requests = []
    for request_id, group_id, range_version, body in payload:
        requests.append(Request(conn_id, request_id, group_id, range_version, body, decode(body), now))
    return requests


def decode_replies(payload: Iterable[tuple[int, bytes]]) -> list[tuple[int, Any]]:
    """REPLIES: ((copy, body), …)."""
    replies = []
    for request_id, body in payload:
        replies.append((request_id, decode(body)))
    return replies


def decode_raft_messages(payload: Iterable[RaftRow]) -> list[tuple[int, int, int, RaftMessage]]:
    """RAFT: rows of node/protocol/raft_codec.py."""
    return list(map(decode_raft_row, payload))


def decode_support_messages(payload: Iterable[bytes]) -> list[SupportMessage]:
    """SUPPORT: (body, …)."""
    messages = list(map(decode, payload))
    for each in messages:
        if not isinstance(each, SupportMessage):
            raise Malformed("expected what nodes say of their support")
    return messages
