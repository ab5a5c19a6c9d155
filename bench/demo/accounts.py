"""Money that moves between accounts in different ranges, from several clients at once.

Owns the accounts (one per country, next to its airports) and the clients. The sum never changes, whatever becomes
of a transfer: done, certainly not done (`Aborted`, `Unavailable`), or not known (`OutcomeUnknown`).
Read next: bench/demo/__main__.py.
"""

import random
import threading
import time
from dataclasses import dataclass, field

import argosy
from argosy import Database, Transaction

OPENING_BALANCE = 1_000
CLIENTS = 4
ACCOUNT_SUFFIX = "/~account"  # sorts after the country's airports


def account_key(country: str) -> bytes:
    """The key of a country's account."""
    return (country + ACCOUNT_SUFFIX).encode()


def open_accounts(db: Database, countries: list[str]) -> None:
    """Give every country its opening balance."""
    db.batch((account_key(each), b"%d" % OPENING_BALANCE) for each in countries)


def total_balance(db: Database, countries: list[str]) -> int:
    """The sum over all accounts, in one snapshot."""

    def add_up(transaction: Transaction) -> int:
        return sum(int(each or 0) for each in transaction.get_many(map(account_key, countries)))

    return db.run(add_up)


def transfer(transaction: Transaction, source: str, target: str, amount: int) -> bool:
    """Move an amount, unless the source has less; whether it moved."""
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
    """What the clients have done so far. `longest` is the longest time without any transfer done, in seconds."""

    committed: int = 0
    aborted: int = 0
    unknown: int = 0
    unavailable: int = 0
    longest_pause: float = 0.0
    last_commit_at: float = field(default_factory=time.monotonic)
    lock: threading.Lock = field(default_factory=threading.Lock)
    failure: BaseException | None = None

    def record_commit(self) -> None:
        """One more is done."""
        with self.lock:
            now = time.monotonic()
            self.committed += 1
            self.longest_pause = max(self.longest_pause, now - self.last_commit_at)
            self.last_commit_at = now

    def take_longest_pause(self) -> float:
        """The longest pause since the last call, a running one included."""
        with self.lock:
            longest = max(self.longest_pause, time.monotonic() - self.last_commit_at)
            self.longest_pause = 0.0
            return longest


class TransferClients:
    """Threads, each with a connection of its own, that transfer until told to stop."""

    def __init__(self, address: str, countries: list[str]) -> None:
        self._address, self._countries = address, countries
        self._stop = threading.Event()
        self.stats = TransferStats()
        self._threads = [threading.Thread(target=self._run, args=(seed,), daemon=True) for seed in range(CLIENTS)]

    def start(self) -> None:
        """Begin."""
        self.stats.last_commit_at = time.monotonic()
        for each in self._threads:
            each.start()

    def stop(self) -> None:
        """Finish what is under way, and end. Raises what a client failed by, if one did."""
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
        except BaseException as error:  # told by `stop`, in the thread that can act on it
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
