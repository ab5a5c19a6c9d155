"""CREATE INDEX. Outside a transaction, an index on a populated table is built online, in batches.

The first transaction publishes the index as `building` and writes the entries of the first batch of rows. If it is
retried after a conflict, it writes no entries. Each later transaction backfills the next batch, and the last one marks
the index as readable. Writes maintain a building index like any other, but no statement reads it.

Correctness: every statement reads the catalog version in its own transaction, and every schema change writes a new
version. In the serial order, every write after the first transaction therefore maintains the index. (F1 also needs a
delete-only state, see Rae et al. 2013, because its servers can use two schema versions at once. Here, transactions
cannot.) A batch reads its rows and its start position in one transaction. A write to those rows is either ordered
before the batch, which then sees it, or after the batch, and then updates the entries itself. After each batch, all
rows before its end have their entries, and every entry has its row.

In a unique index, two rows with the same value map to the same key. Such rows can exist during the build, because rows
beyond the last batch may have no entries yet. To preserve the invariant, an entry is written only if no other row's
entry is at its key, and is deleted only together with its own row. The entry's value identifies that row, since it
contains the whole primary key. A write that changes only the primary key does both. The write reads the existing entry
(sql_lite_frontend/executor/writes/store.py), so a concurrent change to it conflicts. A duplicate is thus detected by
the write or the batch that comes second and finds the other row's entry. Once the index is ready, every row has its
entry, and deletes need no such check.

The start of the next batch is stored in the catalog. Repeating the same CREATE INDEX therefore resumes an interrupted
build, and two sessions that build the same index share the work. The index remains `building` until the backfill
finishes or DROP INDEX removes it. No key of a pinned table may reach the catalog's range, so its batches commit only
their entries, and a resumed build repeats them (rule RF6).

Each batch of a large table spans several ranges, so it needs a two-phase commit. The first attempt on such a table
therefore builds the index in unpublished storage, as a transaction does, which is much cheaper. If a concurrent write
aborts that attempt, the retry builds the index online.

Only the first transaction concerns open writers. In a pessimistic session, it waits for them (rule N11).
"""

from collections.abc import Callable
from dataclasses import replace
from math import inf

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.base.coroutine import Coro
from argosy.node.base.records import Record
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Rows
from argosy.sql.base.system.qualified import sibling_name
from argosy.sql.executor.locks import is_lockable, lock_storage
from argosy.sql.executor.restart import Restart, StaleSnapshot
from argosy.sql.parser.schema.changes import CreateIndex
from argosy.sql.planner.plan import table_fields
from argosy.sql.planner.stored.host_data import has_other_data, with_record
from argosy.sql.planner.stored.indexes import compile_entries
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.schema.index_definition import choose_index_name, describe_index
from argosy.sql.statements.schema.key_forms import inert_index_warning, with_key_form
from argosy.sql.statements.schema.storage import add_built_index, duplicate_key_error, unique_entries
from argosy.sql.statements.schema.writers import lock_between_writers
from argosy.sql.statements.table import (
    ProgressCallback,
    purge_dropped,
)
from argosy.sql.storage.catalog import Index, SchemaCache, Table
from argosy.sql.storage.catalog_writes import Rng, mark_dropped, put_table, unregister_index
from argosy.sql.storage.index_entries import IndexEncoder, entry_encoder
from argosy.sql.storage.key_encoding import backfill_key, prefix_end
from argosy.sql.storage.row_decoder import KeyValues, compile_decoder
from argosy.sql.storage.statistics.sampling import has_more_rows
from argosy.sql.storage.unpublished.placement import is_pinned
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.locks.locker import Locker
from argosy.txn.client.transaction import KvTransaction, ScanPage
from argosy.txn.contention.modes import PREFIX_EXCLUSIVE
from argosy.txn.protocol.errors import Aborted, LockTimeout, OutcomeUnknown, Unavailable

# Most rows per batch. A batch is also bounded by bytes and by keys visited: 2,000 large rows
# could take gigabytes.
BACKFILL_BATCH_ROWS = 2_000
BACKFILL_BATCH_TERMS = 8_000  # A batch of a GIN index ends with the row that reaches this many entries.


class Backfill(Record):
    """The identity of an index that still has to be backfilled."""

    name: str
    table_id: int
    index_id: int
    is_pinned: bool


class BackfillBatch(Record):
    """The index entries of one batch, the total number of rows done, and the next start key (None at the end)."""

    entries: dict[bytes, bytes | None]
    rows_done: int
    resume_key: bytes | None


