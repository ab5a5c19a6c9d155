"""The `locks` workload: contenders for a lock and a semaphore make guarded writes, and parties meet at a barrier.

Some holders have a short lease that nothing renews, and pause between their guard and their commit.
"""

from collections.abc import Callable
from random import Random

from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.base.spans import after_prefix
from argosy.testing.checkers.history import Outcome
from argosy.txn.client.database import KvDatabase
from argosy.txn.leases.client import lease_client
from argosy.txn.leases.renewal import KvLease
from argosy.txn.protocol.errors import LockLost, OutcomeUnknown
from argosy.txn.recipes.barrier import Arrival
from argosy.txn.recipes.lock import Contender
from argosy.txn.recipes.names import BARRIER, LOCK, SEMAPHORE, kind_prefix, name_prefix
from tests.simulator.checkers.locks import BarrierChecker, BarrierWait, GuardedWrite, Holding, LockChecker
from tests.simulator.workloads.recipes.base import EXPECTED_ERRORS, RecipeWorkload

PLACES = ((LOCK, 1), (LOCK, 1), (SEMAPHORE, 2))  # the kind and the number of permits
NAME = "a"
PARTIES = 2
TIMEOUT_SECONDS = (None, None, 0.0, 0.05, 1.0)
BARRIER_SECONDS = (0.02, 0.2, 1.0)
SHORT_TTL_SECONDS = 1.0
PAUSE_SECONDS_MAX = 2.5
WRITE_PREFIX = b"guarded/"


class LockWorkload(RecipeWorkload):
    """Acquisitions that succeed, time out or are cancelled, and holders that outlive their leases."""

    name = "locks"

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        prefixes = [name_prefix(kind, NAME) for kind in (BARRIER, LOCK, SEMAPHORE)]
        self.keys = sorted([b"attached/", b"lease/", *[each + part for each in prefixes for part in (b"4", b"a")]])
        self._locks = LockChecker()
        self._barrier = BarrierChecker(PARTIES)
        self._written: set[bytes] = set()

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Wait at the barrier, or acquire a place and write under it."""
        try:
            lease: KvLease | None = None
            if self.rng.random() < 0.2:
                lease = yield from lease_client(database).grant(SHORT_TTL_SECONDS, keep_alive=False)
            if self.rng.random() < 0.25:
                yield from self._meet(client, Arrival(database, NAME, PARTIES, lease))
            else:
                yield from self._contend(client, database, lease)
            self.count("committed")  # As in other workloads, this counts every step that ended without an error.
        except EXPECTED_ERRORS as error:
            self.count(type(error).__name__)

    def _meet(self, client: int, arrival: Arrival) -> Coro[None]:
        begin, outcome, generation, index = self.clock(), Outcome.UNKNOWN, 0, 0
        wait = arrival.wait(self.rng.choice(BARRIER_SECONDS))
        try:
            if self.rng.random() < 0.03:
                yield from self.cancel_soon(wait, arrival.entry.abandon)
            else:
                party = yield from wait
                outcome, generation, index = Outcome.OK, party.generation, party.index
                self.count("passed")
        except TimeoutError:
            outcome = Outcome.FAILED
        finally:
            self._barrier.record(BarrierWait(begin, self.clock(), outcome, client, generation, index))

    def _contend(self, client: int, database: KvDatabase, lease: KvLease | None) -> Coro[None]:
        kind, permits = self.rng.choice(PLACES)
        contender, begin = Contender(database, kind, NAME, permits, lease=lease), self.clock()
        acquire = contender.acquire(self.rng.choice(TIMEOUT_SECONDS))
        if self.rng.random() < 0.15:
            yield from self.cancel_soon(acquire, contender.entry.abandon)
            return
        if not (yield from acquire):
            self.count("timed out")
            return
        self.count("acquired")
        holding = Holding(kind, permits, contender.token, begin, self.clock())
        self._locks.record(holding)
        try:
            self._note_held(contender, holding)
            yield from self._write(client, database, contender, holding, pause=lease is not None)
            if self.rng.random() < 0.3:
                yield from contender.wait_lost(self.rng.uniform(0.0, 0.2))
            self._note_held(contender, holding)
        except EXPECTED_ERRORS as error:
            self.count(type(error).__name__)
        yield from contender.entry.remove()

    def _note_held(self, contender: Contender, holding: Holding) -> None:
        if contender.held:
            holding.believed_until = self.clock()

    def _write(
        self, client: int, database: KvDatabase, contender: Contender, holding: Holding, pause: bool
    ) -> Coro[None]:
        transaction, key = database.begin(), WRITE_PREFIX + b"%d" % self.next_unique_id()
        transaction.put(key, b"%d" % contender.token)
        check = contender.guard(transaction)
        if self.rng.random() < 0.8:  # Otherwise the check is cancelled, and the commit has to make up for it.
            yield from check
        if pause:
            yield Sleep(self.rng.uniform(0.0, PAUSE_SECONDS_MAX))
        begin, outcome = self.clock(), Outcome.FAILED
        try:
            yield from transaction.commit()
            outcome = Outcome.OK
            self.count("guarded writes")
        except OutcomeUnknown:
            outcome = Outcome.UNKNOWN
        except LockLost:
            self.count("fenced")
        finally:
            holding.writes.append(GuardedWrite(begin, self.clock(), outcome, client, key, transaction.timestamp))

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Require that no entry is left although the shared leases still live, and read the guarded writes."""
        for kind in (LOCK, SEMAPHORE, BARRIER):
            yield from self.wait_until_empty(database, kind_prefix(kind))
        _, rows = yield from self.retry_until_ok(lambda: database.scan(WRITE_PREFIX, after_prefix(WRITE_PREFIX)))
        self._written = {key for key, _ in rows}
        yield from self.revoke_all_leases(database)

    def check(self) -> None:
        """Check the tokens, the order of service, mutual exclusion, fencing and the groups at the barrier."""
        self._locks.check(self._written)
        self._barrier.check()
