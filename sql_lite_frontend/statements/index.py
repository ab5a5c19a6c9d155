"""CREATE INDEX and DROP INDEX; an index on a filled table is built in portions, beside everybody else's work.

The index is made known as `building` in the transaction that fills it for the first rows, or for none where others
write to these; then one transaction after another reads the next rows and puts their entries, and the last one says
that the index may be read. A statement that writes keeps an index that is building like any other one; no statement
reads it.

Why that is right: a statement reads the catalog's version in its own transaction, and whatever changes the catalog
writes a new one there. So in the order in which all transactions stand, every write behind the first one of these
keeps the index. (F1's states, Rae et al. 2013, need a further one, delete-only, since there two servers may work under
two versions at a time; here no two transactions do.) A portion is a transaction that read its rows and where it begins:
a write to these rows stands before it, and is read, or behind it, and changes the entries itself. Behind each portion,
all rows before its end have their entries, and every entry has its row.

In a unique index the entries of two rows with one value would stand at one key. While it is building, there may be such
rows, as those behind the last portion need not have their entries. So that all of this holds then, too, an entry is put
only where no other row's stands, and goes only with its own row; its bytes tell which that is, as the whole primary key
is in them. A write that only changes a row's primary key does both. It has read what stands there
(sql_lite_frontend/executor/write_buffer.py), so whoever changes that meanwhile conflicts. A value that is there twice is then met by
whoever comes second: the write that finds the other row's entry, or the portion that does. Once the index is ready,
every row has its entry, and no write need look whose it removes.

Where the next portion begins is kept in the catalog. So a build that was cut off goes on with the same CREATE INDEX
again, two that build one index share the work, and until the end the index is `building`; or DROP INDEX takes it away.
Does not own entries (sql_lite_frontend/storage/index_entries.py). Read next: sql_lite_frontend/session/session.py.
"""

from dataclasses import dataclass, replace

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import UNKNOWN_TABLE_HINT, SqlError
from argosy.sql.parser import ast
from argosy.sql.planner.plan import table_fields
from argosy.sql.statements.table import (
    ProgressCallback,
    Rng,
    add_index,
    mark_dropped,
    purge_dropped,
    put_table,
    unregister_index,
)
from argosy.sql.storage.catalog import Index, Schema, SchemaCache, Table
from argosy.sql.storage.index_entries import IndexEncoder, format_stored_key, tuple_getter
from argosy.sql.storage.key_encoding import backfill_key, index_prefix, prefix_end
from argosy.sql.storage.row_decoder import compile_decoder
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown, Unavailable

BACKFILL_BATCH_ROWS = 2_000  # rows, if one message brings as many


@dataclass(frozen=True, slots=True)
class Backfill:
    """An index that is to be filled."""

    name: str
    table_id: int
    index_id: int


@dataclass(frozen=True, slots=True)
class BackfillBatch:
    """The entries of some rows, how many rows have theirs then, and where to go on; None: that was all."""

    entries: dict[bytes, bytes | None]
    rows_done: int
    resume_key: bytes | None


def create_index(
    statement: ast.CreateIndex, schema: Schema, transaction: KvTransaction, rng: Rng, autocommit: bool
) -> Coro[Backfill | None]:
    """What is left to be filled. `alone`: the transaction is the statement's own. Raises 42P01, 42P07, 25001 …"""
    name = statement.table.name
    table = yield from schema.table(transaction, name)
    if table is None:
        raise SqlError("42P01", f"no table {name}", statement.table.location, UNKNOWN_TABLE_HINT)
    found = yield from schema.index(transaction, statement.index.name)
    if found is not None and found[0] is table and _can_resume(table, found[1], statement.index):
        index, more = found[1], True
    elif found is not None and statement.if_not_exists:
        return None
    else:
        made = yield from add_index(table, statement.index, transaction)
        index = made.indexes[-1]
        # not the first try: `fill` finds out how many rows stand still
        if autocommit and transaction.priority != transaction.start_ts:
            batch = BackfillBatch({}, 0, made.prefix)
        else:
            batch = yield from _read_batch(made, index, transaction, BACKFILL_BATCH_ROWS, autocommit)
        more = batch.resume_key is not None
        if autocommit or not more:
            _write_batch(batch, made, index, transaction, rng)
    if more and not autocommit:
        message = f"table {name} has more than {BACKFILL_BATCH_ROWS} rows: its index is built in several transactions"
        raise SqlError("25001", message, statement.index.location, "CREATE INDEX outside of BEGIN")
    return Backfill(index.name, table.id, index.id) if more else None


def _can_resume(table: Table, index: Index, definition: ast.IndexDef) -> bool:
    """Is it this index that somebody began to build?"""
    names = [table.columns[position].name for position in index.columns]
    return index.building and index.unique is definition.unique and names == [each.name for each in definition.columns]


def drop_index(statement: ast.DropIndex, schema: Schema, transaction: KvTransaction, rng: Rng) -> Coro[None]:
    """Raises 42704."""
    found = yield from schema.index(transaction, statement.name)
    if found is None:
        if statement.if_exists:
            return
        raise SqlError("42704", f"no index {statement.name}", statement.location, "DROP INDEX IF EXISTS")
    _drop_index(*found, transaction, rng)


