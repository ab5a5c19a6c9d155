"""Tests of `Signal` and `Wait`: a waiter resumes exactly once, by the signal, its timeout or its cancellation."""

from math import inf

from argosy.node.base.coroutine import Coro, Signal, Sleep, Wait
from tests.node.base.coroutine_support import Harness, yield_all


def wait_for(signal: Signal, timeout: float | None = None) -> Coro[bool]:
    return (yield from Wait(signal, timeout))


def test_set_wakes_all_waiters_in_the_next_step_even_if_cleared() -> None:
    harness, signal = Harness(), Signal()
    harness.start(wait_for(signal))
    harness.start(yield_all(Wait(signal, 5.0), Sleep(1.0)))
    before = harness.runner.last_wait_id
    signal.set()
    signal.clear()
    assert (harness.results, harness.runner.wake_at) == ([], 0.0)
    assert harness.runner.last_wait_id > before, "the store would not notice that work is left"
    for now in (0.0, 1.0, 9.0):
        harness.runner.step(now)
    assert harness.results == [True, [True, None]]


def test_wait_ends_at_once_if_set_and_with_false_at_its_timeout() -> None:
    harness, signal = Harness(), Signal()
    harness.start(wait_for(signal, 2.0))
    harness.runner.step(1.9)
    assert harness.results == []
    harness.runner.step(2.0)
    assert harness.results == [False] and not signal.waits
    signal.set()
    harness.start(wait_for(signal, 2.0))
    assert harness.results == [False, True] and harness.runner.wake_at == inf


def test_closing_a_waiter_frees_its_wait() -> None:
    harness, signal = Harness(), Signal()
    waiter = wait_for(signal)
    harness.start(waiter)
    waiter.close()
    assert not signal.waits
    harness.runner.step(0.0)
    signal.set()
    assert harness.results == [None] and not harness.runner._sleeping and not harness.runner._signal_waits


def test_owner_may_resume_a_woken_waiter_before_the_next_step() -> None:
    harness, signal, woken = Harness(), Signal(), list[int]()
    harness.runner.on_woken = woken.append
    harness.start(wait_for(signal, 5.0))
    signal.set()
    for _ in range(2):
        harness.runner.resume_woken(woken[0])
    assert harness.results == [True] and harness.runner.wake_at == inf
