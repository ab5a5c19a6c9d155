"""Waiting primitives for trio: a lightweight future, the set of pending calls, and background tasks."""

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Any, Generic, TypeVar

import trio
from trio.lowlevel import enable_ki_protection

from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import NodeError

T = TypeVar("T")


class TrioFuture(Generic[T]):
    """A single result for a single task, which is rescheduled directly instead of through a `trio.Event`.

    Cancellation unregisters the task first, so a late result never reschedules it.
    """

    __slots__ = ("_done", "_error", "_task", "_value")

    def __init__(self) -> None:
        self._task: trio.lowlevel.Task | None = None
        self._done = False
        self._value: Any = None
        self._error: BaseException | None = None

    def resolve(self, value: Any, error: BaseException | None) -> None:
        """Set the result and wake the waiting task. Later calls are ignored."""
        if self._done:
            return
        self._done, self._value, self._error = True, value, error
        if self._task is not None:
            task, self._task = self._task, None
            trio.lowlevel.reschedule(task)

    async def wait(self) -> T:
        """Wait for the result, and return its value or raise its error."""
        if self._done:
            await trio.lowlevel.cancel_shielded_checkpoint()
        else:
            self._task = trio.lowlevel.current_task()
            await trio.lowlevel.wait_task_rescheduled(self._abort)
        if self._error is not None:
            raise self._error
        value: T = self._value
        return value

    def _abort(self, _: Any) -> trio.lowlevel.Abort:
        self._task = None
        return trio.lowlevel.Abort.SUCCEEDED


class PendingCalls:
    """The calls that are waiting on one database. Their tasks may outlive the block in which it is open."""

    def __init__(self) -> None:
        self._waiting: set[TrioFuture[Any]] = set()

    async def wait(self, future: TrioFuture[T], coroutine: Coro[T]) -> T:
        """Wait for a coroutine's result. The coroutine is closed if the calling task is cancelled."""
        self._waiting.add(future)
        try:
            return await future.wait()
        finally:
            self._waiting.discard(future)
            coroutine.close()

    def fail_all(self, reason: str) -> None:
        """Fail every waiting call with `NodeError`, because the database has stopped."""
        for future in self._waiting:
            future.resolve(None, NodeError(reason))


@asynccontextmanager
async def background_tasks(*tasks: Callable[[], Awaitable[None]]) -> AsyncIterator[None]:
    """Run `tasks` in the background for the duration of the block.

    The tasks are protected from KeyboardInterrupt, so Ctrl-C goes to the main task. A single exception is raised as
    itself, not wrapped in an exception group. Raises RuntimeError outside trio.
    """
    if not trio.lowlevel.in_trio_run():
        raise RuntimeError(
            "`async with` requires trio; under asyncio, open the database using `with` and call it through "
            "asyncio.to_thread"
        )
    try:
        async with trio.open_nursery() as nursery:
            for task in tasks:
                nursery.start_soon(enable_ki_protection(task))
            yield
            nursery.cancel_scope.cancel()
    except BaseExceptionGroup as group:
        if len(group.exceptions) > 1:
            raise
        (error,) = group.exceptions
        context = error.__context__
        try:
            raise error
        finally:
            error.__context__ = context  # Keep the nursery's exception group out of the traceback.
