"""The `bank` workload: transfers between accounts in several ranges. Every snapshot must have the same total."""

from collections.abc import Callable
from random import Random
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.testing.workloads.base import Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction, Row
from tests.simulator.checkers.snapshot_invariants import BankChecker, SnapshotRead

ACCOUNTS = 24
INITIAL_BALANCE = 100
AMOUNT_MAX = 30


class BankWorkload(Workload):
    """Transfers that preserve the total and overdraw no account, mixed with reads of all accounts."""

    name = "bank"

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [b"account-%02d" % number for number in range(ACCOUNTS)]
        self._checker = BankChecker(self.keys, ACCOUNTS * INITIAL_BALANCE)
        self._commit_timestamps: list[int] = []  # all later than the creation of the accounts

    def prepare(self, database: KvDatabase) -> Coro[None]:
        """Create every account."""
        yield from self.retry_until_ok(lambda: database.bulk_load((key, b"%d" % INITIAL_BALANCE) for key in self.keys))

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Make a transfer, or read all accounts."""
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
        """Read all accounts once more, retrying until that succeeds."""
        op_fields, rows = yield from self.retry_until_ok(lambda: self._read_by_scan(database))
        self._checker.record(SnapshotRead(*op_fields, tuple(rows)))

    def check(self) -> None:
        """Check that every read saw the correct total."""
        self._checker.check()

    def _transfer(self, database: KvDatabase) -> Coro[int]:
        """Transfer an amount, with or without retries. Returns the commit timestamp of a single attempt, or else 0."""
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
        """Read the accounts as of an earlier transfer's commit, or as of now if there was none."""
        if not self._commit_timestamps:
            return (yield from self._read_by_scan(database))
        snapshot = yield from database.snapshot(self.rng.choice(self._commit_timestamps))
        return (yield from snapshot.scan(self.keys[0], self.keys[-1] + b"\x00"))
