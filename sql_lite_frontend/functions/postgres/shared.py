"""Access to the implementations that both dialects share."""

from collections.abc import Callable
from typing import Any

from argosy.sql.base.errors import SqlError
from argosy.sql.base.postgres.types import named_type
from argosy.sql.functions import scalar
from argosy.sql.functions.postgres.registry import define
from argosy.sql.functions.signature import Overloads


def shared(name: str, arguments: str, table: Overloads = scalar.FUNCTIONS) -> Callable[..., Any]:
    """Return the other dialect's function for these argument types, which are written as for `define`."""
    types = tuple(named_type(each.removesuffix("?")).type for each in arguments.split())
    return next(each.compute for each in table[name] if each.argument_types == types)


def restated(state: str, function: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap a function so that its errors, except for a division by zero, have the SQLSTATE `state`."""

    def call(*arguments: Any) -> Any:
        try:
            return function(*arguments)
        except SqlError as error:
            raise SqlError(error.state if error.state == "22012" else state, error.message, hint=error.hint) from None

    return call


def share(names: str, arguments: str, result: str, state: str = "") -> None:
    """Define functions as the other dialect defines the first of `names`. `state` replaces the SQLSTATE of errors."""
    compute = shared(names.split()[0], arguments)
    define(names, arguments, result, restated(state, compute) if state else compute)
