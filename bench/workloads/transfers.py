"""Bank transfers between accounts in different ranges. Each is one transaction that changes two keys.

The workload verifies the total balance at the end, and at the commit timestamps of a few transfers.
"""

from collections.abc import Callable, Iterator
from functools import partial
from random import Random

from argosy.node.base.coroutine import Coro
from argosy.testing.checkers.history import Violation
from argosy.testing.workloads.base import Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction

INITIAL_BALANCE = 1_000
BALANCE_MIN = -(10**12)  # Adds check this bound. No run reaches it, so both forms commit every transfer.
SNAPSHOT_CHECKS = 5  # The number of past timestamps at which the total is checked.
SCAN_PAGE_ROWS = 1_000


def account_key(bank: int, number: int) -> bytes:
    """Return the key of an account. Each bank's accounts are in a separate range."""
    return b"bank-%03d/%08d" % (bank, number)


def bank_split_keys(banks: int) -> list[bytes]:
    """Return the split keys that give each bank its own range."""
    return [b"bank-%03d/" % bank for bank in range(1, banks)]


class TransferWorkload(Workload):
    """Transfers that must preserve the total balance. `accounts` is the number of accounts per bank.

    A transfer reads and writes both accounts, unless it `adds` to them. With `is_hot`, one account in the middle is
    always the source or the target. `adds` may change between runs.
    """

    name = "transfers"

    def __init__(
        self,
        rng: Random,
        clock: Callable[[], float],
        banks: int,
        accounts: int,
        adds: bool = False,
        is_hot: bool = False,
    ) -> None:
        super().__init__(rng, clock)
        self.keys = [account_key(bank, number) for bank in range(banks) for number in range(accounts)]
        self._banks, self._accounts = banks, accounts
        self.adds = adds
        self._is_hot = is_hot
        self._commit_timestamps: list[int] = []
        self._totals: list[int] = []

    def initial_rows(self) -> Iterator[tuple[bytes, bytes]]:
        """Return every account with its initial balance."""
        return ((key, b"%d" % INITIAL_BALANCE) for key in self.keys)

    def prepare(self, database: KvDatabase) -> Coro[None]:
        """Open every account."""
        yield from self.retry_until_ok(lambda: database.bulk_load(self.initial_rows()))

    def pick_pair(self) -> tuple[bytes, bytes]:
        """Return the source and the target of a transfer, which are in different banks."""
        rng, banks, accounts = self.rng.random, self._banks, self._accounts
        source = banks // 2 if self._is_hot else int(rng() * banks)
        target = (source + 1 + int(rng() * (banks - 1))) % banks
        pair = account_key(source, int(rng() * accounts)), account_key(target, int(rng() * accounts))
        if self._is_hot:
            hot = account_key(source, 0)
            pair = (hot, pair[1]) if rng() < 0.5 else (pair[1], hot)
        return pair

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Run one transfer between two banks, retrying it on conflict."""
        _, commit_ts = yield from self.run_operation(client, self._run_transfer(database, *self.pick_pair()))
        if commit_ts:
            self._commit_timestamps.append(commit_ts)

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Sum all accounts in the latest state and at a few past commit timestamps."""
        _, latest_total = yield from self.retry_until_ok(lambda: self._total_balance(database.begin()))
        self._totals.append(latest_total)
        for commit_ts in self.rng.sample(self._commit_timestamps, min(SNAPSHOT_CHECKS, len(self._commit_timestamps))):
            _, past_total = yield from self.retry_until_ok(partial(self._total_balance_at, database, commit_ts))
            self._totals.append(past_total)

    def check(self) -> None:
        """Raise Violation unless every total equals the initial one."""
        expected = len(self.keys) * INITIAL_BALANCE
        if wrong_totals := [each for each in self._totals if each != expected]:
            raise Violation(f"transfers: the total balance is {wrong_totals[0]}, expected {expected}")

    def _run_transfer(self, database: KvDatabase, source: bytes, target: bytes) -> Coro[int]:
        """Run a transfer and return its commit timestamp."""
        body = transfer_by_adds if self.adds else transfer
        return (yield from database.run(partial(body, source, target))).timestamp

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


def transfer(source: bytes, target: bytes, transaction: KvTransaction) -> Coro[KvTransaction]:
    """Move one unit between two accounts. Returns the transaction, so that the caller can read its commit timestamp."""
    source_balance, target_balance = yield from transaction.get_many([source, target])
    assert source_balance is not None, "the source account must exist"
    assert target_balance is not None, "the target account must exist"
    transaction.put(source, b"%d" % (int(source_balance) - 1))
    transaction.put(target, b"%d" % (int(target_balance) + 1))
    return transaction


def transfer_by_adds(source: bytes, target: bytes, transaction: KvTransaction) -> Coro[KvTransaction]:
    """Do the same as `transfer`, without reading the accounts."""
    yield from ()
    transaction.add(source, -1, minimum=BALANCE_MIN)
    transaction.add(target, 1)
    return transaction
