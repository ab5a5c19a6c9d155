"""Money between accounts in different ranges, each transfer one transaction that reads and writes two keys.

Owns the accounts and what is verified: the sum at the end, and as it stood when some of the transfers were committed.
Read next: bench/scenarios/bank.py.
"""

from collections.abc import Callable
from functools import partial
from random import Random

from argosy.node.base.coroutine import Coro
from argosy.testing.checkers.history import Violation
from argosy.testing.workloads.base import Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction

INITIAL_BALANCE = 1_000
SNAPSHOT_CHECKS = 5  # at the past
SCAN_PAGE_ROWS = 1_000


def account_key(bank: int, number: int) -> bytes:
    """The key of an account; each bank's accounts lie in a range of their own."""
    return b"bank-%03d/%08d" % (bank, number)


def bank_split_keys(banks: int) -> list[bytes]:
    """The keys at which the banks' ranges begin, the first one apart."""
    return [b"bank-%03d/" % bank for bank in range(1, banks)]


class TransferWorkload(Workload):
    """Every transfer leaves the sum as it is. `accounts` are per bank."""

    name = "transfers"

    def __init__(self, rng: Random, clock: Callable[[], float], banks: int, accounts: int) -> None:
        super().__init__(rng, clock)
        self.keys = [account_key(bank, number) for bank in range(banks) for number in range(accounts)]
        self._banks, self._accounts = banks, accounts
        self._commit_timestamps: list[int] = []  # timestamps of commits
        self._totals: list[int] = []

    def prepare(self, database: KvDatabase) -> Coro[None]:
        """Open every account."""
        yield from self.retry_until_ok(lambda: database.bulk_load((key, b"%d" % INITIAL_BALANCE) for key in self.keys))

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """One transfer between two banks, until it stands."""
        rng, banks, accounts = self.rng.random, self._banks, self._accounts
        source = int(rng() * banks)
        target = (source + 1 + int(rng() * (banks - 1))) % banks
        pair = account_key(source, int(rng() * accounts)), account_key(target, int(rng() * accounts))
        _, commit_ts = yield from self.run_operation(client, self._run_transfer(database, *pair))
        if commit_ts:
            self._commit_timestamps.append(commit_ts)

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Add up all accounts, now and at some moments of the past."""
        _, now = yield from self.retry_until_ok(lambda: self._total_balance(database.begin()))
        self._totals.append(now)
        for commit_ts in self.rng.sample(self._commit_timestamps, min(SNAPSHOT_CHECKS, len(self._commit_timestamps))):
            _, then = yield from self.retry_until_ok(partial(self._total_balance_at, database, commit_ts))
            self._totals.append(then)

    def check(self) -> None:
        """Every sum is that of the beginning."""
        expected = len(self.keys) * INITIAL_BALANCE
        if wrong := [each for each in self._totals if each != expected]:
            raise Violation(f"transfers: the accounts held {wrong[0]}, not {expected}")

    def _run_transfer(self, database: KvDatabase, source: bytes, target: bytes) -> Coro[int]:
        """The commit's timestamp."""
        return (yield from database.run(partial(_transfer, source, target))).timestamp

    def _total_balance_at(self, database: KvDatabase, commit_ts: int) -> Coro[int]:
        snapshot = yield from database.snapshot(commit_ts)
        return (yield from self._total_balance(snapshot))

    def _total_balance(self, transaction: KvTransaction) -> Coro[int]:
        total, start = 0, self.keys[0]
        while True:
            rows = yield from transaction.scan(start, self.keys[-1] + b"\x00", SCAN_PAGE_ROWS)
            total += sum(int(value) for _, value in rows)
            if len(rows) < SCAN_PAGE_ROWS:
                return total
            start = rows[-1][0] + b"\x00"


def _transfer(source: bytes, target: bytes, transaction: KvTransaction) -> Coro[KvTransaction]:
    """The body of one transfer: its transaction, which knows where it stands once it has committed."""
    source_balance, target_balance = yield from transaction.get_many([source, target])
    assert source_balance is not None, "every account was opened"
    assert target_balance is not None, "every account was opened"
    transaction.put(source, b"%d" % (int(source_balance) - 1))
    transaction.put(target, b"%d" % (int(target_balance) + 1))
    return transaction
