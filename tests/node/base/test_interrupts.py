"""Tests of Ctrl-C in the main thread: wherever it arrives, the call ends and the node keeps running."""

import asyncio
import faulthandler
import signal
import threading
from collections.abc import Iterator
from typing import Any
from weakref import WeakSet

import pytest
import trio

from argosy.node.base.codec import encode_plain
from argosy.node.base.coroutine import DoneCallback
from argosy.node.base.errors import NodeError
from argosy.node.base.interrupts import (
    DEFAULT_INT_HANDLER,
    defer_signals,
    deferred_errors,
    restore_signals,
    uninterruptible,
)
from tests.node.support.caller_threads import TIMEOUT_SECONDS, BlockedCoroutine, CallerThreads
from tests.node.support.fake_node import DURABLE, PLAIN, request_frame


def send_sigint(*_: Any) -> None:
    ident = threading.main_thread().ident
    assert ident is not None
    signal.pthread_kill(ident, signal.SIGINT)


@pytest.fixture
def callers() -> Iterator[CallerThreads]:
    callers = CallerThreads()
    defer_signals()
    yield callers
    callers.close()
    restore_signals()
    assert signal.getsignal(signal.SIGINT) is DEFAULT_INT_HANDLER


def test_interrupt_waits_for_end_of_step(callers: CallerThreads) -> None:
    step = callers.node.store.step

    def interrupted(now: float, events: Any) -> Any:
        send_sigint()
        return step(now, events)

    callers.node.store.step = interrupted  # type: ignore[method-assign]
    with pytest.raises(KeyboardInterrupt):
        callers.call(DURABLE)
    callers.node.store.step = step  # type: ignore[method-assign]
    assert callers.call(DURABLE)


@pytest.mark.parametrize("signum", [signal.SIGALRM, signal.SIGINT])
def test_signal_handler_exception_cancels_call_but_not_node(callers: CallerThreads, signum: int) -> None:
    """Timeouts are often implemented by such handlers. A handler that does not raise cancels nothing."""
    raised: list[Exception] = []
    step = callers.node.store.step

    def handler(*_: Any) -> None:
        for each in raised:
            raise each

    def step_with_signal(now: float, events: Any) -> Any:
        signal.raise_signal(signum)
        return step(now, events)

    assert callers.call(DURABLE)
    before = signal.signal(signum, handler)  # As for a timeout, this happens just before the call.
    try:
        callers.node.store.step = step_with_signal  # type: ignore[method-assign]
        assert callers.call(DURABLE)
        raised.append(TimeoutError())
        with pytest.raises(TimeoutError):
            callers.call(DURABLE)
        raised.clear()
        assert callers.call(DURABLE)
        restore_signals()
        assert signal.getsignal(signum) is handler
    finally:
        signal.signal(signum, before)


def raise_timeout(*_: object) -> None:
    raise TimeoutError


@uninterruptible
def raise_alarm(*_: object) -> None:
    defer_signals()
    signal.raise_signal(signal.SIGALRM)


def join_timers() -> None:
    for timer in threading.enumerate():
        if isinstance(timer, threading.Timer):
            timer.join()


