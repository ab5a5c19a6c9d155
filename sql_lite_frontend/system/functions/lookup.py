"""The casts from names and OIDs to the reg* types, and the to_reg* functions."""

from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from typing import NamedTuple

from argosy.sql.base.datatypes.pg_types import TYPES_BY_OID, PgType
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.system.named_oid import NamedOid, named_oid
from argosy.sql.base.system.names import parse_name, quote_name, split_types
from argosy.sql.base.system.qualified import bare_name, qualified_name, written_name
from argosy.sql.base.system.relations import PG_CATALOG
from argosy.sql.base.text_formats.numbers import OID_LIMIT
from argosy.sql.planner.system.listing import Routine
from argosy.sql.storage.routines import Routine as StoredRoutine
from argosy.sql.system import builtins
from argosy.sql.system.context import SystemContext
from argosy.sql.system.type_names import format_type, parse_enum_name, parse_type, type_schema


class AliasType(NamedTuple):
    """A reg* type: the lookups in both directions, which return None for a missing object, and the error for one."""

    find_oid: Callable[[SystemContext, str], int | None]
    find_name: Callable[[SystemContext, int], str | None]
    noun: str
    state: str = "42704"


def _relation_oid(context: SystemContext, text: str) -> int | None:
    relation = context.find(*parse_name(text))
    return None if relation is None else relation.oid


def _relation_name(context: SystemContext, oid: int) -> str | None:
    relation = context.objects.relations.get(oid)
    return None if relation is None else context.spell(relation.stored_name)


def _type_oid(context: SystemContext, text: str) -> int | None:
    if (found := parse_type(text)) is not None:
        return found[0].oid
    if (named := parse_enum_name(text)) is not None and (kind := _user_type(context, *named[:2])):
        return kind.array.oid if named[2] else kind.oid
    with suppress(SqlError):  # The name of a type can have brackets, which that of a table cannot.
        relation = context.find(*parse_name(text))
        return None if relation is None else relation.type_oid or None
    return None


def _user_type(context: SystemContext, schema: str, name: str) -> PgType | None:
    """Return the type that a user has defined under a name, which is sought along the path if it has no schema."""
    return next(filter(None, (context.objects.named_type(each, name) for each in context.schemas_for(schema))), None)


def type_is_visible(context: SystemContext, oid: int) -> bool | None:
    """Return whether a type's bare name stands for it, or None if there is no such type."""
    if (relation := context.objects.row_types.get(oid)) is not None:
        return context.is_visible(relation)
    if (kind := context.objects.types.get(oid)) is not None:
        return _user_type(context, "", kind.name) is kind
    return True if oid in TYPES_BY_OID else None


def type_name(context: SystemContext, oid: int, modifier: int | None = None) -> str | None:
    """Return the name of a type, which may be a table's row type, or None if there is no such type."""
    if oid in TYPES_BY_OID:
        return format_type(oid, modifier)
    if oid in context.objects.types:
        kind = context.objects.types[oid]
        name = (kind.element if kind.element and kind.sql_name.endswith("[]") else kind).name
        text = quote_name(name if type_is_visible(context, oid) else written_name(type_schema(kind), name))
        return text + "[]" * kind.sql_name.endswith("[]")
    relation = context.objects.row_types.get(oid)
    return None if relation is None else context.spell(relation.stored_name)


def _listed(oids: Callable[[SystemContext], Mapping[str, int]], noun: str, state: str = "42704") -> AliasType:
    """Return the type for objects that are listed by name."""

    def find_oid(context: SystemContext, text: str) -> int | None:
        schema, name = parse_name(text)
        return oids(context).get(name) if schema in ("", PG_CATALOG) else None

    def find_name(context: SystemContext, oid: int) -> str | None:
        return next((quote_name(name) for name, each in oids(context).items() if each == oid), None)

    return AliasType(find_oid, find_name, noun, state)


def routine_name(context: SystemContext, routine: StoredRoutine) -> str:
    """Return the name of a stored function as SQL, with its schema unless the search path leads to it."""
    names = {each.name for each in context.objects.routines.values()}
    found = next((each for each in context.path.candidates(bare_name(routine.name), False) if each in names), None)
    return quote_name(bare_name(routine.name) if found == routine.name else qualified_name(routine.name))


