"""Pauses inside plain functions, for a host that serves other clients meanwhile.

A PostgreSQL gateway can suspend or cancel a statement anywhere in a `pausable` function
(argosy/gateway/postgres/preemption.py). A long call into C cannot be suspended, and so runs in a thread.
"""

import threading
from collections.abc import Callable
from contextvars import ContextVar
from queue import SimpleQueue
from types import CodeType
from typing import NamedTuple, TypeVar

from argosy.node.base.fork import fork_registry
from argosy.sql.base.errors import SqlError

T = TypeVar("T")
F = TypeVar("F", bound=Callable[..., object])
BLOCK_SECONDS = 0.001  # A wait that is shorter than this needs no pause.
POLL_SECONDS = 0.004

PAUSABLE: dict[int, CodeType] = {}  # by identity
# Suspends the running statement for some seconds. It returns False at once where that is not possible.
try_pause = ContextVar[Callable[[float], bool]]("try_pause", default=lambda seconds: False)
_start_lock = threading.Lock()  # The size for new threads is a setting of the process.


def pausable(function: F) -> F:
    """Declare that a function changes nothing that statements share, and that its callers can be cancelled in it."""
    PAUSABLE[id(function.__code__)] = function.__code__
    return function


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
        _start_lock = threading.Lock()
        self._calls.clear()
        self._idle.clear()
        fork_registry.add(self)

    def call(self, function: Callable[[], T], stack_bytes: int = 0) -> T:
        """Wait for a free thread, and return the result of a function in it. Raises its error, or 53200."""
        outcomes: list[T | Exception] = []
        finished = threading.Lock()  # Ctrl-C can leave an Event locked, which would block the worker.
        finished.acquire()

        def run() -> None:
            try:
                outcomes.append(function())
            except Exception as error:
                outcomes.append(error)
            if worker.stack_bytes < self._kept_stack_bytes:
                self._idle.append(worker)
            else:
                worker.tasks.put(None)
            self._calls.discard(finished)
            finished.release()

        try:
            _wait(lambda seconds: self._admit_or_sleep(finished, seconds))
            with _start_lock:
                worker = self._take_worker(stack_bytes)
                worker.tasks.put(run)
        except BaseException:
            self._calls.discard(finished)
            raise
        _wait(lambda seconds: finished.acquire(timeout=seconds))
        outcome = outcomes.pop()
        if isinstance(outcome, Exception):
            raise outcome
        return outcome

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
        thread = threading.Thread(target=_run_tasks, args=(tasks,), name=self._name, daemon=True)
        previous = threading.stack_size(stack_bytes)
        try:
            thread.start()
        except RuntimeError:
            raise SqlError("53200", f"not enough memory to {self._purpose}") from None
        finally:
            threading.stack_size(previous)
        return _Worker(stack_bytes, tasks)


def _run_tasks(tasks: SimpleQueue[Callable[[], None] | None]) -> None:
    for task in iter(tasks.get, None):
        task()
        del task  # An idle thread must not keep a statement's text.


def _wait(succeeds_within: Callable[[float], bool]) -> None:
    seconds = BLOCK_SECONDS
    while not succeeds_within(seconds):
        seconds = 0.0 if try_pause.get()(POLL_SECONDS) else POLL_SECONDS
