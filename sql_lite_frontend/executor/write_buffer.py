"""Buffering of a statement's changes, uniqueness checks and index maintenance.

Uniqueness is checked against the state after the whole statement, so an UPDATE can swap the keys of two rows.
"""

from collections.abc import Iterable, Mapping, Sequence
from copy import copy
from itertools import islice
from typing import Any

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.base.coroutine import Coro
from argosy.ranges.base.config import KEY_BYTES_MAX, VALUE_BYTES_MAX
from argosy.sql.base.errors import SqlError
from argosy.sql.base.infinity import Infinity
from argosy.sql.base.limits import COLUMN_ROWS_MIN
from argosy.sql.base.rows import Row, Rows
from argosy.sql.executor.locks import announce_write, escalate, is_lockable, lock_current, locks_writes
from argosy.sql.executor.spill.changes import RowChanges, SpilledChanges
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.planner import plan
from argosy.sql.planner.check_constraints import compile_checks
from argosy.sql.planner.stored.defaults import compile_generated_columns
from argosy.sql.planner.stored.indexes import compile_entries
from argosy.sql.storage.catalog import Index, Table
from argosy.sql.storage.index_entries import IndexEncoder, columns_of, format_stored_key, is_key_too_long, tuple_getter
from argosy.sql.storage.transaction import get_values, loading_of
from argosy.sql.storage.versions import require_infinite_times
from argosy.txn.client.commit.large import require_large_transactions
from argosy.txn.client.spill.runs import RunFile
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.contention.modes import NO_KEY_UPDATE, UPDATE


def require_large_statements(transaction: KvTransaction, table: Table) -> Coro[None]:
    """Raise BadInput if the cluster's version cannot commit many writes of the table, long before the commit would."""
    if is_lockable(transaction, table):
        yield from require_large_transactions(transaction.database)


