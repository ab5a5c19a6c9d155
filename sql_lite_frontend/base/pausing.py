"""Pauses inside plain functions, for a host that serves other clients meanwhile.

A gateway's timer only sets a flag (argosy/gateway/postgres/preemption.py). Code whose time grows with its input checks
it, like PostgreSQL's CHECK_FOR_INTERRUPTS. A long call into a library cannot do that, and so runs in a thread.
"""

import _thread
import threading
from _queue import SimpleQueue
from collections.abc import Callable, Iterable, Iterator
from contextvars import ContextVar
from decimal import setcontext
from functools import partial
from re import Match, Pattern
from typing import AnyStr, NamedTuple

from argosy.node.base import green
from argosy.node.base.decimals import OWN_CONTEXT
from argosy.node.base.fork import fork_registry
from argosy.node.base.threads import new_thread, run_as
from argosy.sql.base.errors import SqlError

BLOCK_SECONDS = 0.001  # A wait that is shorter than this needs no pause.
POLL_SECONDS = 0.004
INLINE_PATTERN_CHARS = 1_000

OVERDUE: list[int] = []  # the timer's signals since the running statement's turn has ended
# Suspends the running statement for some seconds. It is None where nothing can be suspended.
pause = ContextVar[Callable[[float], object] | None]("pause", default=None)
# Whether the `re` library is matching. It keeps the GIL, so a thread does not help, and the timer must end the call.
is_in_re = ContextVar("is_in_re", default=False)
# The workers are real threads even under gevent, because a greenlet's stack cannot be given a size.
_new_lock = green.original(_thread, "allocate_lock", lambda: _thread.allocate_lock)
_start_thread = green.original(_thread, "start_new_thread", lambda: _thread.start_new_thread)
_start_lock = _new_lock()  # The size for new threads is a setting of the process.


def allow_pause() -> None:
    """Let others run, or cancel the statement, if its turn has ended. No shared state may be half changed."""
    if OVERDUE and (suspend := pause.get()) is not None:
        suspend(0.0)


def paced[T](items: Iterable[T]) -> Iterable[T]:
    """Return the items for one loop, with `allow_pause` before each."""
    return items if pause.get() is None else _with_pauses(items)


def _with_pauses[T](items: Iterable[T]) -> Iterator[T]:
    for each in items:
        if OVERDUE:
            allow_pause()
        yield each


def paced_sub[AnyStr: (str, bytes)](
    pattern: Pattern[AnyStr], replace: Callable[[Match[AnyStr]], AnyStr], text: AnyStr
) -> AnyStr:
    """Return `pattern.sub(replace, text)`, with `allow_pause` before each replacement."""

    def call(match: Match[AnyStr]) -> AnyStr:
        allow_pause()
        return replace(match)

    return pattern.sub(call, text)


class _Worker(NamedTuple):
    """A thread that runs its tasks until it gets None."""

    stack_bytes: int
    tasks: SimpleQueue[Callable[[], None] | None]


class Threads:
    """At most `count` calls that release the GIL, each in a thread. `purpose` completes "not enough memory to".

    A thread cannot be stopped, so that of a cancelled statement counts until its call returns. A thread whose stack
    is smaller than `kept_stack_bytes` then waits for another call.
    """

    def __init__(self, name: str, count: int, purpose: str, kept_stack_bytes: int = 0) -> None:
        self._name = name
        self._purpose = purpose
        self._count = count
        self._calls: set[object] = set()  # After Ctrl-C, a caller could not tell whether it held a semaphore.
        self._kept_stack_bytes = kept_stack_bytes
        self._idle: list[_Worker] = []
        fork_registry.add(self)

    def release_after_fork(self) -> None:
        """Forget the parent's threads and calls, which do not exist in the child."""
        global _start_lock
        _start_lock = _new_lock()
        self._calls.clear()
        self._idle.clear()
        fork_registry.add(self)

    def call[T](self, function: Callable[[], T], stack_bytes: int = 0) -> T:
        """Wait for a free thread, and return the result of a function in it. Raises its error, or 53200."""
        outcomes: list[T | Exception] = []
        finished = _new_lock()  # Ctrl-C can leave an Event locked, which would block the worker.
        finished.acquire()

        def run() -> T | Exception:
            try:
                return function()
            except Exception as error:
                return error

        def finish(outcome: T | Exception) -> None:
            outcomes.append(outcome)
            self._calls.discard(finished)
            finished.release()

        try:
            wait_until(lambda seconds: self._admit_or_sleep(finished, seconds))
            self.start(run, finish, stack_bytes)
        except BaseException:
            self._calls.discard(finished)
            raise
        wait_until(lambda seconds: finished.acquire(timeout=seconds))
        outcome = outcomes.pop()
        if isinstance(outcome, Exception):
            try:
                raise outcome
            finally:
                del outcome  # The error's traceback refers to this frame.
        return outcome

    def start[T](self, function: Callable[[], T], finish: Callable[[T], None], stack_bytes: int = 0) -> None:
        """Call a function in a thread at once, even beyond `count`, and then `finish` with its result. Raises 53200."""

        def run() -> None:
            result = function()
            if worker.stack_bytes < self._kept_stack_bytes and len(self._idle) < self._count:
                self._idle.append(worker)
            else:
                worker.tasks.put(None)
            finish(result)
            del result  # It may hold an error whose traceback refers to this frame.

        with _start_lock:
            worker = self._take_worker(stack_bytes)
            worker.tasks.put(run)

    def _admit_or_sleep(self, call: object, seconds: float) -> bool:
        with _start_lock:
            if len(self._calls) < self._count:
                self._calls.add(call)
                return True
        threading.Event().wait(seconds)
        return False

    def _take_worker(self, stack_bytes: int) -> _Worker:
        while self._idle and stack_bytes < self._kept_stack_bytes:
            worker = self._idle.pop()
            if worker.stack_bytes >= stack_bytes:
                return worker
            worker.tasks.put(None)
        tasks = SimpleQueue[Callable[[], None] | None]()
        work = partial(_run_tasks, tasks)
        thread = new_thread(self._name, work)
        previous = threading.stack_size(stack_bytes)
        try:
            if not stack_bytes:
                threading.stack_size(previous)
            if green.is_active():
                _start_thread(run_as, (thread, work))
            else:
                thread.start()
        except RuntimeError:
            raise SqlError("53200", f"not enough memory to {self._purpose}") from None
        finally:
            threading.stack_size(previous)
        return _Worker(stack_bytes, tasks)


def _run_tasks(tasks: SimpleQueue[Callable[[], None] | None]) -> None:
    setcontext(OWN_CONTEXT)
    for task in iter(tasks.get, None):
        task()
        del task  # An idle thread must not keep a statement's text.


def wait_until(succeeds_within: Callable[[float], bool]) -> None:
    """Pause until a test succeeds. It gets the seconds for which it may block."""
    seconds = BLOCK_SECONDS
    while not succeeds_within(seconds):
        if (suspend := pause.get()) is not None:
            suspend(POLL_SECONDS)
        seconds = 0.0 if suspend else POLL_SECONDS


_COMPILERS = Threads("argosy-pattern", 2, "compile a pattern")


def compile_pattern[T](compiler: Callable[[str, int], T], pattern: str, flags: int) -> T:
    """Compile a regular expression, in a thread if that could hold up other statements."""
    is_inline = len(pattern) <= INLINE_PATTERN_CHARS or pause.get() is None
    return compiler(pattern, flags) if is_inline else _COMPILERS.call(lambda: compiler(pattern, flags))
