"""Pauses inside plain functions, for a host that serves other clients meanwhile.

A PostgreSQL gateway can suspend or cancel a statement anywhere in a `pausable` function
(argosy/gateway/postgres/preemption.py). A long call into C cannot be suspended, and so runs in a thread.
"""

import threading
from collections.abc import Callable
from contextvars import ContextVar
from types import CodeType
from typing import TypeVar

from argosy.sql.base.errors import SqlError

T = TypeVar("T")
F = TypeVar("F", bound=Callable[..., object])
BLOCK_SECONDS = 0.001  # A wait that is shorter than this needs no pause.
POLL_SECONDS = 0.004

PAUSABLE: dict[int, CodeType] = {}  # by identity
# Suspends the running statement for some seconds. It returns False at once where that is not possible.
try_pause = ContextVar[Callable[[float], bool]]("try_pause", default=lambda seconds: False)
_stack_size_lock = threading.Lock()  # The size for new threads is a setting of the process.


def pausable(function: F) -> F:
    """Declare that a function changes nothing that statements share, and that its callers can be cancelled in it."""
    PAUSABLE[id(function.__code__)] = function.__code__
    return function


class Threads:
    """At most `count` threads for calls that release the GIL. `purpose` completes "not enough memory to".

    A thread cannot be stopped, so that of a cancelled statement counts until its call returns.
    """

    def __init__(self, name: str, count: int, purpose: str) -> None:
        self._name = name
        self._purpose = purpose
        self._free = threading.Semaphore(count)

    def call(self, function: Callable[[], T], stack_bytes: int = 0) -> T:
        """Wait for a free thread, and return the result of a function in it. Raises its error, or 53200."""
        outcomes: list[T | Exception] = []
        finished = threading.Event()

        def run() -> None:
            try:
                outcomes.append(function())
            except Exception as error:
                outcomes.append(error)
            self._free.release()
            finished.set()

        _wait(lambda seconds: self._free.acquire(timeout=seconds))
        with _stack_size_lock:
            previous = threading.stack_size(stack_bytes)
            try:
                threading.Thread(target=run, name=self._name, daemon=True).start()
            except RuntimeError:
                self._free.release()
                raise SqlError("53200", f"not enough memory to {self._purpose}") from None
            finally:
                threading.stack_size(previous)
        _wait(finished.wait)
        outcome = outcomes.pop()
        if isinstance(outcome, Exception):
            raise outcome
        return outcome


def _wait(succeeds_within: Callable[[float], bool]) -> None:
    seconds = BLOCK_SECONDS
    while not succeeds_within(seconds):
        seconds = 0.0 if try_pause.get()(POLL_SECONDS) else POLL_SECONDS