class WriteBuffer:
    """The changes that one statement makes to one table.

    1. If a key is in both `puts` and `deletes`, the put wins. Rows can therefore be added in any order.
    2. `must_be_absent` holds the keys that must not exist yet. The check is skipped for keys that the statement also
       deletes, and for those in `known_absent`.
    3. `conditional_deletes` holds keys of a unique index that is still being built. The table may contain duplicates,
       so the entry at such a key may belong to another row. It is deleted only if it has one of the listed values (see
       sql_lite_frontend/statements/index.py).
    4. With `log_changes`, `changes` lists the rows themselves, for the foreign keys.
    5. `unchecked` holds the encoded values that were written to the index of each deferrable UNIQUE constraint.
    6. After a spill, all of these hold only the later changes. The table is locked then, in place of its keys.
    """

    def __init__(self, table: Table, log_changes: bool = False) -> None:
        self.last_inserted: tuple[Any, ...] | None = None
        self.has_infinite_time = False
        self._table = table
        self._spilled: SpilledChanges | None = None
        self._clear(log_changes)

    def _clear(self, log_changes: bool) -> None:
        self.changes: list[RowChanges] | None = [] if log_changes else None
        self.puts: dict[bytes, bytes] = {}
        self.deletes: dict[bytes, bytes | None] = {}
        self.must_be_absent: dict[bytes, None] = {}
        self.known_absent: set[bytes] = set()
        self.conditional_deletes: dict[bytes, set[bytes]] = {}
        self.unchecked: dict[Index, list[bytes]] = {}
        self._visited: set[Row] = set()
        self._measured_puts = self._put_bytes = 0

    def put(self, key: bytes, value: bytes, index: Index, must_be_absent: bool) -> None:
        """Buffer a write. Raises 23505 if the statement already wrote `key`, or 54000 if a limit is exceeded."""
        if key in self.puts:
            raise unique_violation(self._table, index, value)
        if must_be_absent:
            self.must_be_absent[key] = None
        if len(value) > VALUE_BYTES_MAX:
            raise SqlError("54000", f"row size of {len(value)} bytes exceeds the limit of {VALUE_BYTES_MAX} bytes")
        self.puts[key] = value

    def put_many(self, keys: list[bytes], values: list[bytes], index: Index, must_be_absent: bool) -> None:
        """Buffer writes like as many calls of `put`."""
        if len(keys) >= COLUMN_ROWS_MIN:
            puts = dict(zip(keys, values, strict=True))
            is_new = len(puts) == len(keys) and self.puts.keys().isdisjoint(keys)
            if is_new and max(map(len, values)) <= VALUE_BYTES_MAX:
                self.puts.update(puts)
                if must_be_absent:
                    self.must_be_absent.update(dict.fromkeys(puts))
                return
        for key, value in zip(keys, values, strict=True):
            self.put(key, value, index, must_be_absent)

    def delete(self, keys: list[bytes]) -> None:
        """Buffer deletes, each of which a put of the same key overrides."""
        self.deletes.update(dict.fromkeys(keys))

    def __contains__(self, key: object) -> bool:
        """Return whether the statement has a put of `key`."""
        if key in self.puts or self._spilled is None or not isinstance(key, bytes):
            return key in self.puts
        return bool(self._spilled.puts.find([key]) or self._spilled.new_keys.find([key]))

    def is_deleted(self, key: bytes) -> bool:
        """Return whether the statement deletes `key`, for which it has no put."""
        if key in self.deletes or self._spilled is None:
            return key in self.deletes
        return bool(self._spilled.deletes.find([key]) or self._spilled.conditional_deletes.find([key]))

    def first_matches(self, rows: Rows) -> Rows:
        """Return those rows whose primary key, with which they start, no earlier row of any call had."""
        width, visited, first = len(self._table.primary_key), self._visited, Rows()
        for row in rows:
            if row[:width] not in visited:
                visited.add(row[:width])
                first.append(row)
        if self._spilled is None:
            return first
        keys = [self._table.row_key(row[:width]) for row in first]
        earlier = self._spilled.visited.find(keys)
        return [row for row, key in zip(first, keys, strict=True) if key not in earlier]

    def detach(self) -> "WriteBuffer":
        """Return a buffer with the changes so far, and forget them."""
        earlier, self._spilled = copy(self), None
        self._clear(self.changes is not None)
        return earlier

    def add_log(self, later: "WriteBuffer", transaction: KvTransaction) -> None:
        """Take over what another flushed buffer has logged. Neither may have spilled, but this one may do so now."""
        if self.changes is not None:
            self.changes += later.changes or ()
        for index, values in later.unchecked.items():
            self.unchecked.setdefault(index, []).extend(values)
        limits = transaction.database.limits
        if max(map(len, (self.changes or (), *self.unchecked.values()))) > limits.keys:
            self._spilled = SpilledChanges(RunFile(limits.open_file))
            self._spill(self._spilled)

    def change_parts(self) -> Iterable[list[RowChanges]]:
        """Return the logged rows of a flushed buffer, in parts of bounded size."""
        return (self.changes or [],) if self._spilled is None else self._spilled.changes()

    def unchecked_parts(self) -> Iterable[tuple[Index, list[bytes]]]:
        """Return the values that a flushed buffer has written to deferrable indexes, in parts of bounded size."""
        return self.unchecked.items() if self._spilled is None else self._spilled.unchecked()

    # -- Spilling ----------------------------------------------------------------------------------------------------

    @property
    def has_spilled(self) -> bool:
        """Whether earlier changes are in a temporary file."""
        return self._spilled is not None

    def measure(self) -> int:
        """Return the bytes of the values in `puts`."""
        self._put_bytes += sum(map(len, islice(reversed(self.puts.values()), len(self.puts) - self._measured_puts)))
        self._measured_puts = len(self.puts)
        return self._put_bytes

    def spill_if_full(self, transaction: KvTransaction) -> None:
        """Move the changes to a temporary file if they are too many. Raises StaleSnapshot, BadInput or Unavailable."""
        limits = transaction.database.limits
        if len(self.puts) > limits.keys or len(self.deletes) > limits.keys or self.measure() > limits.size:
            if is_lockable(transaction, self._table):
                escalate(transaction, self._table)
            self._spilled = self._spilled or SpilledChanges(RunFile(limits.open_file))
            self._spill(self._spilled)

    def _spill(self, spilled: SpilledChanges) -> None:
        puts, conditional = self.puts, self.conditional_deletes
        # A key that is deleted and put again exists all along, so any other put of it will find it.
        deletes = {key: None for key in self.deletes if key not in puts and key not in conditional}
        new_keys = [key for key in self.must_be_absent if key not in self.deletes or key in conditional]
        spilled.new_keys.add({key: puts.pop(key) for key in new_keys})
        spilled.puts.add(puts)
        spilled.deletes.add(deletes)
        spilled.conditional_deletes.add({key: encode_plain(sorted(values)) for key, values in conditional.items()})
        spilled.visited.add({self._table.row_key(each): None for each in self._visited})
        for index, values in self.unchecked.items():
            spilled.add_unchecked(index, values)
        if self.changes:
            spilled.add_changes(self.changes)
        self._clear(self.changes is not None)

    # -- Flushing ----------------------------------------------------------------------------------------------------

    def flush(self, transaction: KvTransaction, state: TransactionState) -> Coro[None]:
        """Check uniqueness and pass all changes to the transaction, or none. Raises 23505 or StaleSnapshot."""
        for each in state.frames:
            each.before_write(self._table, self)
        handle = state.catalog.open(self._table)
        handle.is_kept |= bool(self.puts or self.deletes or self._spilled)
        handle.removes_keys |= bool(self.deletes)
        if self.puts or self.deletes or self._spilled:
            yield from announce_write(state, self._table, self.conditional_deletes)
        if self.has_infinite_time:
            yield from require_infinite_times(transaction)
        if self._spilled is not None:
            yield from state.atomically(self._flush_spilled(self._spilled, transaction, state))
            return
        attempt = transaction.state
        if attempt.is_large:
            yield from require_large_statements(transaction, self._table)
        if locks_writes(transaction, self._table):
            yield from self._lock(transaction)
        if self.conditional_deletes:
            yield from self._resolve_conditional_deletes(transaction)
        keys_to_check = [key for key in self.must_be_absent if key not in self.deletes and key not in self.known_absent]
        if keys_to_check:
            # The read set is about to be widened, and any concurrent insert could then abort the transaction.
            if len(attempt.reads) + len(keys_to_check) > attempt.keys_max and is_lockable(transaction, self._table):
                escalate(transaction, self._table)
            yield from self._require_absent(transaction, keys_to_check, self.puts)
        if not transaction.start_ts:  # The snapshot must confirm the statement's schema before anything is written.
            yield from transaction.ensure_start_ts()
        transaction.write_many(self.deletes | self.puts)

    def _flush_spilled(
        self, spilled: SpilledChanges, transaction: KvTransaction, state: TransactionState
    ) -> Coro[None]:
        """Pass on all deletes and then all puts, so that a new key meets exactly the keys that remain."""
        yield from require_large_statements(transaction, self._table)
        yield from transaction.ensure_start_ts()
        self._spill(spilled)
        for writes in (spilled.conditional_deletes, spilled.deletes, spilled.puts, spilled.new_keys):
            for page in writes.pages():
                if writes is spilled.conditional_deletes:
                    stored = zip(page.items(), (yield from get_values(transaction, list(page))), strict=True)
                    page = {key: None for (key, values), value in stored if value in decode_plain(values or b"")}
                elif writes is spilled.new_keys:
                    yield from self._require_absent(transaction, list(page), page)
                transaction.write_many(page)
                if loading := loading_of(transaction):
                    yield from loading.checkpoint()
                yield from state.workspace.pace(len(page))

    def _require_absent(
        self, transaction: KvTransaction, keys: list[bytes], puts: Mapping[bytes, bytes | None]
    ) -> Coro[None]:
        """Raise 23505 if one of `keys` exists."""
        table = self._table
        for key, value in zip(keys, (yield from get_values(transaction, keys)), strict=True):
            if value is not None:
                indexes = (table.primary_index, *table.indexes)
                index = next(each for each in indexes if key.startswith(table.index_prefix(each)))
                raise unique_violation(table, index, puts[key] or b"")

    def _lock(self, transaction: KvTransaction) -> Coro[None]:
        """Lock the rows that change, and the unique keys that appear or go. A row's lock covers its other entries."""
        table, puts, deletes, inner = self._table, self.puts, self.deletes, transaction
        unique = tuple(map(table.index_prefix, (table.primary_index, *(each for each in table.indexes if each.unique))))
        removed = [key for key in deletes if key not in puts and key.startswith(unique)]
        added = [key for key in self.must_be_absent if key not in deletes]
        rows = [key for key in puts if key.startswith(unique[0])]
        # As in PostgreSQL, a statement holds no new key while it waits for a row.
        stored_rows = sorted({key for key in (*removed, *rows) if key.startswith(unique[0])}.difference(added))
        keys = [*stored_rows, *sorted({*removed, *added, *self.conditional_deletes}.difference(stored_rows))]
        if keys:
            exists = (yield from lock_current(transaction, table, keys, UPDATE if removed else NO_KEY_UPDATE)).exists
            absent = {each: key for key in added if exists.get(each := inner.range_key(key)) is False}
            written = inner.state.find_writes(absent)
            self.known_absent.update(key for each, key in absent.items() if each not in written)

    def _resolve_conditional_deletes(self, transaction: KvTransaction) -> Coro[None]:
        """Cancel the conditional deletes whose stored entry belongs to another row."""
        existing = yield from get_values(transaction, list(self.conditional_deletes))
        for (key, expected_values), value in zip(self.conditional_deletes.items(), existing, strict=True):
            if value not in expected_values:
                del self.deletes[key]


