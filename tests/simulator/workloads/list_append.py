"""The `lists` workload: transactions read, scan and append to lists, checked for strict serializability.

A list that has grown long is replaced by a new one, so that scans always cover absent keys.
"""

from collections.abc import Callable
from random import Random

from argosy.node.base.coroutine import Coro
from argosy.testing.checkers.history import Outcome
from argosy.testing.workloads.base import Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction, Row
from tests.simulator.checkers.serializability import (
    ListAppend,
    ListRead,
    ListScan,
    SerializabilityChecker,
    TxnAttempt,
    TxnStep,
)

SLOTS = 8
ITEMS_PER_LIST = 40
KEYS_PER_TXN_MAX = 4
SCAN_LIMIT_MAX = 5  # rows, for scans that have a limit
LISTS_END = b"list-~"  # sorts after all lists


class ListAppendWorkload(Workload):
    """Transactions over lists in several ranges. Every appended item is unique."""

    name = "lists"

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [b"list-%02d-000" % slot for slot in range(SLOTS)]
        self._current_keys = list(self.keys)
        self._checker = SerializabilityChecker()

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Run one transaction over a few of the current lists, with or without retries."""
        keys = self.rng.sample(self._current_keys, self.rng.randint(1, KEYS_PER_TXN_MAX))
        plan = [(key, self.rng.choice("rrraaab")) for key in keys]
        scans, retry = self.rng.random() < 0.2, self.rng.random() < 0.3
        steps: list[TxnStep] = []  # the steps of the latest attempt
        aborted_steps: list[TxnStep] = []

        def body(transaction: KvTransaction) -> Coro[None]:
            aborted_steps.extend(step for step in steps if isinstance(step, ListAppend))
            steps.clear()
            if scans:
                steps.append((yield from self._scan_lists(transaction)))
            for key, kind in plan:
                yield from self._access_list(transaction, key, kind, steps)

        op_fields, _ = yield from self.run_operation(
            client, database.run(body) if retry else self.run_txn_once(database, body)
        )
        if aborted_steps:
            self._checker.record(TxnAttempt(op_fields[0], op_fields[1], Outcome.FAILED, client, tuple(aborted_steps)))
        self._checker.record(TxnAttempt(*op_fields, tuple(steps)))

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Read every list that was ever written."""
        op_fields, rows = yield from self.retry_until_ok(lambda: self.random_scan(database, self.keys[0], LISTS_END))
        self._checker.record(TxnAttempt(*op_fields, (to_scan_step(self.keys[0], LISTS_END, rows),)))

    def check(self) -> None:
        """Check the history for dependency cycles, lost appends and garbage reads."""
        self._checker.check()

    def _access_list(self, transaction: KvTransaction, key: bytes, kind: str, steps: list[TxnStep]) -> Coro[None]:
        """Read a list. Kind "a" then appends one item, and kind "b" appends two and reads the list again."""
        value = yield from transaction.get(key)
        steps.append(ListRead(key, _decode_items(value)))
        for _ in range("rab".index(kind)):
            item = self.next_unique_id()
            value = b"%d" % item if value is None else b"%s,%d" % (value, item)
            transaction.put(key, value)
            steps.append(ListAppend(key, item))
        if kind == "b":
            steps.append(ListRead(key, _decode_items((yield from transaction.get(key)))))
        slot = int(key[-6:-4])
        if len(_decode_items(value)) >= ITEMS_PER_LIST and self._current_keys[slot] == key:
            self._current_keys[slot] = b"%s%03d" % (key[:-3], int(key[-3:]) + 1)

    def _scan_lists(self, transaction: KvTransaction) -> Coro[ListScan]:
        """Scan some or all lists, in a random direction and sometimes with a limit."""
        start, end = self.keys[0], LISTS_END
        if self.rng.random() < 0.5:
            start, end = sorted((self.rng.choice(self.keys), self.rng.choice(self._current_keys)))
        reverse = self.rng.random() < 0.5
        limit = self.rng.choice((None, None, self.rng.randint(1, SCAN_LIMIT_MAX)))
        rows = yield from transaction.scan(start, end, limit, reverse)
        if limit is not None and len(rows) == limit:
            if reverse:
                start = rows[-1][0]
            else:
                end = rows[-1][0] + b"\x00"
        return to_scan_step(start, end, rows)


def to_scan_step(start: bytes, end: bytes, rows: list[Row]) -> ListScan:
    """Convert the result of a scan into a step for the checker."""
    return ListScan(start, end, tuple((key, _decode_items(value)) for key, value in rows))


def _decode_items(value: bytes | None) -> tuple[int, ...]:
    """Decode a stored list."""
    return () if value is None else tuple(map(int, value.split(b",")))
