"""Threads for the work of statements that cannot pause. They add no speed, but let the event loop run meanwhile."""

import sys
from collections.abc import Callable
from typing import Any, Final

import trio

from argosy.node.base.coroutine import Coro, Signal, Wait
from argosy.runtime.aio.runner import TaskRunner

THREADS_MAX: Final = 2  # They share one core, and each takes memory and turns from the event loop.
SWITCH_SECONDS: Final = 0.001  # After each system call, the event loop waits this long for a thread to yield.


class Threads:
    """The threads of one listener, for the coroutines of `runner`."""

    def __init__(self, runner: TaskRunner) -> None:
        self._runner, self._limiter = runner, trio.CapacityLimiter(THREADS_MAX)
        sys.setswitchinterval(SWITCH_SECONDS)

    def run(self, function: Callable[[], Any]) -> Coro[Any]:
        """Return the result of a function that runs in a thread. If this is closed, the thread is abandoned."""
        scope, finished, outcome = trio.CancelScope(), Signal(), list[Any]()

        async def run() -> None:
            with scope:
                try:
                    outcome.append(
                        await trio.to_thread.run_sync(function, limiter=self._limiter, abandon_on_cancel=True)
                    )
                except Exception as error:
                    outcome.append(error)
                self._runner.spawn(set_signal(finished))

        trio.lowlevel.spawn_system_task(run)
        try:
            yield from Wait(finished)
        finally:
            scope.cancel()
        if isinstance(outcome[0], Exception):
            raise outcome.pop()
        return outcome.pop()


def set_signal(signal: Signal) -> Coro[None]:
    """Set a signal from a coroutine, because only then does its waiter wake at once."""
    signal.set()
    yield from ()
