"""The `crowd` workload: each client runs several concurrent operations of every kind on a few keys.

It maximizes the interleavings between operations. Its own check is weak: no client sees a value that was never written,
or whose write failed. The MVCC model checks that each reply was correct (argosy/testing/sim/mvcc_model.py).
"""

from collections.abc import Callable, Iterable
from random import Random
from typing import Any

from argosy.node.base.coroutine import Coro, Gather, Sleep
from argosy.testing.checkers.history import Outcome, Violation
from argosy.testing.workloads.base import Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction

KEYS = 8
CONCURRENT_OPS_MAX = 6  # per client
KEYS_PER_TXN_MAX = 3
THINK_SECONDS = (0.0, 0.0, 0.0, 1.0)  # maximum pause after each read of a transaction, so that others interleave
# The weights of puts, reads, read-modify-writes and snapshots. Frequent snapshots push the timestamps of puts (rule
# C1).
OPERATION_MIXES = ((3, 2, 5, 1),) * 3 + ((6, 0, 3, 6),)


class ContentionWorkload(Workload):
    """Concurrent operations on a few keys. Every write has a unique value."""

    name = "crowd"

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [b"crowd-%d" % number for number in range(KEYS)]
        self._mix = rng.choice(OPERATION_MIXES)
        self._observed: set[bytes | None] = {None}
        self._write_outcomes: dict[bytes | None, Outcome] = {None: Outcome.OK}
        self._commit_timestamps: list[int] = []

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Run several operations concurrently."""
        nearest_database = KvDatabase(database.router, timeout=database.timeout, nearest=True)
        operations = self.rng.choices(
            (self._put, self._read, self._read_modify_write, self._read_snapshot), self._mix, k=CONCURRENT_OPS_MAX
        )
        coroutines = [operation(client, self.rng.choice((database, nearest_database))) for operation in operations]
        yield from Gather(tuple(coroutines[: self.rng.randint(1, CONCURRENT_OPS_MAX)]))

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Read every key once more."""
        _, values = yield from self.retry_until_ok(lambda: database.get_many(self.keys))
        self._observed.update(values)

    def check(self) -> None:
        """Check that every observed value comes from a write that did not fail."""
        for value in self._observed:
            if self._write_outcomes.get(value, Outcome.FAILED) is Outcome.FAILED:
                raise Violation(f"{value!r} was read, but it was never written or its write was reported as failed")

    def _put(self, client: int, database: KvDatabase) -> Coro[None]:
        key, value = self.rng.choice(self.keys), self._new_value()
        (_, _, self._write_outcomes[value], _), _ = yield from self.run_operation(client, database.put(key, value))

    def _read(self, client: int, database: KvDatabase) -> Coro[None]:
        """Get one key, or scan a span."""
        first, last = sorted(self.rng.sample(self.keys, 2))
        if self.rng.random() < 0.5:
            _, value = yield from self.run_operation(client, database.get(first))
            self._observed.add(value)
        else:
            _, rows = yield from self.run_operation(client, self.random_scan(database, first, last))
            self._record_rows(rows)

    def _read_snapshot(self, client: int, database: KvDatabase) -> Coro[None]:
        """Scan a snapshot of the present or of a recent commit. Older transactions may still be running."""
        read_ts = self.rng.choice([None, *self._commit_timestamps[-3:]])

        def scan_snapshot() -> Coro[Any]:
            snapshot = yield from database.snapshot(read_ts)
            return (yield from snapshot.scan(self.keys[0], self.keys[-1] + b"\x00"))

        _, rows = yield from self.run_operation(client, scan_snapshot())
        self._record_rows(rows)

    def _read_modify_write(self, client: int, database: KvDatabase) -> Coro[None]:
        """Read some keys, then write some of them and maybe others."""
        read_keys = self.rng.sample(self.keys, self.rng.randint(0, KEYS_PER_TXN_MAX))
        write_keys = self.rng.sample(read_keys or self.keys, 1) + self.rng.sample(self.keys, self.rng.randint(0, 2))
        values = {key: self._new_value() for key in write_keys}
        think_seconds = self.rng.random() * self.rng.choice(THINK_SECONDS)

        def body(transaction: KvTransaction) -> Coro[None]:
            for key in read_keys:
                self._observed.add((yield from transaction.get(key)))
                yield Sleep(think_seconds)
            for key, value in values.items():
                transaction.put(key, value)

        (_, _, outcome, _), commit_ts = yield from self.run_operation(client, self.run_txn_once(database, body))
        self._write_outcomes.update(dict.fromkeys(values.values(), outcome))
        if commit_ts:
            self._commit_timestamps.append(commit_ts)

    def _new_value(self) -> bytes:
        """Return a unique value. Its outcome starts as unknown, because it may be read before its write returns."""
        value = b"%d" % self.next_unique_id()
        self._write_outcomes[value] = Outcome.UNKNOWN
        return value

    def _record_rows(self, rows: Iterable[tuple[bytes, bytes]] | None) -> None:
        self._observed.update(value for _, value in rows or ())
