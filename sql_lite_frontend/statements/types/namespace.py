"""DROP SCHEMA public and CREATE SCHEMA public. That schema always exists, so an empty one stands for a dropped one."""

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.parser.schema import changes, enums_and_extensions
from argosy.sql.statements.namespaces.kinds import KINDS
from argosy.sql.statements.schema.context import SchemaContext, dependency_error
from argosy.sql.statements.types.extensions import drop_extensions
from argosy.sql.storage.catalog import all_extensions


def empty_schema(context: SchemaContext, statement: changes.EmptySchema) -> Coro[None]:
    """Drop all objects with CASCADE. Otherwise raise 2BP01 or 42P06 if there are any."""
    for kind in KINDS:
        for name in (yield from kind.names(context, PUBLIC)):
            if statement.mode == "create":
                raise SqlError("42P06", 'schema "public" already exists')
            if statement.mode != "cascade":
                raise dependency_error("drop schema public", f"{kind.word} {name}", -1)
            yield from kind.drop(context, name)
    if statement.mode == "cascade":  # PostgreSQL installs every extension in `public`, except this one.
        extensions = tuple(each for each in (yield from all_extensions(context.transaction)) if each != "plpgsql")
        yield from drop_extensions(context, enums_and_extensions.DropExtension(extensions, False))
