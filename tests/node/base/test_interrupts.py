"""Ctrl-C in the main thread, wherever it comes: the call ends, and the node goes on."""

import asyncio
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
from argosy.node.base.interrupts import DEFAULT_INT_HANDLER, defer_signals, restore_signals
from tests.node.support.caller_threads import TIMEOUT_SECONDS, BlockedCoroutine, CallerThreads
from tests.node.support.fake_node import DURABLE, PLAIN, request_frame


def press(*_: Any) -> None:
    ident = threading.main_thread().ident
    assert ident is not None
    signal.pthread_kill(ident, signal.SIGINT)


@pytest.fixture
def callers() -> Iterator[CallerThreads]:
    made = CallerThreads()
    defer_signals()
    yield made
    made.close()
    restore_signals()
    assert signal.getsignal(signal.SIGINT) is DEFAULT_INT_HANDLER


def test_a_step_comes_to_its_end(callers: CallerThreads) -> None:
    step = callers.node.store.step

    def interrupted(now: float, events: Any) -> Any:
        press()
        return step(now, events)

    callers.node.store.step = interrupted  # type: ignore[method-assign]
    with pytest.raises(KeyboardInterrupt):
        callers.call(DURABLE)
    callers.node.store.step = step  # type: ignore[method-assign]
    assert callers.call(DURABLE)


@pytest.mark.parametrize("number", [signal.SIGALRM, signal.SIGINT])
def test_what_a_handler_of_the_program_raises_ends_the_call_and_not_the_node(
    callers: CallerThreads, number: int
) -> None:
    """Time limits do so. A handler that only takes note ends nothing."""
    raised: list[Exception] = []
    step = callers.node.store.step

    def handler(*_: Any) -> None:
        for each in raised:
            raise each

    def rung(now: float, events: Any) -> Any:
        signal.raise_signal(number)
        return step(now, events)

    assert callers.call(DURABLE)
    before = signal.signal(number, handler)  # just before the call that it is for
    try:
        callers.node.store.step = rung  # type: ignore[method-assign]
        assert callers.call(DURABLE)
        raised.append(TimeoutError())
        with pytest.raises(TimeoutError):
            callers.call(DURABLE)
        raised.clear()
        assert callers.call(DURABLE)
        restore_signals()
        assert signal.getsignal(number) is handler
    finally:
        signal.signal(number, before)


