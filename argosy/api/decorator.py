"""`transactional`: a function that takes a transaction may be called with a database, too.

Owns nothing else: how a transaction is tried again is in argosy/api/retry.py. Read next: argosy/api/sync.py.
"""

from collections.abc import Awaitable, Callable
from functools import wraps
from typing import Any, Concatenate, ParamSpec, TypeVar, overload

from argosy.api.asynchronous import AsyncDatabase, AsyncTransaction
from argosy.api.sync import Database, Transaction

T = TypeVar("T")
P = ParamSpec("P")


@overload
def transactional(
    function: Callable[Concatenate[Transaction, P], T],
) -> Callable[Concatenate[Database | Transaction, P], T]: ...


@overload
def transactional(
    function: Callable[Concatenate[AsyncTransaction, P], Awaitable[T]],
) -> Callable[Concatenate[AsyncDatabase | AsyncTransaction, P], Awaitable[T]]: ...


def transactional(function: Callable[..., Any]) -> Callable[..., Any]:
    """Let a function whose first argument is a transaction be called with a database too.

    Called with a database it runs as one transaction of its own, tried again while it is aborted; called with a
    transaction it is part of that one. Under trio the function is a coroutine function, and is awaited. It is not for
    methods, whose first argument is `self`: there `db.run(self.method, …)` does the same.
    """

    @wraps(function)
    def call(target: Any, *arguments: Any, **named: Any) -> Any:
        if isinstance(target, Database | AsyncDatabase):
            return target.run(function, *arguments, **named)
        if isinstance(target, Transaction | AsyncTransaction):
            return function(target, *arguments, **named)
        raise TypeError(
            f"{function.__qualname__} is transactional: its first argument is a database or a transaction, not "
            f"{type(target).__name__}; for a method call db.run(self.{function.__name__}, …) without the decorator"
        )

    return call
