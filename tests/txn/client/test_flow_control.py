"""A client's flow control and its way around a silent node."""

from typing import Any

import pytest

from argosy.node.base.codec import decode, encode
from argosy.node.base.config import DIAL_SLOW_SECONDS
from argosy.node.base.coroutine import Coro, Send
from argosy.node.protocol.events import Disconnected, Effects, Frame, FrameKind, PartialFrame
from argosy.node.protocol.messages import OVERLOADED, Done
from argosy.node.raftstore.proxy import ProxyRequest
from argosy.node.transport.heartbeat import ALIVE, HEARTBEAT_INTERVAL_SECONDS, RECEIVING, SUSPECT_AFTER
from argosy.txn.client.client import FRAME_BYTES
from argosy.txn.client.flow_control import (
    GROW_SECONDS,
    LIFO_AFTER_SECONDS,
    QUEUE_TIMEOUT_SECONDS,
    WINDOW_BYTES_MAX,
    WINDOW_REQUESTS_MAX,
)
from argosy.txn.requests.put import Put
from tests.txn.client.test_client import QUESTION, Played, reply

MIB = 1 << 20


class Caller(Played):
    """A client with a link to node 1. `results` maps the number of a request to its reply."""

    def __init__(self) -> None:
        super().__init__()
        self.up(1, 11)
        self.results: dict[int, Any] = {}
        self.flows: list[Coro[Any]] = []

    def submit(self, count: int, message: Any = QUESTION, seconds: float = 0.8) -> list[int]:
        """Start requests to node 1, and return the copies that leave at once."""
        for _ in range(count):
            self.flows.append(self._request(len(self.flows) + 1, message, seconds))
            self.client.start_task(self.flows[-1])
        return sent(self.step())

    def _request(self, number: int, message: Any, seconds: float) -> Coro[None]:
        self.results[number] = yield Send(1, 4, 2, message, seconds)

    def answer(self, served: list[int], rejected: list[int], after: float = 0.0) -> list[int]:
        rows = [(copy, Done()) for copy in served] + [(copy, OVERLOADED) for copy in rejected]
        return sent(self.step(reply(11, *rows), after=after))


def sent(effects: Effects) -> list[int]:
    return [row[0] for _, kind, rows in effects.sends if kind == FrameKind.REQUESTS for row in rows]


def test_requests_beyond_the_window_wait_for_replies() -> None:
    caller = Caller()
    assert len(caller.submit(WINDOW_REQUESTS_MAX + 5)) == WINDOW_REQUESTS_MAX
    assert caller.answer([1, 2], []) == [WINDOW_REQUESTS_MAX + 1, WINDOW_REQUESTS_MAX + 2]


