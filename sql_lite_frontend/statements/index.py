"""CREATE INDEX and DROP INDEX. An index on a populated table is built online, in batches.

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
(sql_lite_frontend/executor/write_buffer.py), so a concurrent change to it conflicts. A duplicate is thus detected by
the write or the batch that comes second and finds the other row's entry. Once the index is ready, every row has its
entry, and deletes need no such check.

The start of the next batch is stored in the catalog. Repeating the same CREATE INDEX therefore resumes an interrupted
build, and two sessions that build the same index share the work. The index remains `building` until the backfill
finishes or DROP INDEX removes it.
"""

from dataclasses import dataclass, replace

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import UNKNOWN_TABLE_HINT, SqlError
from argosy.sql.parser import ast
from argosy.sql.planner.plan import table_fields
from argosy.sql.planner.stored.indexes import compile_entries
from argosy.sql.statements.table import (
    ProgressCallback,
    add_index,
    purge_dropped,
)
from argosy.sql.storage.catalog import Index, Schema, SchemaCache, Table
from argosy.sql.storage.catalog_writes import Rng, mark_dropped, put_table, unregister_index
from argosy.sql.storage.index_entries import IndexEncoder, format_stored_key
from argosy.sql.storage.key_encoding import backfill_key, prefix_end
from argosy.sql.storage.row_decoder import compile_decoder
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown, Unavailable

# Most rows per batch. A batch is one scan page, which is also bounded by bytes and by keys visited: 2,000 large rows
# could take gigabytes.
BACKFILL_BATCH_ROWS = 2_000


@dataclass(frozen=True, slots=True)
class Backfill:
    """The identity of an index that still has to be backfilled."""

    name: str
    table_id: int
    index_id: int


@dataclass(frozen=True, slots=True)
class BackfillBatch:
    """The index entries of one batch, the total number of rows done, and the next start key (None at the end)."""

    entries: dict[bytes, bytes | None]
    rows_done: int
    resume_key: bytes | None


def create_index(
    statement: ast.CreateIndex, schema: Schema, transaction: KvTransaction, rng: Rng, autocommit: bool
) -> Coro[Backfill | None]:
    """Execute CREATE INDEX, and return the backfill to run after the commit, or None if there is none.

    `autocommit` is true if the statement has its own transaction. Raises 42P01, 42P07, 25001 and others.
    """
    name = statement.table.name
    table = yield from schema.table(transaction, name)
    if table is None:
        raise SqlError("42P01", f"table {name} does not exist", statement.table.location, UNKNOWN_TABLE_HINT)
    existing = yield from schema.index(transaction, statement.index.name)
    if existing is not None and existing[0].id == table.id and _can_resume(table, existing[1], statement.index):
        index, has_more = existing[1], True
    elif existing is not None and statement.if_not_exists:
        return None
    else:
        new_table = yield from add_index(table, statement.index, transaction)
        index = new_table.indexes[-1]
        # This is a retry, so only publish the index. `run_backfill` finds a batch size that avoids conflicts.
        if autocommit and transaction.priority != transaction.start_ts:
            batch = BackfillBatch({}, 0, new_table.prefix)
        else:
            batch = yield from _read_batch(new_table, index, transaction, BACKFILL_BATCH_ROWS, autocommit)
        has_more = batch.resume_key is not None
        if autocommit or not has_more:
            _write_batch(batch, new_table, index, transaction, rng)
    if has_more and not autocommit:
        message = f"cannot build an index inside a transaction: table {name} has more than {BACKFILL_BATCH_ROWS} rows"
        raise SqlError("25001", message, statement.index.location, "run CREATE INDEX outside BEGIN, or with autocommit")
    return Backfill(index.name, table.id, index.id) if has_more else None


def _can_resume(table: Table, index: Index, definition: ast.IndexDef) -> bool:
    """Return whether `index` is an unfinished build of `definition`."""
    names = [table.columns[position].name for position in index.columns]
    return index.building and index.unique is definition.unique and names == [each.name for each in definition.columns]


def drop_index(statement: ast.DropIndex, schema: Schema, transaction: KvTransaction, rng: Rng) -> Coro[None]:
    """Execute DROP INDEX. Raises 42704 if the index does not exist."""
    existing = yield from schema.index(transaction, statement.name)
    if existing is None:
        if statement.if_exists:
            return
        raise SqlError(
            "42704",
            f"index {statement.name} does not exist",
            statement.location,
            "use DROP INDEX IF EXISTS to ignore a missing index",
        )
    _drop_index(*existing, transaction, rng)


