"""Another way to a node: whoever has no link to it any more asks others, who may have one, to pass requests on.

Owns `PassOn`, how a request is wrapped into it, and the service behind it. What routing stands on holds: a copy reaches
its node once or not at all, the reply is that node's own, and what surely never left is told by `NotLeader`. It goes no
further than to that node, so there are no circles. Does not own when a link counts as lost (node/raftstore/outbox.py,
txn/client/client.py). Read next: ranges/routing/router.py.
"""

from collections.abc import Callable, Iterable
from typing import Any, cast

from argosy.node.base.codec import Message, UInt, decode, encode
from argosy.node.base.config import REQUEST_TIMEOUT_SECONDS
from argosy.node.base.coroutine import Coro, Send
from argosy.node.base.errors import Malformed
from argosy.node.protocol.messages import NotLeader, Refused
from argosy.node.protocol.requests import ServiceRequest
from argosy.node.protocol.state_machine import Request
from argosy.node.protocol.tags import Tag

RequestRow = tuple[int, int, int, bytes]  # copy, group, span, body


class ProxyRequest(ServiceRequest, Message, frozen=True, tag=Tag.PROXY_REQUEST):
    """Service: send this request to another node.

    -> what that node answers; NotLeader, if there is no link to it from here either. Its silence is silence.
    """

    node: int
    group_id: UInt  # as of any request
    range_version: UInt
    body: bytes


def wrap_for_proxy(node: int, row: RequestRow, proxies: Iterable[int]) -> tuple[int, RequestRow]:
    """One of the others, each in its turn, and what to send there in place of a request for the node."""
    candidates, (request_id, group_id, range_version, body) = tuple(proxies), row
    return candidates[request_id % len(candidates)], (
        request_id,
        0,
        0,
        encode(ProxyRequest(node, group_id, range_version, body)),
    )


def serve_proxy_request(request: Request, is_reachable: Callable[[int], bool]) -> Coro[Any]:
    """The service. `reaches` tells whether this node has a working connection to another."""
    message = cast(ProxyRequest, request.message)
    if not is_reachable(message.node):
        return NotLeader(message.group_id, 0)
    try:
        inner = decode(message.body)
    except Malformed:
        inner = message
    if type(inner) is ProxyRequest:
        return Refused("this is nothing to pass on")
    return (yield Send(message.node, message.group_id, message.range_version, inner, REQUEST_TIMEOUT_SECONDS))
