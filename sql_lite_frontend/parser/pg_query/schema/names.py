"""The names in a schema change."""

from collections.abc import Sequence

from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.qualified import SYSTEM_SCHEMAS, TEMPORARY, bare_name, stored_name
from argosy.sql.base.system.relations import find_system_relation
from argosy.sql.parser import ast
from argosy.sql.parser.pg_query.nodes import Node, strings
from argosy.sql.parser.pg_query.translator import Translator


def object_kind(object_type: str) -> str:
    """Return the words for a kind of object, such as `foreign table` for OBJECT_FOREIGN_TABLE."""
    words = object_type.removeprefix("OBJECT_").replace("_", " ").lower()
    return {"matview": "materialized view", "tabconstraint": "constraint"}.get(words, words)


def columns(nodes: list[Node], location: int) -> tuple[ast.Column, ...]:
    """Return a list of column names."""
    return tuple(ast.Column("", each, location) for each in strings(nodes))


def relation(translator: Translator, range_var: Node) -> ast.TableName:
    """Return the name of an object that a statement creates or changes. Raises 42501 or 42P16."""
    if (schema := range_var.get("schemaname")) in SYSTEM_SCHEMAS and not find_system_relation(
        schema, range_var["relname"]
    ):
        raise SqlError("42501", f"permission denied for schema {schema}", translator.location(range_var))
    name = translator.table_name(range_var)
    if range_var.get("relpersistence") != "t":
        return name
    if name.schema and not name.schema.startswith(TEMPORARY):
        raise SqlError("42P16", "cannot create temporary relation in non-temporary schema", name.location)
    return name.resolved(stored_name(name.schema or TEMPORARY, bare_name(name.name)))


def dotted_relation(translator: Translator, parts: Sequence[str]) -> ast.TableName:
    """Return the object that a dotted name stands for."""
    if not 1 <= len(parts) <= 3:
        raise SqlError("42601", f"improper relation name: {'.'.join(parts)[:200]}")
    keys = ("relname", "schemaname", "catalogname")
    return relation(translator, dict(zip(keys, reversed(parts), strict=False)))


def role_name(role_spec: Node) -> str:
    """Return the name of a role, which is empty for CURRENT_USER and its synonyms."""
    return "public" if role_spec["roletype"] == "ROLESPEC_PUBLIC" else str(role_spec.get("rolename", ""))
