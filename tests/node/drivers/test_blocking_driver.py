"""The blocking driver: calling threads turn the engine, one at a time, and serve each other."""

import threading
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from argosy.node.base.coroutine import DoneCallback
from argosy.node.base.errors import NodeError
from argosy.node.protocol.events import LogSynced
from tests.node.support.caller_threads import TIMEOUT_SECONDS, BlockedCoroutine, CallerThreads
from tests.node.support.fake_node import BREAK, DURABLE, PLAIN, STOP, request_frame


@pytest.fixture
def callers() -> Iterator[CallerThreads]:
    made = CallerThreads()
    yield made
    made.close()


def test_a_caller_alone_is_served_in_its_own_thread(callers: CallerThreads) -> None:
    threads = set()
    step = callers.node.store.step

    def seen(now: float, events: Any) -> Any:
        threads.add(threading.current_thread())
        return step(now, events)

    callers.node.store.step = seen  # type: ignore[method-assign]
    assert callers.call(PLAIN)
    assert callers.call(DURABLE)
    assert threads == {threading.current_thread()}


def test_a_caller_that_has_been_alone_for_a_while_writes_the_journal_itself(callers: CallerThreads) -> None:
    assert callers.call(DURABLE)
    assert not callers.node.log_store.writers, "another thread may have called a moment ago"
    callers.driver._sole_caller_at = 0.0
    assert callers.call(DURABLE)
    assert callers.node.log_store.writers == [threading.get_ident()]
    callers.in_thread(lambda: callers.call(DURABLE)).join()
    assert callers.call(DURABLE)
    assert len(callers.node.log_store.writers) == 1
    assert not callers.node.event_loop.write_inline


@pytest.mark.parametrize("started", [False, True])
def test_many_threads_are_all_served(callers: CallerThreads, started: bool) -> None:
    if started:
        callers.driver.start()

    def work() -> None:
        for _ in range(25):
            assert callers.call(PLAIN)
            assert callers.call(DURABLE)

    for _ in range(6):
        callers.in_thread(work)
    callers.join()
    assert callers.errors == []
    assert len(callers.node.replies) == 300


def test_who_waits_is_combined_by_who_leads(callers: CallerThreads) -> None:
    """The leader waits for a flow that does not end; what it serves meanwhile is served in its thread."""
    held = callers.start_blocked()
    assert callers.call(DURABLE)
    assert callers.call(PLAIN)
    held.finish()
    callers.join()
    assert callers.errors == []


def test_a_leader_that_is_done_hands_over(callers: CallerThreads) -> None:
    """The second caller takes over while it waits for something that only its own turns bring."""
    first, second = callers.start_blocked(), callers.start_blocked()
    first.finish()
    callers.threads[0].join(TIMEOUT_SECONDS)
    assert callers.call(DURABLE), "served by the second"
    second.finish()
    callers.join()
    assert callers.errors == []


def test_a_flow_that_needs_no_wait_takes_no_turn_but_one_now_and_then(callers: CallerThreads) -> None:
    """So that a thread that only asks what is known does not keep the node from its sockets and timers."""
    engine = callers.node.event_loop
    engine.notify(request_frame(99, PLAIN))
    assert callers.run(lambda done: done(7, None)) == 7
    assert callers.node.replies == {99: PLAIN}
    engine.notify(request_frame(100, PLAIN))
    callers.driver._next_poll_at = float("inf")
    assert callers.run(lambda done: done(8, None)) == 8
    assert 100 not in callers.node.replies
    callers.driver._next_poll_at = 0.0
    callers.run(lambda done: done(9, None))
    assert 100 in callers.node.replies and callers.driver._next_poll_at > 0.0


def asked(callers: CallerThreads, wish: bytes = PLAIN) -> Any:
    return callers.driver.try_read(wish)  # type: ignore[arg-type]


def test_a_caller_alone_is_told_at_once_what_is_known(callers: CallerThreads) -> None:
    assert asked(callers) is None, "nobody knows this thread"
    assert callers.call(PLAIN)
    callers.driver._next_poll_at = float("inf")
    assert asked(callers) == asked(callers) == PLAIN
    callers.driver._next_poll_at = 0.0
    assert asked(callers) is None, "a look at the sockets is due"