def _drop_index(table: Table, index: Index, transaction: KvTransaction, rng: Rng) -> None:
    unregister_index(table, index, transaction)
    mark_dropped(table.index_prefix(index), transaction)
    put_table(replace(table, indexes=tuple(each for each in table.indexes if each is not index)), transaction, rng)


def run_backfill(
    backfill: Backfill, database: KvDatabase, schemas: SchemaCache, rng: Rng, progress: ProgressCallback
) -> Coro[None]:
    """Backfill an index to the end. `progress` receives the rows done and, in the last call, the total.

    Raises 23505 or 54000 if a row cannot be indexed, in which case the index is dropped. Raises 42704 if another
    session dropped the index, and 55000 if the build was interrupted.
    """
    try:
        yield from _backfill_batches(backfill, database, schemas, rng, progress)
    except (Aborted, OutcomeUnknown, Unavailable) as error:
        message = (
            f"the build of index {backfill.name} was interrupted, so writes maintain it but queries do not use "
            f"it: {error}"
        )
        hint = "repeat the same CREATE INDEX to resume the build, or run DROP INDEX to cancel it"
        raise SqlError("55000", message, hint=hint) from error


def _backfill_batches(
    backfill: Backfill, database: KvDatabase, schemas: SchemaCache, rng: Rng, progress: ProgressCallback
) -> Coro[None]:

    def load_building_index(transaction: KvTransaction) -> Coro[tuple[Table, Index] | None]:
        schema = yield from schemas.current(transaction)
        pair = yield from schema.index(transaction, backfill.name)
        if pair is None or (pair[0].id, pair[1].id) != (backfill.table_id, backfill.index_id):
            raise SqlError("42704", f"index {backfill.name} was dropped while it was being built")
        return pair if pair[1].building else None

    def remove(transaction: KvTransaction) -> Coro[None]:
        pair = yield from load_building_index(transaction)
        if pair is not None:
            _drop_index(*pair, transaction, rng)

    has_more, size = True, BACKFILL_BATCH_ROWS

    def step(transaction: KvTransaction) -> Coro[tuple[int, bool]]:
        """Backfill one batch. Each retry after a conflicting write halves the batch size."""
        nonlocal size
        pair = yield from load_building_index(transaction)
        if pair is None:
            return 0, False
        batch = yield from _read_batch(*pair, transaction, size)
        size = max(1, size // 2)
        _write_batch(batch, *pair, transaction, rng)
        return batch.rows_done, batch.resume_key is not None

    while has_more:
        try:
            rows_done, has_more = yield from database.run(step)
        except SqlError as error:
            if error.state in ("23505", "54000"):  # A row cannot be indexed, so the build could never finish.
                yield from database.run(remove)
                yield from purge_dropped(database, progress)
            raise
        size = min(BACKFILL_BATCH_ROWS, size * 4)
        progress(rows_done, None if has_more else rows_done)


def _read_batch(
    table: Table, index: Index, transaction: KvTransaction, limit: int, autocommit: bool = True
) -> Coro[BackfillBatch]:
    """Compute the entries of up to `limit` more rows. With `autocommit`, read only one page. Raises 23505 or 54000."""
    encoder, entry_values = IndexEncoder(table, index), compile_entries(table, index)
    decode_rows = compile_decoder(table.layout, table_fields(table), None)
    stored = yield from transaction.get(backfill_key(table.storage_id, index.id))
    resume_key: bytes | None
    rows_done, resume_key = (0, table.prefix) if stored is None else decode_plain(stored)
    new_entries: dict[bytes, bytes | None] = {}
    while resume_key is not None and limit:
        page = yield from transaction.scan_page(resume_key, prefix_end(table.prefix), limit)
        for values in entry_values(decode_rows(page.rows, ())):
            key = encoder.key(values)
            if key in new_entries:
                raise _duplicate_key_error(table, index, encoder.value(values))
            new_entries[key] = encoder.value(values)
        rows_done, limit, resume_key = rows_done + len(page.rows), limit - len(page.rows), page.resume_key
        if autocommit:
            break
    if index.unique:
        existing = yield from transaction.get_many(new_entries)
        for new_value, stored_value in zip(new_entries.values(), existing, strict=True):
            if (
                stored_value is not None and stored_value != new_value
            ):  # An existing entry of the same row has identical bytes.
                raise _duplicate_key_error(table, index, stored_value)
    return BackfillBatch(new_entries, rows_done, resume_key)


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


def _duplicate_key_error(table: Table, index: Index, entry: bytes) -> SqlError:
    return SqlError(
        "23505",
        f"cannot create unique index {index.name}: table {table.name} has duplicate key "
        f"{format_stored_key(table, index, entry)}",
    )
