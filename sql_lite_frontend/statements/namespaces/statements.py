"""CREATE, ALTER and DROP SCHEMA, and ALTER ... SET SCHEMA.

`public` always exists. Test suites drop and create it to empty a database, so an empty one stands for a dropped one.
"""

from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SEPARATOR, SqlError
from argosy.sql.base.system.qualified import TEMPORARY, bare_name, is_temporary, schema_of, stored_name, written_name
from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.parser.schema.enums_and_extensions import DropExtension
from argosy.sql.parser.schema.namespaces import AlterSchema, CreateSchema, DropSchema, DropTemporary, SetSchema
from argosy.sql.statements.namespaces import creation
from argosy.sql.statements.namespaces.kinds import KINDS
from argosy.sql.statements.schema.context import SchemaContext, dependency_error
from argosy.sql.statements.types.extensions import drop_extensions
from argosy.sql.storage.catalog import all_extensions
from argosy.sql.storage.catalog_writes import bump_catalog_version
from argosy.sql.storage.key_encoding import encode_value, namespace_key, prefix_end
from argosy.sql.storage.namespaces import RELATIONS, read_namespace


def create_schema(context: SchemaContext, statement: CreateSchema) -> Coro[None]:
    """Execute CREATE SCHEMA. Raises 42P06 or 42939."""
    name = statement.name or context.state.session.backend.user
    if statement.if_not_exists and (yield from creation.schema_exists(context, name)):
        context.state.session.notify(f'schema "{name}" already exists, skipping', "42P06")
    elif name != PUBLIC or (yield from _first_object(context, name)):
        yield from creation.create_namespace(context, name, statement.comment)


def drop_schemas(context: SchemaContext, statement: DropSchema) -> Coro[None]:
    """Execute DROP SCHEMA. Raises 3F000, 42501 or 2BP01."""
    for name in dict.fromkeys(statement.names):
        if statement.if_exists and not (yield from creation.schema_exists(context, name)):
            context.state.session.notify(f'schema "{name}" does not exist, skipping')
            continue
        if name != PUBLIC:
            yield from creation.require_namespace(context, name)
        if not statement.cascade and (dependent := (yield from _first_object(context, name))):
            raise dependency_error(f"drop schema {name}", dependent, -1)
        yield from drop_namespace(context, name)
        if name == PUBLIC and statement.cascade:  # PostgreSQL installs every extension there, except this one.
            extensions = tuple(each for each in (yield from all_extensions(context.transaction)) if each != "plpgsql")
            yield from drop_extensions(context, DropExtension(extensions, False))


def _first_object(context: SchemaContext, namespace: str) -> Coro[str]:
    """Describe an object of a schema, or return the empty string if it has none."""
    for kind in KINDS:
        for name in (yield from kind.names(context, namespace)):
            return f"{kind.word} {name}"
    return ""


def drop_namespace(context: SchemaContext, namespace: str) -> Coro[None]:
    """Drop a schema, if it exists, with its objects and all that depends on them."""
    if namespace != PUBLIC and (yield from read_namespace(context.transaction, namespace)) is None:
        return
    for kind in KINDS:
        for name in (yield from kind.names(context, namespace)):
            yield from kind.drop(context, name)
    if namespace != PUBLIC:
        context.transaction.delete(namespace_key(namespace))
        bump_catalog_version(context.transaction, context.rng)


def drop_temporary(context: SchemaContext, _: DropTemporary) -> Coro[None]:
    """Execute DISCARD TEMP."""
    if name := context.state.session.temporary_schema:
        yield from drop_namespace(context, name)


def alter_schema(context: SchemaContext, statement: AlterSchema) -> Coro[None]:
    """Rename schemas or set their comments, or only check that they exist. Raises 3F000, 42501, 42P06 or 42939."""
    for name in (each for each in statement.names if each != PUBLIC):
        old = yield from creation.require_namespace(context, name)
        if statement.comment is not None:
            creation.put_namespace(context, replace(old, comment=statement.comment))
        if statement.new_name:
            yield from creation.require_unused_schema(context, statement.new_name)
            context.transaction.delete(namespace_key(name))
            creation.put_namespace(context, replace(old, name=statement.new_name))
            for kind in KINDS:
                for each in (yield from kind.names(context, name)):
                    yield from kind.move(context, each, stored_name(statement.new_name, bare_name(each)))


def set_schema(context: SchemaContext, statement: SetSchema) -> Coro[None]:
    """Execute ALTER ... SET SCHEMA. As in PostgreSQL, ALTER TABLE can move any relation. Raises 42P01 and others."""
    is_relation = statement.kind in ("table", "view", "sequence")
    kinds = [each for each in KINDS if (each.prefix in RELATIONS if is_relation else each.word == statement.kind)]
    old = yield from context.find(tuple(each.prefix for each in kinds), statement.name)
    for kind in kinds:
        key = kind.prefix + encode_value(old)
        if (yield from context.transaction.scan(key, prefix_end(key), 1)):
            break
    else:
        message = f'{"relation" if is_relation else statement.kind} "{old}" does not exist'
        if not statement.if_exists:
            if SEPARATOR in statement.name and not statement.name.startswith(TEMPORARY) and schema_of(old) != PUBLIC:
                yield from creation.require_namespace(context, schema_of(old))
            raise SqlError("42P01" if is_relation else "42704", message)
        context.state.session.notify(f"{message}, skipping")
        return
    if statement.kind not in ("table", kind.word):
        raise SqlError("42809", f'"{bare_name(old)}" is not a {statement.kind}')
    is_inward = statement.schema.startswith(TEMPORARY)
    new = "" if is_inward else (yield from creation.new_name(context, written_name(statement.schema, bare_name(old))))
    if is_inward or is_temporary(old):
        raise SqlError("0A000", "cannot move objects into or out of temporary schemas")
    sequence = (yield from context.schema.sequence(context.transaction, old)) if is_relation else None
    if sequence is not None and sequence.owner_id and new != old:
        raise SqlError("0A000", "cannot move an owned sequence into another schema", hint="move its table")
    if new != old:
        yield from kind.move(context, old, new)
