"""The `counters` and `turns` workloads: retried transactions increment a few counters.

A retry of a transaction that had committed counts twice, and a lost update misses an increment.
"""

from collections.abc import Callable
from random import Random

from argosy.node.base.coroutine import Coro, Sleep
from argosy.testing.workloads.base import Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.retries.loop import RetryLoop
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Aborted, Unavailable
from tests.simulator.checkers.sets_counters import CounterChecker, CounterIncrement, CounterRead

COUNTERS = 6
AMOUNT_MAX = 5
STALL_SECONDS_MAX = 3.0  # longer than any turn

Body = Callable[[KvTransaction], Coro[dict[bytes, int]]]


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

    def _run(self, database: KvDatabase, body: Body) -> Coro[dict[bytes, int]]:
        return database.run(body)

    def _before_commit(self) -> Coro[None]:
        yield from ()

    def _increment(self, client: int, database: KvDatabase, keys: list[bytes]) -> Coro[None]:
        amount = self.rng.randint(1, AMOUNT_MAX)

        def body(transaction: KvTransaction) -> Coro[dict[bytes, int]]:
            new_values = {}
            for key in keys:
                new_values[key] = int((yield from transaction.get(key)) or 0) + amount
                transaction.put(key, b"%d" % new_values[key])
            yield from self._before_commit()
            return new_values

        op_fields, new_values = yield from self.run_operation(client, self._run(database, body))
        for key in keys:
            self._checker.record(
                CounterIncrement(*op_fields, key, amount, None if new_values is None else new_values[key])
            )


class TurnWorkload(CounterWorkload):
    """Many clients that queue on one to three counters, in any order. Some stall or fail during their turn."""

    name = "turns"
    concurrency = 3

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Increment counters, most often the first."""
        keys = self.keys[:1] if self.rng.random() < 0.7 else self.rng.sample(self.keys[:4], self.rng.randint(1, 3))
        yield from self._increment(client, database, keys)

    def _run(self, database: KvDatabase, body: Body) -> Coro[dict[bytes, int]]:
        """Retry as `KvDatabase.run` does, or as the public APIs do, whose first attempts may queue too."""
        if self.rng.random() < 0.5:
            return (yield from database.run(body))
        retries = RetryLoop(database, body, database.timeout)
        while True:  # After an error, this loop leaves its turns to expire, as a client that dies would.
            attempt = retries.begin()
            try:
                result = yield from body(attempt)
                yield from retries.commit(attempt)
                return result
            except Aborted as error:
                retry = retries.prepare_retry(attempt, error)
            yield from retry

    def _before_commit(self) -> Coro[None]:
        roll = self.rng.random()
        if roll < 0.01:
            raise Unavailable("the client gives up")
        yield Sleep(self.rng.uniform(0.0, STALL_SECONDS_MAX if roll < 0.02 else 0.03))
