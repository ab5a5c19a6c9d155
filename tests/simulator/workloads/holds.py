"""The `holds` workload: a long transaction under writes and garbage collection (rule F7).

The nodes keep their long retention period, because they must quiesce at the end. The client therefore runs the hold
service itself, with a short one.
"""

from collections.abc import Callable
from math import inf
from random import Random

from argosy.node.base.coroutine import Coro, Sleep, Spawn
from argosy.node.protocol.messages import Done
from argosy.ranges.base.keys import SYSTEM_SPACE
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.routing.router import Background, Router
from argosy.testing.checkers.history import Violation
from argosy.testing.workloads.base import Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.reads.holds import HoldClient
from argosy.txn.gc.hold_service import HoldService
from argosy.txn.gc.holds import HoldMonitor
from argosy.txn.protocol.config import Retention
from argosy.txn.protocol.errors import OPERATION_ERRORS
from argosy.txn.protocol.holds import ReleaseHold, RenewHold

KEYS = 8
RETENTION = Retention(seconds=4.0, gc_interval_seconds=1.0, max_hold_seconds=16.0)
PAUSE_SECONDS = 0.3


class _LongWork(HoldClient):
    """One transaction with its hold. An acknowledged renewal promises the hold until `held_until`."""

    def __init__(self, router: Router, clock: Callable[[], float]) -> None:
        super().__init__(router)
        self._tasks: list[Coro[None]] = []
        self._clock = clock
        self._service = HoldService(router, RETENTION, clock)
        self.name = "the holds workload"
        self.background = Background(clock, self._tasks.append)
        self.terms = self._service.terms
        self.terms_expire_at = inf
        self.held_until = -inf
        self.began_at = clock()
        database = KvDatabase(router)
        database.holds = self
        self.transaction = database.begin()

    def send(self, message: RenewHold | ReleaseHold) -> Coro[bool]:
        """Serve a request, and note what its reply promises."""
        sent_at = self._clock()
        is_done = type((yield from self._service.write(message))) is Done
        if is_done:
            self.held_until = min(sent_at + RETENTION.seconds, self.began_at + RETENTION.max_hold_seconds)
        return is_done

    def pause(self, seconds: float = PAUSE_SECONDS) -> Coro[None]:
        """Start the background tasks, and wait."""
        while self._tasks:
            yield Spawn(self._tasks.pop())
        yield Sleep(seconds)

    def write_until(self, age: float) -> Coro[None]:
        """Keep buffering writes until the transaction has this age."""
        yield from self.transaction.ensure_start_ts()
        while self._clock() < self.began_at + age:
            self.transaction.put(b"h", b"")
            yield from self.pause()


class HoldWorkload(Workload):
    """Client 0 runs long transactions while the others write. Each check uses a new monitor, as a new leader would."""

    name = "holds"

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [b"h%d" % number for number in range(KEYS)]
        self._problems: list[str] = []

    def gc_limit(self, router: Router) -> Coro[int]:
        """Respect the holds, as every collector must."""
        try:
            return (yield from self._limit(router))
        except OPERATION_ERRORS:
            return 0

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Run a long transaction, or write."""
        if client == 0:
            work = _LongWork(database.router, self.clock)
            yield from self.run_operation(client, self._read_for_long(work))
            work.transaction.rollback()
            yield from work.pause()
        else:
            value = b"%d" % self.next_unique_id()
            yield from self.run_operation(client, database.put(self.rng.choice(self.keys), value))

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Check without faults that activity renews a hold, and that each reason for its end takes effect."""
        yield Sleep(2 * RETENTION.seconds)
        work = _LongWork(database.router, self.clock)
        yield from work.write_until(1.5 * RETENTION.seconds)
        yield from self._expect(work, "an active transaction", is_held=True)
        yield from work.pause(1.5 * RETENTION.seconds)
        yield from self._expect(work, "an idle transaction", is_held=False)
        yield from work.write_until(RETENTION.max_hold_seconds + RETENTION.seconds / 2)
        yield from self._expect(work, "a transaction beyond the longest hold", is_held=False)
        work = _LongWork(database.router, self.clock)
        yield from work.write_until(RETENTION.seconds / 2)
        work.transaction.rollback()
        yield from work.pause(RETENTION.seconds / 2)
        yield from self._expect(work, "a transaction that has ended", is_held=False)

    def check(self) -> None:
        """Raise the first problem that a client has found."""
        if self._problems:
            raise Violation(f"{self._problems[0]} (rule F7)")

    def _limit(self, router: Router) -> Coro[int]:
        return HoldMonitor(KvDatabase(router, SYSTEM_SPACE), self.clock).limit()

    def _expect(self, work: _LongWork, subject: str, is_held: bool) -> Coro[None]:
        _, limit = yield from self.retry_until_ok(lambda: self._limit(work.router))
        if is_held and limit >= work.transaction.start_ts:
            self._problems.append(f"{subject} does not hold back collection")
        elif not is_held and limit != TIMESTAMP_MAX:
            self._problems.append(f"{subject} holds back collection")

    def _read_for_long(self, work: _LongWork) -> Coro[None]:
        transaction = work.transaction
        values = yield from transaction.get_many(self.keys)
        end = self.clock() + self.rng.uniform(0.0, 2 * RETENTION.seconds)
        while self.clock() < end:
            yield from work.pause()
            if (yield from transaction.get_many(self.keys)) != values:
                self._problems.append(f"the snapshot at {transaction.start_ts} has changed")
            held_until = work.held_until
            limit = yield from self._limit(work.router)
            if limit >= transaction.start_ts and self.clock() < held_until and not self.disks_may_fill:
                self._problems.append(f"collection may reach {limit} despite a hold at {transaction.start_ts}")
