"""A workload in which locks, plain writes, and fast, slow and wide transactions meet on a few keys.

The nodes' queues are checked by tests/simulator/invariants/promises.py. A run without faults also checks what clients
see: a holder commits, and a plain write does not time out.
"""

from collections.abc import Callable
from random import Random

from argosy.node.base.coroutine import Coro, Gather, Sleep
from argosy.testing.checkers.history import Outcome, Violation
from argosy.testing.workloads.base import Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.locks.user_keys import get_for_update
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.config import OPERATION_TIMEOUT_SECONDS
from argosy.txn.protocol.errors import LockTimeout

KEYS = 24  # A wide write has more keys than a transaction can take turns on.
TASKS_MAX = 4  # of one client, which thus share its newest timestamp
HOLD_SECONDS = (0.0, 0.0, 0.01, 0.02, 0.05, 0.7)  # The longest outlasts a waiter's request.
WORK_SECONDS = (0.0, 0.1, 0.3, 0.3, 0.6, 0.6, 2.5)  # The longest outlasts any turn.
# The weights of locks, transfers, adds, updates and wide writes. Slow updates make all other operations rare.
MIXES = {"locks": (3, 4, 1, 0, 0), "turns": (0, 0, 2, 5, 1), "all": (1, 1, 1, 2, 1)}


class FairnessWorkload(Workload):
    """The first and the last key are locked, and the keys between them are updated without locks."""

    name = "fairness"
    is_calm = False  # whether the run has no faults, so that no lock is lost and no request is late

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [b"fair-%02d" % number for number in range(KEYS)]
        self.mix = rng.choice(list(MIXES.values()))
        self._is_busy = rng.random() < 0.5  # whether readers keep the clients' timestamps rising
        self._failures: list[str] = []

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Run several operations concurrently."""
        database.timeout = OPERATION_TIMEOUT_SECONDS
        kinds = [self._lock, self._transfer, self._add, self._update, self._write_wide]
        tasks = [each(client, database) for each in self.rng.choices(kinds, self.mix, k=self.rng.randint(1, TASKS_MAX))]
        yield from Gather((*tasks, self._read(client, database)))

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Read every key once more."""
        yield from self.retry_until_ok(lambda: database.get_many(self.keys))

    def check(self) -> None:
        """Check that the operations which need no luck have succeeded."""
        if self.is_calm and self._failures:
            raise Violation(f"these operations have failed without a fault: {self._failures}")

    def _expect(self, name: str, client: int, operation: Coro[object]) -> Coro[None]:
        (begin, _, outcome, _), _ = yield from self.run_operation(client, operation)
        self.count(name)
        if outcome is not Outcome.OK:
            self._failures.append(f"{name} of client {client} at {begin:.3f}")

    def _read(self, client: int, database: KvDatabase) -> Coro[None]:
        for _ in range(20 if self._is_busy else 0):
            yield from self.run_operation(client, database.begin().get(self.rng.choice((self.keys[0], self.keys[-1]))))
            yield Sleep(0.02)

    def _lock(self, client: int, database: KvDatabase) -> Coro[None]:
        key, attempt = self.rng.choice((self.keys[0], self.keys[-1])), database.begin()

        def update() -> Coro[None]:
            value = yield from get_for_update(attempt, key)
            yield Sleep(self.rng.choice(HOLD_SECONDS))
            attempt.put(key, value or b"0")
            yield from attempt.commit()

        try:
            yield from self._expect("lock", client, update())
        except LockTimeout:
            self._failures.append(f"a lock of client {client} has timed out at {self.clock():.3f}")
        attempt.rollback()
        yield from attempt.release_locks()

    def _transfer(self, client: int, database: KvDatabase) -> Coro[None]:
        def body(transaction: KvTransaction) -> Coro[None]:
            transaction.add(self.keys[0], 1)
            transaction.add(self.keys[-1], -1)
            yield from ()

        yield from self.run_operation(client, database.run(body))

    def _add(self, client: int, database: KvDatabase) -> Coro[None]:
        yield Sleep(self.rng.uniform(0.0, 0.3))
        yield from self._expect("add", client, database.add(self.rng.choice((*self.keys[:2], *self.keys[-2:])), 1))

    def _update(self, client: int, database: KvDatabase) -> Coro[None]:
        key, seconds = self.rng.choice((self.keys[1], self.keys[-2])), self.rng.choice(WORK_SECONDS)

        def body(transaction: KvTransaction) -> Coro[None]:
            value = yield from transaction.get(key)
            yield Sleep(seconds)
            transaction.put(key, value or b"0")

        yield from self.run_operation(client, database.run(body))

    def _write_wide(self, client: int, database: KvDatabase) -> Coro[None]:
        def body(transaction: KvTransaction) -> Coro[None]:
            transaction.write_many(dict.fromkeys(self.keys[1:-1], b"0"))
            yield from ()

        yield from self._expect("wide write", client, database.run(body))
