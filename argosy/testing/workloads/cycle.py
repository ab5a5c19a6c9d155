"""`cycle`: keys that form a ring, each holding the next one; steps change the order of three neighbours.

After FoundationDB's workload of that name: what a step writes follows from reads that follow from each other, so one
stale read breaks the ring for ever. What is checked is owned by argosy/testing/checkers/snapshot_invariants.py. Read next:
argosy/testing/workloads/counters.py.
"""

from collections.abc import Callable
from random import Random

from argosy.node.base.coroutine import Coro
from argosy.testing.checkers.snapshot_invariants import RingChecker, SnapshotRead
from argosy.testing.workloads.base import Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction, Row

RING_SIZE = 16


class CycleWorkload(Workload):
    """One ring of all keys, in any order."""

    name = "cycle"

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [b"ring-%02d" % number for number in range(RING_SIZE)]
        self._checker = RingChecker(self.keys)

    def prepare(self, database: KvDatabase) -> Coro[None]:
        """Close the ring, in one transaction."""

        def closing() -> Coro[int]:
            transaction = database.begin()
            for key, successor in zip(self.keys, [*self.keys[1:], self.keys[0]], strict=True):
                transaction.put(key, successor)
            return (yield from transaction.commit())

        yield from self.retry_until_ok(closing)

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Swap two neighbours, or look at the ring."""
        if self.rng.random() < 0.75:
            yield from self.run_operation(client, database.run(self._swap))
            return
        op_fields, rows = yield from self.run_operation(client, self._read_ring(database))
        self._checker.record(SnapshotRead(*op_fields, tuple(rows or ())))

    def finish(self, database: KvDatabase) -> Coro[None]:
        """A last look, which must succeed."""
        op_fields, rows = yield from self.retry_until_ok(lambda: self._read_ring(database))
        self._checker.record(SnapshotRead(*op_fields, tuple(rows)))

    def check(self) -> None:
        """Every look showed one ring."""
        self._checker.check()

    def _swap(self, transaction: KvTransaction) -> Coro[None]:
        """first → second → third → fourth becomes first → third → second → fourth."""
        first = self.rng.choice(self.keys)
        second = yield from self._read_successor(transaction, first)
        third = yield from self._read_successor(transaction, second)
        fourth = yield from self._read_successor(transaction, third)
        transaction.put(first, third)
        transaction.put(third, second)
        transaction.put(second, fourth)

    def _read_successor(self, transaction: KvTransaction, key: bytes) -> Coro[bytes]:
        """An absent key closes the ring too early, which the last look tells."""
        return (yield from transaction.get(key)) or key

    def _read_ring(self, database: KvDatabase) -> Coro[list[Row]]:
        if self.rng.random() < 0.5:
            return (yield from self.random_scan(database, self.keys[0], self.keys[-1] + b"\x00"))
        values = yield from database.get_many(self.keys)
        return [(key, value) for key, value in zip(self.keys, values, strict=True) if value is not None]
