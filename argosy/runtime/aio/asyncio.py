"""The host interface for asyncio, including uvloop and anyio's asyncio backend."""

import asyncio
import sys
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, nullcontext
from typing import Any

from argosy.node.base.interrupts import defer_signals, restore_signals
from argosy.node.drivers.asyncio import AsyncioDriver
from argosy.node.drivers.blocking import Drivable
from argosy.runtime.aio.host import StopCallback


class AsyncioWaiter:
    """A single result for a single task. A result that is ready before `wait` needs no future."""

    __slots__ = ("_future", "_loop", "_result")

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._future: asyncio.Future[None] | None = None
        self._result: tuple[Any, BaseException | None] | None = None

    def resolve(self, value: Any, error: BaseException | None) -> None:
        """Set the result and wake the waiting task, unless it was cancelled. Later calls are ignored."""
        if self._result is not None:
            return
        self._result = value, error
        if self._future is not None and not self._future.done() and not self._loop.is_closed():
            self._future.set_result(None)

    async def wait(self) -> Any:
        """Wait for the result, and return its value or raise its error."""
        if self._result is None:
            self._future = self._loop.create_future()
            await self._future
        assert self._result is not None, "woken without a result"
        value, error = self._result
        if error is not None:
            self._result = None, None
            try:
                raise error
            finally:
                del error  # The error's traceback refers to this frame.
        return value


class SignalSafeDriver(AsyncioDriver):
    """A driver whose steps are not interrupted by exceptions from signal handlers, which would stop the node.

    `asyncio.run` turns Ctrl-C into a cancellation, but under `run_until_complete` it is raised wherever it arrives.
    """

    def __init__(self, loop: Drivable, on_stop: StopCallback) -> None:
        super().__init__(loop, on_stop)
        _running_drivers.add(self)
        defer_signals()

    def stop(self) -> None:
        """Stop running the loop. The last driver restores the program's signal handlers."""
        super().stop()
        _running_drivers.discard(self)
        if not _running_drivers:
            restore_signals()


_running_drivers: set[SignalSafeDriver] = set()


class AsyncioHost:
    """The asyncio loop that runs the task that creates this object."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()

    def is_current(self) -> bool:
        """Return whether the caller is a task of this loop. A task of a trio guest run on this loop is not."""
        try:
            task = asyncio.current_task()
        except RuntimeError:
            return False
        return task is not None and task.get_loop() is self._loop

    def is_running(self) -> bool:
        """Return whether the loop is running, in any thread."""
        return self._loop.is_running()

    def drive(self, loop: Drivable, on_stop: StopCallback) -> AsyncioDriver:
        """Start running `loop` in callbacks."""
        return SignalSafeDriver(loop, on_stop)

    def block_scope(self) -> AbstractContextManager[Callable[[], None]]:
        """Return a context that does nothing. The task that entered the block may have ended or moved on."""
        return nullcontext(lambda: None)

    def waiter(self) -> AsyncioWaiter:
        """Return a new waiter."""
        return AsyncioWaiter(self._loop)

    def checkpoint(self) -> Awaitable[None]:
        """Yield to the loop, which is the only way to receive a pending cancellation."""
        return asyncio.sleep(0)

    async def sleep(self, seconds: float) -> None:
        """Let other tasks run for `seconds`."""
        await asyncio.sleep(seconds)

    async def acquire_in_thread[T](self, acquire: Callable[[], T], release: Callable[[T], None]) -> T:
        """Return the result of `acquire` from a worker thread. A cancellation waits for it and calls `release`."""
        return await _outlast_cancellation(self._loop.run_in_executor(None, acquire), release)

    async def finish_in_thread(self, function: Callable[[], None]) -> None:
        """Call `function` in a new thread, and raise a cancellation after it has returned.

        The program may have filled the loop's executor with work that ends only after this call.
        """
        with _anyio_shield(True), ThreadPoolExecutor(max_workers=1) as executor:
            await _outlast_cancellation(self._loop.run_in_executor(executor, function), lambda _: None)


def _anyio_shield(is_active: bool) -> AbstractContextManager[object]:
    """Keep anyio from repeating a cancellation in every pass of the loop, which would spin and starve a thread."""
    anyio = sys.modules.get("anyio")
    return anyio.CancelScope(shield=True) if anyio is not None and is_active else nullcontext()


async def _outlast_cancellation[T](future: asyncio.Future[T], release: Callable[[T], None]) -> T:
    """Return the result of a future. A cancellation waits for that result, and passes it to `release`."""
    cancellation: asyncio.CancelledError | None = None
    while not future.done():
        try:
            with _anyio_shield(cancellation is not None):
                await asyncio.wait([future])  # Unlike a plain await, this does not pass a cancellation on.
        except asyncio.CancelledError as error:
            cancellation = cancellation or error
    if cancellation is None:
        return future.result()
    if future.exception() is None:
        release(future.result())
    raise cancellation
