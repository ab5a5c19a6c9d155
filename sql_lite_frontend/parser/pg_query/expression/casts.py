"""The translation of type names, casts and collations."""

from dataclasses import replace
from typing import TypeGuard

from argosy.sql.base.datatypes.builtin.enums import Enumeration
from argosy.sql.base.datatypes.pg_types import is_builtin_type, resolve_postgres_type
from argosy.sql.base.datatypes.registry import type_info
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.qualified import SYSTEM_SCHEMAS, stored_name
from argosy.sql.base.system.relations import INFORMATION_SCHEMA, PUBLIC, STANDARD_DOMAINS
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.parser import ast
from argosy.sql.parser.pg_query.nodes import POSTGRES, SCHEMAS, Node, Rule, rule, strings, unsupported
from argosy.sql.parser.query.lowering import check_collation
lazy from argosy.sql.parser.pg_query.translator import Translator


def unqualified(names: list[Node], location: int) -> str:
    """Return the name of a type, function, operator or collation without its schema. Raises 3F000."""
    *qualifiers, name = strings(names)
    if len(qualifiers) > 2:
        raise SqlError("42601", "improper qualified name (too many dotted names)", location)
    if qualifiers and qualifiers[-1] not in SCHEMAS:
        raise SqlError("3F000", f'schema "{qualifiers[-1]}" does not exist', location)
    return name


def column_type(translator: "Translator", fields: Node) -> TypeInfo:
    """Translate the fields of a TypeName."""
    translator.check_fields(fields, "a type", "names", "typmods", "typemod", "arrayBounds")
    location, modifiers = translator.location(fields), []
    for each in fields.get("typmods", ()):
        if "ival" not in each.get("A_Const", ()):
            raise unsupported("a type modifier that is not an integer", location)
        modifiers.append(each["A_Const"]["ival"].get("ival", 0))
    *qualifiers, name = strings(fields["names"])
    if (
        1 <= len(qualifiers) <= 2
        and qualifiers[-1] not in SYSTEM_SCHEMAS
        and not (qualifiers[-1] == PUBLIC and is_builtin_type(name))
    ):
        if modifiers:
            raise SqlError("42601", f'type modifier is not allowed for type "{name}"', location)
        reference = Enumeration(0, stored_name(qualifiers[-1], name), None, location, True)
        return type_info(reference, "arrayBounds" in fields)
    name = unqualified(fields["names"], location)
    if INFORMATION_SCHEMA in strings(fields["names"]):
        name = STANDARD_DOMAINS.get(name, name)
    return resolve_postgres_type(name, modifiers, "arrayBounds" in fields, location)


def _type_cast(translator: "Translator", fields: Node) -> ast.Expression:
    target = column_type(translator, fields["typeName"])
    value = translator.expression(fields["arg"])
    location = translator.location(fields)
    return cast(value, target, value.location if location < 0 else location)


def cast(value: ast.Expression, target: TypeInfo, location: int) -> ast.Expression:
    """Return the cast of a translated expression."""
    element = target.type.element
    if element is not None and _is_array(value):
        # The elements of ARRAY[…] are cast one by one, so they need not have a common type.
        scalar = target._replace(type=element)
        items = tuple(
            cast(each, scalar, location)
            if _is_leaf(each)
            else cast(each, target, location)
            if _is_array(each)
            else each
            for each in value.arguments
        )
        value = replace(value, arguments=items) if items else ast.Constant("{}", Type.UNKNOWN, value.location)
    return ast.Cast(value, target.type, location, target.type is Type.BLOB, target.declared, POSTGRES)


def _is_array(value: ast.Expression) -> TypeGuard[ast.Call]:
    return isinstance(value, ast.Call) and value.name == "array"


def _is_leaf(value: ast.Expression) -> bool:
    return isinstance(value, (ast.Constant, ast.Parameter)) or (isinstance(value, ast.Call) and value.name == "row of")


def _collate(translator: "Translator", fields: Node) -> ast.Expression:
    location = translator.location(fields)
    check_collation(unqualified(fields["collname"], location), location)
    return translator.expression(fields["arg"])


RULES: dict[str, Rule[ast.Expression]] = {
    "TypeCast": rule(_type_cast, "arg", "typeName"),
    "CollateClause": rule(_collate, "arg", "collname"),
}
