"""Another way to a node: whoever has no link to it any more asks others, who may have one, to pass requests on.

Owns `PassOn`, how a request is wrapped into it, and the service behind it. What routing stands on holds: a copy reaches
its node once or not at all, the reply is that node's own, and what surely never left is told by `NotLeader`. It goes no
further than to that node, so there are no circles. Does not own when a link counts as lost (node/outbox.py,
txn/client.py). Read next: ranges/router.py.
"""

from collections.abc import Callable, Iterable
from typing import Any, cast

from node.codec import Message, Natural, decode, encode
from node.config import REQUEST_SECONDS
from node.errors import Malformed
from node.flow import Flow, Send
from node.machine import Request
from node.messages import NotLeader, Refused
from node.requests import ServiceRequest

Row = tuple[int, int, int, bytes]  # copy, group, span, body


class PassOn(ServiceRequest, Message, frozen=True, tag=32):
    """Service: send this request to another node.

    -> what that node answers; NotLeader, if there is no link to it from here either. Its silence is silence.
    """

    node: int
    group: Natural  # as of any request
    span: Natural
    body: bytes


def around(node: int, row: Row, others: Iterable[int]) -> tuple[int, Row]:
    """One of the others, each in its turn, and what to send there in place of a request for the node."""
    ways, (copy, group, span, body) = tuple(others), row
    return ways[copy % len(ways)], (copy, 0, 0, encode(PassOn(node, group, span, body)))


def pass_on(request: Request, reaches: Callable[[int], bool]) -> Flow[Any]:
    """The service. `reaches` tells whether this node has a working connection to another."""
    order = cast(PassOn, request.message)
    if not reaches(order.node):
        return NotLeader(order.group, 0)
    try:
        inner = decode(order.body)
    except Malformed:
        inner = order
    if type(inner) is PassOn:
        return Refused("this is nothing to pass on")
    return (yield Send(order.node, order.group, order.span, inner, REQUEST_SECONDS))
