"""Binding of the functions that use a sequence or the session.

sql_lite_frontend/executor/generation/session_functions.py runs them.
"""

from collections.abc import Callable
from functools import partial

from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.expression.nodes import Expression, Operation
from argosy.sql.functions.environment import Environment
from argosy.sql.functions.session import SESSION_FUNCTIONS
from argosy.sql.planner.binding.coercion import assignment_cast
from argosy.sql.planner.binding.registry import Arguments, form
from argosy.sql.planner.binding.site import Site


def bind_session_function(args: Arguments, site: Site) -> Expression:
    """Bind a call of one of SESSION_FUNCTIONS. Raises 42883 or 42804."""
    name, location = site.name, site.location
    function = SESSION_FUNCTIONS[name]
    environment = site.environment(session=True, waits=function.waits)
    types, results = function.argument_types, {len(each): kind for each, kind in function.signatures[Dialect.ARGOSY]}
    if len(args) not in results:
        hint = f"use {name}({', '.join(map(str, types))})"
        raise SqlError("42883", f"wrong number of arguments for function {name}", location, hint)
    arguments = [assignment_cast(each, kind, name, location) for each, kind in zip(args, types, strict=False)]
    nullable = function.nullable or any(each.nullable for each in arguments)
    call, volatile = partial(call_session, name), not function.stable
    return Operation(name, (environment, *arguments), results[len(args)].info.type, nullable, call, volatile=volatile)


def _session(name: str, environment: Environment) -> Callable[..., Value]:
    if environment.session is None:  # This is a default that an action or a schema change evaluates.
        raise SqlError("0A000", f"{name} is not supported in a default that this statement would evaluate")
    return environment.session


def call_session(name: str, environment: Environment, *values: Value) -> Value:
    """Evaluate a call in the session."""
    return _session(name, environment)(name, *values)


def call_system_function(name: str, strict_count: int, environment: Environment, *values: Value) -> Value:
    """Evaluate a system function in the session. It is NULL if one of the first `strict_count` values is."""
    session = _session(name, environment)
    return None if None in values[:strict_count] else session("system_function", name, *values)


FUNCTIONS = (form(bind_session_function, *SESSION_FUNCTIONS),)
