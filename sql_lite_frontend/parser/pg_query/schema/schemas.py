"""Translation of the statements on schemas."""

from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.parser.pg_query.nodes import Node, strings, unsupported
from argosy.sql.parser.pg_query.schema.enums_and_extensions import type_name
from argosy.sql.parser.pg_query.schema.names import object_kind, relation, role_name
from argosy.sql.parser.pg_query.schema.routines import FUNCTION_KINDS, signature
from argosy.sql.parser.pg_query.translator import Translator
from argosy.sql.parser.schema import changes
from argosy.sql.parser.schema.namespaces import AlterSchema, CreateSchema, DropSchema, SetSchema
from argosy.sql.parser.schema.privileges import WithOwner
from argosy.sql.parser.schema.routines import AlterFunction
from argosy.sql.parser.statement import Statement, Tagged


def create_schema(_: Translator, node: Node) -> Tagged:
    """Translate CREATE SCHEMA."""
    if "schemaElts" in node:
        raise unsupported("a statement inside CREATE SCHEMA", hint="create the schema first, and then its objects")
    name = node.get("schemaname") or node["authrole"].get("rolename", "")
    statement = CreateSchema(name, node.get("if_not_exists", False))
    return WithOwner(statement, role_name(node["authrole"])) if "authrole" in node else statement, "CREATE SCHEMA"


def drop_schema(node: Node) -> Statement:
    """Translate DROP SCHEMA."""
    return DropSchema(strings(node["objects"]), node.get("missing_ok", False), node["behavior"] == "DROP_CASCADE")


def rename_schema(node: Node) -> Statement:
    """Translate ALTER SCHEMA ... RENAME."""
    if node["subname"] == PUBLIC:
        raise unsupported("renaming the schema public", hint="move its objects with ALTER … SET SCHEMA")
    return AlterSchema((node["subname"],), node["newname"])


def set_schema(translator: Translator, node: Node) -> Tagged:
    """Translate ALTER ... SET SCHEMA."""
    kind = object_kind(node["objectType"])
    tag = f"ALTER {kind.upper()}"
    if kind in FUNCTION_KINDS:
        return AlterFunction(signature(node["object"]), (("schema", node["newschema"]),)), tag
    if kind in ("type", "domain"):
        kind, name = "type", type_name(translator, node["object"])
    elif kind in ("table", "view", "sequence"):
        name = relation(translator, node["relation"]).written
    else:
        raise unsupported(f"{tag} … SET SCHEMA")
    return SetSchema(kind, name, node["newschema"], node.get("missing_ok", False)), tag


def comment_on_schema(node: Node) -> Statement:
    """Translate COMMENT ON SCHEMA. `public` has no descriptor for a comment, but a dump that sets one must load."""
    names, comment = strings([node["object"]]), node.get("comment", "")
    if names != (PUBLIC,):
        return AlterSchema(names, comment=comment)
    return changes.NoChange("the comment of the schema is fixed, skipping")
