"""A session's identity among the lock holders, and its rules for waiting (rules N3 and N6)."""

from collections.abc import Callable
from math import inf
from typing import TYPE_CHECKING, Final

from argosy.node.base.coroutine import Coro, Sleep, Spawn
from argosy.ranges.routing.router import RPC_TIMEOUT_SECONDS
from argosy.txn.client.errors import blocked_error
from argosy.txn.contention.lock_messages import (
    BLOCKERS_MAX,
    PROCESS_ID_BYTES,
    Deadlocked,
    ReportWait,
    party_of,
    process_id_of,
)
from argosy.txn.protocol.errors import LockTimeout

if TYPE_CHECKING:
    from argosy.txn.client.database import KvDatabase
    from argosy.txn.client.locks.held import HeldLocks

RENEW_SECONDS: Final = 1.0


class Locker:
    """The owner of a series of transactions, which are one party in the graph of waits.

    1. It waits until it has a lock or `timeout` has passed, and looks for deadlocks. A SQL session whose locker
       `is_pessimistic` has PostgreSQL's isolation levels, and also takes locks that no statement has asked for.
    2. `attempts` holds the attempts that may still have locks in the cluster, with the time of their next renewal.
       `has_unwanted` is true whenever `release_unwanted` has anything to do. The attempts maintain it.
    3. `on_commit_wait` is called with True before a commit waits for a lock or writes a large transaction's intents,
       and with False when it goes on. Nothing is committed in between, so the commit may be closed then, and either
       call may raise an ArgosyError to end it.
    4. `blocked` holds the kind of lock and the parties that the session is known to wait for. `on_waited` gets the
       seconds of each wait that has ended.
    5. `contested` holds the prefixes whose writers have aborted the session's large or delayed transactions since its
       last commit. Its next write or schema change raises barriers there (rule N16).
    6. `rank` is the place of the statement's first wait, or 0. It keeps that place in the queues of further keys.
    """

    def __init__(self, database: "KvDatabase", is_pessimistic: bool = False, process_id: int = 0) -> None:
        self.database = database
        self.is_pessimistic = is_pessimistic
        self.process_id = process_id
        self.timeout = inf
        self.is_timeout_chosen = False  # whether the user has set `timeout`
        self.rank = 0
        self.attempts: dict[HeldLocks, float] = {}
        self.has_unwanted = False
        self.contested: frozenset[bytes] = frozenset()
        self.is_renewing = False  # whether the task of `start_renewals` is running
        self.on_commit_wait: Callable[[bool], None] = _ignore
        self.blocked: tuple[str, tuple[bytes, ...]] | None = None
        self.on_waited: Callable[[float], None] = _ignore
        secret = b"".join([int(database.router.rng() * (1 << 32)).to_bytes(4, "big") for _ in range(2)])
        self._session_id = process_id.to_bytes(PROCESS_ID_BYTES, "big") + secret
        self._count = 0
        self._lost_reports = 0

    @property
    def party(self) -> bytes:
        """The name by which waiters know this session."""
        return party_of(self._session_id)

    def next_number(self) -> int:
        """Return a number that tells this session's attempts and waits apart."""
        self._count = (self._count + 1) % (1 << 32)
        return self._count

    def owner_id(self, number: int) -> bytes:
        """Return the id under which an attempt holds its locks."""
        return self._session_id + number.to_bytes(4, "big")

    def add(self, attempt: "HeldLocks") -> None:
        """Register an attempt that is about to ask for its first lock."""
        self.attempts[attempt] = self.database.context.clock() + RENEW_SECONDS

    def remove(self, attempt: "HeldLocks") -> None:
        """Forget an attempt whose locks are released."""
        self.attempts.pop(attempt, None)
        if not self.attempts:
            self.has_unwanted = False

    def start_renewals(self) -> Spawn:
        """Return the instruction that starts the renewals (rule N4). A series of short transactions shares the task."""
        assert self.attempts and not self.is_renewing, "one task renews the locks of all attempts"
        self.is_renewing = True
        self.database.context.keep_running()
        return Spawn(self._renew())

    def _renew(self) -> Coro[None]:
        clock = self.database.context.clock
        while self.attempts:
            due_at = min(self.attempts.values())
            yield Sleep(max(due_at - clock(), 0.0))
            yield from self._renew_due(due_at)
        self.is_renewing = False

    def _renew_due(self, due_at: float) -> Coro[None]:
        for attempt in list(self.attempts):
            if self.attempts.get(attempt, inf) <= due_at:
                self.attempts[attempt] = self.database.context.clock() + RENEW_SECONDS
                yield Spawn(attempt.keep_alive())

    def release_unwanted(self) -> Coro[None]:
        """Release the locks of attempts that have ended, and those that a rollback to a savepoint has given up."""
        if not self.has_unwanted:
            return
        self.has_unwanted = False
        try:
            for each in list(self.attempts):
                yield from each.release_unwanted()
        except BaseException:  # The caller was cancelled, and some attempts may be left.
            self.has_unwanted = bool(self.attempts)
            raise

    def end_wait(self, started_at: float) -> None:
        """Record the end of a wait for a lock, with or without success."""
        self.blocked = None
        self.on_waited(self.database.context.clock() - started_at)

    def find_deadlock(self, wait_id: int, blockers: tuple[bytes, ...]) -> Coro[tuple[int, ...]]:
        """Report that a wait goes on. Returns the process ids of a cycle if this session must give up, or else ().

        A session with barriers lifts them instead, so that no cycle leads through one (rule N16).
        """
        for attempt in list(self.attempts):
            if (yield from attempt.lift_barriers()):
                return ()
        report = ReportWait(self.owner_id(0), wait_id + self._lost_reports, blockers[:BLOCKERS_MAX])
        reply = yield from self.database.router.call_pd_once(report, RPC_TIMEOUT_SECONDS)
        if reply is None:  # It may still arrive, so the next report must count as a first one.
            self._lost_reports += 1
        return tuple([process_id_of(each) for each in reply.cycle]) if type(reply) is Deadlocked else ()


def _ignore(_: object) -> None:
    pass


def unrequested[T](wait: Coro[T], locker: Locker | None, prefix: bytes) -> Coro[T]:
    """Wait for a lock that the user has not asked for. A timeout aborts the attempt, unless the user expects one."""
    try:
        return (yield from wait)
    except LockTimeout:
        if locker is not None and (locker.is_pessimistic or locker.is_timeout_chosen):
            raise
        raise blocked_error(prefix) from None
