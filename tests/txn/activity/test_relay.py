"""The relay between callers and a gateway, on a clock that only the test advances."""

from types import SimpleNamespace

import pytest

from argosy.node.base.coroutine import CoroutineRunner
from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.state_machine import Request
from argosy.txn.activity import relay
from argosy.txn.activity.messages import (
    AnswerQuestion,
    GetGatewayMetrics,
    ListSessions,
    PollQuestion,
    SessionList,
    SignalSession,
)

ALL, POLL, NO_SESSIONS = ListSessions(0, False), PollQuestion("pg"), SessionList(())


class Node:
    def __init__(self):
        self.now, self.closed, self.identity = 1.0, set(), SimpleNamespace(node=1)
        self.dispatcher = SimpleNamespace(is_closed=self.closed.__contains__)
        self._runner, self._services = CoroutineRunner(None), relay.GatewayRelay(lambda: self, None).services()
        self.run()

    def send(self, message, conn_id=1):
        """Return a list that gets the reply."""
        replies, request = [], Request(conn_id, 1, 0, 0, b"", message, self.now)
        self._runner.start(self._services[type(message)](request), lambda reply, error: replies.append(error or reply))
        self.run()
        return replies

    def run(self, seconds=0.0):
        self.now += seconds
        self._runner.step(self.now)


@pytest.fixture
def node():
    """A node whose gateway has polled before, and is now busy."""
    node = Node()
    node.send(POLL)
    node.run(relay.POLL_SECONDS)
    return node


def test_missing_gateway_is_no_failure(node):
    assert node.send(GetGatewayMetrics("etcd")) == [Done()]


def test_equal_questions_share_an_answer_only_until_it_is_being_prepared(node):
    first, second = node.send(ALL), node.send(ALL)
    (asked,) = node.send(POLL)
    late = node.send(ALL)
    node.send(AnswerQuestion("pg", asked.number, NO_SESSIONS))
    assert (first, second, late) == ([NO_SESSIONS], [NO_SESSIONS], [])
    node.send(POLL)
    node.send(AnswerQuestion("pg", asked.number, NO_SESSIONS))
    assert late == []


def test_hung_gateway_is_awaited_once_and_gets_no_stale_signal(node):
    signal = node.send(SignalSession(5, True))
    node.run(relay.ANSWER_SECONDS)
    assert type(signal[0]) is Refused and type(node.send(ALL)[0]) is Refused
    poll = node.send(POLL)
    assert poll == [] and node.send(ALL) == [] and poll[0].question == ALL


def test_dead_gateway_is_not_awaited_and_its_poll_takes_nothing(node):
    dead = node.send(POLL)
    node.closed.add(1)
    assert type(node.send(ALL, 3)[0]) is Refused
    successor = node.send(POLL, 2)
    node.send(ALL, 3)
    assert dead == [Done()] and successor[0].question == ALL


def test_questions_are_bounded(node, monkeypatch):
    monkeypatch.setattr(relay, "QUESTIONS_MAX", 2)
    assert [len(node.send(ListSessions(user, False))) for user in (1, 2, 3, 1)] == [0, 0, 1, 0]