def test_a_time_limit_that_comes_too_late_ends_nothing_else(
    callers: CallerThreads, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Who has taken it off may have set the next one, or have left its signal to the system, which ends the program."""

    def late(*_: Any) -> None:
        raise TimeoutError

    def ring(*_: Any) -> None:
        signal.raise_signal(signal.SIGALRM)

    assert callers.call(PLAIN)
    callers.driver._next_poll_at = float("inf")
    monkeypatch.setattr(callers.node.event_loop, "try_read", ring)
    before = signal.signal(signal.SIGALRM, late)
    try:
        callers.driver.try_read(PLAIN)  # type: ignore[arg-type]
        signal.signal(signal.SIGALRM, late)
        for timer in threading.enumerate():
            if isinstance(timer, threading.Timer):
                timer.join()
        with pytest.raises(TimeoutError):  # it is still on when the database is closed
            callers.driver.try_read(PLAIN)  # type: ignore[arg-type]
            restore_signals()
            threading.Event().wait(TIMEOUT_SECONDS)
    finally:
        signal.signal(signal.SIGALRM, before)


def test_who_leads_does_not_wait_on(callers: CallerThreads) -> None:
    with pytest.raises(KeyboardInterrupt):
        callers.run(press)  # it never ends
    assert callers.was_closed(press)
    assert callers.call(DURABLE)


def test_who_is_led_does_not_wait_on(callers: CallerThreads) -> None:
    held, waiting = callers.start_blocked(), BlockedCoroutine(callers.node)

    def press_when_it_waits() -> None:
        assert waiting.started.wait(TIMEOUT_SECONDS)
        press()

    callers.in_thread(press_when_it_waits)
    with pytest.raises(KeyboardInterrupt):
        callers.run(waiting)
    assert callers.was_closed(waiting) and not callers.was_closed(held)
    assert callers.call(PLAIN), "served by the other one"
    held.finish()
    callers.join()
    assert callers.errors == []


def test_a_question_that_is_answered_at_once_is_answered_before(
    callers: CallerThreads, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert callers.call(PLAIN)
    callers.driver._next_poll_at = float("inf")
    ask = callers.node.event_loop.try_read
    monkeypatch.setattr(callers.node.event_loop, "try_read", lambda *wish: press() or ask(*wish))  # type: ignore[func-returns-value]
    assert callers.driver.try_read(PLAIN) == PLAIN  # type: ignore[arg-type]
    with pytest.raises(KeyboardInterrupt):
        threading.Event().wait(TIMEOUT_SECONDS)


def test_outside_of_calls_it_comes_at_once(callers: CallerThreads) -> None:
    with pytest.raises(KeyboardInterrupt):
        press()


def test_it_is_not_lost_in_the_middle_of_coding(callers: CallerThreads) -> None:
    class Asked(tuple[int, ...]):
        @property
        def __class__(self) -> type:  # type: ignore[override]
            press()
            return tuple

    with pytest.raises(KeyboardInterrupt):
        assert encode_plain(Asked((1,))) == encode_plain((1,))
        threading.Event().wait(TIMEOUT_SECONDS)


def test_it_is_not_lost_where_python_drops_what_is_raised(callers: CallerThreads) -> None:
    class Ending:
        def __del__(self) -> None:
            press()

    class Iterating:
        def __bool__(self) -> bool:  # asked when a member has ended
            press()
            return False

    def end_a_member() -> None:
        member, members = Iterating(), WeakSet[Iterating]()
        members.add(member)
        vars(members)["_iterating"] = Iterating()

    for end in (Ending, end_a_member):
        with pytest.raises(KeyboardInterrupt):
            end()
            threading.Event().wait(TIMEOUT_SECONDS)
    assert callers.call(DURABLE)


def test_it_is_ours_from_the_first_call_whoever_sets_it_meanwhile(callers: CallerThreads) -> None:
    """A notebook sets Python's own handler before each cell; a database that is closed leaves it to the others, too."""
    assert callers.call(DURABLE)
    ours = signal.getsignal(signal.SIGINT)
    assert ours is not DEFAULT_INT_HANDLER
    signal.signal(signal.SIGINT, DEFAULT_INT_HANDLER)
    assert callers.call(DURABLE)
    assert signal.getsignal(signal.SIGINT) is ours
    restore_signals()
    assert signal.getsignal(signal.SIGINT) is DEFAULT_INT_HANDLER
    assert callers.call(DURABLE)
    assert signal.getsignal(signal.SIGINT) is ours


def test_a_handler_of_the_program_stays(callers: CallerThreads) -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    assert callers.call(DURABLE)
    restore_signals()
    assert signal.getsignal(signal.SIGINT) is signal.SIG_IGN
    signal.signal(signal.SIGINT, DEFAULT_INT_HANDLER)


def test_trio_has_its_own_all_the_same(callers: CallerThreads) -> None:
    """Without it an interrupt would come in the middle of trio, and of asyncio likewise."""
    assert callers.call(DURABLE)
    ours = signal.getsignal(signal.SIGINT)

    async def main() -> None:
        found = signal.getsignal(signal.SIGINT)
        assert found is not ours and callers.call(DURABLE)
        assert signal.getsignal(signal.SIGINT) is found

    for run in (trio.run, lambda main: asyncio.run(main())):
        run(main)
        assert signal.getsignal(signal.SIGINT) is ours


def test_other_threads_leave_it_alone(callers: CallerThreads) -> None:
    signal.signal(signal.SIGINT, DEFAULT_INT_HANDLER)
    callers.in_thread(lambda: callers.call(DURABLE))
    callers.join()
    assert callers.errors == []
    assert signal.getsignal(signal.SIGINT) is DEFAULT_INT_HANDLER


def test_a_call_within_a_call_is_refused(callers: CallerThreads) -> None:
    def uses(done: DoneCallback) -> None:
        with pytest.raises(RuntimeError, match="in the middle of one of its own calls"):
            callers.call(PLAIN)
        done("it goes on", None)

    assert callers.run(uses) == "it goes on"
    held = callers.start_blocked()
    assert callers.call(DURABLE), "another thread's call is none of its own"
    held.finish()


def test_what_is_closed_within_a_call_is_closed_after_it(callers: CallerThreads) -> None:
    closed = threading.Event()

    def closes(done: DoneCallback) -> None:
        callers.driver.close(closed.set)
        assert not closed.is_set(), "not in the middle of the call"
        done("it comes to its end", None)

    assert callers.run(closes) == "it comes to its end"
    assert closed.wait(TIMEOUT_SECONDS)
    with pytest.raises(NodeError, match="closed"):
        callers.call(PLAIN)


def test_the_daemon_does_not_wait_for_itself_either(callers: CallerThreads) -> None:
    """Python ends an object's life in whichever thread it is."""
    step, refused = callers.node.store.step, threading.Event()

    def ends_a_life(now: float, events: Any) -> Any:
        with pytest.raises(RuntimeError, match="in the middle of one of its own calls"):
            callers.call(PLAIN)
        refused.set()
        return step(now, events)

    callers.node.store.step = ends_a_life  # type: ignore[method-assign]
    callers.driver.start()
    callers.node.event_loop.notify(request_frame(99, PLAIN))
    assert refused.wait(TIMEOUT_SECONDS)
