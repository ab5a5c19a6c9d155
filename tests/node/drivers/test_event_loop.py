"""One turn of the loop: what comes in, what is carried out, and in which order."""

import os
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
    made = FakeNode()
    yield made
    made.close()


def test_a_local_request_is_answered_within_a_quick_turn(node: FakeNode) -> None:
    node.submit(1, PLAIN)
    assert node.event_loop.wake_at == 0.0
    assert node.event_loop.run_without_poll()
    assert node.replies == {1: PLAIN}
    assert not node.event_loop.run_without_poll()
    assert not node.event_loop.run_once()
    assert len(node.store.steps) == 1, "nothing happened: the host is left alone"


def test_a_record_goes_to_the_journal_and_its_end_wakes_the_loop(node: FakeNode) -> None:
    node.submit(1, DURABLE)
    node.event_loop.run_once()
    assert node.replies == {} and len(node.log_store.records) == 1
    assert node.event_loop.run_once(60)
    assert node.replies == {1: DURABLE}
    assert LogSynced(1) in node.store.events


def test_a_lone_caller_writes_the_journal_in_place_of_a_wait(node: FakeNode) -> None:
    node.event_loop.write_inline = True
    node.submit(1, DURABLE)
    node.event_loop.run_without_poll()
    assert (node.replies, node.log_store.writers) == ({}, [])
    assert node.event_loop.wake_at == 0.0
    assert node.event_loop.run_once(60)
    assert node.replies == {1: DURABLE}
    assert node.log_store.writers == [threading.get_ident()]
    assert not node.event_loop.run_once()


def test_what_comes_while_the_links_are_read_is_for_the_same_step_but_not_for_ever(
    node: FakeNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    coming = (
        [[request_frame(place, PLAIN)] for place in range(2)]
        + [[]]
        + [[request_frame(9, PLAIN)] for _ in range(POLLS_MAX + 1)]
    )
    monkeypatch.setattr(node.transport, "poll", lambda now: coming.pop(0))
    assert node.event_loop.run_once()
    assert (len(node.store.steps), len(node.store.events)) == (1, 2)
    assert node.event_loop.run_once()
    assert (len(node.store.steps), len(node.store.events)) == (2, 2 + POLLS_MAX)
    assert len(coming) == 1


def test_the_time_of_a_step_is_read_after_what_came(node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    """The process stands still before it reads its links: what came meanwhile must not meet a lease of before."""
    coming, times = [[request_frame(1, PLAIN)], []], [5.0]

    def poll(now: float) -> list[Frame]:
        times.append(now + 3.0)
        return coming.pop(0)

    monkeypatch.setattr(node.transport, "poll", poll)
    monkeypatch.setattr(Clock, "now", lambda _: times[-1])
    assert node.event_loop.run_once()
    assert node.store.steps == [8.0]


def test_the_host_is_stepped_when_it_is_due(node: FakeNode) -> None:
    node.store.wake_at = node.event_loop.clock.now() + 0.02
    assert not node.event_loop.run_without_poll()
    while not node.event_loop.run_once(60):
        pass
    assert node.store.wake_at == float("inf")
    assert len(node.store.steps) == 1


def test_the_pipes_of_the_state_are_watched(node: FakeNode) -> None:
    node.event_loop.run_once()
    os.write(node.state.target, b"\x07")
    assert node.event_loop.run_once(60)
    assert node.store.events == [StateFlushed(((1, 7),))]
    node.state.writes = True  # as a step may make it
    node.submit(1, PLAIN)
    node.event_loop.run_once()
    node.transport.wait(60)
    node.state.writes = False
    node.submit(2, PLAIN)
    node.event_loop.run_once()
    node.transport.wait(0)
    assert not node.event_loop.run_once()


def test_a_pipe_that_took_the_number_of_another_is_watched_again(node: FakeNode) -> None:
    node.event_loop.run_once()
    node.state.replace_pipe()
    node.event_loop._rewatch_at = 0.0  # some time later
    node.event_loop.run_once()
    os.write(node.state.target, b"\x07")
    assert node.event_loop.run_once(60)
    assert node.store.events == [StateFlushed(((1, 7),))]


def test_effects_are_carried_out(node: FakeNode) -> None:
    wired = LoopbackNetwork()
    peer, client = wired.add_endpoint(node_hello(2)), wired.add_endpoint(client_hello())
    node.store.dials = [(2, peer.listen()), (3, "127.0.0.1:1")]
    link = client.transport.dial(1, node.transport.listen("127.0.0.1:0"), wired.now)
    for _ in range(1000):
        node.event_loop.run_once(0.001)
        wired.poll()
        if peer.connections() and Disconnected(-1, 3) in node.store.events:
            break
    client.transport.send(link, FrameKind.REQUESTS, ((5, 0, 0, PLAIN),))
    for _ in range(1000):
        node.event_loop.run_once(0.001)
        wired.poll()
        if client.payloads(FrameKind.REPLIES):
            break
    assert client.payloads(FrameKind.REPLIES) == [((5, PLAIN),)]
    assert {each.hello.node for each in node.store.events if type(each) is Connected} == {0, 2}
    there = next(each.conn_id for each in node.store.events if type(each) is Connected and each.hello.node == 2)
    node.event_loop._send(Effects(disconnects=[there]), 0.0)
    wired.run_until(lambda: not peer.connections())
    wired.close()


def test_a_host_that_stops_ends_the_turns(node: FakeNode) -> None:
    node.submit(1, STOP)
    node.event_loop.run_once()
    assert node.event_loop.stop_reason == "told to stop"
    for turn in (node.event_loop.run_once, node.event_loop.run_without_poll):
        with pytest.raises(NodeError, match="told to stop"):
            turn()


@pytest.mark.parametrize("turn", [EventLoop.run_once, EventLoop.run_without_poll])
def test_a_mistake_in_a_turn_ends_the_node(node: FakeNode, turn: object) -> None:
    node.submit(1, BREAK)
    assert callable(turn)
    with pytest.raises(ZeroDivisionError):
        turn(node.event_loop)
    with pytest.raises(NodeError, match="stopped within a turn: ZeroDivisionError"):
        turn(node.event_loop)


def test_an_engine_without_a_host_takes_no_turns(node: FakeNode) -> None:
    with pytest.raises(AssertionError, match="attach first"):
        EventLoop(node.transport, node.event_loop.clock).run_without_poll()
