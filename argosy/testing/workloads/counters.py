"""The `counters` workload: retried transactions increment one or two counters.

A retry of a transaction that had committed counts twice, and a lost update misses an increment.
"""

from collections.abc import Callable
from random import Random

from argosy.node.base.coroutine import Coro
from argosy.testing.checkers.sets_counters import CounterChecker, CounterIncrement, CounterRead
from argosy.testing.workloads.base import Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction

COUNTERS = 6
AMOUNT_MAX = 5


class CounterWorkload(Workload):
    """Increments of a few counters, so that transactions conflict often."""

    name = "counters"

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [b"counter-%02d" % number for number in range(COUNTERS)]
        self._checker = CounterChecker()

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Increment or read counters."""
        roll = self.rng.random()
        keys = self.rng.sample(self.keys, 2 if roll < 0.2 else 1)
        if roll < 0.6:
            yield from self._increment(client, database, keys)
        elif roll < 0.85:
            op_fields, value = yield from self.run_operation(client, database.get(keys[0]))
            self._checker.record(CounterRead(*op_fields, keys[0], int(value or 0)))
        else:
            op_fields, values = yield from self.run_operation(client, database.get_many(self.keys))
            for key, value in zip(self.keys, values or [None] * COUNTERS, strict=True):
                self._checker.record(CounterRead(*op_fields, key, int(value or 0)))

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Read every counter once more."""
        op_fields, values = yield from self.retry_until_ok(lambda: database.get_many(self.keys))
        for key, value in zip(self.keys, values, strict=True):
            self._checker.record(CounterRead(*op_fields, key, int(value or 0)))

    def check(self) -> None:
        """Check that counters stay within their bounds, never decrease, and count each increment once."""
        self._checker.check()

    def _increment(self, client: int, database: KvDatabase, keys: list[bytes]) -> Coro[None]:
        amount = self.rng.randint(1, AMOUNT_MAX)

        def body(transaction: KvTransaction) -> Coro[dict[bytes, int]]:
            new_values = {}
            for key in keys:
                new_values[key] = int((yield from transaction.get(key)) or 0) + amount
                transaction.put(key, b"%d" % new_values[key])
            return new_values

        op_fields, new_values = yield from self.run_operation(client, database.run(body))
        for key in keys:
            self._checker.record(
                CounterIncrement(*op_fields, key, amount, None if new_values is None else new_values[key])
            )
