"""The purge of dropped data, and helpers for the keys of a table.

Each schema change writes a new, unique catalog version (see sql_lite_frontend/storage/catalog.py). A dropped table is
unreachable as soon as the change commits. A marker in the catalog names its rows, which garbage collection clears
(txn/gc/dropped_tables.py).
"""

from collections.abc import Callable, Sequence
from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import INDEXES_MAX
from argosy.sql.base.system.qualified import sibling_name
from argosy.sql.parser import ast
from argosy.sql.storage.catalog import Index, Table
from argosy.sql.storage.key_encoding import (
    CATALOG_TABLE_ID,
    COUNTERS_PREFIX,
    DROPPED_PREFIX,
    VERSION_KEY,
    dropped_key,
    index_key,
    prefix_end,
    table_prefix,
)
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.dropped_spans import push_writers
from argosy.txn.client.transaction import KvTransaction, Row
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown, Unavailable

# Most rows per batch. A batch is one scan page, which is also bounded by bytes and by keys visited.
PURGE_BATCH_ROWS = 2_000

ProgressCallback = Callable[[int, int | None], None]


def add_index(
    table: Table, definition: ast.IndexDef, transaction: KvTransaction, constraint: bool = False
) -> Coro[Table]:
    """Return `table` with the index added, naming it if necessary. Raises 42P07, 42703, 42701 or 54000."""
    if len(table.indexes) == INDEXES_MAX:
        raise SqlError("54000", f"a table can have at most {INDEXES_MAX} indexes", definition.location)
    columns = column_positions([each.name for each in table.columns], definition.columns, definition.name or "UNIQUE")
    index_names = [each.name for each in table.indexes]
    name, count = definition.name, 0
    while (
        not name
        or name in index_names
        or (yield from transaction.get(index_key(sibling_name(table.name, name)))) is not None
    ):
        if definition.name:
            raise SqlError(
                "42P07",
                f"index {name} already exists",
                definition.location,
                "choose another name, or use CREATE INDEX IF NOT EXISTS",
            )
        name = table.constraint_name(columns, "key", count)
        count += 1
    suffix_columns = tuple(position for position in table.primary_key if position not in columns)
    unique = definition.unique and not definition.deferral
    index = Index(
        table.next_index_id,
        name,
        columns,
        suffix_columns,
        unique,
        constraint=constraint,
        bucket_count=definition.bucket_count,
    )
    index = replace(index, nulls_not_distinct=definition.nulls_not_distinct, deferral=definition.deferral)
    return replace(table, indexes=(*table.indexes, index), next_index_id=table.next_index_id + 1)


def column_positions(names: Sequence[str], columns: Sequence[ast.Column], context: str) -> tuple[int, ...]:
    """Return the positions of `columns` within the column names `names`. Raises 42703 or 42701."""
    positions: list[int] = []
    for each in columns:
        if each.name not in names:
            raise SqlError("42703", f"column {each.name} named in {context} does not exist", each.location)
        if names.index(each.name) in positions:
            raise SqlError("42701", f"column {each.name} appears more than once in {context}", each.location)
        positions.append(names.index(each.name))
    return tuple(positions)


def purge_dropped(database: KvDatabase, progress: ProgressCallback, storage: Sequence[bytes] = ()) -> Coro[None]:
    """Delete the dropped keys that garbage collection does not clear, reporting their number to `progress`.

    Those are the counters of sequences and the catalogs of databases, whose watchers must see the deletes. `storage`
    has the prefixes of the tables and indexes that the caller has just dropped.

    If a transaction fails, the remaining data is left for the next DROP to purge.
    """
    try:
        yield from push_writers(database, storage)
        end = dropped_key(table_prefix(CATALOG_TABLE_ID + 1))
        markers = yield from database.scan(DROPPED_PREFIX, end)
        rows_done = 0
        for marker_key, prefix in (yield from _without_owner(database.with_keyspace(SQL_SPACE), markers)):
            start: bytes | None = prefix
            while start is not None:
                count, start = yield from database.run(_purge_batch(start, prefix, marker_key))
                rows_done += count
                if start is not None:
                    progress(rows_done, None)
    except Aborted, OutcomeUnknown, Unavailable:
        pass


def _without_owner(database: KvDatabase, markers: list[Row]) -> Coro[list[Row]]:
    """Return the markers whose keys are not in use (rule DR6). Garbage collection withdraws and reports the others.

    A search of all catalogs is too slow for each dropped sequence or database. A database is in use while it has a
    catalog version, and only the transaction that retires a counter ever marks it.
    """
    unused = []
    for key, prefix in markers:
        if prefix.startswith(COUNTERS_PREFIX) or (yield from database.get(prefix + VERSION_KEY)) is None:
            unused.append((key, prefix))
    return unused


def _purge_batch(
    start: bytes, prefix: bytes, marker_key: bytes
) -> Callable[[KvTransaction], Coro[tuple[int, bytes | None]]]:
    """Return a transaction body that deletes one batch of rows and returns their number and the resume key.

    Resuming from that key avoids scanning over the rows that were already deleted. A retry that finds that another
    session has deleted the batch leaves the rest to that session, because the two would conflict on every batch.
    """
    first_rows: list[object] = []

    def remove(transaction: KvTransaction) -> Coro[tuple[int, bytes | None]]:
        page = yield from transaction.scan_batch(start, prefix_end(prefix), PURGE_BATCH_ROWS)
        first_rows.append(page.rows[:1])
        if first_rows[-1] != first_rows[0]:
            return 0, None
        transaction.write_many({key: None for key, _ in page.rows})
        if page.resume_key is None:
            transaction.delete(marker_key)
        return len(page.rows), page.resume_key

    return remove
