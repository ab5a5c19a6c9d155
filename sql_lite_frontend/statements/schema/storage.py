"""New storage for a table or an index, and filling it in bounded memory."""

from collections import Counter
from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Rows
from argosy.sql.executor.generation.keys import retire_keys
from argosy.sql.executor.references.uniqueness import exclusion_violation, find_duplicates
from argosy.sql.planner.plan import table_fields
from argosy.sql.planner.stored.indexes import compile_entries
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.schema.key_forms import with_key_form, with_key_forms
from argosy.sql.storage.catalog import Index, Table
from argosy.sql.storage.catalog_writes import allocate_id, mark_dropped, skip_ids
from argosy.sql.storage.index_entries import IndexEncoder, entry_encoder, format_stored_key, split_by_terms
from argosy.sql.storage.key_encoding import dropped_key, index_prefix, prefix_end, table_prefix
from argosy.sql.storage.transaction import get_values
from argosy.sql.storage.unpublished.leases import allow_on_full_disk
from argosy.sql.storage.unpublished.placement import is_pinned
from argosy.sql.storage.unpublished.splits import carried_splits

# Added to an allocated id, this gives an index id that counting within a table never reaches.
UNPUBLISHED_INDEX_IDS = 1 << 23


def with_new_storage(context: SchemaContext, old: Table, table: Table) -> Coro[Table]:
    """Return `table` with empty, unpublished storage that has the splits of `old`. The caller discards the old one."""
    storage_id = yield from allocate_id(context.transaction)
    yield from context.loading.add_table(table_prefix(storage_id), table)
    context.state.schedule(new_storage=context.state.pending.new_storage | {storage_id})
    indexes = tuple(replace(each, building=False) for each in table.indexes)
    table = yield from with_key_forms(context, replace(table, storage_id=storage_id, past_layouts=(), indexes=indexes))
    yield from context.loading.carry_table_splits(old, table)
    return table


def discard_storage(context: SchemaContext, prefix: bytes) -> None:
    """Have all keys with `prefix` removed once the transaction has committed."""
    mark_dropped(prefix, context.transaction)
    context.state.schedule(needs_cleanup=True, dropped_storage=(*context.state.pending.dropped_storage, prefix))


def empty_table(context: SchemaContext, table: Table) -> Coro[Table]:
    """Remove all rows of a table by replacing its storage."""
    if any(each.autoincrement for each in table.columns):
        yield from retire_keys(table, context.schema, context.state)
    emptied = yield from with_new_storage(context, table, table)
    discard_storage(context, table_prefix(table.storage_id))
    allow_on_full_disk(context.transaction)
    return context.save(table, emptied)


def reserve_index_ids(context: SchemaContext, table: Table) -> Coro[None]:
    """Move the cluster's counter past the ids of a table's indexes, which another cluster may have allocated."""
    return _reserve_up_to(context, max((each.id for each in table.indexes), default=0))


def _reserve_up_to(context: SchemaContext, highest: int) -> Coro[None]:
    if highest > UNPUBLISHED_INDEX_IDS:
        yield from skip_ids(context.transaction, highest - UNPUBLISHED_INDEX_IDS + 1)


def _allocate_index_id(context: SchemaContext, table: Table) -> Coro[int]:
    """Return an id that no other index can get, because the entries of an abandoned build stay for a while.

    Release 0.4.0 restored tables without reserving their ids. The counter can reach one that is in use, or dropped.
    """
    yield from reserve_index_ids(context, table)
    while True:
        index_id = UNPUBLISHED_INDEX_IDS + (yield from allocate_id(context.transaction))
        if (yield from context.transaction.get(dropped_key(index_prefix(table.storage_id, index_id)))) is None:
            return index_id


