"""The `transactional` decorator, which lets one function accept either a database or a transaction."""

from collections.abc import Awaitable, Callable
from functools import partial, wraps
from inspect import iscoroutinefunction
from typing import Any, Concatenate, overload

from argosy.api.asynchronous import AsyncDatabase, AsyncTransaction
from argosy.api.awaiting import unfinished_calls
from argosy.api.sync import Database, Transaction


@overload
def transactional[**P, T](
    function: Callable[Concatenate[Transaction, P], T],
) -> Callable[Concatenate[Database | Transaction, P], T]: ...


@overload
def transactional[**P, T](
    function: Callable[Concatenate[AsyncTransaction, P], Awaitable[T]],
) -> Callable[Concatenate[AsyncDatabase | AsyncTransaction, P], Awaitable[T]]: ...


def transactional(function: Callable[..., Any]) -> Callable[..., Any]:
    """Let a function whose first argument is a transaction also be called with a database.

    Called with a database, the function runs as its own transaction and is retried if it is aborted, as with `db.run`.
    Called with a transaction, it becomes part of that transaction. In async code, decorate an `async def` function and
    await the call.

    The decorator does not work on methods, whose first argument is `self`. Use `db.run(self.method, ...)` instead.
    """

    @wraps(function)
    def call(target: Any, *arguments: Any, **named: Any) -> Any:
        if isinstance(target, (Database, AsyncDatabase)):
            return target.run(function, *arguments, **named)
        if isinstance(target, AsyncTransaction) and iscoroutinefunction(function):
            body = partial(function, target, *arguments, **named)
            return unfinished_calls(target._txn).track(function.__qualname__, body)
        if isinstance(target, (Transaction, AsyncTransaction)):
            return function(target, *arguments, **named)
        raise TypeError(
            f"the first argument of the transactional function {function.__qualname__} must be a database or "
            f"a transaction, not {type(target).__name__}; for a method, remove the decorator and call "
            f"db.run(self.{function.__name__}, ...)"
        )

    return call