def _drop_index(table: Table, index: Index, transaction: KvTransaction, rng: Rng) -> None:
    unregister_index(table, index, transaction)
    mark_dropped(index_prefix(table.id, index.id), transaction)
    put_table(replace(table, indexes=tuple(each for each in table.indexes if each is not index)), transaction, rng)


def run_backfill(
    backfill: Backfill, database: KvDatabase, schemas: SchemaCache, rng: Rng, progress: ProgressCallback
) -> Coro[None]:
    """Fill an index to its end; `progress` is told how many rows have their entries, and the last time of how many.

    Raises 23505 or 54000 because of a row, and then the index is gone; 42704 where somebody else dropped it; 55000
    where it is not ready yet.
    """
    try:
        yield from _backfill_batches(backfill, database, schemas, rng, progress)
    except (Aborted, OutcomeUnknown, Unavailable) as error:
        message = f"index {backfill.name} is built in part, kept by writes and read by nobody, since: {error}"
        hint = "the same CREATE INDEX goes on with it, DROP INDEX removes it"
        raise SqlError("55000", message, hint=hint) from error


def _backfill_batches(
    backfill: Backfill, database: KvDatabase, schemas: SchemaCache, rng: Rng, progress: ProgressCallback
) -> Coro[None]:

    def found(transaction: KvTransaction) -> Coro[tuple[Table, Index] | None]:
        schema = yield from schemas.current(transaction)
        pair = yield from schema.index(transaction, backfill.name)
        if pair is None or (pair[0].id, pair[1].id) != (backfill.table_id, backfill.index_id):
            raise SqlError("42704", f"index {backfill.name} was dropped while it was built")
        return pair if pair[1].building else None

    def remove(transaction: KvTransaction) -> Coro[None]:
        pair = yield from found(transaction)
        if pair is not None:
            _drop_index(*pair, transaction, rng)

    more, size = True, BACKFILL_BATCH_ROWS

    def step(transaction: KvTransaction) -> Coro[tuple[int, bool]]:
        """A portion, and a smaller one whenever somebody wrote into it meanwhile."""
        nonlocal size
        pair = yield from found(transaction)
        if pair is None:
            return 0, False
        batch = yield from _read_batch(*pair, transaction, size)
        size = max(1, size // 2)
        _write_batch(batch, *pair, transaction, rng)
        return batch.rows_done, batch.resume_key is not None

    while more:
        try:
            done, more = yield from database.run(step)
        except SqlError as error:
            if error.state in ("23505", "54000"):  # some row has no entry, and would keep the index building for ever
                yield from database.run(remove)
                yield from purge_dropped(database, progress)
            raise
        size = min(BACKFILL_BATCH_ROWS, size * 4)
        progress(done, None if more else done)


def _read_batch(
    table: Table, index: Index, transaction: KvTransaction, limit: int, autocommit: bool = True
) -> Coro[BackfillBatch]:
    """The entries of the next rows: of one page, or not `alone` of so many pages as it takes. Raises 23505 or 54000."""
    entries, entry_values = IndexEncoder(table, index), tuple_getter(index.entry_columns)
    decode_rows = compile_decoder(table.layout, table_fields(table), None)
    stored = yield from transaction.get(backfill_key(table.id, index.id))
    more: bytes | None
    done, more = (0, table.prefix) if stored is None else decode_plain(stored)
    made: dict[bytes, bytes | None] = {}
    while more is not None and limit:
        page = yield from transaction.scan_page(more, prefix_end(table.prefix), limit)
        for row in decode_rows(page.rows, ()):
            values = entry_values(row)
            key = entries.key(values)
            if key in made:
                raise _duplicate_key_error(table, index, entries.value(values))
            made[key] = entries.value(values)
        done, limit, more = done + len(page.rows), limit - len(page.rows), page.resume_key
        if autocommit:
            break
    if index.unique:
        existing = yield from transaction.get_many(made)
        for own, other in zip(made.values(), existing, strict=True):
            if other is not None and other != own:  # an entry of this row is the same, down to its bytes
                raise _duplicate_key_error(table, index, other)
    return BackfillBatch(made, done, more)


def _write_batch(batch: BackfillBatch, table: Table, index: Index, transaction: KvTransaction, rng: Rng) -> None:
    transaction.write_many(batch.entries)
    progress_key = backfill_key(table.id, index.id)
    if batch.resume_key is not None:
        transaction.put(progress_key, encode_plain((batch.rows_done, batch.resume_key)))
        if index.building:
            return  # which is known already
    else:
        transaction.delete(progress_key)
    ready = replace(index, building=batch.resume_key is not None)
    put_table(
        replace(table, indexes=tuple(ready if each is index else each for each in table.indexes)), transaction, rng
    )


def _duplicate_key_error(table: Table, index: Index, entry: bytes) -> SqlError:
    return SqlError("23505", f"rows of table {table.name} have the same {format_stored_key(table, index, entry)}")
