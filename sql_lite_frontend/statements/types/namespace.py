"""DROP SCHEMA public and CREATE SCHEMA public. That schema always exists, so an empty one stands for a dropped one."""

from collections.abc import Iterable

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.parser import ast
from argosy.sql.parser.schema import changes, enums_and_extensions
from argosy.sql.statements.definition.sequences import drop_sequence
from argosy.sql.statements.schema.context import SchemaContext, dependency_error
from argosy.sql.statements.schema.removal import drop
from argosy.sql.statements.types.dependents import release_row_types
from argosy.sql.statements.types.enums import drop_enums
from argosy.sql.statements.types.extensions import drop_extensions
from argosy.sql.storage.catalog import all_enums, all_extensions, all_sequences, all_tables, all_user_types, all_views
from argosy.sql.storage.descriptors import Sequence, Table, View


def empty_schema(context: SchemaContext, statement: changes.EmptySchema) -> Coro[None]:
    """Drop all objects with CASCADE. Otherwise raise 2BP01 or 42P06 if there are any."""
    transaction = context.transaction
    tables, views = (yield from all_tables(transaction)), (yield from all_views(transaction))
    types = tuple(each.name for each in (yield from all_enums(transaction)))
    types += tuple(each.name for each in (yield from all_user_types(transaction)))
    if statement.mode != "cascade":
        sequences = yield from all_sequences(transaction)
        relations: list[Table | View | Sequence] = [*tables, *views, *sequences]
        names = [*(each.name for each in relations), *types]
        if names and statement.mode == "create":
            raise SqlError("42P06", 'schema "public" already exists')
        if names:
            raise dependency_error("drop schema public", names[0], -1)
        return
    yield from drop(context, changes.Drop("view", _names(views), cascade=True))
    yield from release_row_types(context, drop_tables := changes.Drop("table", _names(tables), cascade=True))
    yield from drop(context, drop_tables)
    for sequence in (yield from all_sequences(transaction)):  # Those of columns have gone with their tables.
        yield from drop_sequence(sequence.name, True, context.state, context.rng)
    yield from drop_enums(context, enums_and_extensions.DropEnum(types, True, True))
    # PostgreSQL installs every extension in `public`, except this one.
    extensions = tuple(each for each in (yield from all_extensions(transaction)) if each != "plpgsql")
    yield from drop_extensions(context, enums_and_extensions.DropExtension(extensions, False))


def _names(objects: Iterable[Table | View]) -> tuple[ast.TableName, ...]:
    return tuple(ast.TableName(each.name, each.name) for each in objects)
