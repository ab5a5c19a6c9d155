"""The `drops` workload: tables that are replaced and cleared, under writes, old snapshots and chains of backups.

The clients follow SQL's protocol with plain keys, which gives many more drops in a run than statements would. The MVCC
model checks that no row is cleared too early (rules DR1 and DR2).
"""

import logging
from collections.abc import Callable
from functools import partial
from random import Random

from argosy.node.base.coroutine import Coro, Sleep
from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.storage.descriptor_encoding import decode_table, encode_table
from argosy.sql.storage.descriptors import Table
from argosy.sql.storage.key_encoding import table_key, table_prefix
from argosy.testing.sim.mvcc_model import Versions
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.dropped_spans import push_writers
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.evaluation.export import Version
from argosy.txn.gc.dropped_tables import DroppedTableCleaner, delete_page
from argosy.txn.protocol.drop_markers import DROP_MARKER_PREFIX, PREFIX_END
from tests.simulator.invariants.convergence import run_full_gc
from tests.simulator.workloads.backups import BackupWorkload

DESCRIPTOR = table_key("table")
TABLES_START = b"\x22"
TABLES_END = b"\x23"
FIRST_STORAGE_ID = 256
PREFIX_BYTES = 3
COUNTER = b"\x20"
ROWS = [b"\x21\x01%d" % number for number in range(6)]
FINAL_PASSES = 5
_NULL_HANDLER = logging.NullHandler()


def expect_false_markers() -> None:
    """Keep the reports of false markers off the terminal. A configured log still gets them."""
    logging.getLogger("argosy.markers").addHandler(_NULL_HANDLER)


def _storage_id(descriptor: bytes | None) -> int:
    return FIRST_STORAGE_ID if descriptor is None else decode_table(descriptor).storage_id


def _prefix_of(descriptor: bytes | None) -> bytes:
    return table_prefix(_storage_id(descriptor))


class DropWorkload(BackupWorkload):
    """Client 0 takes backups, while the others write, read and replace one table."""

    name = "drops"
    keyspace = SQL_SPACE
    checked_prefix = TABLES_START

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        expect_false_markers()
        self.keys = [table_prefix(FIRST_STORAGE_ID + number) + rng.choice(ROWS) for number in range(12)]

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Take a backup, or run one transaction."""
        if client == 0:
            yield from super().step(client, database)
            return
        database = database.with_keyspace(SQL_SPACE)
        if self.rng.random() < 0.13:
            yield from self.run_operation(client, self._drop(database))
            return
        bodies = (self._write, self._read, self._reserve_late, self._purge, self._mark, partial(self._clean, database))
        (body,) = self.rng.choices(bodies, (12, 3, 2, 2, 1, 2))
        yield from self.run_operation(client, self.run_txn_once(database, body))

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Check that collection leaves no marker, and only the keys of the current table (rule DR3)."""
        yield from super().finish(database)
        database = database.with_keyspace(SQL_SPACE)
        cleaner = DroppedTableCleaner(database)
        for _ in range(FINAL_PASSES):
            yield from cleaner.resume((yield from run_full_gc(database.router)))
            _, rows = yield from self.retry_until_ok(database.scan)
            current = _prefix_of(dict(rows).get(DESCRIPTOR))
            left = [key for key, _ in rows if not key.startswith((DESCRIPTOR, current))]
            if not left:
                return
        self._problem = f"dropped tables have left the keys {left} (rule DR3)"

    def _state_at(self, history: Versions, timestamp: int) -> set[Version]:
        """Return only the rows of the table that was current at a timestamp (rule DR4)."""
        state = super()._state_at(history, timestamp)
        current = _prefix_of({key: value for key, _, value in state}.get(SQL_SPACE + DESCRIPTOR))
        return {each for each in state if each[0].startswith(SQL_SPACE + current)}

    def _current_prefix(self, transaction: KvTransaction) -> Coro[bytes]:
        return _prefix_of((yield from transaction.get(DESCRIPTOR)))

    def _write(self, transaction: KvTransaction) -> Coro[None]:
        prefix = yield from self._current_prefix(transaction)
        for row in self.rng.sample((COUNTER, *ROWS), 4):
            transaction.write_many({prefix + row: None if self.rng.random() < 0.2 else self._value()})

    def _read(self, transaction: KvTransaction) -> Coro[None]:
        prefix = yield from self._current_prefix(transaction)
        yield Sleep(self.rng.choice((0.0, 0.0, 0.8)))
        yield from transaction.scan(prefix, prefix + PREFIX_END)

    def _drop(self, database: KvDatabase) -> Coro[None]:
        """Replace the table, and check that a transaction which was open before cannot write it (rule DR5)."""
        writer = database.begin()
        written_prefix = yield from self._current_prefix(writer)
        writer.put(written_prefix + self.rng.choice(ROWS) + b"late", self._value())
        transaction = database.begin()
        storage_id = _storage_id((yield from transaction.get(DESCRIPTOR)))
        prefix = table_prefix(storage_id)
        transaction.put(DROP_MARKER_PREFIX + prefix, prefix)
        transaction.put(DESCRIPTOR, encode_table(Table(storage_id + 1, "table", columns=(), primary_key=())))
        yield from transaction.commit()
        yield from push_writers(database, [written_prefix])
        yield from writer.commit()
        self._problem = f"a write to {written_prefix!r} was committed after its drop (rule DR5)"

    def _mark(self, transaction: KvTransaction) -> Coro[None]:
        """Mark the current table as dropped, which must have no effect (rule DR6)."""
        if descriptor := (yield from transaction.get(DESCRIPTOR)):
            prefix = _prefix_of(descriptor)
            transaction.put(DROP_MARKER_PREFIX + prefix, prefix)

    def _reserve_late(self, transaction: KvTransaction) -> Coro[None]:
        """Advance the counter of the oldest table, which may be dropped, without reading the catalog."""
        for key, _ in (yield from transaction.scan(TABLES_START, TABLES_END, 1)):
            if key[PREFIX_BYTES:] == COUNTER:
                yield Sleep(self.rng.choice((0.0, 0.4)))
                transaction.put(key, self._value())

    def _purge(self, transaction: KvTransaction) -> Coro[None]:
        """Delete a dropped table row by row, as the cleanup of a part of the catalog does."""
        for marker, prefix in (yield from transaction.scan(DROP_MARKER_PREFIX, DROP_MARKER_PREFIX + PREFIX_END, 1)):
            if self.rng.random() < 0.2:
                yield from delete_page(marker, prefix, prefix, transaction)
            else:  # The client stops after its first batch.
                rows = yield from transaction.scan(prefix, prefix + PREFIX_END, 2)
                transaction.write_many({key: None for key, _ in rows})

    def _clean(self, database: KvDatabase, transaction: KvTransaction) -> Coro[None]:
        """Run a second cleaner with small pages. It assumes too high a safe point, which the ranges must notice."""
        yield from self._current_prefix(transaction)
        yield from DroppedTableCleaner(database, page_rows=self.rng.randint(1, 5)).resume(transaction.start_ts)
