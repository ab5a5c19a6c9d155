"""The errors for two mistakes in async code: a write that is never awaited, and a function that is not async."""

import inspect
from collections.abc import Awaitable, Callable, Coroutine
from functools import partial, wraps
from typing import Any

from argosy.api.blocking import InlineRunner
from argosy.node.base.coroutine import Coro
from argosy.txn.client.context import CommitGuard
from argosy.txn.client.transaction import KvTransaction

type Call[T] = Coroutine[Any, Any, T]


class UnfinishedCalls(CommitGuard):
    """The calls that belong in a transaction and have not finished. A commit would silently lack their writes."""

    def __init__(self) -> None:
        self._names: dict[object, str] = {}

    def track[T](self, name: str, call: Callable[[], Awaitable[T]]) -> Call[T]:
        """Return a coroutine that awaits `call()`. Until it has ended, `check` raises."""
        token = object()
        self._names[token] = name

        async def tracked() -> T:
            try:
                return await call()
            finally:
                self._names.pop(token, None)

        tracked.__qualname__ = name  # for Python's own warning
        return tracked()

    def clear(self) -> None:
        """Forget all calls, because their transaction has ended."""
        self._names.clear()

    def check(self) -> None:
        """Raise RuntimeError if a call has not finished."""
        for name in self._names.values():
            raise RuntimeError(
                f"the transaction was not committed, because a call of {name} in it was never awaited or is still "
                "running; put `await` in front of it"
            )

    def verify(self, transaction: KvTransaction) -> Coro[None]:
        """Do the same as `check`."""
        self.check()
        yield from ()

    def explain_abort(self, fresh: KvTransaction) -> Coro[None]:
        """Do nothing, because this condition never causes an abort."""
        yield from ()


def unfinished_calls(transaction: KvTransaction) -> UnfinishedCalls:
    """Return the calls that the commit of `transaction` checks."""
    for guard in transaction.state.terms.guards:
        if type(guard) is UnfinishedCalls:
            return guard
    calls = UnfinishedCalls()
    transaction.add_guard(calls)
    return calls


def checked_at_commit[**P, T](
    find_calls: Callable[..., UnfinishedCalls | None],
) -> Callable[[Callable[P, Call[T]]], Callable[P, Call[T]]]:
    """Decorate an async method that writes. `find_calls` gets its arguments, and returns None outside a transaction.

    The body of an async method runs only once it is awaited, so a plain function has to notice the call.
    """

    def decorate(method: Callable[P, Call[T]]) -> Callable[P, Call[T]]:
        def call(*arguments: P.args, **named: P.kwargs) -> Call[T]:
            calls = find_calls(*arguments, **named)
            if calls is None:
                return method(*arguments, **named)
            return calls.track(method.__qualname__, partial(method, *arguments, **named))

        inspect.markcoroutinefunction(call)  # Mocks and frameworks must still recognize the method as async.
        return wraps(method)(call)

    return decorate


def calls_of_reader(owner: Any, /, *_: object, **__: object) -> UnfinishedCalls | None:
    """Return the unfinished calls of an async transaction or one of its objects, and otherwise None."""
    is_checked = isinstance(owner._reader, KvTransaction) and not isinstance(owner._runner, InlineRunner)
    return unfinished_calls(owner._reader) if is_checked else None


def call_async[**P, T](function: Callable[P, Awaitable[T]], /, *arguments: P.args, **named: P.kwargs) -> Awaitable[T]:
    """Call the function of an async `db.run`. Raises TypeError if its result cannot be awaited."""
    try:
        result = function(*arguments, **named)
    except (TypeError, AttributeError) as error:  # It may have used the transaction as a sync one.
        if not inspect.iscoroutinefunction(function):
            error.add_note(_not_async(function))
        raise
    if not inspect.isawaitable(result):
        raise TypeError(f"{_not_async(function)}; nothing was written")
    return result


def _not_async(function: object) -> str:
    return (
        f"the async db.run needs an async function, but {getattr(function, '__qualname__', function)} is not one; "
        "define it with `async def` and without `yield`, or open the database using `with` to get the sync API"
    )
