"""Access to the implementations that both dialects share."""

from collections.abc import Callable

from argosy.sql.base.datatypes.pg_types import named_type
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.functions.builtin import OVERLOADS
from argosy.sql.functions.registry import Function, in_postgres


def shared(name: str, arguments: str) -> Callable[..., Value]:
    """Return the other dialect's function for these argument types, which are written as in a `Function`."""
    types = tuple(named_type(each.removesuffix("?")).type for each in arguments.split())
    return next(each.function.compute for each in OVERLOADS[name] if each.argument_types == types)


def restated(state: str, function: Callable[..., Value]) -> Callable[..., Value]:
    """Wrap a function so that its errors, except for a division by zero, have the SQLSTATE `state`."""

    def call(*arguments: Value) -> Value:
        try:
            return function(*arguments)
        except SqlError as error:
            raise SqlError(error.state if error.state == "22012" else state, error.message, hint=error.hint) from None

    return call


def share(name: str, arguments: str, result: str, state: str) -> Function:
    """Return the other dialect's function as one of PostgreSQL's, whose errors have the SQLSTATE `state`."""
    return in_postgres(name, arguments, result, restated(state, shared(name, arguments)))
