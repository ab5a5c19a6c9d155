"""Calls that leave nothing behind when they are interrupted or cancelled, and other helpers of the wrappers.

A closed coroutine cannot send requests, and a task may be cancelled after its coroutine has already succeeded. The
caller's side therefore starts the cleanup.
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterator
from contextlib import AbstractAsyncContextManager
from typing import Any, cast

from argosy.api.blocking import finish
from argosy.api.runners import AsyncRunner
from argosy.node.base.coroutine import Coro
from argosy.txn.recipes.view import Observer


async def run_or_undo[T](runner: AsyncRunner, coroutine: Coro[T], undo: Callable[[], Coro[None]]) -> T:
    """Run a coroutine. After any exception, including a cancellation or Ctrl-C, start `undo`."""
    try:
        return await runner.run(coroutine)
    except BaseException:
        runner.spawn(undo())
        raise


class AsyncChanges[T](AsyncIterator[T]):
    """The present value of an observer, and then each different one. A cancelled wait can be repeated."""

    def __init__(self, runner: AsyncRunner, observer: Observer[T]) -> None:
        self._runner = runner
        self._observer = observer

    async def __anext__(self) -> T:
        await self._runner.run(self._observer.wait_for_change())
        return self._observer.deliver()


class Changes[T](Iterator[T]):
    """The sync form of `AsyncChanges`."""

    def __init__(self, twin: AsyncIterator[T]) -> None:
        self._twin = cast(AsyncChanges[T], twin)

    def __next__(self) -> T:
        return finish(self._twin.__anext__())


class Pending[Manager: AbstractAsyncContextManager[Any]](Coroutine[Any, Any, Manager]):
    """A call whose result is an async context manager. It can be awaited, run as a task, or entered directly."""

    def __init__(self, call: Coroutine[Any, Any, Manager]) -> None:
        self._call = call

    def __await__(self) -> Any:
        return self._call.__await__()

    def send(self, value: Any) -> Any:
        """Resume the call."""
        return self._call.send(value)

    def throw(self, *error: Any) -> Any:
        """Raise an exception in the call."""
        return self._call.throw(*error)

    def close(self) -> None:
        """Close the call."""
        self._call.close()

    async def __aenter__(self) -> Manager:
        self._result = await self._call
        return self._result

    def __aexit__(self, *error: Any) -> Awaitable[bool | None]:
        return self._result.__aexit__(*error)
