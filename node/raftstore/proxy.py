"""Proxying of requests through a third node when the direct connection is lost.

Proxying keeps the guarantees that routing relies on. A request reaches its target at most once, the reply is the
target's own, and a request that was certainly not forwarded is answered with `NotLeader`. A proxy forwards only to the
target itself, so requests cannot loop. node/raftstore/outbox.py and txn/client/connection/client.py decide when to
use a proxy.
"""

from collections.abc import Callable, Iterable
from typing import Any, ClassVar, cast

from argosy.node.base.codec import Message, UInt, encode
from argosy.node.base.config import REQUEST_TIMEOUT_SECONDS
from argosy.node.base.coroutine import Coro, Send
from argosy.node.base.errors import Malformed
from argosy.node.protocol.messages import Busy, NotLeader, Refused
from argosy.node.protocol.requests import ErrorPolicy, QueryRequest, ServiceRequest
from argosy.node.protocol.state_machine import Request
from argosy.node.protocol.tags import Tag
from argosy.node.protocol.versions import UnservableRequest, decode_request

RequestRow = tuple[int, int, int, bytes]  # The request id, group id, range version and body.


class ProxyRequest(ServiceRequest, Message, frozen=True, tag=Tag.PROXY_REQUEST):
    """A service request to forward an encoded request to another node.

    The reply is that node's reply, or `NotLeader` if the proxy is not connected to it either. If the node does not
    respond, a query gets `Busy`, so that its sender retries without a timeout of its own. A service request then gets
    its `reply_if_cut_off`, and any other request gets no reply.
    """

    node: int
    group_id: UInt  # This and the following fields are those of the forwarded request.
    range_version: UInt
    body: bytes
    on_error: ClassVar[ErrorPolicy] = "ambiguous"


def wrap_for_proxy(node: int, row: RequestRow, proxies: Iterable[int]) -> tuple[int, RequestRow]:
    """Pick one of `proxies` in rotation, and return it with the wrapped request to send to it."""
    request_id, group_id, range_version, body = row
    candidates = tuple(proxies)
    wrapped = encode(ProxyRequest(node, group_id, range_version, body))
    return candidates[request_id % len(candidates)], (request_id, 0, 0, wrapped)


def serve_proxy_request(request: Request, is_reachable: Callable[[int], bool]) -> Coro[Any]:
    """Forward a request. `is_reachable` tells whether this node has a working connection to another node."""
    message = cast(ProxyRequest, request.message)
    if not is_reachable(message.node):
        return NotLeader(message.group_id, 0)
    try:
        inner = decode_request(message.body)
    except Malformed:
        inner = message
    if type(inner) is UnservableRequest:
        return inner.refusal
    if type(inner) is ProxyRequest:
        return Refused("the proxied request is malformed or is itself a proxy request")
    reply = yield Send(message.node, message.group_id, message.range_version, inner, REQUEST_TIMEOUT_SECONDS)
    if reply is None and isinstance(inner, QueryRequest):
        return Busy(f"node {message.node} does not respond")
    return inner.reply_if_cut_off if reply is None and isinstance(inner, ServiceRequest) else reply
