"""The transactions of a scenario. They read and append to lists, so the checker of serializability can judge them.

Every list exists at the start. A delete counts as the append of `DELETED` to an empty list, which makes a KEY SHARE
lock a read of that list. Adds to the counters are judged by a replay of their transactions.
"""

from typing import Self

from argosy.node.base.coroutine import Coro
from argosy.testing.checkers.history import Outcome
from argosy.testing.sim.builder import SimClient
from argosy.txn.client.attempt.state import TxnState
from argosy.txn.client.context import Revalidation
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.errors import conflict_error
from argosy.txn.client.locks.held import locks_of
from argosy.txn.client.locks.locker import Locker
from argosy.txn.client.reads.pinned import PinnedKey
from argosy.txn.client.reads.spans import scan_pages
from argosy.txn.client.revalidation import next_snapshot
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.contention.modes import NO_KEY_UPDATE, Mode
from argosy.txn.protocol.errors import Aborted, LockTimeout, OutcomeUnknown, OutOfBounds, Unavailable
from tests.explore.stage import CATALOG, LISTS
from tests.simulator.checkers import adds
from tests.simulator.checkers.serializability import Items, ListAppend, ListRead, TxnAttempt, TxnStep

DELETED = 0


class Script:
    """One attempt of a transaction. Its methods queue actions, which `perform` runs. `outcome` is set at its end."""

    def __init__(self, number: int, client: SimClient, database: KvDatabase) -> None:
        self.client = client
        self.outcome: Outcome | None = None
        self.refusal: OutOfBounds | None = None
        self.is_running = False
        self._number = number
        self._database = database
        self._transaction = database.begin()
        self._began_at = self._ended_at = client.world.now
        self._actions: list[Coro[object]] = []
        self._steps: list[TxnStep] = []
        self._replayed_steps: list[adds.Step] = []
        self._values: dict[bytes, bytes | None] = {}

    @property
    def start_ts(self) -> int:
        """The timestamp of the snapshot, after the first read."""
        return self._transaction.state.start_ts

    def at_closed_timestamp(self) -> Self:
        """Read from node 1, at a fresh timestamp that the leaders must close."""
        return self._then(self._take_snapshot())

    def read(self, *keys: bytes) -> Self:
        """Read keys at the transaction's snapshot."""
        return self._then(*map(self._read, keys))

    def scan(self, first: bytes, last: bytes) -> Self:
        """Read the keys from `first` through `last` with a scan."""
        return self._then(self._scan(first, last))

    def scan_limited(self, first: bytes, last: bytes, limit: int, reverse: bool) -> Self:
        """Read the first or last `limit` rows from `first` through `last`. Only they count as read."""
        return self._then(self._scan_limited(first, last, limit, reverse))

    def scan_each(self, *keys: bytes) -> Self:
        """Read keys with one scan of many spans."""
        return self._then(self._scan_each(keys))

    def append(self, *keys: bytes) -> Self:
        """Read lists, and append the transaction's number to each."""
        return self._then(*map(self._append, keys))

    def write(self, value: bytes | None, *keys: bytes) -> Self:
        """Write keys without reading them. None deletes a list."""
        return self._then(*[self._write(key, value) for key in keys])

    def add(self, key: bytes, amount: int, minimum: int | None = None, maximum: int | None = None) -> Self:
        """Add to a counter."""
        return self._then(self._add(adds.Add(key, amount, minimum, maximum)))

    def lock(self, mode: Mode, *keys: bytes) -> Self:
        """Lock and read each key, as a statement does under READ COMMITTED."""
        return self._then(*[self._lock(key, mode) for key in keys])

    def lock_serializably(self, *keys: bytes) -> Self:
        """Lock keys for an update, as a serializable statement does. The transaction keeps its snapshot."""
        return self._then(self._lock_serializably(keys))

    def spill(self) -> Self:
        """Make the transaction a large one."""
        return self._then(self._spill())

    def lock_nowait(self, key: bytes) -> Self:
        """Lock a key for an update, or fail if another transaction has it."""
        return self._then(self._lock_nowait(key))

    def as_one_statement(self) -> Self:
        """Let the commit use the timestamp of the locks that the transaction already has (rule C9)."""
        self._transaction.state.terms.offer_timestamp(locks_of(self._transaction).latest_ts)
        return self

    def update(self, *keys: bytes) -> Self:
        """Lock lists, and append to them."""
        return self.lock(NO_KEY_UPDATE, *keys).append(*keys)

    def pin(self, covers_commit: bool = True) -> Self:
        """Depend on the catalog through a pin. Unless that covers the commit, the client must read the key again."""
        return self._then(self._pin(covers_commit))

    def refresh(self) -> Self:
        """Move the snapshot to the present."""
        return self._then(self._transaction.refresh())

    def commit(self) -> Self:
        """Commit, without a retry."""
        return self._then(self._end(self._transaction.commit()))

    def get(self, key: bytes) -> Self:
        """Read a key outside a transaction."""
        return self._then(self._end(self._get(key)))

    def put(self, key: bytes) -> Self:
        """Write a number outside a transaction."""
        return self._then(self._end(self._database.put(key[1:], b"%d" % self._number)))

    def perform(self) -> Coro[None]:
        """Run the queued actions. Those after a failure are skipped."""
        while self._actions and self.outcome is None:
            try:
                yield from self._actions.pop(0)
            except OutcomeUnknown:
                self.outcome = Outcome.UNKNOWN
            except (Aborted, LockTimeout, OutOfBounds, Unavailable) as error:
                self.refusal = error if isinstance(error, OutOfBounds) else None
                self.outcome = Outcome.FAILED
                self._transaction.rollback()
            self._ended_at = self.client.world.now
            yield from self._transaction.release_locks()
        self.is_running = False

    def attempt(self) -> TxnAttempt:
        """Return what the transaction did, for the checker."""
        assert self.outcome is not None, "a scenario must end each of its transactions"
        steps = tuple(each for each in self._steps if each.key in LISTS)
        return TxnAttempt(self._began_at, self._ended_at, self.outcome, self._number, steps)

    def adding_txn(self) -> adds.AddingTxn:
        """Return what the transaction did, for the replay."""
        timestamp = self._transaction.timestamp if self.refusal or self.outcome is Outcome.OK else 0
        interval = self._began_at, self._ended_at
        return adds.AddingTxn(
            *interval, self.outcome, self._number, tuple(self._replayed_steps), timestamp, self.refusal
        )

    def _then(self, *actions: Coro[object]) -> Self:
        self._actions += actions
        return self

    def _note(self, key: bytes, value: bytes | None) -> None:
        self._values[key] = value
        self._steps.append(ListRead(key, _items(value)))
        self._replayed_steps.append(adds.Get(key, value))

    def _add(self, add: adds.Add) -> Coro[None]:
        yield from ()
        self._transaction.add(add.key[1:], add.amount, add.minimum, add.maximum)
        self._replayed_steps.append(add)

    def _read(self, key: bytes) -> Coro[None]:
        self._note(key, (yield from self._transaction.in_keyspace(key[:1]).get(key[1:])))

    def _get(self, key: bytes) -> Coro[None]:
        self._note(key, (yield from self._database.get(key[1:])))

    def _scan(self, first: bytes, last: bytes) -> Coro[None]:
        rows = dict((yield from self._transaction.scan(first[1:], last[1:] + b"\x00")))
        for key in LISTS:
            if first <= key <= last:
                self._note(key, rows.get(key[1:]))

    def _scan_limited(self, first: bytes, last: bytes, limit: int, reverse: bool) -> Coro[None]:
        rows = yield from self._transaction.scan(first[1:], last[1:] + b"\x00", limit, reverse)
        assert len(rows) == limit, "the span must have enough rows"
        for key, value in rows:
            self._note(first[:1] + key, value)

    def _scan_each(self, keys: tuple[bytes, ...]) -> Coro[None]:
        spans = [(key[1:], key[1:] + b"\x00") for key in keys]
        pages = yield from scan_pages(self._transaction, spans, limit=None, reverse=False)
        for key, page in zip(keys, pages, strict=True):
            self._note(key, dict(page.rows).get(key[1:]))

    def _take_snapshot(self) -> Coro[None]:
        read_ts = yield from self._database.router.get_timestamps()
        self._transaction = yield from self._database.snapshot(read_ts)

    def _append(self, key: bytes) -> Coro[None]:
        if key not in self._values:
            yield from self._read(key)
        yield from self._write(key, b"%s %d" % (self._values[key], self._number))
        self._steps.append(ListAppend(key, self._number))

    def _write(self, key: bytes, value: bytes | None) -> Coro[None]:
        yield from ()
        self._transaction.in_keyspace(key[:1]).write_many({key[1:]: value})
        self._replayed_steps.append(adds.Put(key, value))
        if value is None:
            self._steps.append(ListAppend(key, DELETED))

    def _lock(self, key: bytes, mode: Mode) -> Coro[None]:
        transaction = self._transaction
        transaction.state.use_read_committed()
        transaction.state.use_locker(transaction.state.locker or Locker(self._database))
        transaction.require_fresh_commit()
        next_snapshot(transaction)
        value = yield from locks_of(transaction).acquire_early(key, mode, b"", lambda: transaction.get(key[1:]))
        yield from locks_of(transaction).acquire((key,), mode)
        self._note(key, value)
        next_snapshot(transaction)

    def _lock_serializably(self, keys: tuple[bytes, ...]) -> Coro[None]:
        self._transaction.state.use_locker(Locker(self._database))
        yield from locks_of(self._transaction).acquire(keys, NO_KEY_UPDATE)

    def _spill(self) -> Coro[None]:
        yield from ()
        self._transaction.state.writes.spill({})

    def _lock_nowait(self, key: bytes) -> Coro[None]:
        self._transaction.state.use_locker(Locker(self._database))
        yield from locks_of(self._transaction).acquire((key,), NO_KEY_UPDATE, wait=False)

    def _pin(self, covers_commit: bool) -> Coro[None]:
        pinned = PinnedKey(self._database, CATALOG)
        value = yield from pinned.read(self._transaction.state)
        self._note(CATALOG, value)
        self._transaction.state.terms.depend_on(_CatalogDependency(pinned, value, covers_commit))

    def _end(self, action: Coro[object]) -> Coro[None]:
        yield from action
        self.outcome = Outcome.OK


class _CatalogDependency(Revalidation):
    """A dependency like that of a SQL transaction, which every schema change concerns."""

    key = CATALOG

    def __init__(self, pinned: PinnedKey, value: bytes | None, covers_commit: bool) -> None:
        self._covers_commit = covers_commit
        self._pinned = pinned
        self._value = value

    def valid_until(self, state: TxnState) -> int:
        pin = self._pinned.current
        return pin.until_ts if pin is not None and self._covers_commit else 0

    def read(self, transaction: KvTransaction) -> Coro[None]:
        if (yield from self._pinned.read(transaction.state)) != self._value:
            raise conflict_error(CATALOG)

    def recheck(self, transaction: KvTransaction) -> Coro[None]:
        yield from ()


def _items(value: bytes | None) -> Items:
    return (DELETED,) if value is None else tuple(map(int, value.split()))
