"""Ctrl-C ends the statement that runs, not the shell.

An interrupt that is raised anywhere could leave a node or a connection in the middle of a step. So it is only noted,
and the statement's flow ends where it waits next. A statement that computes without waiting is ended where it
computes, if that is in code of SQL. A commit under way is not given up at the first Ctrl-C: it ends soon, and then its
outcome is known. The third Ctrl-C is an ordinary interrupt. Owns the signal's handler while a statement runs.
Read next: sql_lite_frontend/shell/shell.py.
"""

import os
import signal
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from types import FrameType
from typing import Any, Protocol, TypeVar

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.txn.client.database import KvDatabase

T = TypeVar("T")
COMMIT_IN_PROGRESS_MESSAGE = b"\nThe commit is under way and will be known in some seconds; Ctrl-C again gives it up.\n"
FORCE_INTERRUPT_COUNT = 3  # interrupts, until one is raised wherever it comes


class Runner(Protocol):
    """Carries flows to their end in the calling thread."""

    def run(self, coroutine: Coro[T]) -> T:
        """The flow's result, or its exception."""
        ...


class Canceller:
    """Runs flows that Ctrl-C ends.

    1. `asked` counts the interrupts since the outermost block of `listening` began; outside of it nothing is caught.
    2. `_committing`: this flow has waited for a commit. What it computes behind that is not given up: it has happened.
    """

    def __init__(self, runner: Runner, database: KvDatabase) -> None:
        self._runner = runner
        self._database = database  # whose commits are looked for
        self._running = False
        self._installed = False
        self._committing = False
        self.interrupts = 0

    @contextmanager
    def catch_interrupts(self) -> Iterator[None]:
        """In this block Ctrl-C is for the flows; in other threads than the main one it comes to nobody."""
        if self._installed or threading.current_thread() is not threading.main_thread():
            yield
            return
        self.interrupts, self._installed = 0, True
        # A partial is called where the interrupt comes, and so ends what computes (node/base/interrupts.py).
        previous_handler = signal.signal(signal.SIGINT, partial(self._on_interrupt))
        try:
            yield
        finally:
            signal.signal(signal.SIGINT, previous_handler)
            self._installed = False

    def run(self, coroutine: Coro[T]) -> T:
        """The flow's result. Raises 57014 if it was cancelled, 40003 if that was in the middle of a commit."""
        return self._runner.run(self._cancellable(coroutine))

    def raise_if_cancelled(self) -> None:
        """Raises 57014 if Ctrl-C was pressed: for work between flows."""
        if self.interrupts:
            raise cancelled_error()

    def _cancellable(self, coroutine: Coro[T]) -> Coro[T]:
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
                self._committing = self._committing or self._database.is_committing
                try:
                    reply = yield instruction
                except Exception as raised:
                    error = raised
        finally:
            self._running = False
            coroutine.close()

    def _check_interrupts(self) -> None:
        if not self.interrupts:
            return
        if not self._database.is_committing:
            raise cancelled_error()
        if self.interrupts > 1:
            raise SqlError("40003", "given up in the middle of its commit", hint="look before you try again")

    def _on_interrupt(self, _: int, frame: FrameType | None) -> None:
        self.interrupts += 1
        if not self._running:
            return
        if self.interrupts >= FORCE_INTERRUPT_COUNT:
            raise KeyboardInterrupt
        if self._database.is_committing:
            if self.interrupts == 1:
                os.write(sys.__stderr__.fileno() if sys.__stderr__ else 2, COMMIT_IN_PROGRESS_MESSAGE)
        elif not self._committing and _is_in_sql_code(frame):
            raise cancelled_error()


def cancelled_error() -> SqlError:
    """What a statement fails with that was given up."""
    return SqlError("57014", "cancelled, as you asked")


def _is_in_sql_code(frame: FrameType | None) -> bool:
    """Is this within code of SQL, and in nothing that it calls in the floors below?"""
    while frame is not None:
        module = str(frame.f_globals.get("__name__", ""))
        if module.startswith("argosy."):
            return module.startswith("argosy.sql.") and frame.f_code is not Canceller._cancellable.__code__
        frame = frame.f_back
    return False
