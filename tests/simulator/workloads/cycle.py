"""The `cycle` workload: each key holds the next key of a ring, and transactions swap neighbors.

It follows FoundationDB's workload of that name. Each read depends on the previous one and the writes depend on all of
them, so one stale read breaks the ring permanently.
"""

from collections.abc import Callable
from random import Random

from argosy.node.base.coroutine import Coro
from argosy.testing.workloads.base import Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction, Row
from tests.simulator.checkers.snapshot_invariants import RingChecker, SnapshotRead

RING_SIZE = 16


class CycleWorkload(Workload):
    """Transactions that reorder one ring of all keys."""

    name = "cycle"

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [b"ring-%02d" % number for number in range(RING_SIZE)]
        self._checker = RingChecker(self.keys)

    def prepare(self, database: KvDatabase) -> Coro[None]:
        """Create the ring in one transaction."""

        def create_ring() -> Coro[int]:
            transaction = database.begin()
            for key, successor in zip(self.keys, [*self.keys[1:], self.keys[0]], strict=True):
                transaction.put(key, successor)
            return (yield from transaction.commit())

        yield from self.retry_until_ok(create_ring)

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Swap two neighbors, or read the ring."""
        if self.rng.random() < 0.75:
            yield from self.run_operation(client, database.run(self._swap))
            return
        op_fields, rows = yield from self.run_operation(client, self._read_ring(database))
        self._checker.record(SnapshotRead(*op_fields, tuple(rows or ())))

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Read the ring once more, retrying until that succeeds."""
        op_fields, rows = yield from self.retry_until_ok(lambda: self._read_ring(database))
        self._checker.record(SnapshotRead(*op_fields, tuple(rows)))

    def check(self) -> None:
        """Check that every read saw a single ring."""
        self._checker.check()

    def _swap(self, transaction: KvTransaction) -> Coro[None]:
        """Turn first → second → third → fourth into first → third → second → fourth."""
        first = self.rng.choice(self.keys)
        second = yield from self._read_successor(transaction, first)
        third = yield from self._read_successor(transaction, second)
        fourth = yield from self._read_successor(transaction, third)
        transaction.put(first, third)
        transaction.put(third, second)
        transaction.put(second, fourth)

    def _read_successor(self, transaction: KvTransaction, key: bytes) -> Coro[bytes]:
        """Return the next key. An absent key points to itself, which breaks the ring for the final read."""
        return (yield from transaction.get(key)) or key

    def _read_ring(self, database: KvDatabase) -> Coro[list[Row]]:
        if self.rng.random() < 0.5:
            return (yield from self.random_scan(database, self.keys[0], self.keys[-1] + b"\x00"))
        values = yield from database.get_many(self.keys)
        return [(key, value) for key, value in zip(self.keys, values, strict=True) if value is not None]
