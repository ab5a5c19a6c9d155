"""The transactions of a check. Each reads the descriptor and the stored progress, so any engine can run the next.

A page is read outside the read set, and so conflicts with no writer.
"""

from dataclasses import replace
from typing import NamedTuple

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.base.coroutine import Coro
from argosy.sql.planner.stored.host_data import Validity, has_other_data, host_data, validity_of, with_record
from argosy.sql.storage.catalog import Index, Schema, Table
from argosy.sql.storage.key_encoding import PRIMARY_INDEX_ID, VERSION_KEY, check_progress_key
from argosy.txn.client.transaction import KvTransaction
lazy from argosy.sql.executor.validity.comparison import EntryComparison, Progress, RowComparison
lazy from argosy.sql.storage.catalog_writes import put_table


class Step(NamedTuple):
    """The outcome of a transaction. `warnings` describes what differs."""

    is_last: bool = False
    changes_catalog: bool = False
    warnings: tuple[str, ...] = ()


def unchecked_indexes(table: Table, takes_over: bool) -> list[Index]:
    """Return the indexes to check. Those of a process with other data count only if this one `takes_over`."""
    unchecked = [each for each in table.indexes if validity_of(table, each) is Validity.UNCHECKED]
    return [each for each in unchecked if takes_over or not has_other_data(table, each)]


def next_step(name: str, takes_over: bool, transaction: KvTransaction) -> Coro[Step]:
    """Claim the unchecked indexes of a table, or compare one page."""
    table = yield from Schema().table(transaction, name)
    if table is None or (yield from transaction.get(VERSION_KEY)) is None:
        return Step(is_last=True)
    indexes = unchecked_indexes(table, takes_over)
    claimed = [_claimed(table, each) for each in indexes]
    if claimed != indexes:
        _record(table, [each for each in claimed if each not in indexes], transaction)
        return Step(changes_catalog=True)
    return (yield from _index_step(table, indexes[0], transaction) if indexes else _row_step(table, transaction))


def claimed_step(name: str, prefix: bytes, transaction: KvTransaction) -> Coro[Progress | None]:
    """Compare one page of the index at `prefix`, and leave the catalog as it is. `next_step` records the result.

    Returns None unless the index has been claimed with this process's data, because only then does a page stay right.
    """
    if (table := (yield from Schema().table(transaction, name))) is None:
        return None
    for index in table.indexes:
        if table.index_prefix(index) == prefix and index == _claimed(table, index):
            return (yield from _advance(table, index.id, index.host_data, EntryComparison(table, index), transaction))
    return None


def _claimed(table: Table, index: Index) -> Index:
    return with_record(index, host_data(table, index), Validity.UNCHECKED)


def _record(table: Table, indexes: list[Index], transaction: KvTransaction) -> None:
    changed = {each.id: each for each in indexes}
    for index_id in changed:
        transaction.delete(check_progress_key(table.storage_id, index_id))
    table = replace(table, indexes=tuple(changed.get(each.id, each) for each in table.indexes))
    put_table(table, transaction, transaction.database.router.rng)


def _index_step(table: Table, index: Index, transaction: KvTransaction) -> Coro[Step]:
    progress = yield from _advance(table, index.id, index.host_data, EntryComparison(table, index), transaction)
    if progress.next_key is not None:
        return Step()
    validity = Validity.DIFFERS if progress.differing else Validity.READY
    _record(table, [with_record(index, host_data(table, index), validity)], transaction)
    warnings = (f"index {each} differs from its table; run REINDEX INDEX {each}" for each in progress.differing)
    return Step(changes_catalog=True, warnings=tuple(warnings))


def _row_step(table: Table, transaction: KvTransaction) -> Coro[Step]:
    comparison = RowComparison(table)
    if not comparison.texts:
        return Step(is_last=True)
    progress = yield from _advance(table, PRIMARY_INDEX_ID, comparison.texts, comparison, transaction)
    if progress.next_key is not None:
        return Step()
    advice = "repair the rows that `argosy check --sql` lists, and run ANALYZE"
    warnings = (f"{each} has another result for some stored rows; {advice}" for each in progress.differing)
    return Step(is_last=True, warnings=tuple(warnings))


def _advance(
    table: Table,
    index_id: int,
    subject: tuple[str, ...],
    comparison: EntryComparison | RowComparison,
    transaction: KvTransaction,
) -> Coro[Progress]:
    """Compare the next page, if there is one. The stored progress counts only if it has the same `subject`."""
    key = check_progress_key(table.storage_id, index_id)
    subject = (table.prefix.hex(), *subject)  # A restored copy of a table has other keys.
    stored_subject, progress = yield from _stored_progress(key, transaction)
    if stored_subject != subject:
        progress = Progress(table.prefix)
    if progress.next_key is not None:
        snapshot = transaction.database.read_at(transaction.start_ts, part_of=transaction)
        page = yield from comparison.compare_page(snapshot, progress.next_key)
        progress = Progress(page.next_key, tuple(sorted({*progress.differing, *page.differing})))
        transaction.put(key, encode_plain((subject, *progress)))
    return progress


def _stored_progress(key: bytes, transaction: KvTransaction) -> Coro[tuple[tuple[str, ...], Progress]]:
    stored = yield from transaction.get(key)
    subject, next_key, differing = decode_plain(stored) if stored else ((), None, ())
    return tuple(subject), Progress(next_key, tuple(differing))


def forget_differing_rows(table: Table, transaction: KvTransaction) -> Coro[None]:
    """Let the comparison of a table's rows begin again if it has found any, because they may have been repaired."""
    key = check_progress_key(table.storage_id, PRIMARY_INDEX_ID)
    _, progress = yield from _stored_progress(key, transaction)
    if progress.differing:
        transaction.delete(key)
