"""Proxying of requests for senders that cannot reach the target node."""

import pytest

from argosy.node.base.codec import decode, encode
from argosy.node.base.config import REQUEST_TIMEOUT_SECONDS
from argosy.node.base.errors import Malformed
from argosy.node.protocol.messages import Busy, GetProgress, NotLeader, ProgressResponse, Refused
from argosy.node.raftstore.proxy import ProxyRequest
from argosy.txn.protocol.commit_request import AmbiguousCommit, CommitRequest
from argosy.txn.requests.put import Put
from argosy.txn.requests.read import ReadRequest
from tests.node.raftstore.dispatcher_support import DispatcherStore, request


class ConnectedStore(DispatcherStore):
    """A store with a connection to node 3."""

    def __init__(self) -> None:
        super().__init__()
        self.outbox = self

    def is_reachable(self, node: int, now: float) -> bool:
        return node == 3


def test_proxy_sends_no_reply_if_target_times_out():
    store, proxied = ConnectedStore(), ProxyRequest(3, 5, 1, encode(GetProgress()))
    store.submit(request(1, 0, proxied), request(2, 0, proxied))
    assert store.sent == [(1, GetProgress()), (2, GetProgress())]
    store.coroutines.on_reply(1, ProgressResponse(7, ()))
    store.coroutines.step(REQUEST_TIMEOUT_SECONDS)
    assert store.replies == {1: ProgressResponse(7, ())}


def test_proxy_answers_only_queries_and_small_commits_for_a_silent_target():
    store, key = ConnectedStore(), b"\x10k"
    commit = CommitRequest(bytes(16), 1, 1, 1.0, 0, (), (), ((key, b""),))
    for number, message in enumerate((ReadRequest((key,), 0), commit, Put(bytes(16), 0, key, b"")), 1):
        store.submit(request(number, 0, ProxyRequest(3, 5, 1, encode(message))))
    store.coroutines.step(REQUEST_TIMEOUT_SECONDS)
    assert store.replies == {1: Busy("node 3 does not respond"), 2: AmbiguousCommit()}


def test_unreachable_target_and_invalid_request_are_rejected():
    store, body = ConnectedStore(), encode(GetProgress())
    store.submit(request(1, 0, ProxyRequest(4, 5, 1, body)))
    assert store.replies == {1: NotLeader(5, 0)}, "there is no connection to node 4"
    store.submit(
        request(2, 0, ProxyRequest(3, 5, 1, b"?")),
        request(3, 0, ProxyRequest(3, 0, 0, encode(ProxyRequest(4, 5, 1, body)))),
    )
    assert (
        store.replies[2] == store.replies[3] == Refused("the proxied request is malformed or is itself a proxy request")
    )
    assert not store.sent


@pytest.mark.parametrize(("group", "range_version"), [(-1, 1), (5, -1)])
def test_proxy_request_with_negative_field_is_malformed(group, range_version):
    """The sender loses its connection. Otherwise the node would stop when it encodes the forwarded row."""
    with pytest.raises(Malformed):
        decode(encode((32, 3, group, range_version, b"")))
