"""The choice of the key columns that have GIN terms, or are normalized so that the jsonb values 1 and 1.0 are equal.

The choice is made whenever an index is empty and about to be filled, and holds for as long as its entries exist.
"""

from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.pg_types import data_type
from argosy.sql.base.datatypes.user_types import composite_of
from argosy.sql.base.errors import SqlError
from argosy.sql.planner.plan import table_fields
from argosy.sql.planner.stored.host_data import host_data, with_record
from argosy.sql.planner.stored.indexes import bind_index_expressions, lacks_formulas
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.schema.requirements import require_storable
from argosy.sql.storage.descriptors import Index, Table
from argosy.sql.storage.terms import GIN, OPERATOR_CLASSES, supported_classes


def with_key_form(context: SchemaContext, table: Table, index: Index) -> Coro[Index]:
    """Return an index without entries, with the form of its future keys. One that was normalized stays so."""
    return _with_form_and_record(context, table, with_formulas(table, index))


def with_formulas(table: Table, index: Index) -> Index:
    """Return an index without entries, with the arithmetic of queries."""
    return replace(index, has_formulas=True) if lacks_formulas(table, index) else index


def _with_form_and_record(context: SchemaContext, table: Table, index: Index) -> Coro[Index]:
    index = _with_terms_or_normalized(context, table, index)
    yield from require_storable(context, index)
    return with_record(index, host_data(table, index))


def _with_terms_or_normalized(context: SchemaContext, table: Table, index: Index) -> Index:
    if index.bucket_count and index.method:
        raise SqlError("0A000", f"a {index.method} index cannot be hash-sharded", hint="leave out bucket_count")
    if classes := supported_classes(table, index):
        return index.with_terms(classes)
    if index.method:
        return index.with_terms(())
    if not (context.rules.normalizes_keys or index.normalized):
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
    return replace(typed, normalized=offsets)


def with_key_forms(context: SchemaContext, table: Table) -> Coro[Table]:
    """Return a table without rows, with `with_key_form` applied to its primary key and its indexes."""
    primary = yield from with_key_form(context, table, table.primary_index)
    table = replace(table, normalized_key=primary.normalized)
    indexes = []
    for each in table.indexes:
        # In stored data, an index can lack GIN entries or a record. TRUNCATE and a rewrite leave those to REINDEX.
        # An index also keeps its arithmetic, under which its rows are known to be unique.
        formed = each if each.is_inert else (yield from _with_form_and_record(context, table, each))
        if not each.host_data:
            formed = with_record(formed, ())
        pairs = zip(each.term_classes, formed.term_classes, strict=False)
        indexes.append(formed.with_terms(tuple(new if old else "" for old, new in pairs)))
        if each.term_classes and indexes[-1].is_inert:
            context.state.session.warn(inert_index_warning(indexes[-1]))
    return replace(table, indexes=tuple(indexes))


def inert_index_warning(index: Index) -> str:
    """Return the warning for an index that `with_key_form` has left without entries."""
    if index.method == GIN:
        reason = f"a query can use a gin index only with the operator classes {', '.join(OPERATOR_CLASSES)}"
    else:
        reason = f"no query can use a {index.method} index"
    return f'index "{index.name}" is only recorded: {reason}'
