"""Advisory locks. Each is a lock of the cluster (txn/recipes/lock.py), so it excludes all gateways."""

from dataclasses import dataclass, field

from argosy.node.base.coroutine import Coro, Gather
from argosy.sql.base.errors import SqlError
from argosy.sql.executor.session_state import Participant, SessionState
from argosy.sql.executor.undo import Effect
from argosy.sql.session.result import deadlock_error
from argosy.txn.client.locks.locker import Locker
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.contention.lock_messages import PARTY_BYTES
from argosy.txn.protocol.errors import LeaseExpired, LockLost, PermissionDenied
from argosy.txn.recipes.lock import Contender, Sharing
from argosy.txn.recipes.names import ADVISORY_LOCKS, LOCK

ADVISORY_LOCKS_MAX = 256  # per session

Key = tuple[int, ...]


@dataclass(slots=True)
class _Hold:
    """A lock that the session holds or waits for.

    `counts` has the number of times that it took it for the session: exclusive ones first, then shared ones. An
    exclusive hold also serves for shared requests, and stays exclusive until all are undone. A lock for the transaction
    is also held `for_statement`, so that it outlasts the restarts of the statement that takes it.
    """

    contender: Contender
    counts: list[int] = field(default_factory=lambda: [0, 0])
    for_transaction: bool = False
    for_statement: bool = False

    @property
    def is_wanted(self) -> bool:
        return self.for_transaction or self.for_statement or any(self.counts)


class AdvisoryLocks(Participant):
    """The locks of one session, by their key and whether they are shared.

    1. A lock is in `holds` from before its first request, so that `clean_up` finds it after an interruption.
    2. `version` changes with every lock that is taken or given up.
    """

    def __init__(self, session: SessionState, database_id: int) -> None:
        self._session = session
        self._prefix = f"{ADVISORY_LOCKS}{database_id}/" if database_id else ADVISORY_LOCKS
        self.holds: dict[tuple[Key, bool], _Hold] = {}
        self.version = 0

    def acquire(self, key: Key, is_shared: bool, for_session: bool, wait: bool, timeout: float) -> Coro[bool]:
        """Take a lock for the session, or else for the statement. A `timeout` of 0 means no limit.

        Returns False if it is taken and the caller does not `wait`. Raises 40P01, and 55P03 after the timeout and for a
        lock that the session has lost. Taking that again would hide that another session may have had it meanwhile.
        """
        self._session.enlist(self)
        yield from self.clean_up()
        hold = self.holds.get((key, is_shared)) or self.holds.get((key, False))
        is_new = hold is None
        if hold is None:
            if len(self.holds) >= ADVISORY_LOCKS_MAX:
                raise SqlError("53200", f"a session can hold at most {ADVISORY_LOCKS_MAX} advisory locks")
            hold = self.holds[key, is_shared] = _Hold(self._new_contender(key, is_shared))
            if not (yield from _wait_for(hold.contender, self._session.locker, (timeout or None) if wait else 0)):
                del self.holds[key, is_shared]
                if wait:
                    raise SqlError("55P03", "canceling statement due to lock timeout")
                return False
        if not (is_new and hold.contender.held) and not (yield from hold.contender.confirm()):
            raise lock_lost(LockLost(f"{hold.contender.description} is no longer held"))
        self.version += 1
        hold.counts[is_shared] += for_session
        hold.for_statement |= not for_session
        return True

    def _new_contender(self, key: Key, is_shared: bool) -> Contender:
        locker, numbers = self._session.locker, ",".join(map(str, key))
        sharing, wait_id = Sharing(is_shared, locker.party), locker.next_number()

        def find_deadlock(values: list[bytes]) -> Coro[None]:
            blockers = _parties(values)
            if blockers and (cycle := (yield from locker.find_deadlock(wait_id, blockers))):
                raise deadlock_error(f"advisory lock {numbers}", cycle)

        def note_blockers(values: list[bytes]) -> None:
            locker.blocked = "advisory", _parties(values)

        contender = Contender(locker.database, LOCK, self._prefix + numbers, value=sharing.encode())
        contender.waits_for, contender.on_wait = sharing.is_excluded_by, find_deadlock
        contender.on_blocked = note_blockers
        return contender

    def unlock(self, key: Key, is_shared: bool) -> bool:
        """Undo one session-level `acquire`, for `clean_up`. Returns False if there was none, or if it was lost."""
        candidates = (self.holds.get((key, each)) for each in (is_shared, False))
        hold = next((each for each in candidates if each is not None and each.counts[is_shared]), None)
        if hold is None:
            return False
        hold.counts[is_shared] -= 1
        self.version += 1
        return hold.contender.held

    def unlock_all(self) -> Coro[bool]:
        """Undo all session-level locks."""
        for hold in self.holds.values():
            hold.counts = [0, 0]
            self.version += 1
        yield from self.clean_up()
        return True

    def keep_for_transaction(self, key: Key, is_shared: bool) -> None:
        """Pass a lock that the statement holds on to its transaction."""
        hold = self.holds.get((key, is_shared)) or self.holds[key, False]
        self._session.undo.save(Effect.LOCKS, hold, "for_transaction")
        hold.for_transaction = True

    def end_statement(self) -> None:
        """Leave the locks that only the statement has wanted to `clean_up`."""
        for hold in self.holds.values():
            hold.for_statement = False

    def needs_clean_up(self, in_transaction: bool) -> bool:
        """Return whether the session has a lock that it no longer wants."""
        return not all(each.is_wanted for each in self.holds.values())

    def clean_up(self) -> Coro[None]:
        """Remove the locks that the session no longer wants. An interruption does not stop their removal."""
        unused = [key for key, hold in self.holds.items() if not hold.is_wanted]
        if unused:
            yield from Gather(tuple(self.holds.pop(key).contender.entry.remove() for key in unused))

    def before_commit(self, transaction: KvTransaction) -> Coro[None]:
        """Let a transaction commit only while the session has all its locks, which an outage can take away."""
        contenders = [hold.contender for hold in self.holds.values() if hold.is_wanted]
        if any(transaction.start_ts < each.token for each in contenders):
            yield from transaction.refresh()  # A guard cannot see a lock that is younger than the snapshot.
        for contender in contenders:
            yield from contender.guard(transaction)


def lock_lost(error: LockLost | LeaseExpired) -> SqlError:
    """Return the error for a lock whose lease has expired."""
    message = "an advisory lock was lost because its lease expired, so nothing was written"
    return SqlError("55P03", message, hint="unlock it and lock it again").for_postgres(detail=str(error))


def _parties(values: list[bytes]) -> tuple[bytes, ...]:
    return tuple([party for each in values if len(party := Sharing.decode(each).party) == PARTY_BYTES])


def _wait_for(contender: Contender, locker: Locker, timeout: float | None) -> Coro[bool]:
    started_at = locker.database.context.clock()
    try:
        return (yield from contender.acquire(timeout))
    except LeaseExpired as error:
        raise lock_lost(error) from None
    except PermissionDenied as error:
        raise SqlError("42501", str(error)) from None
    finally:
        if locker.blocked is not None:
            locker.end_wait(started_at)
