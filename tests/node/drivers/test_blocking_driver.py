"""Tests of the blocking driver: calling threads take turns as the combiner, which runs the event loop for all."""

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
    callers = CallerThreads()
    yield callers
    callers.close()


def test_sole_caller_runs_loop_in_own_thread(callers: CallerThreads) -> None:
    threads = set()
    step = callers.node.store.step

    def observed_step(now: float, events: Any) -> Any:
        threads.add(threading.current_thread())
        return step(now, events)

    callers.node.store.step = observed_step  # type: ignore[method-assign]
    assert callers.call(PLAIN)
    assert callers.call(DURABLE)
    assert threads == {threading.current_thread()}


def test_sole_caller_writes_log_inline_after_delay(callers: CallerThreads) -> None:
    assert callers.call(DURABLE)
    assert not callers.node.log_store.writers, "another thread may have called recently, so the write is not inline"
    callers.driver._sole_caller_at = 0.0
    assert callers.call(DURABLE)
    assert callers.node.log_store.writers == [threading.get_ident()]
    callers.in_thread(lambda: callers.call(DURABLE)).join()
    assert callers.call(DURABLE)
    assert len(callers.node.log_store.writers) == 1
    assert not callers.node.event_loop.write_inline


@pytest.mark.parametrize("started", [False, True])
def test_concurrent_callers_are_all_served(callers: CallerThreads, started: bool) -> None:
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


def test_combiner_serves_waiting_callers(callers: CallerThreads) -> None:
    """The combiner waits for a blocked coroutine, and meanwhile runs the other calls in its thread."""
    blocked = callers.start_blocked()
    assert callers.call(DURABLE)
    assert callers.call(PLAIN)
    blocked.finish()
    callers.join()
    assert callers.errors == []


def test_finished_combiner_hands_off_to_waiting_caller(callers: CallerThreads) -> None:
    """The second caller must take over, because its coroutine can finish only if some thread runs the loop."""
    first, second = callers.start_blocked(), callers.start_blocked()
    first.finish()
    callers.threads[0].join(TIMEOUT_SECONDS)
    assert callers.call(DURABLE), "the second caller is the combiner"
    second.finish()
    callers.join()
    assert callers.errors == []


def test_non_waiting_coroutine_runs_loop_only_when_poll_is_due(callers: CallerThreads) -> None:
    """The periodic poll keeps a thread that only reads locally from starving the node's sockets and timers."""
    event_loop = callers.node.event_loop
    event_loop.notify(request_frame(99, PLAIN))
    assert callers.run(lambda done: done(7, None)) == 7
    assert callers.node.replies == {99: PLAIN}
    event_loop.notify(request_frame(100, PLAIN))
    callers.driver._next_poll_at = float("inf")
    assert callers.run(lambda done: done(8, None)) == 8
    assert 100 not in callers.node.replies
    callers.driver._next_poll_at = 0.0
    callers.run(lambda done: done(9, None))
    assert 100 in callers.node.replies and callers.driver._next_poll_at > 0.0


def try_read(callers: CallerThreads, key: bytes = PLAIN) -> Any:
    return callers.driver.try_read(key)


def test_try_read_answers_sole_caller_until_poll_is_due(callers: CallerThreads) -> None:
    assert try_read(callers) is None, "this thread has not made a call yet"
    assert callers.call(PLAIN)
    callers.driver._next_poll_at = float("inf")
    assert try_read(callers) == try_read(callers) == PLAIN
    callers.driver._next_poll_at = 0.0
    assert try_read(callers) is None, "a poll of the sockets is due"


def test_try_read_declines_while_another_thread_combines(callers: CallerThreads) -> None:
    blocked = callers.start_blocked()
    callers.driver._last_caller, callers.driver._next_poll_at = threading.get_ident(), float("inf")
    assert try_read(callers) is None
    blocked.finish()


def test_unexpected_error_in_try_read_stops_node(callers: CallerThreads) -> None:
    assert callers.call(PLAIN)
    callers.driver._next_poll_at = float("inf")
    callers.driver.start()
    with pytest.raises(ZeroDivisionError, match="a mistake"):
        while try_read(callers, BREAK) is None:
            """The daemon holds the lock, so try again."""
    callers.driver._daemon.join(TIMEOUT_SECONDS)
    assert not callers.driver._daemon.is_alive(), "the daemon must wake up and see that the node has stopped"
    assert try_read(callers) is None
    with pytest.raises(NodeError, match="a mistake"):
        callers.call(PLAIN)


def test_coroutine_error_is_raised_by_its_own_call(callers: CallerThreads) -> None:
    def failing(done: DoneCallback) -> None:
        done(None, KeyError("mine"))

    with pytest.raises(KeyError, match="mine"):
        callers.run(failing)
    blocked = callers.start_blocked()
    with pytest.raises(KeyError, match="mine"):
        callers.run(failing)
    blocked.finish()
    callers.join()
    assert callers.errors == [], "the error must not reach the combiner"
    assert callers.call(PLAIN)


def test_error_while_starting_coroutine_stops_node(callers: CallerThreads) -> None:
    def failing(done: DoneCallback) -> None:
        raise ZeroDivisionError("a mistake")

    blocked = callers.start_blocked()
    with pytest.raises(ZeroDivisionError, match="a mistake"):
        callers.run(failing)
    callers.join()
    assert [type(error) for error in callers.errors] == [NodeError]
    with pytest.raises(NodeError, match="a mistake"):
        callers.run(blocked)


def test_interrupt_while_starting_coroutine_stops_node_and_releases_lock(callers: CallerThreads) -> None:
    def interrupted(done: DoneCallback) -> None:
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        callers.run(interrupted)
    assert not callers.driver._lock.locked()
    with pytest.raises(NodeError, match="KeyboardInterrupt"):
        callers.call(PLAIN)