def with_rebuilt_indexes(context: SchemaContext, table: Table, old: Index) -> Coro[Table]:
    """Discard the entries of `old`, and build each index of `table` that has its id under a new one. Raises 23505.

    Two indexes have the same id only in a table that release 0.4.0 has restored, and this separates them.
    """
    for position, index in enumerate(table.indexes):
        if index.id == old.id:
            successor = replace(index, id=table.next_index_id, building=False)
            table = yield from add_built_index(context, table, successor, old if index.name == old.name else None)
            *indexes, rebuilt = table.indexes
            indexes[position] = rebuilt
            table = replace(table, indexes=tuple(indexes))
    yield from _reserve_up_to(context, old.id)  # Backups keep the entries for longer than the marker lasts.
    discard_storage(context, table.index_prefix(old))
    return table


def add_built_index(context: SchemaContext, table: Table, index: Index, old: Index | None = None) -> Coro[Table]:
    """Return the table with a new index, whose entries are written within the transaction. Raises 23505.

    The index gets the kept splits of the `old` one that it replaces.
    """
    transaction, next_index_id = context.transaction, index.id + 1
    splits = () if old is None else (yield from context.loading.splits_in(table.index_prefix(old)))
    if not context.loading.is_unpublished(table.prefix):
        limit = context.loading.limits.inline_index_rows + 1
        page = yield from transaction.scan_batch(table.prefix, prefix_end(table.prefix), limit)
        if (page.rows or page.resume_key) and (yield from is_pinned(transaction, table)):
            context.loading.must_spill = True
        if page.resume_key is not None or splits or context.loading.must_spill:
            index = replace(index, id=(yield from _allocate_index_id(context, table)))
            context.loading.add_storage(table.index_prefix(index))
    assert all(each.id != index.id for each in table.indexes), "a new index must have storage of its own"
    index = yield from with_key_form(context, table, index)
    if old is not None:
        context.loading.add_splits(carried_splits(splits, table, old, table, index, context.state.session.warn))
    encoder, entry_values = entry_encoder(table, index), compile_entries(table, index, index.source_columns)

    def add_entries(rows: Rows) -> Coro[None]:
        values = entry_values(rows)
        entries = unique_entries(table, encoder, values)
        if index.unique and (taken := next(filter(None, (yield from get_values(transaction, list(entries)))), None)):
            raise duplicate_key_error(table, index, taken)
        transaction.write_many(entries)
        unchecked = encoder.unique_values(values) if index.deferral else ()
        if duplicates := (yield from find_duplicates(table, index, unchecked, transaction)):
            raise duplicate_key_error(table, index, next(iter(duplicates.values())))

    def add_terms(rows: Rows) -> Coro[None]:
        for part in split_by_terms(rows):
            yield from add_entries(part)
            yield from context.loading.checkpoint()
            yield from context.state.workspace.pace(len(part), transaction)

    fields = table_fields(table)
    visit = add_terms if index.term_classes else add_entries
    yield from context.for_each_batch(table, [fields[each] for each in index.source_columns], visit)
    return replace(table, indexes=(*table.indexes, index), next_index_id=next_index_id)


def unique_entries(table: Table, encoder: IndexEncoder, rows: Rows) -> dict[bytes, bytes | None]:
    """Encode the values of index entries. Raises 23505 if two of them have the same key."""
    keys = encoder.keys(rows)
    entries: dict[bytes, bytes | None] = dict(zip(keys, encoder.values(rows), strict=True))
    if len(entries) < len(keys):
        duplicate = next(key for key, count in Counter(keys).items() if count > 1)
        raise duplicate_key_error(table, encoder.index, entries[duplicate] or b"")
    return entries


def duplicate_key_error(table: Table, index: Index, entry: bytes) -> SqlError:
    """Return the error for a unique index that cannot be built."""
    if index.exclusion:
        return exclusion_violation(table, index, entry, "could not create")
    key = format_stored_key(table, index, entry)
    message = f"cannot create unique index {index.name}: table {table.name} has duplicate key {key}"
    name = index.name or table.primary_key_constraint
    return SqlError("23505", message).for_postgres(
        f'could not create unique index "{name}"',
        detail=f"Key {format_stored_key(table, index, entry, postgres=True)} is duplicated.",
        table=table.name,
        constraint=name,
    )