def test_local_read_raises_the_exception_itself_and_once(
    callers: CallerThreads, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert callers.call(PLAIN)
    callers.driver._next_poll_at = float("inf")
    monkeypatch.setattr(callers.node.event_loop, "try_read", raise_alarm)
    before = signal.signal(signal.SIGALRM, raise_timeout)
    try:
        with pytest.raises(TimeoutError):
            while True:  # The daemon may hold the lock.
                callers.driver.try_read(PLAIN)  # type: ignore[arg-type]
                assert not deferred_errors
        join_timers()
    finally:
        signal.signal(signal.SIGALRM, before)


def test_late_timer_signal_is_not_redelivered_to_another_handler(callers: CallerThreads) -> None:
    """The program may have set its next timeout by then, or restored the default action, which terminates it."""
    before = signal.signal(signal.SIGALRM, raise_timeout)
    try:
        raise_alarm()
        signal.signal(signal.SIGALRM, raise_timeout)
        join_timers()
        with pytest.raises(TimeoutError):  # The handler is still installed when the database is closed.
            raise_alarm()
            restore_signals()
            threading.Event().wait(TIMEOUT_SECONDS)
    finally:
        signal.signal(signal.SIGALRM, before)


def test_interrupt_cancels_call_of_combiner(callers: CallerThreads) -> None:
    with pytest.raises(KeyboardInterrupt):
        callers.run(send_sigint)  # This coroutine never finishes.
    assert callers.was_closed(send_sigint)
    assert callers.call(DURABLE)


def test_interrupt_cancels_call_of_waiting_thread(callers: CallerThreads) -> None:
    blocked, waiting = callers.start_blocked(), BlockedCoroutine(callers.node)

    def interrupt_once_waiting() -> None:
        assert waiting.started.wait(TIMEOUT_SECONDS)
        send_sigint()

    callers.in_thread(interrupt_once_waiting)
    with pytest.raises(KeyboardInterrupt):
        callers.run(waiting)
    assert callers.was_closed(waiting) and not callers.was_closed(blocked)
    assert callers.call(PLAIN), "the other thread still serves calls"
    blocked.finish()
    callers.join()
    assert callers.errors == []


def test_interrupt_outside_call_is_immediate(callers: CallerThreads) -> None:
    with pytest.raises(KeyboardInterrupt):
        send_sigint()


def test_interrupt_inside_codec_is_not_lost(callers: CallerThreads) -> None:
    class InterruptingTuple(tuple[int, ...]):
        @property
        def __class__(self) -> type:  # type: ignore[override]
            send_sigint()
            return tuple

    with pytest.raises(KeyboardInterrupt):
        assert encode_plain(InterruptingTuple((1,))) == encode_plain((1,))
        threading.Event().wait(TIMEOUT_SECONDS)


def test_interrupt_inside_finalizer_is_not_lost(callers: CallerThreads) -> None:
    class InterruptingFinalizer:
        def __del__(self) -> None:
            send_sigint()

    class InterruptingSet(set):
        def discard(self, _) -> None:  # WeakSet calls this when a member is collected.
            send_sigint()

    def collect_weakset_member() -> None:
        member, members = threading.Event(), WeakSet()
        members.data = InterruptingSet()
        members.add(member)
        del member

    for finalize in (InterruptingFinalizer, collect_weakset_member):
        with pytest.raises(KeyboardInterrupt):
            finalize()
            threading.Event().wait(TIMEOUT_SECONDS)
    assert callers.call(DURABLE)


def test_each_call_reinstalls_deferring_handler(callers: CallerThreads) -> None:
    """A notebook installs Python's handler before each cell, and closing another database restores it too."""
    assert callers.call(DURABLE)
    deferring_handler = signal.getsignal(signal.SIGINT)
    assert deferring_handler is not DEFAULT_INT_HANDLER
    signal.signal(signal.SIGINT, DEFAULT_INT_HANDLER)
    assert callers.call(DURABLE)
    assert signal.getsignal(signal.SIGINT) is deferring_handler
    restore_signals()
    assert signal.getsignal(signal.SIGINT) is DEFAULT_INT_HANDLER
    assert callers.call(DURABLE)
    assert signal.getsignal(signal.SIGINT) is deferring_handler


def test_ignored_sigint_stays_ignored(callers: CallerThreads) -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    assert callers.call(DURABLE)
    restore_signals()
    assert signal.getsignal(signal.SIGINT) is signal.SIG_IGN
    signal.signal(signal.SIGINT, DEFAULT_INT_HANDLER)


def test_trio_and_asyncio_still_install_their_handlers(callers: CallerThreads) -> None:
    """Without its own handler, trio or asyncio could be interrupted in the middle of its internals."""
    assert callers.call(DURABLE)
    deferring_handler = signal.getsignal(signal.SIGINT)

    async def main() -> None:
        loop_handler = signal.getsignal(signal.SIGINT)
        assert loop_handler is not deferring_handler and callers.call(DURABLE)
        assert signal.getsignal(signal.SIGINT) is loop_handler

    for run in (trio.run, lambda main: asyncio.run(main())):
        run(main)
        assert signal.getsignal(signal.SIGINT) is deferring_handler


def test_other_threads_do_not_change_handler(callers: CallerThreads) -> None:
    signal.signal(signal.SIGINT, DEFAULT_INT_HANDLER)
    callers.in_thread(lambda: callers.call(DURABLE))
    callers.join()
    assert callers.errors == []
    assert signal.getsignal(signal.SIGINT) is DEFAULT_INT_HANDLER


def test_reentrant_call_is_rejected(callers: CallerThreads) -> None:
    def call_reentrantly(done: DoneCallback) -> None:
        with pytest.raises(RuntimeError, match="during another of its calls"):
            callers.call(PLAIN)
        done("finished", None)

    assert callers.run(call_reentrantly) == "finished"
    blocked = callers.start_blocked()
    assert callers.call(DURABLE), "a call in another thread does not make this one reentrant"
    blocked.finish()


def test_close_during_call_takes_effect_after_it(callers: CallerThreads) -> None:
    closed = threading.Event()

    def close_driver(done: DoneCallback) -> None:
        callers.driver.close(closed.set)
        assert not closed.is_set(), "the driver must not close during the call"
        done("finished", None)

    assert callers.run(close_driver) == "finished"
    assert closed.wait(TIMEOUT_SECONDS)
    with pytest.raises(NodeError, match="closed"):
        callers.call(PLAIN)


def test_reentrant_call_on_daemon_thread_is_rejected(callers: CallerThreads) -> None:
    """A finalizer can run on any thread, including the daemon."""
    step, rejected = callers.node.store.step, threading.Event()

    def step_with_finalizer(now: float, events: Any) -> Any:
        with pytest.raises(RuntimeError, match="own threads"):
            callers.call(PLAIN)
        rejected.set()
        return step(now, events)

    callers.node.store.step = step_with_finalizer  # type: ignore[method-assign]
    callers.driver.start()
    callers.node.event_loop.notify(request_frame(99, PLAIN))
    assert rejected.wait(TIMEOUT_SECONDS)


def test_wrapping_a_handler_keeps_the_action_in_the_kernel(tmp_path):
    received = []
    before = signal.signal(signal.SIGUSR2, lambda *_: received.append(True))
    with (tmp_path / "dumps").open("w") as dumps:
        faulthandler.register(signal.SIGUSR2, dumps, all_threads=False, chain=True)
        try:
            for change in (defer_signals, restore_signals):
                change()
                signal.raise_signal(signal.SIGUSR2)
        finally:
            faulthandler.unregister(signal.SIGUSR2)
            signal.signal(signal.SIGUSR2, before)
    assert (tmp_path / "dumps").read_text().count("most recent call first") == len(received) == 2
