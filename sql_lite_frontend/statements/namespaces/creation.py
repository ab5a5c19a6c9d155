"""CREATE SCHEMA, and the choice of the schema for a new object."""

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SEPARATOR, SqlError
from argosy.sql.base.system.qualified import SYSTEM_SCHEMAS, TEMPORARY, TEMPORARY_PREFIX, stored_name
from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.storage.namespaces import read_namespace


def new_name(context: SchemaContext, written: str) -> Coro[str]:
    """Return the stored name for a new object. Raises 3F000, 42501 or 42P16."""
    schema, _, name = written.rpartition(SEPARATOR)
    if not schema:
        if not (schemas := (yield from context.path()).schemas):
            raise SqlError("3F000", "no schema has been selected to create in", hint="set search_path")
        schema = schemas[0]
    if schema in SYSTEM_SCHEMAS:
        raise SqlError("42501", f"permission denied for schema {schema}")
    if schema == TEMPORARY or schema.startswith(TEMPORARY_PREFIX):
        raise SqlError("0A000", "TEMPORARY is not supported")
    if schema != PUBLIC and (yield from read_namespace(context.transaction, schema)) is None:
        raise SqlError("3F000", f'schema "{schema}" does not exist')
    return stored_name(schema, name)