def create_index(context: SchemaContext, statement: CreateIndex) -> Coro[None]:
    """Execute CREATE INDEX, and schedule the backfill if it needs one. Raises 42P01, 42P07, 23505 and others."""
    transaction, table = context.transaction, (yield from context.table(statement.table))
    index = _describe(context, table, statement)
    autocommit = context.state.scope.autocommit
    existing = (
        (yield from context.schema.index(transaction, sibling_name(table.name, index.name))) if index.name else None
    )
    if existing is not None and existing[0].id == table.id and _can_resume(*existing, index):
        if not autocommit:
            message = f"cannot resume the build of index {index.name} inside a transaction"
            raise SqlError("25001", message, statement.location, "run CREATE INDEX outside BEGIN, or with autocommit")
        context.state.schedule(backfill=(yield from _plan_backfill(table, existing[1], transaction)))
        return
    if existing is not None and statement.if_not_exists:
        context.state.session.notify(f'relation "{existing[1].name}" already exists, skipping', "42P07")
        return
    index = replace(index, name=(yield from choose_index_name(context, table, index, statement.location)))
    index = yield from with_key_form(context, table, index)
    is_retry = transaction.priority != transaction.start_ts or context.loading.follows_scan
    if autocommit and not (is_retry or index.is_inert) and (yield from _is_large(context, table)):
        indexed = yield from add_built_index(context, table, index)
        yield from _wait_for_writers(context, table)
        context.save(table, indexed)
        return
    yield from _wait_for_writers(context, table)
    if index.is_inert:
        context.state.session.warn(inert_index_warning(index))
        context.save(table, replace(table, indexes=(*table.indexes, index), next_index_id=index.id + 1))
        return
    if not autocommit:
        context.save(table, (yield from add_built_index(context, table, index)))
        return
    table = replace(table, indexes=(*table.indexes, index), next_index_id=index.id + 1)
    backfill = yield from _plan_backfill(table, index, transaction)
    # A retry only publishes the index. `run_backfill` finds a batch size that avoids conflicts.
    if is_retry or backfill.is_pinned:
        batch = BackfillBatch({}, 0, table.prefix)
    else:
        batch = yield from _read_batch(table, index, transaction, BACKFILL_BATCH_ROWS)
    _write_batch(batch, table, index, transaction, context.rng)
    if batch.resume_key is not None:
        context.state.schedule(backfill=backfill)


def _plan_backfill(table: Table, index: Index, transaction: KvTransaction) -> Coro[Backfill]:
    return Backfill(
        sibling_name(table.name, index.name), table.id, index.id, (yield from is_pinned(transaction, table))
    )


def _describe(context: SchemaContext, table: Table, statement: CreateIndex) -> Index:
    """Return the new index. Only an ordered one keeps a NULLS order."""
    index = describe_index(table, statement, context.state.session.settings.zone)
    return replace(index, reversed_nulls=()) if index.method else index


def _wait_for_writers(context: SchemaContext, table: Table) -> Coro[None]:
    """Lock the table if the session is pessimistic, because a new index would abort its open writers."""
    transaction = context.transaction
    if not (context.state.session.locker.is_pessimistic and is_lockable(transaction, table)):
        return
    if not context.state.scope.autocommit:
        if (yield from lock_storage(transaction, table, PREFIX_EXCLUSIVE)).keys:
            raise Restart(StaleSnapshot())
    elif (yield from lock_between_writers(transaction, table)):
        context.loading.follows_scan = True  # The next run holds the lock, so it must only publish the index.
        raise Restart(StaleSnapshot())


def _is_large(context: SchemaContext, table: Table) -> Coro[bool]:
    return has_more_rows(table, context.transaction, context.loading.limits.online_index_rows)


def _can_resume(table: Table, existing: Index, wanted: Index) -> bool:
    """Return whether `existing` is an unfinished build of `wanted`, with the data of this host."""
    if has_other_data(table, existing):
        return False
    existing = replace(with_record(existing, ()), has_formulas=False)
    expressions = tuple(replace(each, declared=None) for each in existing.expressions)
    existing = replace(
        existing.with_terms(()), expressions=expressions, normalized=(), reversed_nulls=wanted.reversed_nulls
    )
    return replace(wanted, id=existing.id, building=True, constraint=existing.constraint) == existing


def _drop_index(table: Table, index: Index, transaction: KvTransaction, rng: Rng) -> None:
    unregister_index(table, index, transaction)
    mark_dropped(table.index_prefix(index), transaction)
    put_table(replace(table, indexes=tuple(each for each in table.indexes if each is not index)), transaction, rng)


def run_backfill(
    backfill: Backfill, database: KvDatabase, locker: Locker, schemas: SchemaCache, rng: Rng, progress: ProgressCallback
) -> Coro[None]:
    """Backfill an index to the end. `progress` receives the rows done and, in the last call, the total.

    Raises 23505 or another error if a row cannot be indexed, in which case the index is dropped. Raises 42704 if
    another session dropped or rebuilt the index, and 55000 if the build was interrupted.
    """
    try:
        yield from _backfill_batches(backfill, database, locker, schemas, rng, progress)
    except (Aborted, LockTimeout, OutcomeUnknown, Unavailable) as error:
        message = (
            f"the build of index {backfill.name} was interrupted, so writes maintain it but queries do not use "
            f"it: {error}"
        )
        hint = "repeat the same CREATE INDEX to resume the build, or run DROP INDEX to cancel it"
        raise SqlError("55000", message, hint=hint) from error


