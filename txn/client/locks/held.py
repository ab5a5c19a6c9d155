"""The locks of one attempt, and what they add to its commit (rules N2, N4 and N7 to N9). All keys are range keys."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Final

from argosy.node.base.coroutine import Coro, Signal, Spawn, Wait
from argosy.node.base.errors import ClusterTooOld, PermissionDenied
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.base.timestamp import LOGICAL_MAX, TIMESTAMP_MAX
from argosy.txn.client.commit.committer import conflict_error
from argosy.txn.client.locks import requests
from argosy.txn.client.locks.locker import Locker
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.client.txn_state import TxnState
from argosy.txn.contention.lock_messages import (
    SKIPPED,
    KeysLocked,
    LockAndRead,
    LockedAndRead,
    LockKeys,
    prefix_span_end,
)
from argosy.txn.contention.modes import (
    EXCLUSIVE_MODES,
    KEY_MODES,
    KEY_SHARE,
    PREFIX_MODES,
    SHARE,
    conflicts,
    with_weaker,
)
from argosy.txn.protocol.config import TRANSACTION_KEYS_MAX
from argosy.txn.protocol.errors import BadInput, LockTimeout
from argosy.txn.protocol.replies import CHANGED, PRESENT

RENEW_SECONDS: Final = 1.0
LOCKS_PER_TRANSACTION_MAX: Final = 2 * TRANSACTION_KEYS_MAX  # Each written row may also lock a row that it refers to.


@dataclass(slots=True)
class Acquired:
    """The result of a request for locks.

    `is_stale` means that the attempt's snapshot may show an outdated state of a key, and that a newer one would not.
    `exists` tells for some of the keys whether they had a committed value when they were locked.
    """

    keys: list[bytes] = field(default_factory=list)
    is_stale: bool = False
    exists: dict[bytes, bool] = field(default_factory=dict)


class HeldLocks:
    """The locks of one attempt.

    1. `wanted` holds the modes that the attempt relies on, and `_undo_log` lets a savepoint restore it. `_held` holds
       those that nodes have granted, or 0 for a key that was asked for without a known result. `_unwanted` holds the
       keys for which it may have more than `wanted`. A statement that starts again thus finds its locks still held.
    2. A locked key has not changed since its `_valid_from`, unless the lock was lost or is only KEY_SHARE.
    3. `_scopes` holds the modes that the attempt has under each prefix that a caller has named as a scope.
    4. `latest_ts` is at or above every write of a key before it was locked.
    5. `escalated` maps each prefix whose lock stands in for locks of keys to the prefix of the reads that it protects.
       `key_counts` holds how many locks were granted in each scope.
    """

    def __init__(self, locker: Locker, state: TxnState) -> None:
        self.wanted: dict[bytes, int] = {}
        self.latest_ts = 0
        self.escalated: dict[bytes, bytes] = {}
        self.key_counts: dict[bytes, int] = {}
        self.is_committing = False
        self.is_firm = locker.is_firm  # whether the locks keep other writers out
        self._locker, self._state, self._router = locker, state, locker.database.router
        self.owner_id = locker.owner_id(locker.next_number())
        self._undo_log: list[tuple[bytes, int]] = []
        self._held: dict[bytes, int] = {}
        self._prefixes: dict[bytes, None] = {}  # the keys of `_held` that stand for a prefix
        self._unwanted: dict[bytes, None] = {}
        self._valid_from: dict[bytes, int] = {}
        self._scopes: dict[bytes, int] = {}
        self._ended: Signal | None = None  # It exists from the first request on, as does `_keep`.

    # -- Taking locks ------------------------------------------------------------------------------------------------

    def acquire(self, keys: Iterable[bytes], mode: int, scope: bytes = b"", wait: bool = True) -> Coro[Acquired]:
        """Lock keys in the given order. `scope` is the prefix under which others may lock all of them at once.

        Raises LockTimeout, Deadlock, BadInput, Aborted or Unavailable.
        """
        state = self._state
        if state.before_snapshot is not None or not state.is_read_committed:
            yield from state.ensure_start_ts()
        modes, result, missing = with_weaker(mode), Acquired(), list[bytes]()
        for key in dict.fromkeys(keys):
            # A lock that a nested statement took says nothing about an older snapshot, so the node is asked again.
            is_newer = modes & SHARE and self._valid_from.get(key, 0) > state.start_ts > 0
            if self._held.get(key, 0) & modes == modes and not is_newer:
                self._want(key, modes, result)
                if self._held[key] == KEY_SHARE:  # That mode is held only on a key that exists.
                    result.exists[key] = True
            else:
                missing.append(key)
        yield from self._request(missing, modes, scope, 0, wait, result)
        return result

    def acquire_unread(self, key: bytes, mode: int, scope: bytes = b"", wait: bool = True) -> Coro[None]:
        """Lock like `acquire` a key whose value the attempt does not depend on, so that it stays out of the read set.

        The `scope` can be left out if the attempt has named it before.
        """
        was_read = key in self._state.reads
        scope = scope or max([each for each in self._scopes if key.startswith(each)], default=b"")
        yield from self.acquire((key,), mode, scope, wait)
        if not was_read:
            self._state.reads.pop(key, None)

    def acquire_early(self, key: bytes, mode: int, scope: bytes) -> Coro[None]:
        """Lock and read a key in one request, which gives a READ COMMITTED statement its snapshot.

        The lock stays unwanted until `acquire` asks for it. Raises like `acquire`.
        """
        state, modes = self._state, with_weaker(mode)
        if state.start_ts or key in state.writes or self._held.get(key, 0) & modes == modes:
            return
        message = self._message(key, (key,), modes, scope, 0, LockAndRead)
        if isinstance(reply := (yield from self._send(message, True)), LockedAndRead):
            self._record(message, reply, scope, None)
            state.keep_value(key, reply.value)

    def acquire_free(self, keys: Iterable[bytes], mode: int, scope: bytes, limit: int) -> Coro[Acquired]:
        """Lock the first `limit` of `keys` that no other transaction has locked, and skip the others."""
        yield from self._state.ensure_start_ts()
        result = Acquired()
        yield from self._request(list(dict.fromkeys(keys)), with_weaker(mode), scope, limit, False, result)
        return result

    def acquire_prefix(self, prefix: bytes, mode: int, wait: bool = True) -> Coro[Acquired]:
        """Lock all keys with a prefix, range by range. Raises like `acquire`.

        The result `is_stale` only after a wait. It lists the prefix only if the attempt did not hold that lock before.
        """
        yield from self._state.ensure_start_ts()
        is_new, at, waited = self._held.get(prefix, 0) & mode != mode, prefix, False
        self._prefixes[prefix] = None
        while is_new and at < prefix_span_end(prefix):
            end = (yield from requests.find_range(self._router, at, self._state.timeout)).end
            try:
                reply = yield from self._send(self._message(at, (prefix,), mode, prefix, 0).replace(since_ts=0), wait)
            except _Unlocked:
                return Acquired()
            if reply is not None:  # The range may have split during the wait.
                at = min(end, (yield from requests.find_range(self._router, at, self._state.timeout)).end)
                waited = waited or reply.waited
        self._held[prefix], self._scopes[prefix] = self._held[prefix] | mode, self._scopes.get(prefix, 0) | mode
        self._want(prefix, mode, Acquired())
        return Acquired([prefix] if is_new else [], waited)

    def _request(
        self, keys: Sequence[bytes], modes: int, scope: bytes, limit: int, wait: bool, result: Acquired
    ) -> Coro[None]:
        if len(self.wanted) + min(len(keys), limit or len(keys)) > LOCKS_PER_TRANSACTION_MAX:
            raise BadInput(f"transaction too large: it can lock at most {LOCKS_PER_TRANSACTION_MAX} keys")
        position = 0
        while position < len(keys) and not 0 < limit <= len(result.keys):
            batch = yield from requests.first_batch(self._router, keys, position, self._state.timeout)
            message = self._message(batch[0], batch, modes, scope, limit and limit - len(result.keys))
            try:
                reply = yield from self._send(message, wait)
            except _Unlocked as unlocked:
                batch = batch[: message.limit or None]
                for key in batch:
                    self._want(key, modes if unlocked.may_write else 0, result)
                position += len(batch)
                continue
            if reply is not None:
                self._record(message, reply, scope, result)
                position += len(reply.states)

    def _message(
        self, at: bytes, keys: tuple[bytes, ...], modes: int, scope: bytes, limit: int, kind: type[LockKeys] = LockKeys
    ) -> LockKeys:
        state, inside, rank = self._state, self._scopes.get(scope, 0), self._router.latest_ts
        if not state.priority:  # It tells the holder's writes from others. No `start_ts` has such a logical part.
            state.priority = (rank | LOGICAL_MAX) - 1 - int(self._router.rng() * (LOGICAL_MAX // 2))
        since_ts = state.start_ts or TIMESTAMP_MAX
        return kind(self.owner_id, state.priority, at, keys, modes, inside, self.is_firm, limit, 0.0, rank, since_ts)

    def _send(self, message: LockKeys, wait: bool) -> Coro[KeysLocked | None]:
        """Send a request under the locker's rules for waiting. Returns None if its range has changed."""
        locker, clock = self._locker, self._locker.database.context.clock
        self._state.activity.note()
        for key in message.keys[: 1 if message.limit else None]:  # The request may take effect without a reply.
            self._held.setdefault(key, 0)
            if not message.limit:
                self._unwanted[key] = None
        if self._ended is None:
            self._ended = Signal()
            locker.attempts.append(self)
            locker.database.context.keep_running()
            yield Spawn(self._keep(self._ended))
        timeout = min(locker.timeout, self._state.timeout) if self.is_committing else locker.timeout
        timeout, started_at = timeout if wait else 0.0, clock()
        gives_up = wait and not locker.is_firm and locker.patience < timeout
        try:
            return (yield from requests.lock_batch(locker, message, locker.patience if gives_up else timeout))
        except (LockTimeout, ClusterTooOld, PermissionDenied) as error:
            if locker.is_firm or (isinstance(error, LockTimeout) and not gives_up):
                raise
            raise _Unlocked(not isinstance(error, PermissionDenied)) from None
        finally:
            locker.patience -= clock() - started_at

    def _record(self, message: LockKeys, reply: KeysLocked, scope: bytes, result: Acquired | None) -> None:
        """Note the granted locks, and want them if there is a `result`. The reply may assign the snapshot."""
        modes, is_first = message.modes, message.since_ts == TIMESTAMP_MAX
        self.latest_ts = max(self.latest_ts, reply.read_ts)
        granted = []
        for key, found in zip(message.keys, reply.states, strict=False):
            if found == SKIPPED:
                continue
            held = self._held.get(key, 0)
            if result is not None:
                result.exists[key] = bool(found & PRESENT)
                result.is_stale |= bool(found & CHANGED)
            if modes == KEY_SHARE and not found & PRESENT:  # There is nothing to protect.
                self._held[key], self._unwanted[key] = held, None
                continue
            if not held & SHARE:
                self._valid_from[key] = reply.read_ts if found & CHANGED or is_first else message.since_ts
            elif not found & CHANGED:
                self._valid_from[key] = min(self._valid_from[key], message.since_ts)
            self._held[key], self._scopes[scope] = held | modes, self._scopes.get(scope, 0) | modes
            granted.append(key)
        self.key_counts[scope] = self.key_counts.get(scope, 0) + len(granted)
        if is_first:
            self._state.accept_read_ts(reply.read_ts)
        if result is not None:
            result.is_stale |= reply.waited and not is_first
            for key in granted:
                self._want(key, modes, result)

    def _want(self, key: bytes, modes: int, result: Acquired) -> None:
        state, earlier = self._state, self.wanted.get(key, 0)
        if modes & ~earlier:
            self._undo_log.append((key, earlier))
            self.wanted[key] = earlier | modes
        if modes & KEY_MODES and not state.is_read_committed:
            state.reads[key] = None
        if not self._held.get(key, 0) & ~(earlier | modes):
            self._unwanted.pop(key, None)
        result.keys.append(key)
        result.is_stale |= self._valid_from.get(key, 0) > state.start_ts > 0

    # -- Keeping and releasing them ----------------------------------------------------------------------------------

    @property
    def position(self) -> int:
        """The argument for `restore` that stands for the present."""
        return len(self._undo_log)

    def restore(self, position: int) -> None:
        """Give up the locks that were taken after `position`. They stay held until `release_unwanted`."""
        while len(self._undo_log) > position:
            key, modes = self._undo_log.pop()
            self._unwanted[key] = None
            if modes:
                self.wanted[key] = modes
            else:
                del self.wanted[key]

    @property
    def has_unwanted(self) -> bool:
        """Whether `release_unwanted` has anything to do."""
        return bool(self._unwanted) or self._has_ended

    @property
    def _has_ended(self) -> bool:
        return self._state.finished and not self.is_committing

    def release_unwanted(self) -> Coro[None]:
        """Release what the attempt no longer wants, which is everything once it has ended. This never raises."""
        if self._has_ended:
            self._state.locks = None
            if self._ended is not None and not self._ended.is_set:
                self._ended.set()
                self._locker.attempts.remove(self)
                held, self._unwanted = list(self._held), {}
                self._held.clear()
                yield from requests.unlock(self._router, self.owner_id, held, self._prefixes, None)
            return
        by_kept_modes: dict[int, list[bytes]] = {}
        for key in self._unwanted:
            if key in self._held:
                kept = self._held[key] = self._held[key] & self.wanted.get(key, 0)
                by_kept_modes.setdefault(kept, []).append(key)
        self._unwanted = {}
        if by_kept_modes:
            self._scopes = {scope: self._modes_under(scope) for scope in self._scopes}
        for kept, keys in by_kept_modes.items():
            yield from requests.unlock(self._router, self.owner_id, keys, self._prefixes, kept)

    def _modes_under(self, scope: bytes) -> int:
        found = 0
        for modes in {modes for key, modes in self._held.items() if key.startswith(scope)}:
            found |= modes
        return found

    def _keep(self, ended: Signal) -> Coro[None]:
        """Renew the locks until the attempt ends. Release them if its owner does not, as after a cancellation."""
        while not (yield from Wait(ended, RENEW_SECONDS)):
            if self._has_ended:
                yield from self.release_unwanted()
            else:
                template = self._message(b"", (), 0, b"", 0).replace(since_ts=0)
                yield Spawn(requests.renew(self._router, template, self._held, self._prefixes))

    # -- Commit ------------------------------------------------------------------------------------------------------

    def protected_prefixes(self) -> tuple[bytes, ...]:
        """Return the prefixes under which the attempt keeps other writers out."""
        locked = [key for key in self._prefixes if conflicts(self.wanted.get(key, 0)) & EXCLUSIVE_MODES]
        return tuple([self.escalated.get(key, key) for key in locked])

    def validate(self) -> Coro[None]:
        """Check at the attempt's snapshot that the locks have protected their keys, and add those to its read set."""
        state = self._state
        keys = {key: modes for key, modes in self.wanted.items() if not modes & PREFIX_MODES}
        since_ts = {key: self._valid_from[key] if modes & SHARE else TIMESTAMP_MAX for key, modes in keys.items()}
        for key, found in (yield from requests.check_keys(self._router, since_ts, state)).items():
            if found & CHANGED or (keys[key] == KEY_SHARE and not found & PRESENT):
                raise conflict_error(key)
        state.reads.update(dict.fromkeys(keys))

    def write_marks(self, transaction: KvTransaction) -> Coro[None]:
        """Write each exclusively locked key that has no write yet, with the value that it has (rule N8)."""
        exclusive = [key for key, modes in self.wanted.items() if modes & EXCLUSIVE_MODES]
        written = self._state.find_writes(exclusive)
        unwritten = [key for key in exclusive if key not in written]
        for space in sorted({key[:1] for key in unwritten} - {USER_SPACE}):
            view, keys = transaction.in_keyspace(space), [key[1:] for key in unwritten if key[:1] == space]
            view.write_many(dict(zip(keys, (yield from view.get_many(keys)), strict=True)))


class _Unlocked(Exception):
    """The signal that a locker which is not firm goes on without a lock. If it `may_write`, the commit decides."""

    def __init__(self, may_write: bool) -> None:
        self.may_write = may_write


def locks_of(transaction: KvTransaction, fences: bool = True) -> HeldLocks:
    """Return the locks of a transaction that has a locker. Raises BadInput for a snapshot.

    A lock that `fences` its holder needs a fresh commit (rule C7). Any other only makes transactions wait.
    """
    state = transaction.state
    if fences and (state.locks is None or not state.locks.is_committing):
        transaction.require_fresh_commit()
    if state.locks is None:
        assert state.locker is not None, "a transaction needs a locker before it takes a lock"
        state.locks = HeldLocks(state.locker, state)
    return state.locks
