"""Exclusive advisory locks. Each is a lock of the cluster (txn/recipes/lock.py), so it excludes all gateways."""

from dataclasses import dataclass

from argosy.node.base.coroutine import Coro, Gather
from argosy.sql.base.errors import SqlError
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import LeaseExpired, LockLost, PermissionDenied
from argosy.txn.recipes.lock import Contender
from argosy.txn.recipes.names import ADVISORY_LOCKS, LOCK

ADVISORY_LOCKS_MAX = 256  # per session

Key = tuple[int, ...]


@dataclass(slots=True)
class _Hold:
    """A lock that the session holds or waits for. `count` is the number of times that it took it for the session."""

    contender: Contender
    count: int = 0
    for_transaction: bool = False


class AdvisoryLocks:
    """The locks of one session.

    1. A lock is in `holds` from before its first request, so that `release_unused` finds it after an interruption.
    2. `version` changes with every lock that is taken or given up.
    """

    def __init__(self, database: KvDatabase, database_id: int) -> None:
        self._database = database
        self._prefix = f"{ADVISORY_LOCKS}{database_id}/" if database_id else ADVISORY_LOCKS
        self.holds: dict[Key, _Hold] = {}
        self.version = 0

    def acquire(self, key: Key, for_transaction: bool, wait: bool, timeout: float) -> Coro[bool]:
        """Take a lock for the transaction, or else for the session. A `timeout` of 0 means no limit.

        Returns False if it is taken and the caller does not `wait`. Raises 55P03 after the timeout, and for a lock that
        the session has lost. Taking that again would hide from the session that another may have had it meanwhile.
        """
        yield from self.release_unused()
        hold = self.holds.get(key)
        is_new = hold is None
        if hold is None:
            if len(self.holds) >= ADVISORY_LOCKS_MAX:
                raise SqlError("53200", f"a session can hold at most {ADVISORY_LOCKS_MAX} advisory locks")
            name = self._prefix + ",".join(map(str, key))
            hold = self.holds[key] = _Hold(Contender(self._database, LOCK, name))
            if not (yield from _wait_for(hold.contender, (timeout or None) if wait else 0)):
                del self.holds[key]
                if wait:
                    raise SqlError("55P03", "canceling statement due to lock timeout")
                return False
        if not (is_new and hold.contender.held) and not (yield from hold.contender.confirm()):
            raise lock_lost(LockLost(f"{hold.contender.description} is no longer held"))
        self.version += 1
        hold.count += not for_transaction
        hold.for_transaction |= for_transaction
        return True

    def unlock(self, key: Key) -> Coro[bool]:
        """Undo one session-level `acquire`. Returns False if there was none, or if the lock was lost meanwhile."""
        hold = self.holds.get(key)
        if hold is None or not hold.count:
            return False
        was_held = hold.contender.held
        hold.count -= 1
        self.version += 1
        yield from self.release_unused()
        return was_held

    def unlock_all(self) -> Coro[bool]:
        """Undo all session-level locks."""
        for hold in self.holds.values():
            hold.count = 0
            self.version += 1
        yield from self.release_unused()
        return True

    def end_transaction(self) -> None:
        """Mark the locks of the transaction for `release_unused`."""
        for hold in self.holds.values():
            hold.for_transaction = False

    def release_unused(self) -> Coro[None]:
        """Remove the locks that the session no longer wants. An interruption does not stop their removal."""
        unused = [key for key, hold in self.holds.items() if not hold.count and not hold.for_transaction]
        if unused:
            yield from Gather(tuple(self.holds.pop(key).contender.entry.remove() for key in unused))

    def fence(self, transaction: KvTransaction) -> Coro[None]:
        """Let a transaction commit only while the session has all its locks, which an outage can take away."""
        contenders = [hold.contender for hold in self.holds.values() if hold.count or hold.for_transaction]
        if any(transaction.start_ts < each.token for each in contenders):
            yield from transaction.refresh()  # A guard cannot see a lock that is younger than the snapshot.
        for contender in contenders:
            yield from contender.guard(transaction)


def lock_lost(error: LockLost | LeaseExpired) -> SqlError:
    """Return the error for a lock whose lease has expired."""
    message = "an advisory lock was lost because its lease expired, so nothing was written"
    return SqlError("55P03", message, hint="unlock it and lock it again").for_postgres(detail=str(error))


def _wait_for(contender: Contender, timeout: float | None) -> Coro[bool]:
    try:
        return (yield from contender.acquire(timeout))
    except LeaseExpired as error:
        raise lock_lost(error) from None
    except PermissionDenied as error:
        raise SqlError("42501", str(error)) from None
