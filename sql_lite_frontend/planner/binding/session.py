"""Binding of the functions that use a sequence or the session (sql_lite_frontend/executor/generation/calls.py)."""

from typing import Any, NamedTuple

from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Expression, Operation
from argosy.sql.functions.environment import Environment
from argosy.sql.planner.binding.coercion import assignment_cast


class _Signature(NamedTuple):
    """The types of a function's arguments, of which the last `optional` may be left out, and of its result."""

    arguments: tuple[Type, ...]
    result: Type
    optional: int = 0
    nullable: bool = False


SESSION_FUNCTIONS = {
    "nextval": _Signature((Type.TEXT,), Type.INTEGER),
    "currval": _Signature((Type.TEXT,), Type.INTEGER),
    "setval": _Signature((Type.TEXT, Type.INTEGER, Type.BOOLEAN), Type.INTEGER, optional=1),
    "lastval": _Signature((), Type.INTEGER),
    "last_insert_rowid": _Signature((), Type.INTEGER),
    "pg_get_serial_sequence": _Signature((Type.TEXT, Type.TEXT), Type.TEXT, nullable=True),
    "set_config": _Signature((Type.TEXT, Type.TEXT, Type.BOOLEAN), Type.TEXT),
    "current_setting": _Signature((Type.TEXT, Type.BOOLEAN), Type.TEXT, optional=1, nullable=True),
}
# These have one value throughout a statement, so they can narrow a scan.
STABLE_FUNCTIONS = ("last_insert_rowid", "pg_get_serial_sequence")


def bind_session_function(
    name: str, args: tuple[Expression, ...], environment: Expression, location: int
) -> Expression:
    """Bind a call of one of SESSION_FUNCTIONS. Raises 42883 or 42804."""
    signature = SESSION_FUNCTIONS[name]
    types = signature.arguments
    if not len(types) - signature.optional <= len(args) <= len(types):
        hint = f"use {name}({', '.join(map(str, types))})"
        raise SqlError("42883", f"wrong number of arguments for function {name}", location, hint)
    arguments = [assignment_cast(each, kind, name, location) for each, kind in zip(args, types, strict=False)]

    def call(context: Environment, *values: Any) -> Any:
        if context.session is None:  # This is a default that an action or a schema change evaluates.
            raise SqlError("0A000", f"{name} is not supported in a default that this statement would evaluate")
        return context.session(name, *values)

    nullable = signature.nullable or any(each.nullable for each in arguments)
    volatile = name not in STABLE_FUNCTIONS
    return Operation(name, (environment, *arguments), signature.result, nullable, call, volatile=volatile)
