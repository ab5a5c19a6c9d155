"""A client's flow control, and how it bypasses an unresponsive node."""

from typing import Any

import pytest

from argosy.node.base.codec import decode, encode
from argosy.node.base.config import DIAL_SLOW_SECONDS
from argosy.node.base.coroutine import Coro, Send
from argosy.node.protocol.events import Disconnected, Effects, Frame, FrameKind, PartialFrame
from argosy.node.protocol.messages import OVERLOADED, Done
from argosy.node.raftstore.proxy import ProxyRequest
from argosy.node.transport.heartbeat import ALIVE, HEARTBEAT_INTERVAL_SECONDS, RECEIVING, SUSPECT_AFTER
from argosy.txn.client.connection.client import FRAME_BYTES
from argosy.txn.client.connection.flow_control import (
    GROW_SECONDS,
    LIFO_AFTER_SECONDS,
    QUEUE_TIMEOUT_SECONDS,
    WINDOW_BYTES_MAX,
    WINDOW_REQUESTS_MAX,
)
from argosy.txn.requests.put import Put
from tests.txn.client.connection.client_support import READ, ClientHarness, reply

MIB = 1 << 20


class Caller(ClientHarness):
    """A client that is connected to node 1. `results` maps the number of a request to its reply."""

    def __init__(self) -> None:
        super().__init__()
        self.connect(1, 11)
        self.results: dict[int, Any] = {}
        self.tasks: list[Coro[Any]] = []

    def submit(self, count: int, message: Any = READ, seconds: float = 0.8) -> list[int]:
        """Start requests to node 1, and return the ids of those that are sent immediately."""
        for _ in range(count):
            self.tasks.append(self._request(len(self.tasks) + 1, message, seconds))
            self.client.start_task(self.tasks[-1])
        return sent(self.step())

    def _request(self, number: int, message: Any, seconds: float) -> Coro[None]:
        self.results[number] = yield Send(1, 4, 2, message, seconds)

    def answer(self, served: list[int], rejected: list[int], after: float = 0.0) -> list[int]:
        rows = [(request_id, Done()) for request_id in served] + [(request_id, OVERLOADED) for request_id in rejected]
        return sent(self.step(reply(11, *rows), after=after))


def sent(effects: Effects) -> list[int]:
    return [row[0] for _, kind, rows in effects.sends if kind == FrameKind.REQUESTS for row in rows]


def test_requests_beyond_the_window_wait_for_replies() -> None:
    caller = Caller()
    assert len(caller.submit(WINDOW_REQUESTS_MAX + 5)) == WINDOW_REQUESTS_MAX
    assert caller.answer([1, 2], []) == [WINDOW_REQUESTS_MAX + 1, WINDOW_REQUESTS_MAX + 2]