def _backfill_batches(
    backfill: Backfill, database: KvDatabase, locker: Locker, schemas: SchemaCache, rng: Rng, progress: ProgressCallback
) -> Coro[None]:

    def load_building_index(transaction: KvTransaction) -> Coro[tuple[Table, Index] | None]:
        schema = yield from schemas.current(transaction)
        pair = yield from schema.index(transaction, backfill.name)
        if pair is None or (pair[0].id, pair[1].id) != (backfill.table_id, backfill.index_id):
            raise SqlError("42704", f"index {backfill.name} was dropped or rebuilt while it was being built")
        return pair if pair[1].building else None

    def remove(transaction: KvTransaction) -> Coro[None]:
        pair = yield from load_building_index(transaction)
        if pair is not None:
            transaction.state.use_locker(locker)
            yield from lock_between_writers(transaction, pair[0])
            _drop_index(*pair, transaction, rng)

    size = BACKFILL_BATCH_ROWS
    last: BackfillBatch | None = None

    def step(transaction: KvTransaction) -> Coro[BackfillBatch]:
        """Backfill one batch. Each retry after a conflicting write halves the batch size."""
        nonlocal size
        pair = yield from load_building_index(transaction)
        if pair is None:
            return BackfillBatch({}, 0, None)
        batch = yield from _read_batch(*pair, transaction, size, last)
        size = max(1, size // 2)
        end = prefix_end(pair[0].prefix)
        if backfill.is_pinned and (last is None or last.resume_key != end):
            transaction.write_many(batch.entries)
            return replace(batch, resume_key=batch.resume_key or end)  # An empty batch ends the build.
        _write_batch(batch, *pair, transaction, rng)
        return batch

    while last is None or last.resume_key is not None:
        try:
            last = yield from database.run(step)
        except Aborted as error:
            if error.is_blocked and locker.is_pessimistic and locker.timeout == inf:
                continue  # An open writer has locked an entry.
            raise
        except SqlError as error:
            if error.state != "42704":  # A row cannot be indexed, so the build could never finish.
                yield from database.run(remove)
                yield from purge_dropped(database, progress)
            raise
        size = min(BACKFILL_BATCH_ROWS, size * 4)
        progress(last.rows_done, None if last.resume_key else last.rows_done)


def _read_batch(
    table: Table, index: Index, transaction: KvTransaction, limit: int, last: BackfillBatch | None = None
) -> Coro[BackfillBatch]:
    """Compute the entries of the next page of up to `limit` rows. Raises 23505, or the error of an expression."""
    encoder, entry_values = entry_encoder(table, index), compile_entries(table, index, index.source_columns)
    fields = table_fields(table)
    decode_rows = compile_decoder(table.layout, [fields[each] for each in index.source_columns], None)
    stored = yield from transaction.get(backfill_key(table.storage_id, index.id))
    rows_done, start = (0, table.prefix) if stored is None else decode_plain(stored)
    if last is not None and last.resume_key is not None and last.resume_key > start:
        rows_done, start = last.rows_done, last.resume_key
    page = yield from transaction.scan_batch(start, prefix_end(table.prefix), limit)
    if index.term_classes:
        return _term_batch(page, lambda pairs: entry_values(decode_rows(pairs, ())), encoder, rows_done)
    new_entries = unique_entries(table, encoder, entry_values(decode_rows(page.rows, ())))
    if index.unique:
        existing = yield from transaction.get_many(new_entries)
        for new_value, stored_value in zip(new_entries.values(), existing, strict=True):
            # An existing entry of the same row has identical bytes.
            if stored_value is not None and stored_value != new_value:
                raise duplicate_key_error(table, index, stored_value)
    return BackfillBatch(new_entries, rows_done + len(page.rows), page.resume_key)


def _term_batch(
    page: ScanPage, entries_of: Callable[[KeyValues], Rows], encoder: IndexEncoder, rows_done: int
) -> BackfillBatch:
    """Return the GIN entries of as many rows of a page as fit into a batch."""
    entries: dict[bytes, bytes | None] = {}
    for count, (key, value) in enumerate(page.rows):
        if len(entries) >= BACKFILL_BATCH_TERMS:
            return BackfillBatch(entries, rows_done + count, key)
        own = entries_of([(key, value)])
        entries.update(zip(encoder.keys(own), encoder.values(own), strict=True))
    return BackfillBatch(entries, rows_done + len(page.rows), page.resume_key)


def _write_batch(batch: BackfillBatch, table: Table, index: Index, transaction: KvTransaction, rng: Rng) -> None:
    transaction.write_many(batch.entries)
    progress_key = backfill_key(table.storage_id, index.id)
    if batch.resume_key is not None:
        transaction.put(progress_key, encode_plain((batch.rows_done, batch.resume_key)))
        if index.building:
            return  # The descriptor already marks the index as building.
    else:
        transaction.delete(progress_key)
    updated = replace(index, building=batch.resume_key is not None)
    put_table(
        replace(table, indexes=tuple(updated if each is index else each for each in table.indexes)), transaction, rng
    )
