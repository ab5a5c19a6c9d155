"""Binding of the functions that use a sequence or the session (sql_lite_frontend/executor/generation/calls.py)."""

from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Expression, Operation
from argosy.sql.functions.environment import Environment
from argosy.sql.planner.binding.coercion import assignment_cast
from argosy.sql.planner.binding.registry import Arguments, form
from argosy.sql.planner.binding.site import Site


class _Signature(NamedTuple):
    """The types of a function's arguments, of which the last `optional` may be left out, and of its result."""

    arguments: tuple[Type, ...]
    result: Type
    optional: int = 0
    nullable: bool = False
    has_effect: bool = False
    is_stable: bool = False  # It has one value throughout a statement, so it can narrow a scan.


SESSION_FUNCTIONS = {
    "nextval": _Signature((Type.TEXT,), Type.INTEGER, has_effect=True),
    "currval": _Signature((Type.TEXT,), Type.INTEGER),
    "setval": _Signature((Type.TEXT, Type.INTEGER, Type.BOOLEAN), Type.INTEGER, optional=1, has_effect=True),
    "lastval": _Signature((), Type.INTEGER),
    "last_insert_rowid": _Signature((), Type.INTEGER, is_stable=True),
    "pg_get_serial_sequence": _Signature((Type.TEXT, Type.TEXT), Type.TEXT, nullable=True, is_stable=True),
    "set_config": _Signature((Type.TEXT, Type.TEXT, Type.BOOLEAN), Type.TEXT, has_effect=True),
    "current_setting": _Signature((Type.TEXT, Type.BOOLEAN), Type.TEXT, optional=1, nullable=True),
}


def bind_session_function(args: Arguments, site: Site) -> Expression:
    """Bind a call of one of SESSION_FUNCTIONS. Raises 42883 or 42804."""
    name, location, environment = site.name, site.location, site.environment(session=True)
    signature = SESSION_FUNCTIONS[name]
    types = signature.arguments
    if not len(types) - signature.optional <= len(args) <= len(types):
        hint = f"use {name}({', '.join(map(str, types))})"
        raise SqlError("42883", f"wrong number of arguments for function {name}", location, hint)
    arguments = [assignment_cast(each, kind, name, location) for each, kind in zip(args, types, strict=False)]
    nullable = signature.nullable or any(each.nullable for each in arguments)
    call, volatile = partial(call_session, name), not signature.is_stable
    return Operation(name, (environment, *arguments), signature.result, nullable, call, volatile=volatile)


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


FUNCTIONS = tuple(
    form(bind_session_function, name, volatile=each.has_effect) for name, each in SESSION_FUNCTIONS.items()
)
