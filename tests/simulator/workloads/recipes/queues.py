"""The `queues` workload: producers and consumers of one work queue, and calls for unique ids.

A transaction that consumes an item also writes a receipt, so the final receipts show what was really committed.
"""

from collections.abc import Callable
from functools import partial
from random import Random

from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.base.spans import after_prefix
from argosy.testing.checkers.history import Outcome
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.recipes.backlog import IDLE_SECONDS
from argosy.txn.recipes.client import next_id
from argosy.txn.recipes.names import QUEUE, name_prefix
from argosy.txn.recipes.queue import Claim, KvQueue
from tests.simulator.checkers.queues import Delivery, QueueChecker, check_ids
from tests.simulator.workloads.recipes.base import EXPECTED_ERRORS, RecipeWorkload

NAME = "work"
VISIBILITY_SECONDS = 1.0
CLOCK_MARGIN = 0.99  # The leader's clock may run fast.
TIMEOUT_SECONDS = (0.0, 0.1, 1.0)
DEAD_LETTER_NAME = "dead"
DELAY_SECONDS = (0.0, 0.0, 0.05, 2.0)
MAX_DELIVERIES = (1, 2, 1_000)
PAUSE_SECONDS_MAX = 2.5
RECEIPT_PREFIX = b"receipt/"


class QueueWorkload(RecipeWorkload):
    """Items that are popped, or taken and then acknowledged, released, forgotten or held for too long.

    Some are delayed, and some end in the dead-letter queue.
    """

    name = "queues"

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        prefix = name_prefix(QUEUE, NAME)
        items = [prefix + b"item/%016x" % (number << 22) for number in (4, 16)]
        self.keys = [b"attached/", b"lease/", prefix, prefix + b"item/", *items, prefix + b"value/"]
        self._max_deliveries = rng.choice(MAX_DELIVERIES)
        self._checker = QueueChecker(self._max_deliveries)
        self._ids: list[tuple[int, float, float]] = []

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Put, pop or take an item, or get an id."""
        queue, roll = KvQueue(database, NAME, self._max_deliveries, DEAD_LETTER_NAME), self.rng.random()
        try:
            if roll < 0.35:
                yield from self._put(client, database, queue)
            elif roll < 0.5:
                yield from database.run(partial(self._pop, queue))
            elif roll < 0.85:
                yield from self._take(client, database, queue)
            else:
                begin = self.clock()
                number = yield from next_id(database)
                self._ids.append((number, begin, self.clock()))
        except EXPECTED_ERRORS as error:
            self.count(type(error).__name__)

    def _put(self, client: int, database: KvDatabase, queue: KvQueue) -> Coro[None]:
        value = b"%d" % self.next_unique_id()
        delay = self.rng.choice(DELAY_SECONDS)
        self._checker.record_due(value, self.clock() + delay)
        call = partial(queue.put, value, delay=delay)
        put = call() if self.rng.random() < 0.5 else self.run_txn_once(database, call)
        op_fields, _ = yield from self.run_operation(client, put)
        self._checker.record_put(value, op_fields[2])

    def _pop(self, queue: KvQueue, transaction: KvTransaction) -> Coro[None]:
        for _ in range(self.rng.randint(1, 2)):
            item = yield from queue.pop(transaction)
            if item is not None:
                self._checker.check_delivery(item.value, item.deliveries, self.clock())
                self._write_receipt(transaction, item.value)

    def _pop_dead_letter(self, queue: KvQueue, transaction: KvTransaction) -> Coro[None]:
        while (item := (yield from queue.pop(transaction))) is not None:
            self.count("dead letters")
            self._checker.dead_letters.add(item.value)
            self._write_receipt(transaction, item.value)

    def _write_receipt(self, transaction: KvTransaction, value: bytes) -> None:
        transaction.put(RECEIPT_PREFIX + b"%d" % self.next_unique_id(), value)

    def _take(self, client: int, database: KvDatabase, queue: KvQueue) -> Coro[None]:
        claim, begin = Claim(queue, VISIBILITY_SECONDS), self.clock()
        take = claim.take(self.rng.choice(TIMEOUT_SECONDS))
        self._checker.takes += 1
        if self.rng.random() < 0.1:
            yield from self.cancel_soon(take, claim.abandon)
            return
        try:
            item = yield from take
        except TimeoutError:
            self._checker.takes -= 1
            raise
        self.count("taken")
        delivery = Delivery(item.deliveries, self.clock(), begin + CLOCK_MARGIN * VISIBILITY_SECONDS)
        self._checker.record_delivery(item.value, delivery)
        if self.rng.random() < 0.25:
            yield Sleep(self.rng.uniform(0.0, PAUSE_SECONDS_MAX))
        roll = self.rng.random()
        if roll < 0.1:
            delivery.hidden_until = min(delivery.hidden_until, self.clock())
            claim.delay_release(self.rng.choice(DELAY_SECONDS))
            yield from claim.release()
        elif roll < 0.5:
            op_fields, _ = yield from self.run_operation(client, claim.ack())
            delivery.acknowledged = op_fields[2] is Outcome.OK
            self._checker.record_consumption(item.value, op_fields[2])
        elif roll < 0.9:
            if roll < 0.6:
                yield from claim.extend()
            transaction = database.begin()
            yield from claim.ack(transaction)
            self._write_receipt(transaction, item.value)
            yield from transaction.commit()
            delivery.acknowledged = True

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Drain both queues, wait for the clients to drop their copies, and read the receipts."""
        work = KvQueue(database, NAME, self._max_deliveries, DEAD_LETTER_NAME)
        for queue, pop in ((work, self._pop), (KvQueue(database, DEAD_LETTER_NAME), self._pop_dead_letter)):
            while (yield from self.retry_until_ok(queue.count))[1]:
                yield from self.run_operation(0, database.run(partial(pop, queue)))
                yield Sleep(0.02)
            yield from self.wait_until_empty(database, name_prefix(QUEUE, queue.name))
        _, rows = yield from self.retry_until_ok(lambda: database.scan(RECEIPT_PREFIX, after_prefix(RECEIPT_PREFIX)))
        for _, value in rows:
            self._checker.record_consumption(value)
        yield Sleep(IDLE_SECONDS + 2.0)
        yield from self.wait_until_empty(database, b"lease/")

    def check(self) -> None:
        """Check that every item was consumed exactly once, that claims were exclusive, and the order of the ids."""
        self._checker.check()
        check_ids(self._ids)
