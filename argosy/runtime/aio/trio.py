"""The host interface for trio, including its guest mode and anyio's trio backend."""

from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, nullcontext
from typing import Any

import trio
from trio.lowlevel import checkpoint_if_cancelled, current_trio_token, enable_ki_protection, in_trio_task

from argosy.node.drivers.blocking import Drivable
from argosy.node.drivers.event_loop import EventLoop
from argosy.node.drivers.trio import TrioDriver
from argosy.node.drivers.trio_client import TrioClientDriver
from argosy.runtime.aio.host import StopCallback, has_block
from argosy.runtime.aio.lifetime import HostedContext
from argosy.runtime.aio.runner import TaskRunner

# Trio delays Ctrl-C until the next checkpoint inside these functions. They cannot carry the decorator, because asyncio
# programs run them too and do not import trio. The decorator marks a function's code, so it also works afterwards.
enable_ki_protection(TaskRunner.run)
enable_ki_protection(HostedContext.__aenter__)
enable_ki_protection(HostedContext.__aexit__)


class TrioFuture[T]:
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
            try:
                raise self._error
            finally:
                self._error = None  # The error's traceback refers to this frame.
        value: T = self._value
        return value

    def _abort(self, _: Any) -> trio.lowlevel.Abort:
        self._task = None
        return trio.lowlevel.Abort.SUCCEEDED


class SystemTaskDriver:
    """A driver in trio system tasks.

    A nursery would be cancelled together with the block, so that a shielded cleanup could no longer use the database.
    """

    def __init__(self, loop: Drivable, on_stop: StopCallback) -> None:
        self._driver = TrioDriver(loop) if isinstance(loop, EventLoop) else TrioClientDriver(loop)
        self._on_stop = on_stop
        self._scope = trio.CancelScope()
        trio.lowlevel.spawn_system_task(self._run, name="argosy")

    def flush(self) -> None:
        """Have the requests of newly started coroutines sent."""
        self._driver.step()

    def stop(self) -> None:
        """Cancel the tasks. Trio stops watching the transport's descriptor before this returns."""
        self._scope.cancel()

    async def _run(self) -> None:
        with self._scope:
            try:
                await self._driver.run()
            except Exception as error:  # An exception from a system task would end the whole program.
                self._on_stop(error.exceptions[0] if isinstance(error, ExceptionGroup) else error)
            else:
                self._on_stop(None)


class TrioHost:
    """The trio run of the task that creates this object."""

    def __init__(self) -> None:
        self._token = current_trio_token()

    def is_current(self) -> bool:
        """Return whether the caller is a task of this run."""
        return in_trio_task() and current_trio_token() is self._token

    def is_running(self) -> bool:
        """Return whether the run has not finished yet."""
        try:
            self._token.run_sync_soon(lambda: None)
        except trio.RunFinishedError:
            return False
        return True

    def drive(self, loop: Drivable, on_stop: StopCallback) -> SystemTaskDriver:
        """Start running `loop` in system tasks."""
        return SystemTaskDriver(loop, on_stop)

    @contextmanager
    def block_scope(self) -> Iterator[Callable[[], None]]:
        """Yield a function that cancels the block. The task that enters the block must also leave it."""
        with trio.CancelScope() if has_block.get() else nullcontext(trio.CancelScope()) as scope:
            yield scope.cancel

    def waiter(self) -> TrioFuture[Any]:
        """Return a new waiter."""
        return TrioFuture()

    def checkpoint(self) -> Awaitable[None]:
        """Raise `trio.Cancelled` if the calling task has been cancelled."""
        return checkpoint_if_cancelled()  # noqa: ASYNC105 (the caller awaits it)

    async def sleep(self, seconds: float) -> None:
        """Let other tasks run for `seconds`."""
        await trio.sleep(seconds)

    async def acquire_in_thread[T](self, acquire: Callable[[], T], release: Callable[[T], None]) -> T:
        """Return the result of `acquire` from a worker thread. A cancellation waits for it and calls `release`."""
        result = await trio.to_thread.run_sync(acquire)
        try:
            await checkpoint_if_cancelled()
        except BaseException:
            release(result)
            raise
        return result

    async def finish_in_thread(self, function: Callable[[], None]) -> None:
        """Call `function` in a worker thread, which does not queue behind those of the program."""
        with trio.CancelScope(shield=True):
            await trio.to_thread.run_sync(function, limiter=trio.CapacityLimiter(1))