def unique_violation(table: Table, index: Index, value: bytes) -> SqlError:
    """Return the error for the row or index entry `value`, whose key another row has."""
    constraint = "the primary key" if index.is_primary else f"unique index {index.name}"
    name = index.name or table.primary_key_constraint
    message = f"duplicate key {format_stored_key(table, index, value)} violates {constraint} of table {table.name}"
    return SqlError("23505", message).for_postgres(
        f'duplicate key value violates unique constraint "{name}"',
        detail=f"Key {format_stored_key(table, index, value, postgres=True)} already exists.",
        table=table.name,
        constraint=name,
    )


class RowWriter:
    """A writer that turns row changes into puts and deletes of rows and index entries in a `WriteBuffer`.

    Input rows of an update or delete start with the old values of the columns at `change.old_positions`.
    """

    def __init__(
        self,
        change: plan.Insert | plan.Update | plan.Delete | plan.OnConflictUpdate,
        table: Table,
    ) -> None:
        old = () if isinstance(change, plan.Insert) else change.old_positions
        self._old_positions, self._old_width = old, len(old)
        self.compute_generated = None if isinstance(change, plan.Delete) else compile_generated_columns(table)
        self.check = compile_checks(table, None if isinstance(change, plan.Delete) else change.checks)
        self._primary = table.primary_index
        self._key_width = len(table.primary_key)
        self._key_values = tuple_getter(table.primary_key)
        self._layout = table.layout
        self._table = table
        self._indexes = [
            (
                IndexEncoder(table, each),
                compile_entries(table, each),
                compile_entries(table, each, old) if old else None,
            )
            for each in change.indexes
        ]

    def insert(self, buffer: WriteBuffer, rows: Rows) -> Rows:
        """Buffer the insertion of complete rows that have passed `check`, and return them."""
        self._put_rows(buffer, rows, must_be_absent=True)
        self._add_index_entries(buffer, rows)
        if rows:
            buffer.last_inserted = rows[-1]
        if buffer.changes is not None:
            buffer.changes.append(RowChanges((), [], rows))
        return rows

    def update(self, buffer: WriteBuffer, rows: Rows) -> Rows:
        """Buffer updates and return the new rows.

        Each input row consists of the old values, primary key first, followed by the complete new row.
        """
        new_rows = [each[self._old_width :] for each in rows]
        if self.compute_generated is not None:
            new_rows = self.compute_generated(new_rows)
        self.check(new_rows)
        if buffer.changes is not None:
            buffer.changes.append(RowChanges(self._old_positions, rows, new_rows))
        old_keys = [each[: self._key_width] for each in rows]
        if old_keys == list(map(self._key_values, new_rows)):
            self._put_rows(buffer, new_rows, must_be_absent=False)
        else:
            for old, row in zip(old_keys, new_rows, strict=True):
                if is_moved := self._key_values(row) != old:
                    buffer.delete([self.key(old)])
                self._put_rows(buffer, [row], must_be_absent=is_moved)
        self._delete_index_entries(buffer, rows)
        self._add_index_entries(buffer, new_rows)
        return new_rows

    def delete(self, buffer: WriteBuffer, rows: Rows) -> Rows:
        """Buffer the deletion of rows, given by their old values, and return them."""
        if buffer.changes is not None:
            buffer.changes.append(RowChanges(self._old_positions, rows, []))
        if len(rows) < COLUMN_ROWS_MIN:
            buffer.delete([self.key(row[: self._key_width]) for row in rows])
        else:
            buffer.delete(self._table.row_keys(columns_of(rows)[: self._key_width]))
        self._delete_index_entries(buffer, rows)
        return rows

    def _put_rows(self, buffer: WriteBuffer, rows: Rows, must_be_absent: bool) -> None:
        """Buffer complete rows, without their index entries."""
        infinities = Infinity.times_stored
        self._encode_rows(buffer, rows, must_be_absent)
        buffer.has_infinite_time |= infinities != Infinity.times_stored

    def _encode_rows(self, buffer: WriteBuffer, rows: Rows, must_be_absent: bool) -> None:
        if len(rows) >= COLUMN_ROWS_MIN:
            columns = columns_of(rows)
            keys = self._table.row_keys(self._key_values(tuple(columns)))
            if max(map(len, keys)) <= KEY_BYTES_MAX:
                buffer.put_many(keys, self._layout.encode_columns(columns), self._primary, must_be_absent)
                return
        for row in rows:
            buffer.put(self.key(self._key_values(row)), self._layout.encode(row), self._primary, must_be_absent)

    def _add_index_entries(self, buffer: WriteBuffer, rows: Rows) -> None:
        """Buffer the index entries of new rows."""
        for encoder, new, _ in self._indexes:
            index, entries = encoder.index, new(rows)
            can_collide = index.unique and any(map(encoder.can_collide, entries))
            buffer.put_many(encoder.keys(entries), encoder.values(entries), index, must_be_absent=can_collide)
            if index.deferral:
                buffer.unchecked.setdefault(index, []).extend(encoder.unique_values(entries))

    def _delete_index_entries(self, buffer: WriteBuffer, rows: Rows) -> None:
        """Buffer the deletion of the index entries for the old values of `rows`."""
        for encoder, _, old in self._indexes:
            assert old is not None, "an update or delete must provide the old column values"
            entries = old(rows)
            keys = encoder.keys(entries)
            buffer.delete(keys)
            if encoder.index.unique and encoder.index.building:
                for key, value in zip(keys, encoder.values(entries), strict=True):
                    buffer.conditional_deletes.setdefault(key, set()).add(value)

    def key(self, values: Sequence[Any]) -> bytes:
        """Return the key of the row with these primary key values. Raises 54000 if it is too long."""
        key = self._table.row_key(values)
        if is_key_too_long(key):
            raise SqlError(
                "54000",
                f"primary key of {len(key)} bytes exceeds the limit of {KEY_BYTES_MAX} bytes",
                hint="use a shorter primary key, and a unique index for the long values",
            )
        return key
