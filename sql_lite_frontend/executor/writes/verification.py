"""The comparison of an outdated unique index with its table, before an engine relies on it to find duplicates.

Other Unicode or time zone data may have computed the entries (sql_lite_frontend/planner/stored/host_data.py). The
comparison reads committed data outside the read set. Each page stands alone, so the next write resumes after a
cancelled one. If a check has claimed the index, the pages are those of the check, whose progress outlasts the engine.
"""

from argosy.node.base.coroutine import Coro
from argosy.sql.base.limits import LOOKUP_KEYS
from argosy.sql.executor.locks import lock_current, locks_writes
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.validity.comparison import EntryComparison, IndexVerification, Progress
from argosy.sql.planner.stored.host_data import Validity, needs_reindex, unrecorded_zones
from argosy.sql.storage.catalog import Index, Schema, Table, all_tables
from argosy.sql.storage.key_encoding import index_zones_key
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.contention.modes import UPDATE


def require_same_zones(table: Table, index: Index, state: TransactionState) -> Coro[None]:
    """Raise 55000 if a process with other time zone data has written an index, which would void the comparison."""
    for is_coarse in (True, False):  # In stored data, a writer may have left only the coarse versions.
        yield from _require_same_versions(table, index, state, is_coarse)


def _require_same_versions(table: Table, index: Index, state: TransactionState, is_coarse: bool) -> Coro[None]:
    transaction = state.transaction
    zones = unrecorded_zones(table, index, is_coarse).encode()
    if not zones or transaction.is_unpublished(table.index_prefix(index)):
        return
    key = index_zones_key(table.storage_id, index.id, is_coarse)
    stored = yield from transaction.get(key)
    if stored is None:
        if locks_writes(transaction, table):  # At READ COMMITTED, the read alone does not keep another writer out.
            yield from lock_current(transaction, table, (key,), UPDATE, will_write=True)
        transaction.put(key, zones)
    elif stored != zones:
        raise needs_reindex(index, "a process with other time zone data has written it")


def require_matching_entries(table: Table, index: Index, state: TransactionState) -> Coro[None]:
    """Raise 55000 unless an index has exactly the entries that this process computes."""
    transaction = state.transaction
    prefix = table.index_prefix(index)
    if transaction.is_unpublished(prefix):
        return
    verification = state.checks.verifications.get((table.id, index.id))
    if verification is None or (verification.prefix, verification.record) != (prefix, index.host_data):
        progress = Progress(None, (index.name,)) if Validity.DIFFERS in index.host_data else Progress(table.prefix)
        verification = IndexVerification(prefix, index.host_data, progress)
        state.checks.verifications[table.id, index.id] = verification
    if verification.progress.next_key is not None:
        state.schedule(advances_checks=True)
        yield from _finish_check(table, verification, state)
    if verification.progress.next_key is not None:
        yield from transaction.ensure_start_ts()
        snapshot = transaction.database.read_at(transaction.start_ts, part_of=transaction)
        # The transaction may have changed the table. An index that it has built itself needs no comparison.
        if (committed := (yield from _committed_table(table, snapshot))) is not None:
            for each in committed.indexes:
                if committed.index_prefix(each) == prefix and not each.building:
                    yield from _finish(EntryComparison(committed, each), snapshot, verification, state)
    if verification.progress.differing:
        raise needs_reindex(index, "its entries differ from those that this process computes")


def _finish_check(table: Table, verification: IndexVerification, state: TransactionState) -> Coro[None]:
    """Take the stored progress of an index's check to its end, or as far as it can be advanced."""
    while verification.progress.next_key is not None:
        if (progress := (yield from state.checks.compare_page(table, verification.prefix))) is None:
            return
        if verification.progress.next_key is not None:  # Otherwise another session has finished.
            verification.progress = progress
        yield from state.workspace.pace(LOOKUP_KEYS, state.transaction)


def _finish(
    comparison: EntryComparison, snapshot: KvTransaction, verification: IndexVerification, state: TransactionState
) -> Coro[None]:
    while (start := verification.progress.next_key) is not None:
        progress = yield from comparison.compare_page(snapshot, start)
        if progress.differing or verification.progress.next_key == start:  # Otherwise another session is ahead.
            verification.progress = progress
        yield from state.workspace.pace(LOOKUP_KEYS, state.transaction)


def _committed_table(table: Table, snapshot: KvTransaction) -> Coro[Table | None]:
    """Return the descriptor of a table in a snapshot, where it may have another name."""
    named = yield from Schema().table(snapshot, table.name)
    if named is not None and named.id == table.id:
        return named
    tables = yield from all_tables(snapshot)
    return next((each for each in tables if each.id == table.id), None)
