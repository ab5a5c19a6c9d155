"""The locks of one attempt (rules N2 and N4). All keys are range keys."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from itertools import chain
from math import inf
from typing import Final

from argosy.node.base.coroutine import Coro, Gather
from argosy.node.base.spans import after_prefix
from argosy.ranges.base.timestamp import LOGICAL_MAX, TIMESTAMP_MAX
from argosy.txn.client.locks import requests
from argosy.txn.client.locks.locker import Locker
from argosy.txn.client.locks.records import Acquired, Demand, EarlierModes, Lock, Scope
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.client.txn_state import TxnState
from argosy.txn.contention.lock_messages import (
    SKIPPED,
    KeysLocked,
    LockAndRead,
    LockedAndRead,
    LockKeys,
)
from argosy.txn.contention.messages import POLL_SECONDS
from argosy.txn.contention.modes import (
    EXCLUSIVE_MODES,
    KEY_MODES,
    KEY_SHARE,
    NO_MODES,
    PREFIX_MODES,
    SHARE,
    Mode,
    Modes,
    conflicts,
    with_weaker,
)
from argosy.txn.protocol.config import TRANSACTION_KEYS_MAX
from argosy.txn.protocol.errors import BadInput
from argosy.txn.protocol.replies import CHANGED, PRESENT

LOCKS_PER_TRANSACTION_MAX: Final = 2 * TRANSACTION_KEYS_MAX  # Each written row may also lock a row that it refers to.
KEPT_VALUE_BYTES_MAX: Final = 256 << 10  # the total size of the locked values that an attempt remembers


class HeldLocks:
    """The locks of one attempt. `Lock` explains the difference between a held and a wanted lock.

    `_locks` has a record for each key or prefix that was asked for. `wanted`, `prefixes` and `_unwanted` index the same
    records, so that a statement need not visit the locks of all earlier ones.
    """

    def __init__(self, locker: Locker, state: TxnState) -> None:
        self._locker = locker
        self._state = state
        self._router = locker.database.router
        self.owner_id = locker.owner_id(locker.next_number())
        self.is_firm = locker.is_firm  # whether the locks refuse other writers, or only delay them (rule N3)
        self.is_committing = False
        self._locks: defaultdict[bytes, Lock] = defaultdict(Lock)
        self.wanted: dict[bytes, Lock] = {}  # exactly the locks that have a wanted mode
        self.prefixes: dict[bytes, Lock] = {}  # the locks on prefixes
        self._unwanted: dict[bytes, Lock] = {}  # the locks of which a node may hold more than is wanted
        self.scopes: defaultdict[bytes, Scope] = defaultdict(Scope)
        # Each prefix whose lock stands in for locks of keys, with the prefix of the reads that it protects (rule N10).
        self.escalated: dict[bytes, bytes] = {}
        self.latest_ts = 0  # It is at or above every write of a key before the key was locked.
        self._undo_log: list[EarlierModes] = []
        self.position = 0  # the length of the undo log, as the argument for a later `restore`
        self._kept_value_bytes = 0
        self._was_renewed = False

    # -- Taking locks ------------------------------------------------------------------------------------------------

    def acquire(self, keys: Iterable[bytes], mode: Mode, scope: bytes = b"", wait: bool = True) -> Coro[Acquired]:
        """Lock keys in the given order. `scope` is the prefix under which others may lock all of them at once.

        Raises LockTimeout, Deadlock, BadInput, Aborted or Unavailable.
        """
        state = self._state
        if state.before_snapshot is not None or not state.is_read_committed:
            yield from state.ensure_start_ts()
        modes = with_weaker(mode)
        result = Acquired()
        held: list[bytes] = []
        missing: list[bytes] = []
        for key in dict.fromkeys(keys):
            lock = self._locks.get(key)
            # A lock that a nested statement took says nothing about an older snapshot, so the node is asked again.
            if lock is None or modes & ~lock.held or (modes & SHARE and lock.valid_from > state.start_ts > 0):
                missing.append(key)
                continue
            held.append(key)
            if lock.held == KEY_SHARE:  # That mode is held only on a key that exists.
                result.exists[key] = True
        if held:
            self._want(held, modes, result)
        if missing:
            yield from self._request(missing, Demand(modes, self.scopes[scope], wait=wait), result)
        return result

    def acquire_unread(self, key: bytes, mode: Mode, scope: bytes = b"", wait: bool = True) -> Coro[None]:
        """Lock like `acquire` a key whose value the attempt does not depend on, so that it stays out of the read set.

        The `scope` can be left out if the attempt has named it before.
        """
        was_read = key in self._state.reads
        scope = scope or max([each for each in self.scopes if key.startswith(each)], default=b"")
        yield from self.acquire((key,), mode, scope, wait)
        if not was_read:
            self._state.reads.pop(key, None)

    def acquire_early(self, key: bytes, mode: Mode, scope: bytes) -> Coro[None]:
        """Lock and read a key in one request, which gives a READ COMMITTED statement its snapshot.

        The lock stays unwanted until `acquire` asks for it. Raises like `acquire`.
        """
        state = self._state
        demand = Demand(with_weaker(mode), self.scopes[scope])
        if state.start_ts or key in state.writes or not demand.modes & ~self._locks[key].held:
            return
        message = self._message(LockAndRead, (key,), demand)
        reply = yield from self._send(message, demand)
        if not isinstance(reply, LockedAndRead):
            return
        self._kept_value_bytes += len(reply.value or b"")
        if self._record(message, reply, demand.scope, Acquired()) and self._kept_value_bytes <= KEPT_VALUE_BYTES_MAX:
            lock = self._locks[key]
            lock.value = reply.value
            lock.is_value_known = True
        state.keep_value(key, reply.value)

    def acquire_free(self, keys: Iterable[bytes], mode: Mode, scope: bytes, limit: int) -> Coro[Acquired]:
        """Lock the first `limit` of `keys` that no other transaction has locked, and skip the others."""
        yield from self._state.ensure_start_ts()
        result = Acquired()
        demand = Demand(with_weaker(mode), self.scopes[scope], wait=False, limit=limit)
        yield from self._request(list(dict.fromkeys(keys)), demand, result)
        return result

    def acquire_all_or_none(self, keys_by_scope: Mapping[bytes, Sequence[bytes]], mode: Mode) -> Coro[None]:
        """Lock keys of several scopes if all are free, with one request to each of their ranges at the same time."""
        yield from self._state.ensure_start_ts()
        keys = sorted(set(chain.from_iterable(keys_by_scope.values())))
        position = self.position
        result = Acquired()
        demand = Demand(with_weaker(mode), Scope(), wait=False, limit=len(keys))
        groups = yield from requests.split_by_range(self._router, keys, self._state.timeout)
        yield from Gather(tuple([self._request(each, demand, result) for each in groups]))
        if len(result.keys) < len(keys):
            self.restore(position)
            yield from self.release_unwanted()
            return
        for prefix, locked in keys_by_scope.items():
            assert locked, "a scope without keys must not gain a mode"
            self.scopes[prefix].modes |= demand.modes
            self.scopes[prefix].key_count += len(locked)

    def acquire_prefix(self, prefix: bytes, mode: Modes, wait: bool = True) -> Coro[Acquired]:
        """Lock all keys with a prefix, range by range. Raises like `acquire`.

        The result `is_stale` only after a wait. It lists the prefix only if the attempt did not hold that lock before.
        """
        assert mode & PREFIX_MODES, f"{mode!r} is not a mode of a prefix"
        yield from self._state.ensure_start_ts()
        lock = self.prefixes[prefix] = self._locks[prefix]
        demand = Demand(mode, self.scopes[prefix], wait=wait)
        is_new = bool(mode & ~lock.held)
        has_waited = False
        at = prefix
        while is_new and at < after_prefix(prefix):
            self._state.activity.note()
            end = (yield from requests.find_range(self._router, at, self._state.timeout)).end
            try:
                reply = yield from self._send(self._message(LockKeys, (prefix,), demand).replace(at=at), demand)
            except requests.GaveUp:
                return Acquired()
            if reply is not None:  # The range may have split during the wait.
                at = min(end, (yield from requests.find_range(self._router, at, self._state.timeout)).end)
                has_waited = has_waited or reply.waited
        lock.held |= mode
        demand.scope.modes |= mode
        self._want((prefix,), mode, Acquired())
        return Acquired(keys=[prefix] if is_new else [], is_stale=has_waited)

    def _request(self, keys: Sequence[bytes], demand: Demand, result: Acquired) -> Coro[None]:
        """Lock and want keys in their order, with one request for each run of them that lies in one range."""
        assert not demand.modes & ~KEY_MODES, "keys cannot be locked in a mode of a prefix"
        if len(self.wanted) + min(len(keys), demand.limit or len(keys)) > LOCKS_PER_TRANSACTION_MAX:
            raise BadInput(f"transaction too large: it can lock at most {LOCKS_PER_TRANSACTION_MAX} keys")
        position = 0
        while position < len(keys) and not 0 < demand.limit <= len(result.keys):
            self._state.activity.note()
            batch = yield from requests.first_batch(self._router, keys, position, self._state.timeout)
            message = self._message(LockKeys, batch, demand)
            if demand.limit:
                message = message.replace(limit=demand.limit - len(result.keys))
            try:
                reply = yield from self._send(message, demand)
            except requests.GaveUp as gave_up:
                batch = batch[: message.limit or None]
                self._want(batch, demand.modes if gave_up.may_write else NO_MODES, result)
                position += len(batch)
                continue
            if reply is not None:
                self._want(self._record(message, reply, demand.scope, result), demand.modes, result)
                position += len(reply.states)

    def _message(self, kind: type[LockKeys], keys: tuple[bytes, ...], demand: Demand) -> LockKeys:
        state = self._state
        router = self._router
        if not state.priority:  # It tells the holder's writes from others. No `start_ts` has such a logical part.
            state.priority = (router.latest_ts | LOGICAL_MAX) - 1 - int(router.rng() * (LOGICAL_MAX // 2))
        return kind(
            owner_id=self.owner_id,
            priority=state.priority,
            at=keys[0],
            keys=keys,
            modes=demand.modes,
            inside=demand.scope.modes,
            is_firm=self.is_firm,
            limit=demand.limit,
            wait_seconds=POLL_SECONDS if demand.wait else 0.0,
            rank=router.latest_ts,
            since_ts=(state.start_ts or TIMESTAMP_MAX) if demand.modes & KEY_MODES else 0,
        )

    def _send(self, message: LockKeys, demand: Demand) -> Coro[KeysLocked | None]:
        """Send a request under the locker's rules for waiting. Returns None if its range has changed.

        The request may take effect without a reply, so its keys count as unwanted until `_want` is called for them.
        """
        locker = self._locker
        if self not in locker.attempts:
            locker.add(self)
        if demand.limit:  # Most candidates will stay free. One record is enough to find their range at the end.
            self._locks.setdefault(message.keys[0], Lock())
        else:
            for key in message.keys:
                self._unwanted[key] = self._locks[key]
            locker.has_unwanted = True
        timeout = min(locker.timeout, self._state.timeout if self.is_committing else inf) if demand.wait else 0.0
        send = requests.lock_batch if locker.is_firm else requests.lock_or_give_up
        return send(locker, message, timeout)

    def _record(self, message: LockKeys, reply: KeysLocked, scope: Scope, result: Acquired) -> list[bytes]:
        """Note the granted locks, and return their keys. The reply assigns the snapshot if the attempt has none."""
        has_snapshot = message.since_ts != TIMESTAMP_MAX
        self.latest_ts = max(self.latest_ts, reply.read_ts)
        granted = []
        for key, found in zip(message.keys, reply.states, strict=False):
            if found == SKIPPED:
                continue
            lock = self._locks[key]
            result.exists[key] = bool(found & PRESENT)
            result.is_stale |= bool(found & CHANGED)
            if message.modes == KEY_SHARE and not found & PRESENT:  # There is nothing to protect.
                self._unwanted[key] = lock
                self._locker.has_unwanted = True
                continue
            if not lock.held & SHARE:  # Other transactions could write the key until now.
                lock.valid_from = message.since_ts if has_snapshot and not found & CHANGED else reply.read_ts
                lock.value = None
                lock.is_value_known = not found & PRESENT
            elif not found & CHANGED:
                lock.valid_from = min(lock.valid_from, message.since_ts)
            lock.held |= message.modes
            scope.modes |= message.modes
            granted.append(key)
        scope.key_count += len(granted)
        if has_snapshot:
            result.is_stale |= reply.waited
        else:
            self._state.accept_read_ts(reply.read_ts)
        return granted

    def _want(self, keys: Sequence[bytes], modes: Modes, result: Acquired) -> None:
        """Make the attempt rely on its locks of `keys`, and add them to `result`."""
        state = self._state
        for key in keys:
            lock = self._locks[key]
            if modes & ~lock.wanted:
                self._undo_log.append(EarlierModes(key, lock.wanted))
                lock.wanted |= modes
                self.wanted[key] = lock
            if not lock.held & ~lock.wanted:
                self._unwanted.pop(key, None)
            result.is_stale |= lock.valid_from > state.start_ts > 0
        self.position = len(self._undo_log)
        result.keys += keys
        if modes & KEY_MODES and not state.is_read_committed:
            state.reads.update(dict.fromkeys(keys))
        if not self._unwanted and not state.finished and self._locker.attempts.keys() <= {self}:
            self._locker.has_unwanted = False

    # -- Using them --------------------------------------------------------------------------------------------------

    def reread(self, key: bytes, mode: Mode, min_ts: int) -> bool:
        """Give a READ COMMITTED statement that reads only `key` a snapshot without a request, if possible (rule N14).

        The attempt must hold the key in `mode` and know its value. `min_ts` is one of its earlier snapshots.
        """
        state = self._state
        assert state.is_read_committed and not state.start_ts, "the statement must not have a snapshot yet"
        assert with_weaker(mode) & SHARE, f"{mode!r} does not keep writers out"
        lock = self.wanted[key]
        is_written = key in state.writes
        if not lock.held & lock.wanted & mode or not (is_written or lock.is_value_known):
            return False
        state.accept_read_ts(max(min_ts, self.latest_ts))
        if not is_written:
            state.keep_value(key, lock.value)
        return True

    def protected_prefixes(self) -> tuple[bytes, ...]:
        """Return the prefixes under which the attempt keeps other writers out."""
        locked = [prefix for prefix, lock in self.prefixes.items() if conflicts(lock.wanted) & EXCLUSIVE_MODES]
        return tuple([self.escalated.get(prefix, prefix) for prefix in locked])

    # -- Keeping and releasing them ----------------------------------------------------------------------------------

    def restore(self, position: int) -> None:
        """Give up the locks that were taken after `position`. They stay held until `release_unwanted`."""
        assert self.position == len(self._undo_log), "the position must follow the undo log"
        while self.position > position:
            earlier = self._undo_log.pop()
            self.position -= 1
            lock = self._unwanted[earlier.key] = self.wanted[earlier.key]
            assert not earlier.wanted & ~lock.wanted, "the wanted modes only grow between two restores"
            lock.wanted = earlier.wanted
            if not lock.wanted:
                del self.wanted[earlier.key]
            self._locker.has_unwanted = True

    def on_finished(self) -> None:
        """Note that the attempt has ended, so that it wants none of its locks."""
        if self in self._locker.attempts and not self.is_committing:
            self._locker.has_unwanted = True

    def on_released_by_commit(self) -> None:
        """Note that the node of all wanted keys has ended the attempt's locks (rule N13).

        A release must still follow if another key may be locked on another node, or if a renewal that has overlapped
        the commit may have taken the locks again.
        """
        if len(self._locks) == len(self.wanted) and not self._was_renewed:
            self._forget()

    def _forget(self) -> None:
        self._state.locks = None
        self._locker.remove(self)
        self._locks.clear()  # A renewal that is under way must not take a lock again.
        self._unwanted = {}

    def release_unwanted(self) -> Coro[None]:
        """Release what the attempt no longer wants, which is everything once it has ended. This never raises."""
        if self._state.finished and not self.is_committing:
            asked_for = list(self._locks)
            self._forget()
            if asked_for:
                yield from requests.unlock(self._router, self.owner_id, asked_for, self.prefixes, kept_modes=None)
            return
        by_kept_modes: dict[Modes, list[bytes]] = {}
        for key, lock in self._unwanted.items():
            lock.held &= lock.wanted
            by_kept_modes.setdefault(lock.held, []).append(key)
        self._unwanted = {}
        if by_kept_modes:
            for prefix, scope in self.scopes.items():
                scope.modes = self._modes_under(prefix)
        for kept_modes, keys in by_kept_modes.items():
            yield from requests.unlock(self._router, self.owner_id, keys, self.prefixes, kept_modes)

    def _modes_under(self, prefix: bytes) -> Modes:
        found = NO_MODES
        for modes in {lock.held for key, lock in self._locks.items() if key.startswith(prefix)}:
            found |= modes
        return found

    def keep_alive(self) -> Coro[None]:
        """Renew the locks, or release them if the attempt has ended without doing so, as after a cancellation."""
        if self._state.finished and not self.is_committing:
            return self.release_unwanted()
        self._was_renewed = True
        template = self._message(LockKeys, (b"",), Demand(NO_MODES, self.scopes[b""], wait=False))
        return requests.renew(self._router, template, self._locks, self.prefixes)


def locks_of(transaction: KvTransaction, fences: bool = True) -> HeldLocks:
    """Return the locks of a transaction that has a locker. Raises BadInput for a snapshot.

    A lock that `fences` its holder needs a fresh commit (rule C7). Any other only makes transactions wait.
    """
    state = transaction.state
    is_committing = state.locks is not None and state.locks.is_committing
    if fences and not is_committing and (state.finished or not state.fresh_commit):
        transaction.require_fresh_commit()
    if state.locks is None:
        assert state.locker is not None, "a transaction needs a locker before it takes a lock"
        state.locks = HeldLocks(state.locker, state)
    return state.locks
