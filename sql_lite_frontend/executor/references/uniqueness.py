"""Deferrable UNIQUE constraints.

The index of such a constraint is stored like one that is not unique, so a transaction can hold duplicates for a while.
Each write reads the span of the entries with its values. That finds the duplicates, and makes two transactions that
write the same values conflict. Only the values that have a duplicate are looked up again at the commit.
"""

from collections.abc import Collection
from itertools import chain, islice
from typing import NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import LOOKUP_SPANS
from argosy.sql.base.rows import Rows
from argosy.sql.executor.locks import lock_keys, locks_writes, reading_after_locks
from argosy.sql.executor.privileges import without_hidden_key
from argosy.sql.executor.spill.stored_rows import StoredRows
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.storage.catalog import Index, Table
from argosy.sql.storage.catalog_searches import table_with_id
from argosy.sql.storage.index_entries import IndexEncoder, format_stored_key
from argosy.sql.storage.long_keys import head_of, stored_key, stored_spans
from argosy.sql.storage.transaction import SqlTransaction
from argosy.txn.contention.modes import NO_KEY_UPDATE


class UniqueCheck(NamedTuple):
    """Encoded values that several rows had. The ids stay the same if the transaction renames or rewrites the table."""

    table_id: int
    index_id: int
    values: Rows | StoredRows  # each in a row of its own


def unique_violation(table: Table, index: Index, value: bytes) -> SqlError:
    """Return the error for the row or index entry `value`, whose key another row has."""
    if index.exclusion:
        return exclusion_violation(table, index, value, "conflicting key value violates")
    constraint = "the primary key" if index.is_primary else f"unique index {index.name}"
    name = index.name or table.primary_key_constraint
    message = f"duplicate key {format_stored_key(table, index, value)} violates {constraint} of table {table.name}"
    return SqlError("23505", message).for_postgres(
        f'duplicate key value violates unique constraint "{name}"',
        detail=f"Key {format_stored_key(table, index, value, postgres=True)} already exists.",
        table=table.name,
        constraint=name,
    )


def exclusion_violation(table: Table, index: Index, entry: bytes, problem: str) -> SqlError:
    """Return the error for two rows with the same key in an exclusion constraint."""
    key = format_stored_key(table, index, entry, postgres=True)
    return SqlError("23P01", f'{problem} exclusion constraint "{index.name}"').for_postgres(
        detail=f"Key {key} conflicts with existing key {key}.", table=table.name, constraint=index.name
    )


def find_duplicates(
    table: Table, index: Index, values: Collection[bytes], transaction: SqlTransaction
) -> Coro[dict[bytes, bytes]]:
    """Map each of the encoded `values` that several rows have to one of their index entries."""
    encoder = IndexEncoder(table, index)
    found: dict[bytes, bytes] = {}
    distinct = list(dict.fromkeys(values))
    width = max(1, LOOKUP_SPANS // (index.bucket_count or 1))
    for start in range(0, len(distinct), width):
        batch = distinct[start : start + width]
        entries = yield from _first_entries(encoder, [encoder.prefix + each for each in batch], transaction)
        found.update({value: each[0] for value, each in zip(batch, entries, strict=True) if len(each) > 1})
    return found


def _first_entries(
    encoder: IndexEncoder, prefixes: list[bytes], transaction: SqlTransaction
) -> Coro[list[list[bytes]]]:
    """Return the values of the entries with each prefix. The search for a prefix ends once it has found two."""
    entries: dict[bytes, list[bytes]] = {each: [] for each in prefixes}
    has_long_keys = any(map(head_of, prefixes))  # The group of a long key also holds other values.
    unread = [(prefix, span) for prefix in prefixes for span in stored_spans(prefix, encoder.buckets)]
    while unread:
        pages = yield from transaction.scan_pages(
            [span for _, span in unread], None if has_long_keys else 2, reverse=False
        )
        remaining = []
        for (prefix, (_, end)), page in zip(unread, pages, strict=True):
            rows = page.rows
            if has_long_keys:
                rows = [row for row, key in zip(rows, encoder.full_keys(rows), strict=True) if key.startswith(prefix)]
            entries[prefix] += [value for _, value in rows]
            if page.resume_key is not None and len(entries[prefix]) < 2:
                remaining.append((prefix, (page.resume_key, end)))
        unread = remaining
    return list(entries.values())


def check_written(table: Table, index: Index, rows: Rows | StoredRows, state: TransactionState) -> Coro[None]:
    """Check encoded values whose entries have reached the transaction. Raises 23505, unless that is deferred."""
    values = [value for (value,) in rows]
    if locks_writes(state.transaction, table):
        buckets = table.buckets(index)
        keys = sorted({stored_key(table.index_prefix(index) + each, buckets) for each in values})
        yield from lock_keys(state.transaction, table, keys, NO_KEY_UPDATE)
        state.rechecks.append(UniqueCheck(table.id, index.id, rows))
    with reading_after_locks(state.transaction):
        waiting = yield from _check(table, index, values, state, at_commit=False)
    for check in waiting:
        state.defer(check)


def check_again(checks: list[UniqueCheck], state: TransactionState, at_commit: bool) -> Coro[list[UniqueCheck]]:
    """Run the deferred checks that are due, and return the others. Raises 23505."""
    waiting: list[UniqueCheck] = []
    for table_id in dict.fromkeys(each.table_id for each in checks):
        table = yield from table_with_id(state.transaction, table_id)
        if table is None:
            continue
        for index in table.indexes:
            rows = chain.from_iterable([each.values for each in checks if each[:2] == (table.id, index.id)])
            while values := [value for (value,) in islice(rows, state.transaction.database.limits.keys)]:
                waiting += yield from _check(table, index, values, state, at_commit)
    return waiting


def _check(
    table: Table, index: Index, values: Collection[bytes], state: TransactionState, at_commit: bool
) -> Coro[list[UniqueCheck]]:
    duplicates = yield from find_duplicates(table, index, values, state.transaction)
    if not duplicates:
        return []
    if at_commit or not state.session.modes.defers(index.name, index.initially_deferred):
        raise without_hidden_key(unique_violation(table, index, next(iter(duplicates.values()))), table, state)
    return [UniqueCheck(table.id, index.id, [(each,) for each in duplicates])]
