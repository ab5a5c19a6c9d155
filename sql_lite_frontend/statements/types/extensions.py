"""CREATE EXTENSION and DROP EXTENSION. The functions are built in, so the catalog only records the name."""

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.parser.schema.enums_and_extensions import CreateExtension, DropExtension
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.storage.catalog_writes import bump_catalog_version
from argosy.sql.storage.key_encoding import extension_key


def create_extension(context: SchemaContext, statement: CreateExtension) -> Coro[None]:
    """Execute CREATE EXTENSION. Raises 42710."""
    key, message = extension_key(statement.name), f'extension "{statement.name}" already exists'
    if (yield from context.transaction.get(key)) is None:
        context.transaction.put(key, statement.name.encode())
        bump_catalog_version(context.transaction, context.rng)
    elif statement.if_not_exists:
        context.state.session.notify(f"{message}, skipping", "42710")
    else:
        raise SqlError("42710", message)


def drop_extensions(context: SchemaContext, statement: DropExtension) -> Coro[None]:
    """Execute DROP EXTENSION. Raises 42704."""
    for name in dict.fromkeys(statement.names):
        key, message = extension_key(name), f'extension "{name}" does not exist'
        if (yield from context.transaction.get(key)) is not None:
            context.transaction.delete(key)
            bump_catalog_version(context.transaction, context.rng)
        elif statement.if_exists:
            context.state.session.notify(f"{message}, skipping")
        else:
            raise SqlError("42704", message)
