"""Tests of one event loop iteration: its inputs, its effects and their order."""

import os
import socket
import threading
from collections.abc import Iterator

import pytest

from argosy.node.base.clock import Clock
from argosy.node.base.errors import NodeError
from argosy.node.drivers.event_loop import POLLS_MAX, EventLoop
from argosy.node.protocol.events import Connected, Disconnected, Effects, Frame, FrameKind, LogSynced, StateFlushed
from tests.node.support.fake_node import BREAK, DURABLE, PLAIN, STOP, FakeNode, request_frame
from tests.node.support.loopback import LoopbackNetwork, client_hello, node_hello


@pytest.fixture
def node() -> Iterator[FakeNode]:
    node = FakeNode()
    yield node
    node.close()


def test_local_request_is_answered_without_polling(node: FakeNode) -> None:
    node.submit(1, PLAIN)
    assert node.event_loop.wake_at == 0.0
    assert node.event_loop.run_without_poll()
    assert node.replies == {1: PLAIN}
    assert not node.event_loop.run_without_poll()
    assert not node.event_loop.run_once()
    assert len(node.store.steps) == 1, "the store must not be stepped without events"


def test_log_sync_wakes_loop(node: FakeNode) -> None:
    node.submit(1, DURABLE)
    node.event_loop.run_once()
    assert node.replies == {} and len(node.log_store.records) == 1
    assert node.event_loop.run_once(60)
    assert node.replies == {1: DURABLE}
    assert LogSynced(1) in node.store.events


def test_inline_log_write_replaces_wait(node: FakeNode) -> None:
    node.event_loop.write_inline = True
    node.submit(1, DURABLE)
    node.event_loop.run_without_poll()
    assert (node.replies, node.log_store.writers) == ({}, [])
    assert node.event_loop.wake_at == 0.0
    assert node.event_loop.run_once(60)
    assert node.replies == {1: DURABLE}
    assert node.log_store.writers == [threading.get_ident()]
    assert not node.event_loop.run_once()


def test_frames_from_repeated_polls_share_step_up_to_limit(node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    poll_results = (
        [[request_frame(request_id, PLAIN)] for request_id in range(2)]
        + [[]]
        + [[request_frame(9, PLAIN)] for _ in range(POLLS_MAX + 1)]
    )
    monkeypatch.setattr(node.transport, "poll", lambda now: poll_results.pop(0))
    assert node.event_loop.run_once()
    assert (len(node.store.steps), len(node.store.events)) == (1, 2)
    assert node.event_loop.run_once()
    assert (len(node.store.steps), len(node.store.events)) == (2, 2 + POLLS_MAX)
    assert len(poll_results) == 1


def test_step_time_is_read_after_polling(node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    """The process may pause before it polls. Requests from that pause must not see a lease at the earlier time."""
    poll_results, times = [[request_frame(1, PLAIN)], []], [5.0]

    def poll(now: float) -> list[Frame]:
        times.append(now + 3.0)
        return poll_results.pop(0)

    monkeypatch.setattr(node.transport, "poll", poll)
    monkeypatch.setattr(Clock, "now", lambda _: times[-1])
    assert node.event_loop.run_once()
    assert node.store.steps == [8.0]


def test_store_is_stepped_at_its_deadline(node: FakeNode) -> None:
    node.store.wake_at = node.event_loop.clock.now() + 0.02
    assert not node.event_loop.run_without_poll()
    while not node.event_loop.run_once(60):
        pass
    assert node.store.wake_at == float("inf")
    assert len(node.store.steps) == 1


def test_state_store_pipes_are_watched(node: FakeNode) -> None:
    node.event_loop.run_once()
    os.write(node.state.target, b"\x07")
    assert node.event_loop.run_once(60)
    assert node.store.events == [StateFlushed(((1, 7),))]
    node.state.writes = True  # A step could cause this.
    node.submit(1, PLAIN)
    node.event_loop.run_once()
    node.transport.wait(60)
    node.state.writes = False
    node.submit(2, PLAIN)
    node.event_loop.run_once()
    node.transport.wait(0)
    assert not node.event_loop.run_once()


def test_replaced_pipe_with_same_descriptor_is_watched_again(node: FakeNode) -> None:
    node.event_loop.run_once()
    node.state.replace_pipe()
    node.event_loop._rewatch_at = 0.0  # Pretend that the interval has passed.
    node.event_loop.run_once()
    os.write(node.state.target, b"\x07")
    assert node.event_loop.run_once(60)
    assert node.store.events == [StateFlushed(((1, 7),))]


@pytest.fixture
def refusing_address() -> Iterator[str]:
    """Yield an address that refuses connections, because its socket is bound but does not listen."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{reserved.getsockname()[1]}"


def test_dial_send_and_disconnect_effects_are_executed(node: FakeNode, refusing_address: str) -> None:
    network = LoopbackNetwork()
    peer, client = network.add_endpoint(node_hello(2)), network.add_endpoint(client_hello())
    node.store.dials = [(2, peer.listen()), (3, refusing_address)]
    conn_id = client.transport.dial(1, node.transport.listen("127.0.0.1:0"), network.now)
    for _ in range(1000):
        node.event_loop.run_once(0.001)
        network.poll()
        if peer.connections() and Disconnected(-1, 3) in node.store.events:
            break
    client.transport.send(conn_id, FrameKind.REQUESTS, ((5, 0, 0, PLAIN),))
    for _ in range(1000):
        node.event_loop.run_once(0.001)
        network.poll()
        if client.payloads(FrameKind.REPLIES):
            break
    assert client.payloads(FrameKind.REPLIES) == [((5, PLAIN),)]
    assert {each.hello.node for each in node.store.events if type(each) is Connected} == {0, 2}
    peer_conn_id = next(each.conn_id for each in node.store.events if type(each) is Connected and each.hello.node == 2)
    node.event_loop._send(Effects(disconnects=[peer_conn_id]), 0.0)
    network.run_until(lambda: not peer.connections())
    network.close()


def test_stop_effect_fails_later_iterations(node: FakeNode) -> None:
    node.submit(1, STOP)
    node.event_loop.run_once()
    assert node.event_loop.stop_reason == "told to stop"
    for iterate in (node.event_loop.run_once, node.event_loop.run_without_poll):
        with pytest.raises(NodeError, match="told to stop"):
            iterate()


@pytest.mark.parametrize("iterate", [EventLoop.run_once, EventLoop.run_without_poll])
def test_unexpected_error_in_iteration_stops_node(node: FakeNode, iterate: object) -> None:
    node.submit(1, BREAK)
    assert callable(iterate)
    with pytest.raises(ZeroDivisionError):
        iterate(node.event_loop)
    with pytest.raises(NodeError, match="stopped after an unexpected error: ZeroDivisionError"):
        iterate(node.event_loop)


def test_unattached_loop_cannot_run(node: FakeNode) -> None:
    with pytest.raises(AssertionError, match="event loop is not attached"):
        EventLoop(node.transport, node.event_loop.clock).run_without_poll()
