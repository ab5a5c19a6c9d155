"""The `adds` workload: random transactions add to a few counters, with bounds that are often reached."""

from collections.abc import Callable
from functools import partial
from random import Random

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import USER_SPACE
from argosy.testing.checkers.history import Outcome, Violation
from argosy.testing.workloads.base import Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.locks.user_keys import get_for_update
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import LockTimeout, NotACounter, OutOfBounds
from tests.simulator.checkers.adds import Add, AddChecker, AddingTxn, Get, Mark, Put, Step
lazy from argosy.testing.sim.mvcc_model import MvccModel

COUNTERS = 8
LIMIT = 12  # The bounds keep most counters between 0 and this.
STEP_WEIGHTS = {"add": 30, "copy": 3, "get": 2, "scan": 1, "lock": 1, "put": 2, "savepoint": 2}


class AddWorkload(Workload):
    """Adds together with reads, puts, locks and savepoints. `AddChecker` compares them with a read and a write."""

    name = "adds"
    concurrency = 2

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [b"counter-%d" % number for number in range(COUNTERS)]
        self._checker = AddChecker([USER_SPACE + key for key in self.keys])
        self._model: MvccModel | None = None

    def attach_model(self, model: "MvccModel") -> None:
        """Take the record of all versions."""
        self._model = model

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Run a transaction, with or without retries, or an add outside of one."""
        steps: list[Step] = []
        attempts: list[KvTransaction] = []
        begin, roll = self.clock(), self.rng.random()
        body = partial(self._run_steps, steps, attempts)
        operation: Coro[object]
        if roll < 0.1:
            add = self._random_add(self.rng.choice(self.keys))
            steps.append(add)
            operation = database.add(add.key[1:], add.amount, add.minimum, add.maximum)
        else:
            operation = database.run(body) if roll < 0.6 else self.run_txn_once(database, body)
        refusal = None
        try:
            (_, _, outcome, _), _ = yield from self.run_operation(client, operation)
        except (NotACounter, OutOfBounds) as error:
            self.count("refused")
            outcome, refusal = Outcome.FAILED, error.with_traceback(None)
        except LockTimeout:
            outcome = Outcome.FAILED
        timestamp = attempts[-1].timestamp if attempts and (refusal or outcome is Outcome.OK) else 0
        self._checker.record(AddingTxn(begin, self.clock(), outcome, client, tuple(steps), timestamp, refusal))
        for attempt in attempts:
            attempt.rollback()
            yield from attempt.release_locks()

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Write all counters again. That turns their intents into versions, which a read need not do."""
        yield from self.retry_until_ok(lambda: database.run(self._rewrite))

    def check(self) -> None:
        """Replay all transactions."""
        if self._model is None:
            raise Violation("the adds workload needs the simulator's record of versions")
        self._checker.check(self._model.values())

    def _rewrite(self, transaction: KvTransaction) -> Coro[None]:
        values = yield from transaction.get_many(self.keys)
        transaction.write_many(dict(zip(self.keys, values, strict=True)))

    def _run_steps(self, steps: list[Step], attempts: list[KvTransaction], transaction: KvTransaction) -> Coro[None]:
        steps.clear()
        attempts.append(transaction)
        keys = self.rng.sample(self.keys, self.rng.randint(1, 3))
        self._add(steps, transaction, self._random_add(keys[0]))
        for _ in range(self.rng.randint(0, 4)):
            yield from self._run_step(steps, transaction, keys)

    def _run_step(self, steps: list[Step], transaction: KvTransaction, keys: list[bytes]) -> Coro[None]:
        rng = self.rng
        key = rng.choice(keys)
        (kind,) = rng.choices(list(STEP_WEIGHTS), list(STEP_WEIGHTS.values()))
        if kind == "add":
            self._add(steps, transaction, self._random_add(key))
        elif kind == "put":
            value = rng.choice([None, b"text", *[b"%d" % rng.randint(0, LIMIT)] * 18])
            transaction.write_many({key: value})
            steps.append(Put(USER_SPACE + key, value))
        elif kind == "scan":
            rows = dict((yield from transaction.scan(key, reverse=rng.random() < 0.5)))
            steps += [Get(USER_SPACE + each, rows.get(each)) for each in self.keys if each >= key]
        elif kind == "savepoint":
            savepoint = transaction.open_savepoint()
            steps.append(Mark.SAVEPOINT)
            for _ in range(2):
                yield from self._run_step(steps, transaction, keys)
            steps.append(rng.choice((Mark.ROLLBACK, Mark.RELEASE)))
            if steps[-1] is Mark.ROLLBACK:
                transaction.rollback_to_savepoint(savepoint)
            transaction.release_savepoint(savepoint)
        else:
            source = rng.choice(self.keys) if kind == "copy" else key
            value = yield from get_for_update(transaction, source) if kind == "lock" else transaction.get(source)
            steps.append(Get(USER_SPACE + source, value))
            if kind == "copy":  # The amount depends on a read, which may be stale.
                self._add(steps, transaction, Add(USER_SPACE + key, -len(value or b""), minimum=0))

    def _random_add(self, key: bytes) -> Add:
        amount = self.rng.choice((-1, 1)) * self.rng.randint(1, 4)
        minimum, maximum = self.rng.choice(((0, None), (None, LIMIT), (0, LIMIT), (0, LIMIT), (None, None)))
        return Add(USER_SPACE + key, amount, minimum, maximum)

    def _add(self, steps: list[Step], transaction: KvTransaction, add: Add) -> None:
        transaction.add(add.key[1:], add.amount, add.minimum, add.maximum)
        steps.append(add)
