"""What a node passes on for those who do not reach another one."""

import pytest

from argosy.node.base.codec import decode, encode
from argosy.node.base.config import REQUEST_TIMEOUT_SECONDS
from argosy.node.base.errors import Malformed
from argosy.node.protocol.messages import GetProgress, NotLeader, ProgressResponse, Refused
from argosy.node.raftstore.proxy import ProxyRequest
from tests.node.raftstore.test_dispatcher import Desk, request


class Linked(Desk):
    """There is a link to node 3."""

    def __init__(self) -> None:
        super().__init__()
        self.outbox = self

    def is_reachable(self, node: int, now: float) -> bool:
        return node == 3


def test_what_another_node_does_not_answer_is_not_answered_here():
    desk, order = Linked(), ProxyRequest(3, 5, 1, encode(GetProgress()))
    desk.take(request(1, 0, order), request(2, 0, order))
    assert desk.sent == [(1, GetProgress()), (2, GetProgress())]
    desk.coroutines.on_reply(1, ProgressResponse(7, ()))
    desk.coroutines.step(REQUEST_TIMEOUT_SECONDS)
    assert desk.replies == {1: ProgressResponse(7, ())}


def test_what_cannot_be_passed_on_is_told_so():
    desk, body = Linked(), encode(GetProgress())
    desk.take(request(1, 0, ProxyRequest(4, 5, 1, body)))
    assert desk.replies == {1: NotLeader(5, 0)}, "there is no link to node 4"
    desk.take(
        request(2, 0, ProxyRequest(3, 5, 1, b"?")),
        request(3, 0, ProxyRequest(3, 0, 0, encode(ProxyRequest(4, 5, 1, body)))),
    )
    assert desk.replies[2] == desk.replies[3] == Refused("this is nothing to pass on")
    assert not desk.sent


@pytest.mark.parametrize(("group", "span"), [(-1, 1), (5, -1)])
def test_what_no_row_can_hold_is_never_to_be_passed_on(group, span):
    """Who sends it loses his link; the node would stop when it writes the row."""
    with pytest.raises(Malformed):
        decode(encode((32, 3, group, span, b"")))
