"""`bank`: transfers between accounts in several ranges; every snapshot holds the same sum.

Owns its steps: transfers, looks by scans and by gets, and looks at the past. What is checked is owned by
argosy/testing/checkers/snapshot_invariants.py. Read next: argosy/testing/workloads/cycle.py.
"""

from collections.abc import Callable
from random import Random
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.testing.checkers.snapshot_invariants import BankChecker, SnapshotRead
from argosy.testing.workloads.base import Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction, Row

ACCOUNTS = 24
INITIAL_BALANCE = 100
AMOUNT_MAX = 30


class BankWorkload(Workload):
    """Every transfer leaves the sum as it is, and overdraws no account."""

    name = "bank"

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [b"account-%02d" % number for number in range(ACCOUNTS)]
        self._checker = BankChecker(self.keys, ACCOUNTS * INITIAL_BALANCE)
        self._commit_timestamps: list[int] = []  # timestamps of commits, all of them after the accounts were opened

    def prepare(self, database: KvDatabase) -> Coro[None]:
        """Open every account."""
        yield from self.retry_until_ok(lambda: database.bulk_load((key, b"%d" % INITIAL_BALANCE) for key in self.keys))

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """A transfer, or a look at all accounts."""
        roll = self.rng.random()
        if roll < 0.75:
            op_fields, commit_ts = yield from self.run_operation(client, self._transfer(database))
            if commit_ts:
                self._commit_timestamps.append(commit_ts)
            return
        read = self._read_by_scan if roll < 0.85 else self._read_by_gets if roll < 0.95 else self._read_historical
        op_fields, rows = yield from self.run_operation(client, read(database))
        self._checker.record(SnapshotRead(*op_fields, tuple(rows or ())))

    def finish(self, database: KvDatabase) -> Coro[None]:
        """A last look, which must succeed."""
        op_fields, rows = yield from self.retry_until_ok(lambda: self._read_by_scan(database))
        self._checker.record(SnapshotRead(*op_fields, tuple(rows)))

    def check(self) -> None:
        """Every look holds the sum."""
        self._checker.check()

    def _transfer(self, database: KvDatabase) -> Coro[int]:
        """In a single attempt, which may be aborted, or again and again until it stands."""
        source, target = self.rng.sample(self.keys, 2)
        amount = self.rng.randint(1, AMOUNT_MAX)

        def move(transaction: KvTransaction) -> Coro[None]:
            source_balance = int((yield from transaction.get(source)) or 0)
            target_balance = int((yield from transaction.get(target)) or 0)
            moved = min(source_balance, amount)
            transaction.put(source, b"%d" % (source_balance - moved))
            transaction.put(target, b"%d" % (target_balance + moved))

        if self.rng.random() < 0.5:
            yield from database.run(move)
            return 0
        return (yield from self.run_txn_once(database, move))

    def _read_by_scan(self, database: KvDatabase) -> Coro[list[Row]]:
        return self.random_scan(database, self.keys[0], self.keys[-1] + b"\x00")

    def _read_by_gets(self, database: KvDatabase) -> Coro[list[Row]]:
        transaction = database.begin()
        keys = self.rng.sample(self.keys, len(self.keys))
        single_reads: list[Any] = []
        for key in keys[:3]:
            single_reads.append((key, (yield from transaction.get(key))))
        values = yield from transaction.get_many(keys[3:])
        yield from transaction.commit()
        return [
            (key, value) for key, value in [*single_reads, *zip(keys[3:], values, strict=True)] if value is not None
        ]

    def _read_historical(self, database: KvDatabase) -> Coro[list[Row]]:
        """As it was when some transfer had just been committed; the present, if none was."""
        if not self._commit_timestamps:
            return (yield from self._read_by_scan(database))
        snapshot = yield from database.snapshot(self.rng.choice(self._commit_timestamps))
        return (yield from snapshot.scan(self.keys[0], self.keys[-1] + b"\x00"))