def test_nobody_is_told_anything_at_once_while_another_thread_leads(callers: CallerThreads) -> None:
    held = callers.start_blocked()
    callers.driver._last_caller, callers.driver._next_poll_at = threading.get_ident(), float("inf")
    assert asked(callers) is None
    held.finish()


def test_a_mistake_while_somebody_is_told_at_once_ends_the_node(callers: CallerThreads) -> None:
    assert callers.call(PLAIN)
    callers.driver._next_poll_at = float("inf")
    callers.driver.start()
    with pytest.raises(ZeroDivisionError, match="a mistake"):
        while asked(callers, BREAK) is None:
            """The daemon takes a turn."""
    callers.driver._daemon.join(TIMEOUT_SECONDS)
    assert not callers.driver._daemon.is_alive(), "it is woken to see that the node has stopped"
    assert asked(callers) is None
    with pytest.raises(NodeError, match="a mistake"):
        callers.call(PLAIN)


def test_what_a_flow_raises_is_raised_by_its_call(callers: CallerThreads) -> None:
    def bad(done: DoneCallback) -> None:
        done(None, KeyError("mine"))

    with pytest.raises(KeyError, match="mine"):
        callers.run(bad)
    held = callers.start_blocked()
    with pytest.raises(KeyError, match="mine"):
        callers.run(bad)
    held.finish()
    callers.join()
    assert callers.errors == [], "the leader is not touched by it"
    assert callers.call(PLAIN)


def test_a_mistake_that_keeps_a_flow_from_beginning_ends_the_node(callers: CallerThreads) -> None:
    def bad(done: DoneCallback) -> None:
        raise ZeroDivisionError("a mistake")

    held = callers.start_blocked()
    with pytest.raises(ZeroDivisionError, match="a mistake"):
        callers.run(bad)
    callers.join()
    assert [type(error) for error in callers.errors] == [NodeError]
    with pytest.raises(NodeError, match="a mistake"):
        callers.run(held)


def test_an_interrupt_while_a_flow_begins_ends_the_node_and_frees_the_lock(callers: CallerThreads) -> None:
    def interrupted(done: DoneCallback) -> None:
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        callers.run(interrupted)
    assert not callers.driver._lock.locked()
    with pytest.raises(NodeError, match="KeyboardInterrupt"):
        callers.call(PLAIN)


def test_the_daemon_turns_when_something_is_due(callers: CallerThreads) -> None:
    due, came = threading.Event(), threading.Event()
    host = callers.node.store
    step = host.step

    def seen(now: float, events: Any) -> Any:
        if host.wake_at <= now:
            due.set()
        if any(isinstance(each, LogSynced) for each in events):
            came.set()
        return step(now, events)

    host.step = seen  # type: ignore[method-assign]
    callers.driver.start()
    callers.node.event_loop.notify(request_frame(1, DURABLE))
    assert came.wait(TIMEOUT_SECONDS), "by the journal"

    def sooner(done: DoneCallback) -> None:
        host.wake_at = callers.node.event_loop.clock.now() + 0.01
        done(True, None)

    assert callers.run(sooner)
    assert due.wait(TIMEOUT_SECONDS), "by the clock, though the daemon slept for longer"


def test_a_node_that_stops_ends_every_call(callers: CallerThreads) -> None:
    callers.driver.start()
    callers.start_blocked()
    with pytest.raises(NodeError, match="told to stop"):
        callers.call(STOP)
    callers.join()
    assert [str(error) for error in callers.errors] == ["told to stop"]
    with pytest.raises(NodeError, match="told to stop"):
        callers.call(PLAIN)


def test_a_mistake_in_the_host_ends_the_node(callers: CallerThreads) -> None:
    with pytest.raises(ZeroDivisionError):
        callers.call(BREAK)
    with pytest.raises(NodeError, match="within a turn"):
        callers.call(PLAIN)


def test_a_mistake_under_the_daemon_ends_the_node(callers: CallerThreads) -> None:
    callers.driver.start()
    callers.node.event_loop.notify(request_frame(1, STOP))
    callers.driver._daemon.join(TIMEOUT_SECONDS)
    with pytest.raises(NodeError, match="told to stop"):
        callers.call(PLAIN)


