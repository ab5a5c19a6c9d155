"""What came in a frame, checked before anything acts on it: bytes from outside never reach further than here.

Whatever fails in here is the sender's fault and closes its link; whatever fails after it is our own fault and stops the
node. Does not own the forms of payloads (node/frame.py) nor what the messages mean. Read next: node/host.py.
"""

from collections.abc import Iterable
from typing import Any

from node.codec import decode
from node.errors import Malformed
from node.machine import Request
from node.raft.messages import Message
from node.support import SupportMessage
from node.wire import Row, unpack_row


def read_requests(link: int, payload: Iterable[tuple[int, int, int, bytes]], now: float) -> list[Request]:
    """REQUESTS: ((copy, group, span, body), …)."""
    requests = []
    for copy, group, span, body in payload:
        requests.append(Request(link, copy, group, span, body, decode(body), now))
    return requests


def read_replies(payload: Iterable[tuple[int, bytes]]) -> list[tuple[int, Any]]:
    """REPLIES: ((copy, body), …)."""
    replies = []
    for copy, body in payload:
        replies.append((copy, decode(body)))
    return replies


def read_raft(payload: Iterable[Row]) -> list[tuple[int, int, int, Message]]:
    """RAFT: rows of node/wire.py."""
    return list(map(unpack_row, payload))


def read_support(payload: Iterable[bytes]) -> list[SupportMessage]:
    """SUPPORT: (body, …)."""
    messages = list(map(decode, payload))
    for each in messages:
        if not isinstance(each, SupportMessage):
            raise Malformed("expected what nodes say of their support")
    return messages
