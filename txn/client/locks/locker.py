"""A session's identity among the lock holders, and its rules for waiting (rules N3 and N6)."""

from collections.abc import Callable
from math import inf
from typing import TYPE_CHECKING, Final

from argosy.node.base.coroutine import Coro
from argosy.ranges.routing.router import RPC_TIMEOUT_SECONDS
from argosy.txn.contention.lock_messages import (
    BLOCKERS_MAX,
    PROCESS_ID_BYTES,
    Deadlocked,
    ReportWait,
    party_of,
    process_id_of,
)

if TYPE_CHECKING:
    from argosy.txn.client.database import KvDatabase
    from argosy.txn.client.locks.held import HeldLocks

PATIENCE_SECONDS: Final = 2.0  # how long a statement waits for locks that are not firm


class Locker:
    """The owner of a series of transactions, which are one party in the graph of waits.

    1. A locker that `is_firm` waits until it has a lock or `timeout` has passed, and looks for deadlocks. Its locks
       keep other writers out. Any other gives up after `patience` seconds and goes on without the lock, and its locks
       delay other writers only briefly.
    2. `attempts` holds the attempts that may still have locks in the cluster.
    3. `on_commit_wait` is called with True before a commit waits for a lock or writes a large transaction's intents,
       and with False when it goes on. Nothing is committed in between, so the commit may be closed then, and either
       call may raise an ArgosyError to end it.
    4. `blocked` holds the kind of lock and the parties that the session is known to wait for. `on_waited` gets the
       seconds of each wait that has ended.
    """

    def __init__(self, database: "KvDatabase", is_firm: bool, process_id: int = 0) -> None:
        self.database = database
        self.is_firm = is_firm
        self.process_id = process_id
        self.timeout = inf
        self.patience = PATIENCE_SECONDS
        self.attempts: list[HeldLocks] = []
        self.on_commit_wait: Callable[[bool], None] = _ignore
        self.blocked: tuple[str, tuple[bytes, ...]] | None = None
        self.on_waited: Callable[[float], None] = _ignore
        secret = b"".join([int(database.router.rng() * (1 << 32)).to_bytes(4, "big") for _ in range(2)])
        self._session_id = process_id.to_bytes(PROCESS_ID_BYTES, "big") + secret
        self._count = 0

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

    @property
    def has_unwanted(self) -> bool:
        """Whether `release_unwanted` has anything to do."""
        return any(each.has_unwanted for each in self.attempts)

    def release_unwanted(self) -> Coro[None]:
        """Release the locks of attempts that have ended, and those that a rollback to a savepoint has given up."""
        for each in list(self.attempts):
            yield from each.release_unwanted()

    def end_wait(self, started_at: float) -> None:
        """Record the end of a wait for a lock, with or without success."""
        self.blocked = None
        self.on_waited(self.database.context.clock() - started_at)

    def find_deadlock(self, wait_id: int, blockers: tuple[bytes, ...]) -> Coro[tuple[int, ...]]:
        """Report that a wait goes on. Returns the process ids of a cycle if this session must give up, or else ()."""
        report = ReportWait(self.owner_id(0), wait_id, blockers[:BLOCKERS_MAX])
        reply = yield from self.database.router.call_pd(report, RPC_TIMEOUT_SECONDS)
        return tuple([process_id_of(each) for each in reply.cycle]) if type(reply) is Deadlocked else ()


def _ignore(_: object) -> None:
    pass
