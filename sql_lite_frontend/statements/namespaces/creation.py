"""CREATE SCHEMA, and the choice of the schema for a new object."""

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SEPARATOR, SqlError
from argosy.sql.base.system.qualified import SYSTEM_SCHEMAS, TEMPORARY, TEMPORARY_PREFIX, stored_name
from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.statements.schema.comments import COMMENT_BYTES_MAX
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.storage.catalog_writes import allocate_id, bump_catalog_version
from argosy.sql.storage.descriptor_encoding import encode_descriptor
from argosy.sql.storage.descriptors import Namespace
from argosy.sql.storage.key_encoding import namespace_key
from argosy.sql.storage.namespaces import read_namespace


def new_name(context: SchemaContext, written: str) -> Coro[str]:
    """Return the stored name for a new object. Raises 3F000, 42501 or 42P16."""
    schema, _, name = written.rpartition(SEPARATOR)
    if not schema:
        if not (schemas := (yield from context.path()).writable):
            raise SqlError("3F000", "no schema has been selected to create in", hint="set search_path")
        schema = schemas[0]
    if schema in (TEMPORARY, context.state.session.temporary_schema):
        temporary = yield from context.state.session.claim_temporary_schema(context.transaction)
        if (yield from read_namespace(context.transaction, temporary.name)) is None:
            put_namespace(context, temporary)
        return stored_name(temporary.name, name)
    if schema.startswith(TEMPORARY_PREFIX):
        raise SqlError("42P16", "cannot create relations in temporary schemas of other sessions")
    if schema != PUBLIC:
        yield from require_namespace(context, schema)
    return stored_name(schema, name)


def require_namespace(context: SchemaContext, name: str) -> Coro[Namespace]:
    """Return a schema that CREATE SCHEMA has made. Raises 3F000 or 42501."""
    if name in SYSTEM_SCHEMAS or name.startswith(TEMPORARY_PREFIX):
        raise SqlError("42501", f"permission denied for schema {name}")
    if (namespace := (yield from read_namespace(context.transaction, name))) is None:
        raise SqlError("3F000", f'schema "{name}" does not exist')
    return namespace


def schema_exists(context: SchemaContext, name: str) -> Coro[bool]:
    """Return whether a schema is built in or was created."""
    return name in (PUBLIC, *SYSTEM_SCHEMAS) or (yield from read_namespace(context.transaction, name)) is not None


def require_unused_schema(context: SchemaContext, name: str) -> Coro[None]:
    """Raise 42939 or 42P06 unless a new schema can have this name."""
    if name.startswith("pg_") or SEPARATOR in name:
        raise SqlError(
            "42939", f'unacceptable schema name "{name}"', hint='the prefix "pg_" is reserved for the system'
        )
    if (yield from schema_exists(context, name)):
        raise SqlError("42P06", f'schema "{name}" already exists')


def create_namespace(context: SchemaContext, name: str, comment: str) -> Coro[None]:
    """Create a schema. Raises 42939 or 42P06."""
    yield from require_unused_schema(context, name)
    put_namespace(context, Namespace((yield from allocate_id(context.transaction)), name, comment))


def put_namespace(context: SchemaContext, namespace: Namespace) -> None:
    """Write a schema's descriptor. Raises 54000."""
    if len(namespace.comment.encode()) > COMMENT_BYTES_MAX:
        raise SqlError("54000", f"a comment can have at most {COMMENT_BYTES_MAX} bytes")
    context.transaction.put(namespace_key(namespace.name), encode_descriptor(namespace))
    bump_catalog_version(context.transaction, context.rng)
