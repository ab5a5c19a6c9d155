"""Building an index again under a new id, and the change of its buckets."""

from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.sql.statements.alter.rewrite import rewrite_table
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.schema.key_forms import with_key_form
from argosy.sql.statements.schema.storage import with_rebuilt_indexes
from argosy.sql.storage.catalog import Index, Table


def rebuild_index(context: SchemaContext, table: Table, index: Index) -> Coro[Table]:
    """Build `index` from the rows, in the place of the secondary index that has its name and id."""
    indexes = tuple(index if (each.name, each.id) == (index.name, index.id) else each for each in table.indexes)
    # An index that shared its id with another has already been rebuilt together with that one.
    old = next((each for each in table.indexes if (each.name, each.id) == (index.name, index.id)), index)
    return context.save(table, (yield from with_rebuilt_indexes(context, replace(table, indexes=indexes), old)))


def set_bucket_count(context: SchemaContext, table: Table, index: Index, count: int) -> Coro[None]:
    """Store an index or the rows in `count` buckets, or in none if that is 0. Raises 0A000."""
    if count == index.bucket_count:
        return
    index = yield from with_key_form(context, table, replace(index, bucket_count=count))
    context.will_read_all(table)
    if index.is_primary:
        yield from rewrite_table(context, table, replace(table, bucket_count=count))
    else:
        yield from rebuild_index(context, table, index)
