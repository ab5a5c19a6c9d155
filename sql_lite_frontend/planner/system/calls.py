"""Binding of the system functions and of casts to the reg* types. Both call the session when they are evaluated."""

from functools import partial
from typing import Any

from argosy.sql.base.arrays import Array
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import NAME_BYTES_MAX
from argosy.sql.base.postgres.types import OID_TYPES, named_type, pg_type_of
from argosy.sql.base.system.signatures import REG_TYPES, system_signatures
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.expression.nodes import Expression, Operation
from argosy.sql.functions.environment import Environment
from argosy.sql.functions.postgres.conversions import find_conversion
from argosy.sql.planner.binding.session import bind_session_function
from argosy.sql.planner.postgres.calls import bind_overloaded
from argosy.sql.planner.postgres.casts import TEXT, bare, coerce, is_untyped
from argosy.sql.planner.postgres.registry import Arguments, Mode, Site, cast_rule, define, form

REGCLASS = named_type("regclass").info


def call_system_function(name: str, strict_count: int, environment: Environment, *values: Any) -> Any:
    """Evaluate a call in the session. It is NULL if one of the first `strict_count` values is."""
    if environment.session is None:  # This is a default that an action or a schema change evaluates.
        raise SqlError("0A000", f"{name} is not supported in a default that this statement would evaluate")
    return None if None in values[:strict_count] else environment.session("system_function", name, *values)


def _define_functions() -> None:
    for overloads in system_signatures().values():
        for name, arguments, result, nullable, strict_count in overloads:
            compute, strict = partial(call_system_function, name, strict_count), strict_count >= len(arguments)
            define(name, " ".join(arguments), result, compute, nullable=nullable, strict=strict, context="environment")


_define_functions()


@form(*system_signatures())
def _system_function(args: Arguments, site: Site) -> Expression | None:
    site.environment(session=True)
    return bind_overloaded(args, site)


@form("nextval", "currval", "setval")
def _sequence_function(args: Arguments, site: Site) -> Expression | None:
    """Bind a call whose sequence is an OID. The sequence functions take a name, which needs no catalog of its own."""
    if not args or args[0].type is not Type.INTEGER:
        return None
    sequence = coerce(args[0], REGCLASS, Mode.IMPLICIT, site)
    is_named = (
        isinstance(sequence, Operation) and sequence.name == "regclass" and sequence.arguments[1].type is Type.TEXT
    )
    name = sequence.arguments[1] if is_named and isinstance(sequence, Operation) else sequence
    targets = TEXT, TypeInfo(Type.INTEGER), TypeInfo(Type.BOOLEAN)
    values = [coerce(each, kind, Mode.ASSIGNMENT, site) for each, kind in zip((name, *args[1:]), targets, strict=False)]
    return bind_session_function(
        site.name, (*values, *args[len(values) :]), site.environment(session=True), site.location
    )


@form("subscript")
def _name_character(args: Arguments, site: Site) -> Expression | None:
    """Bind a subscript of a `name`, which PostgreSQL treats as an array of "char" that starts at 0."""
    if len(args) != 2 or args[0].type is not Type.TEXT or args[0].declared != "NAME":
        return None
    position = coerce(args[1], named_type("int4").info, Mode.ASSIGNMENT, site)
    return Operation("name_character", (args[0], position), Type.TEXT, True, _character_at, declared='"char"')


def _character_at(name: str, position: int) -> str | None:
    return name[position : position + 1] if 0 <= position <= NAME_BYTES_MAX else None


def _cast_elements(name: str, environment: Environment, values: Array) -> Array:
    return values.map(partial(call_system_function, name, 1, environment))


@cast_rule
def _to_alias_type(value: Expression, target: TypeInfo, mode: Mode, site: Site) -> Expression | None:
    """Bind a cast from a name or an OID to a reg* type, or to an array of one. The result knows both."""
    kind = pg_type_of(target)
    name = (kind.element or kind).name
    if name not in REG_TYPES or value.type is Type.NULL or pg_type_of(value) is kind:
        return None
    source = pg_type_of(value)
    conversion = find_conversion(source, kind)
    if not is_untyped(value) and (conversion is None or conversion.mode > mode):
        return None
    is_number = (source.element or source) in OID_TYPES or (source.element or source).type is Type.INTEGER
    plain = named_type("oid" if is_number else "text")
    argument = bare(coerce(value, (plain.array if kind.element else plain).info, Mode.EXPLICIT, site))
    function = partial(_cast_elements, name) if kind.element else partial(call_system_function, name, 1)
    return Operation(
        name,
        (site.environment(session=True), argument),
        target.type,
        argument.nullable,
        function,
        declared=kind.declared,
    )