def test_daemon_runs_loop_for_events_and_timers(callers: CallerThreads) -> None:
    due, synced = threading.Event(), threading.Event()
    store = callers.node.store
    step = store.step

    def observed_step(now: float, events: Any) -> Any:
        if store.wake_at <= now:
            due.set()
        if any(isinstance(each, LogSynced) for each in events):
            synced.set()
        return step(now, events)

    store.step = observed_step  # type: ignore[method-assign]
    callers.driver.start()
    callers.node.event_loop.notify(request_frame(1, DURABLE))
    assert synced.wait(TIMEOUT_SECONDS), "the log store wakes the daemon"

    def set_earlier_deadline(done: DoneCallback) -> None:
        store.wake_at = callers.node.event_loop.clock.now() + 0.01
        done(True, None)

    assert callers.run(set_earlier_deadline)
    assert due.wait(TIMEOUT_SECONDS), "the timer wakes the daemon, although it had planned a longer sleep"


def test_stopped_node_fails_every_call(callers: CallerThreads) -> None:
    callers.driver.start()
    callers.start_blocked()
    with pytest.raises(NodeError, match="told to stop"):
        callers.call(STOP)
    callers.join()
    assert [str(error) for error in callers.errors] == ["told to stop"]
    with pytest.raises(NodeError, match="told to stop"):
        callers.call(PLAIN)


def test_unexpected_error_in_store_stops_node(callers: CallerThreads) -> None:
    with pytest.raises(ZeroDivisionError):
        callers.call(BREAK)
    with pytest.raises(NodeError, match="after an unexpected error"):
        callers.call(PLAIN)


def test_stop_on_daemon_thread_fails_later_calls(callers: CallerThreads) -> None:
    callers.driver.start()
    callers.node.event_loop.notify(request_frame(1, STOP))
    callers.driver._daemon.join(TIMEOUT_SECONDS)
    with pytest.raises(NodeError, match="told to stop"):
        callers.call(PLAIN)


def test_close_fails_waiting_calls(callers: CallerThreads) -> None:
    callers.driver.start()
    callers.start_blocked()
    callers.in_thread(lambda: callers.run(lambda done: None))
    callers.driver.close()
    callers.join()
    assert all(isinstance(error, NodeError) for error in callers.errors)
    with pytest.raises(NodeError, match="closed"):
        callers.call(PLAIN)


def test_close_does_not_wait_for_idle_loop(callers: CallerThreads) -> None:
    """Requests may arrive faster than the node can serve them, so the loop may never be idle."""
    event_loop, store, closed = callers.node.event_loop, callers.node.store, callers.driver._closed
    step, step_started, late = store.step, threading.Event(), []

    def busy(now: float, events: Any) -> Any:
        step_started.set()
        if closed.is_set():
            late.append(now)
        if len(late) < 1000:
            event_loop.notify(request_frame(1, PLAIN))
        return step(now, events)

    store.step = busy  # type: ignore[method-assign]
    event_loop.notify(request_frame(1, PLAIN))
    callers.driver.start()
    assert step_started.wait(TIMEOUT_SECONDS)
    callers.driver.close()
    assert len(late) < 3


class InterruptedWakeup:
    """A wakeup lock whose untimed wait is interrupted as by Ctrl-C: before its release or, with `late`, just after."""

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
def test_interrupted_waiter_is_cancelled_and_others_are_served(callers: CallerThreads, late: bool) -> None:
    blocked, waiting = callers.start_blocked(), BlockedCoroutine(callers.node)
    wait = callers.driver._wait
    callers.driver._wait = lambda call, wakeup: wait(call, InterruptedWakeup(wakeup, late))  # type: ignore[method-assign, arg-type]

    def finish_combiner() -> None:
        waiting.started.wait(TIMEOUT_SECONDS)
        blocked.finish()

    if late:  # Otherwise the combiner keeps running, and releases the cancelled call.
        callers.in_thread(finish_combiner)
    with pytest.raises(KeyboardInterrupt):
        callers.run(waiting)
    callers.driver._wait = wait  # type: ignore[method-assign]
    assert callers.was_closed(waiting)
    blocked.finish()
    waiting.started.set()
    callers.join()
    assert callers.call(PLAIN)


def test_interrupt_during_idle_wait_leaves_node_running(
    callers: CallerThreads, monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupted(_: float) -> None:
        raise KeyboardInterrupt

    with monkeypatch.context() as patched:
        patched.setattr(callers.node.transport, "prefetch", interrupted)
        with pytest.raises(KeyboardInterrupt):
            callers.run(lambda done: None)
    assert callers.call(DURABLE)


class HookedLock:
    """A wrapper of the driver's lock that runs a callback just before the first release."""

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


@pytest.mark.parametrize(("act", "replies"), [(lambda callers: callers.call(PLAIN), 3), (try_read, 2)])
def test_call_arriving_during_lock_release_is_served(
    callers: CallerThreads, act: Callable[[CallerThreads], Any], replies: int
) -> None:
    is_waiting, wait = threading.Event(), callers.driver._wait

    def observed_wait(call: Any, wakeup: Any) -> None:
        is_waiting.set()
        wait(call, wakeup)

    def start_another_call() -> None:
        callers.in_thread(lambda: callers.call(DURABLE))
        assert is_waiting.wait(TIMEOUT_SECONDS)

    callers.driver._wait = observed_wait  # type: ignore[method-assign]
    assert callers.call(PLAIN)
    callers.driver._next_poll_at = float("inf")
    callers.driver._lock = HookedLock(callers.driver._lock, start_another_call)  # type: ignore[assignment]
    assert act(callers)
    callers.join()
    assert callers.errors == [] and len(callers.node.replies) == replies
