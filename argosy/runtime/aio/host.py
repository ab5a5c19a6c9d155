"""The interface between the async API and the *host*, which is the program's asyncio or trio event loop."""

import sys
from collections.abc import Awaitable, Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from contextvars import ContextVar
from typing import Any, Protocol

from argosy.node.drivers.blocking import Drivable

StopCallback = Callable[[BaseException | None], None]


class Waiter(Protocol):
    """A single result for a single task."""

    def resolve(self, value: Any, error: BaseException | None) -> None:
        """Set the result and wake the waiting task. Later calls are ignored."""
        ...

    async def wait(self) -> Any:
        """Wait for the result, and return its value or raise its error."""
        ...


class Driver(Protocol):
    """The background work that runs a node or a connection. It belongs to no task of the program."""

    def flush(self) -> None:
        """Have the requests of newly started coroutines sent."""
        ...

    def stop(self) -> None:
        """Stop at once, so that the transport can be closed. Further calls do nothing."""
        ...


class Host(Protocol):
    """One run of an event loop. `checkpoint` and a waiter's `wait` together let other tasks run at least once."""

    def is_current(self) -> bool:
        """Return whether the caller is a task of this event loop."""
        ...

    def is_running(self) -> bool:
        """Return whether the event loop is running, in any thread."""
        ...

    def drive(self, loop: Drivable, on_stop: StopCallback) -> Driver:
        """Start running `loop`. If it stops by itself, `on_stop` gets the exception that it raised, or None."""
        ...

    def block_scope(self) -> AbstractContextManager[Callable[[], None]]:
        """Return a context for the block of an embedded node. It yields a function to call when the node fails.

        Under trio that function cancels the block, as a failed child task cancels a nursery.
        """
        ...

    def waiter(self) -> Waiter:
        """Return a new waiter."""
        ...

    def checkpoint(self) -> Awaitable[None]:
        """Raise the library's cancellation if the calling task has been cancelled."""
        ...

    async def sleep(self, seconds: float) -> None:
        """Let other tasks run for `seconds`."""
        ...

    async def acquire_in_thread[T](self, acquire: Callable[[], T], release: Callable[[T], None]) -> T:
        """Return the result of `acquire`, which runs in a worker thread.

        A cancellation waits for the thread. If the result is not returned after all, it is passed to `release`.
        """
        ...

    async def finish_in_thread(self, function: Callable[[], None]) -> None:
        """Call `function` in a worker thread and wait for it, even if the calling task is cancelled."""
        ...


has_block: ContextVar[bool] = ContextVar("argosy_has_block", default=True)


@contextmanager
def outside_block() -> Iterator[None]:
    """Open databases that any task may close, in any order. They have no block that a node's failure could cancel."""
    token = has_block.set(False)
    try:
        yield
    finally:
        has_block.reset(token)


def running_library() -> str | None:
    """Return "trio" or "asyncio" for the library that runs the calling task, or None outside a task.

    The task decides, not the thread: in trio's guest mode, one thread runs the tasks of both libraries.
    """
    # Another thread may be in the middle of importing a library, which then runs no task yet.
    lowlevel = getattr(sys.modules.get("trio"), "lowlevel", None)
    if lowlevel is not None and lowlevel.in_trio_task():
        return "trio"
    current_task = getattr(sys.modules.get("asyncio"), "current_task", None)
    try:
        return "asyncio" if current_task is not None and current_task() is not None else None
    except RuntimeError:
        return None
