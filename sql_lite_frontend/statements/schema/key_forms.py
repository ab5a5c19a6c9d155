"""The choice of the key columns that are normalized, so that the jsonb values 1 and 1.0 have one key.

The choice is made whenever an index is empty and about to be filled, and holds for as long as its entries exist.
"""

from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.node.protocol.versions import NORMALIZED_KEYS_VERSION
from argosy.sql.base.datatypes.pg_types import data_type
from argosy.sql.base.datatypes.user_types import composite_of
from argosy.sql.planner.plan import table_fields
from argosy.sql.planner.stored.indexes import bind_index_expressions
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.storage.descriptors import Index, Table
from argosy.txn.client.cluster_version import has_cluster_version


def with_key_form(context: SchemaContext, table: Table, index: Index) -> Coro[Index]:
    """Return an index without entries, with the form of its future keys. One that was normalized stays so."""
    if index.method or not (context.rules.normalizes_keys or index.normalized):
        return index
    values = bind_index_expressions(index, table_fields(table))
    expressions = (
        replace(each, declared=composite_of(value) if data_type(value).normalizer() else None)
        for each, value in zip(index.expressions, values, strict=True)
    )
    typed = replace(index, expressions=tuple(expressions))
    # Two rows may differ only in the text of a primary key that is not normalized, and each needs its entry.
    verbatim = () if index.is_primary or table.normalized_key else table.primary_key
    offsets = tuple(
        offset
        for offset, position in enumerate(index.columns)
        if position not in verbatim and data_type(table.key_column(typed, position)).normalizer()
    )
    if offsets and not (yield from has_cluster_version(context.transaction.database, NORMALIZED_KEYS_VERSION, 0.0)):
        return index
    return replace(typed, normalized=offsets)


def with_key_forms(context: SchemaContext, table: Table) -> Coro[Table]:
    """Return a table without rows, with `with_key_form` applied to its primary key and its indexes."""
    primary = yield from with_key_form(context, table, table.primary_index)
    table = replace(table, normalized_key=primary.normalized)
    indexes = []
    for each in table.indexes:
        indexes.append((yield from with_key_form(context, table, each)))
    return replace(table, indexes=tuple(indexes))
