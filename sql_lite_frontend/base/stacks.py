"""Call stacks on which a compiled expression can wait for the cluster.

A coroutine can wait only in its own generators, and an expression is a plain function. A statement whose
expressions may wait therefore runs on a stack of its own, which is suspended as a whole. Only one side runs at a time.
"""

import sys
from _queue import SimpleQueue  # gevent replaces the one in `queue`, but these are real threads.
from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import NamedTuple, cast

from argosy.node.base.coroutine import Coro
from argosy.sql.base.pausing import Threads

_THREADS = Threads("argosy-function", 4, "call a function", kept_stack_bytes=1)


class Outcome(NamedTuple):
    """A message between two stacks: an instruction, its result, or the coroutine's result if it `is_last`."""

    value: object
    error: BaseException | None = None
    is_last: bool = False

    def unwrap(self) -> object:
        """Return the value, or raise the error."""
        if self.error is not None:
            try:
                raise self.error
            finally:
                del self  # The error's traceback refers to this frame.
        return self.value


class Stack(ABC):
    """A stack for one coroutine."""

    @abstractmethod
    def _start(self, function: Callable[[], Outcome]) -> Outcome:
        """Call a function on this stack. Return its result, or what it passes to `_suspend` first."""

    @abstractmethod
    def _resume(self, outcome: Outcome) -> Outcome:
        """Let `_suspend` return `outcome`, and go on like `_start`."""

    @abstractmethod
    def _suspend(self, outcome: Outcome) -> Outcome:
        """Leave this stack until `_resume` is called."""

    def run[T](self, coroutine: Coro[T]) -> Coro[T]:
        """Run a coroutine on this stack, and pass on its instructions. Closing the result unwinds the stack."""

        def main() -> Outcome:
            try:
                return Outcome(self.wait(coroutine), None, True)
            except BaseException as error:
                return Outcome(None, error, True)

        outcome = self._start(main)
        while not outcome.is_last:
            try:
                reply = Outcome((yield outcome.value))
            except BaseException as error:
                reply = Outcome(None, error)
            outcome = self._resume(reply)
            del reply
        try:
            return cast(T, outcome.unwrap())
        finally:
            del outcome  # The error's traceback refers to this frame.

    def wait[T](self, coroutine: Coro[T]) -> T:
        """Return the result of a coroutine. Only code that runs on this stack can call this."""
        reply = Outcome(None)
        while True:
            try:
                instruction = coroutine.send(reply.value) if reply.error is None else coroutine.throw(reply.error)
            except StopIteration as stop:
                return cast(T, stop.value)
            finally:
                del reply  # The error's traceback refers to this frame.
            reply = self._suspend(Outcome(instruction))


class ThreadStack(Stack):
    """The stack of a thread. Unlike a greenlet, it can be resumed from any thread."""

    def _start(self, function: Callable[[], Outcome]) -> Outcome:
        self._inward, self._outward = SimpleQueue[Outcome](), SimpleQueue[Outcome]()
        _THREADS.start(function, self._outward.put)
        return self._next()

    def _resume(self, outcome: Outcome) -> Outcome:
        if sys.is_finalizing():  # The thread can no longer run.
            return outcome._replace(is_last=True)
        self._inward.put(outcome)
        return self._next()

    def _next(self) -> Outcome:
        """Wait for the other side. After Ctrl-C, it must unwind before anything else uses the transaction."""
        try:
            return self._outward.get()
        except KeyboardInterrupt as interrupt:
            while not self._outward.get().is_last:
                self._inward.put(Outcome(None, interrupt))
            raise

    def _suspend(self, outcome: Outcome) -> Outcome:
        self._outward.put(outcome)
        return self._inward.get()
