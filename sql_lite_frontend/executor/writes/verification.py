"""The comparison of an outdated unique index with its table, before an engine relies on it to find duplicates.

Other Unicode or time zone data may have computed the entries (sql_lite_frontend/planner/stored/host_data.py). The
comparison reads committed data outside the read set. Each page stands alone, so the next write resumes after a
cancelled one.
"""

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import LOOKUP_KEYS
from argosy.sql.executor.locks import lock_current, locks_writes
from argosy.sql.executor.transaction_state import IndexVerification, TransactionState
from argosy.sql.planner.plan import table_fields
from argosy.sql.planner.stored.host_data import needs_reindex, unrecorded_zones
from argosy.sql.planner.stored.indexes import compile_entries
from argosy.sql.storage.catalog import Index, Schema, Table, all_tables
from argosy.sql.storage.index_entries import IndexEncoder, row_keys_of
from argosy.sql.storage.key_encoding import index_zones_key, prefix_end
from argosy.sql.storage.row_decoder import KeyValues, compile_decoder
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.contention.modes import UPDATE


def require_same_zones(table: Table, index: Index, state: TransactionState) -> Coro[None]:
    """Raise 55000 if a process with other time zone data has written an index, which would void the comparison."""
    for is_coarse in (True, False):  # Writers that lack cluster version 16 compare only the coarse versions.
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
    verification = state.verifications.get((table.id, index.id))
    if verification is None or verification.prefix != prefix:
        verification = state.verifications[table.id, index.id] = IndexVerification(prefix, table.prefix)
    if verification.next_key is not None:
        yield from transaction.ensure_start_ts()
        snapshot = transaction.database.read_at(transaction.start_ts, part_of=transaction)
        # The transaction may have changed the table. An index that it has built itself needs no comparison.
        if (committed := (yield from _committed_table(table, snapshot))) is not None:
            for each in committed.indexes:
                if committed.index_prefix(each) == prefix and not each.building:
                    yield from _Comparison(committed, each, snapshot).finish(verification, state)
    if verification.has_mismatch:
        message = f"index {index.name} needs REINDEX: its entries differ from those that this process computes"
        raise SqlError("55000", message, hint=f"Unicode or time zone data has changed; run REINDEX INDEX {index.name}")


def _committed_table(table: Table, snapshot: KvTransaction) -> Coro[Table | None]:
    """Return the descriptor of a table in a snapshot, where it may have another name."""
    named = yield from Schema().table(snapshot, table.name)
    if named is not None and named.id == table.id:
        return named
    tables = yield from all_tables(snapshot)
    return next((each for each in tables if each.id == table.id), None)


class _Comparison:
    """The comparison in one snapshot. It reads the rows first, and then the entries."""

    def __init__(self, table: Table, index: Index, snapshot: KvTransaction) -> None:
        self._table = table
        self._snapshot = snapshot
        self._encoder = IndexEncoder(table, index)
        self._decode = compile_decoder(table.layout, table_fields(table), None)
        self._entries_of = compile_entries(table, index)

    def finish(self, verification: IndexVerification, state: TransactionState) -> Coro[None]:
        """Compare the remaining pages, or stop at a mismatch."""
        while (start := verification.next_key) is not None:
            reads_rows = not start.startswith(verification.prefix)
            end = prefix_end(self._table.prefix if reads_rows else verification.prefix)
            page = yield from self._snapshot.scan_page(start, end, LOOKUP_KEYS)
            if not (yield from self._have_entries(page.rows) if reads_rows else self._have_rows(page.rows)):
                verification.has_mismatch = True
                verification.next_key = None
            elif verification.next_key == start:  # Otherwise another session is ahead.
                verification.next_key = page.resume_key or (verification.prefix if reads_rows else None)
            yield from state.workspace.pace(len(page.rows), state.transaction)

    def _expected_entries(self, rows: KeyValues) -> KeyValues:
        entries = self._entries_of(self._decode(rows, ()))
        return [(self._encoder.key(each), self._encoder.value(each)) for each in entries]

    def _have_entries(self, rows: KeyValues) -> Coro[bool]:
        expected = self._expected_entries(rows)
        stored = yield from self._snapshot.get_many([key for key, _ in expected])
        return stored == [value for _, value in expected]

    def _have_rows(self, entries: KeyValues) -> Coro[bool]:
        stored = yield from self._snapshot.get_many(row_keys_of(self._table, self._encoder.index, entries))
        return self._expected_entries([(b"", each) for each in stored if each is not None]) == list(entries)
