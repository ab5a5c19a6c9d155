"""The passage of changed keys to the transaction, with their locks and the check of uniqueness (rules S5 and S6)."""

from collections.abc import Callable, Collection, Mapping
from itertools import islice
from operator import methodcaller

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.config import VALUE_BYTES_MAX
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import WORK_PER_STEP
from argosy.sql.executor.locks import (
    announce_write,
    is_lockable,
    lock_keys,
    locks_writes,
    prepare_large_restart,
    protect_large_write,
    require_room,
)
from argosy.sql.executor.privileges import without_hidden_key
from argosy.sql.executor.references.uniqueness import unique_violation
from argosy.sql.executor.restart import Restart, StaleSnapshot
from argosy.sql.executor.spill.key_map import KeyMap
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.storage.catalog import Table
from argosy.sql.storage.transaction import get_values
from argosy.txn.contention.modes import NO_KEY_UPDATE, UPDATE

BATCH_KEYS = 2_000  # Only a first batch with locks is larger, so that most statements lock in key order.


class RowStore:
    """The keys that one write changes in one table. They reach the transaction in batches.

    1. If a key is in both `_puts` and `_deletes`, the put wins. Rows can therefore be added in any order.
    2. `_new_keys` holds the keys that must not exist yet. The check is skipped for keys that the batch also deletes,
       and for those in `known_absent`.
    3. `conditional_deletes` holds keys of a unique index that is building or outdated. The table may have duplicates,
       so the entry at such a key may belong to another row. It is deleted only if it has one of the listed values (see
       sql_lite_frontend/statements/index.py).
    4. A write that `frees_keys` may later remove the key that a batch collides with. That batch and all later ones
       then wait for `finish`, in `_waiting_deletes` and `_waiting_puts`. A put in place counts as a delete there too.
    5. A large write that has met a changed row `_is_stale`. It only locks its further batches, and then starts again.
    """

    def __init__(self, table: Table, state: TransactionState, frees_keys: bool = False) -> None:
        self.moves_rows = False
        self.find_parents: Callable[[], list[bytes]] | None = None  # as for `lock_keys`
        self._table = table
        self._state = state
        self._transaction = state.transaction
        self._frees_keys = frees_keys
        self._handle = state.catalog.handles[table.name]
        self._handle.removals += frees_keys
        self._has_removed = self._is_large = self._is_waiting = self._is_stale = False
        self.known_absent: set[bytes] = set()
        self.unlocked: dict[bytes, list[bytes]] = {}  # the keys that an upsert has yet to lock, by conflict key
        self.conditional_deletes: dict[bytes, set[bytes]] = {}
        self._puts: dict[bytes, bytes] = {}
        self._deletes: dict[bytes, bytes | None] = {}
        self._new_keys: dict[bytes, None] = {}
        self._measured_puts = self._put_bytes = 0

    def put(self, keys: list[bytes], values: list[bytes], are_new: bool) -> None:
        """Add puts to the batch. Raises 23505 if it has one of the keys already, or 54000 if a value is too large."""
        if (size := max(map(len, values), default=0)) > VALUE_BYTES_MAX:
            raise SqlError("54000", f"row size of {size} bytes exceeds the limit of {VALUE_BYTES_MAX} bytes")
        if are_new:
            self._new_keys.update(dict.fromkeys(keys))
        for key, value in zip(keys, values, strict=True):
            if key in self._puts:
                raise self._violation(key, value)
            self._puts[key] = value

    def delete(self, keys: list[bytes]) -> None:
        """Add deletes to the batch."""
        self._deletes.update(dict.fromkeys(keys))

    def __contains__(self, key: object) -> bool:
        """Return whether a put of `key` has yet to reach the transaction."""
        assert isinstance(key, bytes), "a key consists of bytes"
        return key in self._puts or (self._is_waiting and bool(self._waiting_puts.find((key,))))

    def will_delete(self, key: bytes) -> bool:
        """Return whether a delete of `key` has yet to reach the transaction."""
        return key in self._deletes or (self._is_waiting and bool(self._waiting_deletes.find((key,))))

    def make_room(self) -> Coro[None]:
        """Flush the batch if it is full."""
        transaction = self._transaction
        limits = transaction.database.limits
        self._put_bytes += sum(map(len, islice(reversed(self._puts.values()), len(self._puts) - self._measured_puts)))
        self._measured_puts = len(self._puts)
        needs_locks = not self._is_large and is_lockable(transaction, self._table)
        keys_max = limits.keys if needs_locks else min(limits.keys, BATCH_KEYS)
        if max(len(self._puts), len(self._deletes)) > keys_max or self._put_bytes > limits.size:
            if needs_locks:
                protect_large_write(transaction, self._table, self._only_adds_keys())
                self._is_large = True
            yield from self.flush(may_stay_stale=True)
        elif self._state.workspace.clock is not None:
            yield from self._state.reserve_writes(len(self._puts) + len(self._deletes), self._put_bytes)

    def _only_adds_keys(self) -> bool:
        """Return whether the batch changes no stored row, and needs no scan for the duplicates of a deferrable key."""
        if self._deletes or any(each.deferral for each in self._table.indexes):
            return False
        return not any(map(methodcaller("startswith", self._table.prefix), self._puts.keys() - self._new_keys.keys()))

    def flush(self, may_stay_stale: bool = False) -> Coro[None]:
        """Pass the batch on, and begin the next one. Raises 23505 or Restart."""
        yield from self.pass_on(may_stay_stale)
        self.known_absent = set()
        self.unlocked = {}
        self.conditional_deletes = {}
        self._puts = {}
        self._deletes = {}
        self._new_keys = {}
        self._measured_puts = self._put_bytes = 0

    def pass_on(self, may_stay_stale: bool = False) -> Coro[None]:
        """Lock and check the keys of the batch, and write them or set them aside. Unlike `flush`, it keeps them."""
        transaction = self._transaction
        if not (self._puts or self._deletes or self._is_stale):
            return
        yield from announce_write(self._state, self._table, self._handle, self.conditional_deletes)
        self._handle.is_kept = True
        if locks_writes(transaction, self._table):
            yield from self._lock()
        if self._is_stale:
            if may_stay_stale:
                return
            if self._is_large:
                yield from prepare_large_restart(transaction, self._table)
            raise Restart(StaleSnapshot())
        if self.conditional_deletes:
            yield from self._resolve_conditional_deletes()
        self._has_removed = self._has_removed or not self._deletes.keys() <= self._puts.keys()
        if not (self._is_waiting or self.known_absent.issuperset(self._new_keys)):
            yield from self._check_new_keys()
        if self._is_waiting:
            self._set_aside()
        else:
            self._handle.put_count += len(self._puts)
            yield from self._write(self._deletes | self._puts if self._deletes else self._puts)

    def finish(self, check_rows: Callable[[Collection[bytes]], None]) -> Coro[None]:
        """End a write that `frees_keys`. `check_rows` gets the keys whose changes have waited. Raises like `flush`."""
        yield from self.flush()
        if not self._has_removed:
            self._handle.removals -= 1
        if not self._is_waiting:
            return
        for page in self._waiting_deletes.pages():
            check_rows(page)
            yield from self._write(page)
            yield from self._state.workspace.pace(len(page))
        unique = self._table.unique_prefixes
        for page in self._waiting_puts.pages():
            if taken := (yield from self._first_taken([key for key in page if key.startswith(unique)])):
                raise self._violation(taken, page[taken] or b"")
            self._handle.put_count += len(page)
            yield from self._write(page)
            yield from self._state.workspace.pace(len(page))

    def _write(self, changes: Mapping[bytes, bytes | None]) -> Coro[None]:
        transaction = self._transaction
        if not transaction.state.start_ts:  # The snapshot must confirm the schema while the write can be undone.
            yield from transaction.ensure_start_ts()
        if transaction.loading is None:
            transaction.published.write_many(changes)
        else:
            transaction.write_many(changes)
            yield from transaction.loading.checkpoint()
        if self._state.workspace.clock is not None:
            yield from self._state.reserve_writes(0, 0)

    def _check_new_keys(self) -> Coro[None]:
        """Raise 23505 if a new key is taken, or begin to wait if the write may still free it."""
        unknown = [key for key in self._new_keys if key not in self._deletes and key not in self.known_absent]
        if unknown and (taken := (yield from self._first_taken(unknown))):
            if not self._frees_keys:
                raise self._violation(taken, self._puts[taken])
            self._is_waiting = True
            self._waiting_deletes = KeyMap(self._transaction.database.limits)
            self._waiting_puts = KeyMap(self._transaction.database.limits)

    def _set_aside(self) -> None:
        for key in self._waiting_puts.find(self._puts):
            raise self._violation(key, self._puts[key])
        rows = self._table.prefix
        in_place = [key for key in self._puts if key not in self._new_keys and key.startswith(rows)]
        self._waiting_deletes.update(self._deletes | dict.fromkeys(in_place))
        self._waiting_puts.update(self._puts)

    def _first_taken(self, keys: list[bytes]) -> Coro[bytes | None]:
        """Return the first of `keys` that exists."""
        values = yield from get_values(self._transaction, keys)
        if values.count(None) == len(values):
            return None
        return next(key for key, value in zip(keys, values, strict=True) if value is not None)

    def _violation(self, key: bytes, value: bytes) -> SqlError:
        table = self._table
        index = next(each for each in (table.primary_index, *table.indexes) if key.startswith(table.index_prefix(each)))
        return without_hidden_key(unique_violation(table, index, value), table, self._state)

    def _lock(self) -> Coro[None]:
        """Lock the rows that change, and the unique keys that appear or go. A row's lock covers its other entries."""
        transaction = self._transaction
        is_row = methodcaller("startswith", self._table.prefix)
        is_unique = methodcaller("startswith", self._table.unique_prefixes)
        removed = set(filter(is_unique, self._deletes.keys() - self._puts.keys()))
        added = self._new_keys.keys() - self._deletes.keys()
        rows = set(filter(is_row, removed.union(self._puts)))
        if self.moves_rows:  # As in PostgreSQL, a statement does not hold a row's new key while it waits for the row.
            rows -= added
        keys = sorted(rows) + sorted(removed.union(added, self.conditional_deletes) - rows)
        mode = UPDATE if removed else NO_KEY_UPDATE
        acquired = yield from lock_keys(
            transaction, self._table, keys, mode, will_write=True, find_parents=self.find_parents
        )
        if acquired.is_stale:
            if self._is_large:  # Without the locks, the next run would fare no better.
                require_room(acquired)
            self._is_stale = True
        elif added:
            new_keys = list(filter(added.__contains__, keys))  # in order, for writes that have spilled
            for start in range(0, len(new_keys), WORK_PER_STEP):
                if start:
                    yield from self._state.workspace.pace(0)
                part = new_keys[start : start + WORK_PER_STEP]
                pairs = zip(transaction.keyspace.range_keys(part), part, strict=True)
                absent = {each: key for each, key in pairs if acquired.exists.get(each) is False}
                written = transaction.state.writes.find(absent)
                self.known_absent.update(map(absent.__getitem__, absent.keys() - written.keys()))

    def _resolve_conditional_deletes(self) -> Coro[None]:
        """Cancel the conditional deletes whose stored entry belongs to another row."""
        existing = yield from get_values(self._transaction, list(self.conditional_deletes))
        for (key, expected_values), value in zip(self.conditional_deletes.items(), existing, strict=True):
            if value not in expected_values:
                del self._deletes[key]