def test_close_ends_who_waits(callers: CallerThreads) -> None:
    callers.driver.start()
    callers.start_blocked()
    callers.in_thread(lambda: callers.run(lambda done: None))
    callers.driver.close()
    callers.join()
    assert all(isinstance(error, NodeError) for error in callers.errors)
    with pytest.raises(NodeError, match="closed"):
        callers.call(PLAIN)


def test_close_does_not_wait_until_all_is_done(callers: CallerThreads) -> None:
    """Others may ask for more than a node can do."""
    engine, host, closed = callers.node.event_loop, callers.node.store, callers.driver._closed
    step, begun, late = host.step, threading.Event(), []

    def busy(now: float, events: Any) -> Any:
        begun.set()
        if closed.is_set():
            late.append(now)
        if len(late) < 1000:
            engine.notify(request_frame(1, PLAIN))
        return step(now, events)

    host.step = busy  # type: ignore[method-assign]
    engine.notify(request_frame(1, PLAIN))
    callers.driver.start()
    assert begun.wait(TIMEOUT_SECONDS)
    callers.driver.close()
    assert len(late) < 3


class Gate:
    """A gate whose first wait is interrupted, as Ctrl-C would: before it opens or (`late`) just after."""

    def __init__(self, real: threading.Lock, late: bool) -> None:
        self._real = real
        self._late = late

    def acquire(self, timeout: float | None = None) -> bool:
        if timeout is not None:
            return self._real.acquire(timeout=timeout)
        if self._late:
            self._real.acquire()
        raise KeyboardInterrupt


@pytest.mark.parametrize("late", [False, True])
def test_an_interrupted_wait_gives_up_and_leaves_the_others_served(callers: CallerThreads, late: bool) -> None:
    held, waiting = callers.start_blocked(), BlockedCoroutine(callers.node)
    wait = callers.driver._wait
    callers.driver._wait = lambda call, gate: wait(call, Gate(gate, late))  # type: ignore[method-assign, arg-type]

    def end_the_leader() -> None:
        waiting.started.wait(TIMEOUT_SECONDS)
        held.finish()

    if late:  # else the leader goes on leading, and lets the call go
        callers.in_thread(end_the_leader)
    with pytest.raises(KeyboardInterrupt):
        callers.run(waiting)
    callers.driver._wait = wait  # type: ignore[method-assign]
    assert callers.was_closed(waiting)
    held.finish()
    waiting.started.set()
    callers.join()
    assert callers.call(PLAIN)


def test_an_interrupted_wait_for_something_to_happen_leaves_the_node_as_it_is(
    callers: CallerThreads, monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupted(_: float) -> None:
        raise KeyboardInterrupt

    with monkeypatch.context() as patched:
        patched.setattr(callers.node.transport, "prefetch", interrupted)
        with pytest.raises(KeyboardInterrupt):
            callers.run(lambda done: None)
    assert callers.call(DURABLE)


class Lock:
    """The driver's lock, which lets something happen just before it is released for the first time."""

    def __init__(self, real: threading.Lock, before: Callable[[], object]) -> None:
        self._real = real
        self._before: Callable[[], object] | None = before
        self.acquire = real.acquire

    def release(self) -> None:
        before, self._before = self._before, None
        if before is not None:
            before()
        self._real.release()

    def __enter__(self) -> None:
        self._real.acquire()

    def __exit__(self, *_: object) -> None:
        self._real.release()


@pytest.mark.parametrize(("act", "replies"), [(lambda callers: callers.call(PLAIN), 3), (asked, 2)])
def test_who_comes_while_the_leader_leaves_is_not_forgotten(
    callers: CallerThreads, act: Callable[[CallerThreads], Any], replies: int
) -> None:
    waits, wait = threading.Event(), callers.driver._wait

    def told(call: Any, gate: Any) -> None:
        waits.set()
        wait(call, gate)

    def another_comes() -> None:
        callers.in_thread(lambda: callers.call(DURABLE))
        assert waits.wait(TIMEOUT_SECONDS)

    callers.driver._wait = told  # type: ignore[method-assign]
    assert callers.call(PLAIN)
    callers.driver._next_poll_at = float("inf")
    callers.driver._lock = Lock(callers.driver._lock, another_comes)  # type: ignore[assignment]
    assert act(callers)
    callers.join()
    assert callers.errors == [] and len(callers.node.replies) == replies
