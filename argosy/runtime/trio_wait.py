"""How trio's tasks wait here: for one result, without an event object; and beside tasks that serve them.

Owns `Parked`, whose task is rescheduled directly, `Callers`, who wait until they are served no more, and `beside`.
Read next: argosy/runtime/embedded.py.
"""

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Any, Generic, TypeVar

import trio
from trio.lowlevel import enable_ki_protection

from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import NodeError

T = TypeVar("T")


class TrioFuture(Generic[T]):
    """One result on its way to one task.

    1. A task that is cancelled is forgotten first, and never rescheduled by a result that comes later.
    """

    __slots__ = ("_done", "_error", "_task", "_value")

    def __init__(self) -> None:
        self._task: trio.lowlevel.Task | None = None
        self._done = False
        self._value: Any = None
        self._error: BaseException | None = None

    def resolve(self, value: Any, error: BaseException | None) -> None:
        """The result is here; the first one counts."""
        if self._done:
            return
        self._done, self._value, self._error = True, value, error
        if self._task is not None:
            task, self._task = self._task, None
            trio.lowlevel.reschedule(task)

    async def wait(self) -> T:
        """The value; raises what the work raised."""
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
    """The tasks that wait for results of one database; they may outlive the block in which it is open."""

    def __init__(self) -> None:
        self._waiting: set[TrioFuture[Any]] = set()

    async def wait(self, future: TrioFuture[T], coroutine: Coro[T]) -> T:
        """The flow's result; raises what it raised. A caller that is cancelled ends it."""
        self._waiting.add(future)
        try:
            return await future.wait()
        finally:
            self._waiting.discard(future)
            coroutine.close()

    def fail_all(self, reason: str) -> None:
        """Nobody serves them any more: each gets `NodeError`."""
        for future in self._waiting:
            future.resolve(None, NodeError(reason))


@asynccontextmanager
async def background_tasks(*tasks: Callable[[], Awaitable[None]]) -> AsyncIterator[None]:
    """Tasks that run while the block does, whole: Ctrl-C ends the main task. What the block raises comes out as it is,
    not in a group. Raises RuntimeError outside of trio."""
    if not trio.lowlevel.in_trio_run():
        raise RuntimeError(
            "`async with` is for trio: under asyncio use `with`, and asyncio.to_thread for what may wait"
        )
    try:
        async with trio.open_nursery() as nursery:
            for each in tasks:
                nursery.start_soon(enable_ki_protection(each))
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
            error.__context__ = context  # and not the nursery's group