def _routines(routines: Callable[[], Mapping[int, Routine]], noun: str, with_arguments: bool) -> AliasType:
    """Return the type for functions or operators, which are named with or without their argument types."""

    def find_oid(context: SystemContext, text: str) -> int | None:
        head, _, arguments = text.partition("(") if with_arguments else (text, "", "")
        schema, name = parse_name(head)
        stored = {oid: each for oid, each in context.objects.routines.items() if noun == "function"}
        oids = [each for each in builtins.oids_by_name().get(name, ()) if each in routines()]
        if with_arguments:
            types = tuple(_type_oid(context, each) for each in split_types(arguments) if each.lower() != "none")
            oids = [each for each in oids if routines()[each].arguments == types]
            stored = {oid: each for oid, each in stored.items() if each.input_oids == types}
        oids = oids if schema in ("", PG_CATALOG) else []
        for candidate in context.path.candidates(written_name(schema, name), with_temporary=False):
            oids = oids or [oid for oid, each in stored.items() if each.name == candidate]
        return oids[0] if len(oids) == 1 else None

    def find_name(context: SystemContext, oid: int) -> str | None:
        if (stored := context.objects.routines.get(oid)) is not None:
            types = ",".join(type_name(context, each) or "" for each in stored.input_oids)
            return routine_name(context, stored) + f"({types})" * with_arguments
        routine = routines().get(oid)
        if routine is None:
            return None
        name = routine.name if routine.is_operator else quote_name(routine.name)
        if with_arguments:
            return f"{name}({builtins.argument_list(routine, ',')})"
        return name if len(builtins.oids_by_name()[routine.name]) == 1 else f"{PG_CATALOG}.{name}"

    return AliasType(find_oid, find_name, noun, "42883")


ALIAS_TYPES = {
    "regclass": AliasType(_relation_oid, _relation_name, "relation", "42P01"),
    "regtype": AliasType(_type_oid, type_name, "type"),
    "regnamespace": _listed(lambda context: context.objects.namespaces, "schema", "3F000"),
    "regrole": _listed(lambda context: {each.name: oid for oid, each in context.roles.users.items()}, "role"),
    "regcollation": _listed(lambda _: builtins.COLLATIONS, "collation"),
    "regproc": _routines(builtins.functions, "function", False),
    "regprocedure": _routines(builtins.functions, "function", True),
    "regoper": _routines(builtins.operators, "operator", False),
    "regoperator": _routines(builtins.operators, "operator", True),
}


def to_alias(alias: str, context: SystemContext, value: str | int) -> NamedOid:
    """Cast a name, an OID or the digits of an OID to a reg* type. Raises an error if no object has the name."""
    kind = ALIAS_TYPES[alias]
    if isinstance(value, str):
        if value.isascii() and value.isdigit() and len(value) <= len(str(OID_LIMIT)) and int(value) < OID_LIMIT:
            value = int(value)
        elif (oid := 0 if value == "-" else kind.find_oid(context, value)) is None:
            shown = value if alias not in ("regclass", "regnamespace", "regrole") else _unquoted(value)
            raise SqlError(kind.state, f'{kind.noun} "{shown[:130]}" does not exist')
        else:
            value = oid
    return named_oid(value, kind.find_name(context, value))


def _unquoted(text: str) -> str:
    return ".".join(filter(None, parse_name(text)))


def _try_alias(kind: AliasType, context: SystemContext, text: str) -> NamedOid | None:
    try:
        oid = kind.find_oid(context, text)
    except SqlError as error:
        if error.state != "42602":
            raise
        return None
    return None if oid is None else named_oid(oid, kind.find_name(context, oid))


def _type_modifier(context: SystemContext, text: str) -> int | None:
    found = parse_type(text)
    return _type_oid(context, text) and -1 if found is None else found[1]


FUNCTIONS: dict[str, Callable[..., Value]] = {
    **{name: partial(to_alias, name) for name in ALIAS_TYPES},
    **{f"to_{name}": partial(_try_alias, kind) for name, kind in ALIAS_TYPES.items()},
    "to_regtypemod": _type_modifier,
}