def test_large_requests_are_limited_by_bytes_and_travel_in_frames_of_their_own() -> None:
    caller = Caller()
    caller.ask(*[1] * 100, question=Put(bytes(16), 0, b"\x10k", bytes(MIB)))
    assert MIB > FRAME_BYTES
    assert [len(rows) for _, _, rows in caller.step().sends] == [1] * (WINDOW_BYTES_MAX // MIB)


def test_a_burst_completes_with_few_repeats_against_a_node_that_takes_eight_at_a_time() -> None:
    caller = Caller()
    pending, transmissions = caller.submit(1000), 0
    while len(caller.results) < 1000:
        transmissions += len(pending)
        pending = caller.answer(pending[:8], pending[8:], after=0.02)
    assert set(caller.results.values()) == {Done()}, "no caller sees a rejection or a timeout"
    assert transmissions < 2200


def test_a_node_that_takes_nothing_is_asked_rarely_and_the_callers_get_a_definite_reply() -> None:
    caller = Caller()
    pending, transmissions = caller.submit(1000), 0
    while not caller.results:
        pending = caller.answer([], pending, after=0.01)
        transmissions += len(pending)
    assert transmissions < 20
    assert QUEUE_TIMEOUT_SECONDS <= caller.now < QUEUE_TIMEOUT_SECONDS + 0.1
    assert set(caller.results.values()) == {OVERLOADED}


def test_the_requests_of_a_returned_frame_are_sent_again() -> None:
    caller = Caller()
    caller.ask(1, 1)
    ((_, _, rows),) = caller.step().sends
    assert not sent(caller.step(Frame(11, FrameKind.RETURNED, encode(rows))))
    assert sent(caller.step(after=4 * GROW_SECONDS)) == [1, 2] and not caller.told


def test_the_timeout_of_a_queued_request_starts_when_it_leaves_and_frees_its_slot() -> None:
    caller = Caller()
    caller.submit(WINDOW_REQUESTS_MAX + 1)
    assert sent(caller.step(after=0.8)) == [WINDOW_REQUESTS_MAX + 1]
    caller.step(after=0.79)
    assert len(caller.results) == WINDOW_REQUESTS_MAX
    caller.step(after=0.02)
    assert caller.results[WINDOW_REQUESTS_MAX + 1] is None


def test_a_standing_queue_serves_the_newest_request_and_skips_cancelled_ones() -> None:
    caller = Caller()
    caller.submit(WINDOW_REQUESTS_MAX + 10, seconds=5.0)
    caller.flows[-1].close()
    assert caller.answer([1], [], after=LIFO_AFTER_SECONDS + 0.01) == [WINDOW_REQUESTS_MAX + 9]


def test_a_queued_request_survives_the_loss_of_its_link() -> None:
    caller = Caller()
    caller.up(2, 12)
    caller.answer([], caller.submit(1))
    ((link, _, ((_, _, _, body),)),) = caller.step(Disconnected(11, 1), after=3 * GROW_SECONDS).sends
    assert (link, type(decode(body)), caller.results) == (12, ProxyRequest, {})


def links_of_requests(effects: Effects) -> list[int]:
    return [link for link, kind, _ in effects.sends if kind == FrameKind.REQUESTS]


def test_a_silent_node_is_bypassed_until_it_answers_again() -> None:
    caller = Caller()
    caller.up(2, 12)
    caller.submit(1, seconds=60.0)
    caller.step(Frame(11, FrameKind.HEARTBEAT, ALIVE))  # The request is still in flight, so the link stays watched.
    for _ in range(SUSPECT_AFTER):
        caller.step(after=HEARTBEAT_INTERVAL_SECONDS + 1e-6)
    caller.ask(1)
    assert links_of_requests(caller.step()) == [12]
    caller.ask(1)
    assert links_of_requests(caller.step(Frame(11, FrameKind.HEARTBEAT, ALIVE))) == [11]
    assert not caller.results, "the node may only have been paused, so its first request has not failed"


def test_a_client_that_was_idle_for_long_suspects_nobody() -> None:
    caller = Caller()
    caller.up(2, 12)
    caller.submit(1, seconds=0.01)
    caller.ask(1)
    assert links_of_requests(caller.step(after=3600.0))[-1] == 11


@pytest.mark.parametrize(
    "progress", [PartialFrame(11), Frame(11, FrameKind.HEARTBEAT, RECEIVING)], ids=["reply", "request"]
)
def test_a_large_frame_on_a_slow_link_is_waited_for(progress: Any) -> None:
    caller = Caller()
    caller.submit(1)
    for _ in range(30):
        assert not caller.step(progress, after=0.1).sends
    caller.answer([1], [])
    assert caller.results == {1: Done()}


def test_requests_do_not_wait_for_a_dial_that_hangs() -> None:
    caller = Caller()
    caller.ask(2)
    assert caller.step().dials == [(2, "two")]
    assert caller.client.wake_at == DIAL_SLOW_SECONDS
    assert links_of_requests(caller.step(after=DIAL_SLOW_SECONDS)) == [11]
    assert not caller.up(2, 12).sends, "the request must not be sent a second time"
