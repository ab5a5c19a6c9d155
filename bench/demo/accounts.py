"""Concurrent clients that transfer money between accounts in different ranges.

There is one account per country, stored next to that country's airports. The total balance never changes, whether a
transfer commits, definitely fails (`Aborted`, `Unavailable`) or has an unknown outcome (`OutcomeUnknown`).
"""

import random
import threading
import time
from dataclasses import dataclass, field

import argosy
from argosy import Database, Transaction

OPENING_BALANCE = 1_000
CLIENTS = 4
ACCOUNT_SUFFIX = "/~account"  # Sorts after the country's airports.


def account_key(country: str) -> bytes:
    """Return the key of a country's account."""
    return (country + ACCOUNT_SUFFIX).encode()


def open_accounts(db: Database, countries: list[str]) -> None:
    """Give every country its opening balance."""
    db.batch((account_key(each), b"%d" % OPENING_BALANCE) for each in countries)


def total_balance(db: Database, countries: list[str]) -> int:
    """Return the sum of all accounts, read in one transaction."""

    def add_up(transaction: Transaction) -> int:
        return sum(int(each or 0) for each in transaction.get_many(map(account_key, countries)))

    return db.run(add_up)


def transfer(transaction: Transaction, source: str, target: str, amount: int) -> bool:
    """Move `amount` between two accounts unless the source has less. Returns whether the money was moved."""
    source_balance, target_balance = (
        int(each or 0) for each in transaction.get_many([account_key(source), account_key(target)])
    )
    if source_balance < amount:
        return False
    transaction.put(account_key(source), b"%d" % (source_balance - amount))
    transaction.put(account_key(target), b"%d" % (target_balance + amount))
    return True


@dataclass(slots=True)
class TransferStats:
    """Transfer counts by outcome. `longest_pause` is the longest time without a commit, in seconds."""

    committed: int = 0
    aborted: int = 0
    unknown: int = 0
    unavailable: int = 0
    longest_pause: float = 0.0
    last_commit_at: float = field(default_factory=time.monotonic)
    lock: threading.Lock = field(default_factory=threading.Lock)
    failure: BaseException | None = None

    def record_commit(self) -> None:
        """Count a committed transfer and end the current pause."""
        with self.lock:
            now = time.monotonic()
            self.committed += 1
            self.longest_pause = max(self.longest_pause, now - self.last_commit_at)
            self.last_commit_at = now

    def take_longest_pause(self) -> float:
        """Return the longest pause since the previous call, including a pause that is still going on."""
        with self.lock:
            longest = max(self.longest_pause, time.monotonic() - self.last_commit_at)
            self.longest_pause = 0.0
            return longest


class TransferClients:
    """Threads that run transfers until they are stopped, each on its own connection."""

    def __init__(self, address: str, countries: list[str]) -> None:
        self._address, self._countries = address, countries
        self._stop = threading.Event()
        self.stats = TransferStats()
        self._threads = [threading.Thread(target=self._run, args=(seed,), daemon=True) for seed in range(CLIENTS)]

    def start(self) -> None:
        """Start the threads."""
        self.stats.last_commit_at = time.monotonic()
        for each in self._threads:
            each.start()

    def stop(self) -> None:
        """Wait for the running transfers and stop the threads. Re-raises the exception of a failed client."""
        self._stop.set()
        for each in self._threads:
            each.join()
        if self.stats.failure is not None:
            raise self.stats.failure

    def _run(self, seed: int) -> None:
        try:
            with argosy.connect(self._address) as db:
                rng = random.Random(seed)
                while not self._stop.is_set():
                    self._transfer(db, rng)
        except BaseException as error:  # `stop` re-raises it in the main thread.
            self.stats.failure = error

    def _transfer(self, db: Database, rng: random.Random) -> None:
        source, target = rng.sample(self._countries, 2)
        try:
            db.run(transfer, source, target, rng.randrange(1, 50))
            self.stats.record_commit()
        except argosy.Aborted:
            self.stats.aborted += 1
        except argosy.OutcomeUnknown:
            self.stats.unknown += 1
        except argosy.Unavailable:
            self.stats.unavailable += 1
