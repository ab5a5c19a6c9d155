"""Ctrl-C handling that cancels the running statement instead of exiting the shell.

A `KeyboardInterrupt` at an arbitrary point could leave a node or a connection in the middle of a step. The signal
handler therefore only records the interrupt, and the statement's coroutine is cancelled at its next yield. A statement
that computes without yielding is cancelled immediately, provided that it is executing SQL-layer code.

The first Ctrl-C does not abandon a commit in progress, because the commit finishes soon and its outcome is then known.
The third Ctrl-C raises an ordinary `KeyboardInterrupt`.
"""

import os
import signal
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from math import inf
from types import FrameType
from typing import Any, Protocol

from argosy.node.base.coroutine import Coro, Wait
from argosy.sql.base.errors import SqlError
from argosy.txn.client.database import KvDatabase

COMMIT_IN_PROGRESS_MESSAGE = b"\nWaiting a few seconds for the outcome of the commit. Press Ctrl-C again to stop.\n"
WAIT_SLICE_SECONDS = 0.2
FORCE_INTERRUPT_COUNT = 3  # This many interrupts raise KeyboardInterrupt, wherever the code is.


class Runner(Protocol):
    """An object that runs coroutines to completion in the calling thread."""

    def run[T](self, coroutine: Coro[T]) -> T:
        """Run the coroutine and return its result, or raise its exception."""
        ...


class Canceller:
    """A coroutine runner whose coroutines Ctrl-C can cancel.

    `interrupts` counts the interrupts since the outermost `catch_interrupts` block began. Outside such a block, Ctrl-C
    is not intercepted.

    `_committing` is set once the current coroutine has waited for a commit. Computation after that point is not
    interrupted, because the commit has already taken effect.
    """

    def __init__(self, runner: Runner, database: KvDatabase) -> None:
        self._runner = runner
        self.database = database  # Consulted to detect a commit in progress.
        self._running = False
        self._installed = False
        self._committing = False
        self.interrupts = 0

    @contextmanager
    def catch_interrupts(self) -> Iterator[None]:
        """Make Ctrl-C cancel coroutines within the block. This has no effect outside the main thread."""
        if self._installed or threading.current_thread() is not threading.main_thread():
            yield
            return
        self.interrupts, self._installed = 0, True
        # A `partial` handler is not deferred (see node/base/interrupts.py), so it can interrupt a computation.
        previous_handler = signal.signal(signal.SIGINT, partial(self._on_interrupt))
        try:
            yield
        finally:
            signal.signal(signal.SIGINT, previous_handler)
            self._installed = False

    def run[T](self, coroutine: Coro[T]) -> T:
        """Run the coroutine and return its result.

        Raises SQLSTATE 57014 if it is cancelled, or 40003 if it is cancelled during a commit.
        """
        return self._runner.run(self._cancellable(coroutine))

    def raise_if_cancelled(self) -> None:
        """Raise SQLSTATE 57014 if Ctrl-C was pressed. Long work outside a coroutine calls this regularly."""
        if self.interrupts:
            raise cancelled_error()

    def _cancellable[T](self, coroutine: Coro[T]) -> Coro[T]:
        reply: Any = None
        error: BaseException | None = None
        self._running, self._committing = True, False
        try:
            while True:
                self._check_interrupts()
                try:
                    instruction = coroutine.send(reply) if error is None else coroutine.throw(error)
                except StopIteration as end:
                    result: T = end.value
                    return result
                reply = error = None
                self._committing = self._committing or self.database.is_committing
                try:
                    reply = (yield from self._wait(instruction)) if type(instruction) is Wait else (yield instruction)
                except Exception as raised:
                    error = raised
        finally:
            self._running = False
            coroutine.close()

    def _wait(self, wait: Wait) -> Coro[bool]:
        """Perform a wait in slices, because a signal handler cannot wake it. It ends early for a cancellation."""
        now = self.database.router.now
        deadline = inf if wait.timeout is None else now() + wait.timeout
        while (remaining := deadline - now()) > WAIT_SLICE_SECONDS:
            if (yield from Wait(wait.signal, WAIT_SLICE_SECONDS)):
                return True
            if self.interrupts > (1 if self.database.is_committing else 0):
                return False
        return (yield from Wait(wait.signal, remaining))

    def _check_interrupts(self) -> None:
        if not self.interrupts:
            return
        if not self.database.is_committing:
            raise cancelled_error()
        if self.interrupts > 1:
            raise SqlError(
                "40003",
                "cancelled during the commit, so its outcome is unknown",
                hint="check whether the writes were applied before retrying",
            )

    def _on_interrupt(self, _: int, frame: FrameType | None) -> None:
        self.interrupts += 1
        if not self._running:
            return
        if self.interrupts >= FORCE_INTERRUPT_COUNT:
            raise KeyboardInterrupt
        if self.database.is_committing:
            if self.interrupts == 1:
                os.write(sys.__stderr__.fileno() if sys.__stderr__ else 2, COMMIT_IN_PROGRESS_MESSAGE)
        elif not self._committing and _is_in_sql_code(frame):
            raise cancelled_error()


def cancelled_error() -> SqlError:
    """Return the error of a cancelled statement."""
    return SqlError("57014", "cancelled by the user")


def _is_in_sql_code(frame: FrameType | None) -> bool:
    """Return whether the innermost Argosy frame is SQL-layer code, as opposed to a lower layer or this runner."""
    while frame is not None:
        module = str(frame.f_globals.get("__name__", ""))
        if module.startswith("argosy."):
            return module.startswith("argosy.sql.") and frame.f_code is not Canceller._cancellable.__code__
        frame = frame.f_back
    return False