def test_large_requests_are_limited_by_bytes_and_framed_separately() -> None:
    caller = Caller()
    caller.send(*[1] * 100, message=Put(bytes(16), 0, b"\x10k", bytes(MIB)))
    assert MIB > FRAME_BYTES
    assert [len(rows) for _, _, rows in caller.step().sends] == [1] * (WINDOW_BYTES_MAX // MIB)


def test_small_requests_do_not_queue_behind_the_largest_values() -> None:
    caller = Caller()
    assert caller.submit(2, Put(bytes(16), 0, b"\x10k", bytes(WINDOW_BYTES_MAX))) == [1]
    assert caller.submit(2) == [3, 4]
    assert caller.answer([1], []) == [2]


def test_burst_against_a_slow_node_needs_few_retransmissions() -> None:
    caller = Caller()
    pending, transmissions = caller.submit(1000), 0
    while len(caller.results) < 1000:
        transmissions += len(pending)
        pending = caller.answer(pending[:8], pending[8:], after=0.02)
    assert set(caller.results.values()) == {Done()}, "no caller sees a rejection or a timeout"
    assert transmissions < 2200


def test_overloaded_node_is_probed_rarely_and_callers_get_overloaded() -> None:
    caller = Caller()
    pending, transmissions = caller.submit(1000), 0
    while not caller.results:
        pending = caller.answer([], pending, after=0.01)
        transmissions += len(pending)
    assert transmissions < 20
    assert QUEUE_TIMEOUT_SECONDS <= caller.now < QUEUE_TIMEOUT_SECONDS + 0.1
    assert set(caller.results.values()) == {OVERLOADED}


def test_requests_of_a_returned_frame_are_resent() -> None:
    caller = Caller()
    caller.send(1, 1)
    ((_, _, rows),) = caller.step().sends
    assert not sent(caller.step(Frame(11, FrameKind.RETURNED, encode(rows))))
    assert sent(caller.step(after=4 * GROW_SECONDS)) == [1, 2] and not caller.outcomes


def test_timeout_starts_at_send_and_frees_the_window_slot() -> None:
    caller = Caller()
    caller.submit(WINDOW_REQUESTS_MAX + 1)
    assert sent(caller.step(after=0.8)) == [WINDOW_REQUESTS_MAX + 1]
    caller.step(after=0.79)
    assert len(caller.results) == WINDOW_REQUESTS_MAX
    caller.step(after=0.02)
    assert caller.results[WINDOW_REQUESTS_MAX + 1] is None


def test_standing_queue_is_lifo_and_skips_cancelled_requests() -> None:
    caller = Caller()
    caller.submit(WINDOW_REQUESTS_MAX + 10, seconds=5.0)
    caller.tasks[-1].close()
    assert caller.answer([1], [], after=LIFO_AFTER_SECONDS + 0.01) == [WINDOW_REQUESTS_MAX + 9]


def test_queued_request_survives_a_lost_connection() -> None:
    caller = Caller()
    caller.connect(2, 12)
    caller.answer([], caller.submit(1))
    ((conn_id, _, ((_, _, _, body),)),) = caller.step(Disconnected(11, 1), after=3 * GROW_SECONDS).sends
    assert (conn_id, type(decode(body)), caller.results) == (12, ProxyRequest, {})


def request_conn_ids(effects: Effects) -> list[int]:
    return [conn_id for conn_id, kind, _ in effects.sends if kind == FrameKind.REQUESTS]


def test_suspect_node_is_bypassed_until_it_responds() -> None:
    caller = Caller()
    caller.connect(2, 12)
    caller.submit(1, Put(bytes(16), 0, b"\x10k", b""), seconds=60.0)
    # The request is still in flight, so the connection stays monitored.
    caller.step(Frame(11, FrameKind.HEARTBEAT, ALIVE))
    for _ in range(SUSPECT_AFTER):
        caller.step(after=HEARTBEAT_INTERVAL_SECONDS + 1e-6)
    caller.send(1)
    assert request_conn_ids(caller.step()) == [12]
    caller.send(1)
    assert request_conn_ids(caller.step(Frame(11, FrameKind.HEARTBEAT, ALIVE))) == [11]
    assert not caller.results, "the node may only have been paused, so its long write has not failed"


def test_long_idle_period_does_not_make_nodes_suspect() -> None:
    caller = Caller()
    caller.connect(2, 12)
    caller.submit(1, seconds=0.01)
    caller.send(1)
    assert request_conn_ids(caller.step(after=3600.0))[-1] == 11


@pytest.mark.parametrize(
    "progress", [PartialFrame(11), Frame(11, FrameKind.HEARTBEAT, RECEIVING)], ids=["reply", "request"]
)
def test_large_frame_in_progress_does_not_time_out(progress: Any) -> None:
    caller = Caller()
    caller.submit(1)
    for _ in range(30):
        assert not caller.step(progress, after=0.1).sends
    caller.answer([1], [])
    assert caller.results == {1: Done()}


def test_requests_do_not_wait_for_a_dial_that_hangs() -> None:
    caller = Caller()
    caller.send(2)
    assert caller.step().dials == [(2, "two")]
    assert caller.client.wake_at == DIAL_SLOW_SECONDS
    assert request_conn_ids(caller.step(after=DIAL_SLOW_SECONDS)) == [11]
    assert not caller.connect(2, 12).sends, "the request must not be sent a second time"
