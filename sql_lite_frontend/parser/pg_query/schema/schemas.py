"""Translation of the statements on schemas. There is only `public`, which test suites drop to empty a database."""

from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.relations import PUBLIC, PUBLIC_COMMENT
from argosy.sql.parser.pg_query.nodes import SCHEMAS, Node, strings, unsupported
from argosy.sql.parser.pg_query.translator import Translator
from argosy.sql.parser.schema import changes
from argosy.sql.parser.statement import Statement, Tagged


def create_schema(_: Translator, node: Node) -> Tagged:
    """Translate CREATE SCHEMA."""
    if node.get("schemaname") != PUBLIC:
        raise unsupported("CREATE SCHEMA", hint="there is one schema, public; give the tables' names a prefix")
    if "schemaElts" in node:
        raise unsupported("a statement inside CREATE SCHEMA")
    if node.get("if_not_exists"):
        return changes.NoChange('schema "public" already exists, skipping'), "CREATE SCHEMA"
    return changes.EmptySchema("create"), "CREATE SCHEMA"


def drop_schema(node: Node) -> Statement:
    """Translate DROP SCHEMA. Raises 3F000 or 42501."""
    names = strings(node["objects"])
    for name in names:
        if name in SCHEMAS or not node.get("missing_ok"):
            _require_public(name)
    if PUBLIC not in names:
        return changes.NoChange(f'schema "{names[0]}" does not exist, skipping')
    return changes.EmptySchema("cascade" if node["behavior"] == "DROP_CASCADE" else "restrict")


def alter_schema_owner(node: Node) -> Statement:
    """Translate ALTER SCHEMA ... OWNER TO."""
    _require_public(*strings([node["object"]]))
    return changes.NoChange("a schema has no owner, skipping")


def comment_on_schema(node: Node) -> Statement:
    """Translate COMMENT ON SCHEMA. Dumps set the comment that `public` has anyway, or remove it."""
    _require_public(*strings([node["object"]]))
    if node.get("comment", "") not in ("", PUBLIC_COMMENT):
        raise unsupported("COMMENT ON SCHEMA")
    return changes.NoChange("the comment of the schema is fixed, skipping")


def grant(_: Translator, node: Node) -> Tagged:
    """Translate GRANT ... ON SCHEMA public. The schema never limits a user, so there is nothing to allow."""
    if not node.get("is_grant") or node["objtype"] != "OBJECT_SCHEMA":
        hint = "manage rights with argosy auth; leave them out of a dump with pg_dump --no-privileges"
        raise unsupported("GRANT" if node.get("is_grant") else "REVOKE", 0, hint)
    for name in strings(node["objects"]):
        _require_public(name)
    return changes.NoChange("a schema has no privileges, skipping"), "GRANT"


def _require_public(name: str) -> None:
    if name not in SCHEMAS:
        raise SqlError("3F000", f'schema "{name}" does not exist')
    if name != PUBLIC:
        raise SqlError("42501", f"permission denied for schema {name}")
