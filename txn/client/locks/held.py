"""The locks of one attempt (rules N2, N4, N10, N15 and N17). All keys are range keys."""

from collections import defaultdict
from collections.abc import Callable, Collection, Container, Iterable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import chain
from math import inf
from operator import attrgetter
from typing import TYPE_CHECKING, Final

from argosy.node.base.coroutine import Coro, Gather, Sleep
from argosy.node.base.spans import Span
from argosy.ranges.base.messages import EpochNotMatch
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.routing.router import MOVED
from argosy.txn.client.attempt.state import ENDED, TxnState
from argosy.txn.client.locks import requests
from argosy.txn.client.locks.key_log import KeyLog
from argosy.txn.client.locks.locker import Locker
from argosy.txn.client.locks.prefixes import poll_prefix
from argosy.txn.client.locks.records import Acquired, Answer, Demand, EarlierModes, Lock, Scope
from argosy.txn.client.spill.spans import coalesce_spans
from argosy.txn.contention.lock_messages import (
    NO_ROOM,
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
    PREFIX_BARRIER,
    PREFIX_MODES,
    SHARE,
    WITH_WEAKER,
    Mode,
    Modes,
    conflicts,
)
from argosy.txn.contention.ranks import newcomer_rank
from argosy.txn.protocol.config import CHECK_KEYS_MAX
from argosy.txn.protocol.errors import LockTimeout, Unavailable
from argosy.txn.protocol.replies import CHANGED, PRESENT
from argosy.txn.requests.check import MUST_EXIST

if TYPE_CHECKING:
    from argosy.txn.client.transaction import KvTransaction

BULK_KEYS_MIN: Final = 32  # So many keys get no records, unless the attempt can still commit in one request.
RECORDS_MAX: Final = 16_384  # An attempt with this many records treats all further keys in that way.
LOGGED_SPANS_MAX: Final = 64
TRIED_KEYS_MAX: Final = 8_192  # at once
TRIED_KEYS_MIN: Final = 256  # after a conflict
KEPT_VALUE_BYTES_MAX: Final = 256 << 10  # the total size of the locked values that an attempt remembers
_READ_TS: Final = attrgetter("reply.read_ts")


class HeldLocks:
    """The locks of one attempt. `Lock` explains the difference between a held and a wanted lock.

    `_locks` has a record for each key or prefix that was asked for. `wanted`, `prefixes` and `_unwanted` index the same
    records, so that a statement need not visit the locks of all earlier ones.

    Keys that are locked in bulk have entries in `log` instead. `logged_spans` covers all that were asked for.
    """

    def __init__(self, locker: Locker, state: TxnState) -> None:
        self._locker = locker
        self._state = state
        self._router = locker.database.router
        self.owner_id = locker.owner_id(locker.next_number())
        self._locks: defaultdict[bytes, Lock] = defaultdict(Lock)
        self.wanted: dict[bytes, Lock] = {}  # exactly the locks that have a wanted mode
        self.prefixes: dict[bytes, Lock] = {}  # the locks on prefixes
        self._unwanted: dict[bytes, Lock] = {}  # the locks of which a node may hold more than is wanted
        self.scopes: defaultdict[bytes, Scope] = defaultdict(Scope)
        self.log: KeyLog | None = None
        self.logged_spans: tuple[Span, ...] = ()
        self._records_max = min(RECORDS_MAX, state.limits.keys)
        self.latest_ts = 0  # It is at or above every write of a key before the key was locked.
        self._undo_log: list[EarlierModes] = []
        self.position = 0  # the lengths of the undo log and of `log` together, as the argument for a later `restore`
        self._kept_value_bytes = 0
        self._has_locked_again = False  # whether a renewal has asked for a lock that it found missing

    # -- Taking locks ------------------------------------------------------------------------------------------------

    def acquire(
        self,
        keys: Iterable[bytes],
        mode: Mode,
        scope: bytes = b"",
        wait: bool = True,
        will_write: bool = False,
        needs_record: bool = False,
    ) -> Coro[Acquired]:
        """Lock keys, and wait in their order. `scope` is the prefix under which others may lock all of them at once.

        A key is sure to appear in `wanted` only with `needs_record`. Raises LockTimeout, Deadlock, Aborted or
        Unavailable.
        """
        state = self._state
        if state.before_snapshot is not None or not state.is_read_committed:
            yield from state.ensure_start_ts()
        modes = WITH_WEAKER[mode]
        result = Acquired()
        held: list[bytes] = []
        missing: list[bytes] = []
        for key in dict.fromkeys(keys):
            lock = self._locks.get(key)
            # A lock that a nested statement took says nothing about an older snapshot, so the node is asked again.
            if lock is None or modes & ~lock.held or (modes & SHARE and lock.valid_from > state.start_ts > 0):
                missing.append(key)
                continue
            if missing and modes & ~lock.wanted:  # It is given back if an earlier key needs a wait.
                missing.append(key)
                continue
            held.append(key)
            if lock.held == KEY_SHARE:  # That mode is held only on a key that exists.
                result.exists[key] = True
            elif lock.is_value_known:
                result.exists[key] = lock.value is not None
        if held:
            self.scopes[scope].modes |= modes
            self._want(held, modes, result)
        if missing:
            demand = Demand(modes, self.scopes[scope], wait=wait, will_write=will_write)
            demand.is_bulk = not needs_record and self._is_bulk(len(missing))
            yield from self._lock_in_order(missing, demand, result)
        return result

    def acquire_unread(self, key: bytes, mode: Mode, scope: bytes = b"", wait: bool = True) -> Coro[None]:
        """Lock like `acquire` a key whose value the attempt does not depend on, so that it stays out of the read set.

        The `scope` can be left out if the attempt has named it before.
        """
        was_read = key in self._state.reads.keys
        scope = scope or max([each for each in self.scopes if key.startswith(each)], default=b"")
        yield from self.acquire((key,), mode, scope, wait, needs_record=True)
        if not was_read:
            self._state.reads.forget_key(key)

    def acquire_early(
        self, key: bytes, mode: Mode, scope: bytes, read: Callable[[], Coro[bytes | None]]
    ) -> Coro[bytes | None]:
        """Lock and read a key in one request, which gives a READ COMMITTED statement its snapshot.

        The lock stays unwanted until `acquire` asks for it. Without that request, the value comes from `read`.
        Raises like `acquire`.
        """
        state = self._state
        demand = Demand(WITH_WEAKER[mode], self.scopes[scope])
        is_possible = not state.start_ts and key not in state.writes and len(self.wanted) < self._records_max
        if self._unwanted or not (is_possible and demand.modes & ~self._locks[key].held):
            return (yield from read())
        message = self._message(LockAndRead, (key,), demand)
        reply = yield from self._send(message, demand)
        if not isinstance(reply, LockedAndRead):
            return (yield from read())
        self._kept_value_bytes += len(reply.value or b"")
        if self._record(message, reply, demand.scope, Acquired()) and self._kept_value_bytes <= KEPT_VALUE_BYTES_MAX:
            lock = self._locks[key]
            lock.value = reply.value
            lock.is_value_known = True
        if reply.value is None or self.prefixes:  # Otherwise the key's own lock becomes the dependency.
            state.reads.add_key(key)
        return reply.value

    def acquire_free(self, keys: Iterable[bytes], mode: Mode, scope: bytes, limit: int) -> Coro[Acquired]:
        """Lock the first `limit` of `keys` that no other transaction has locked, and skip the others."""
        yield from self._state.ensure_start_ts()
        result = Acquired()
        rest = list(dict.fromkeys(keys))
        is_bulk = self._is_bulk(min(len(rest), limit))
        should_probe = False
        while rest and len(result.keys) < limit:
            needed = limit - len(result.keys)
            demand = Demand(WITH_WEAKER[mode], self.scopes[scope], wait=False, limit=needed, is_bulk=is_bulk)
            batch = yield from requests.first_batch(self._router, rest, 0, self._state.timeout)
            is_spread = len(batch) < min(len(rest), CHECK_KEYS_MAX)
            if is_spread and should_probe and len(rest) > needed:
                message = self._message(LockKeys, tuple(rest), demand)
                rest = yield from requests.free_keys(self._locker.database, message)
                should_probe = False
                continue
            at_once = is_spread and len(batch) < needed
            count = yield from self._request(tuple(rest[:needed]) if at_once else batch, demand, result, at_once)
            del rest[:count]
            should_probe = True
        return result

    def try_early(self, keys_by_mode: Mapping[Mode, Sequence[bytes]]) -> Coro[None]:
        """Take those locks that are free, all at once. They stay unwanted until `acquire` asks for them.

        This only saves `acquire` its requests, so it does nothing if the keys would get no records.
        """
        if self._state.before_snapshot is not None:
            yield from self._state.ensure_start_ts()
        if len(self.wanted) + sum(map(len, keys_by_mode.values())) > self._records_max:
            return
        tries = []
        for mode, keys in keys_by_mode.items():
            if missing := {key for key in keys if not self._locks[key].held & mode}:
                tries.append(self._try_all(missing, Demand(WITH_WEAKER[mode], Scope(), wait=False)))
        answers = yield from Gather(tuple(tries))
        for each in sorted(chain.from_iterable(answers), key=_READ_TS, reverse=True):
            self._record(each.message, each.reply, Scope(), Acquired())

    def acquire_prefix(self, prefix: bytes, mode: Modes, wait: bool = True, inside: Modes = NO_MODES) -> Coro[Acquired]:
        """Lock all keys with a prefix (rule N18). Raises like `acquire`.

        The result `is_stale` only after a wait. It lists the prefix only if the attempt did not hold that lock before.
        The request counts as one of a holder of the modes `inside`.
        """
        assert mode & PREFIX_MODES, f"{mode!r} is not a mode of a prefix"
        yield from self._state.ensure_start_ts()
        lock = self.prefixes[prefix] = self._locks[prefix]
        demand = Demand(mode, self.scopes[prefix], wait=wait)
        is_new = bool(mode & ~lock.held)
        has_waited = lacks_room = False
        if is_new:
            self._state.activity.note()
            message = self._message(LockKeys, (prefix,), demand).replace(inside=demand.scope.modes | inside)
            reply = yield from self._send(message, demand)
            assert reply is not None, "a request for a prefix follows the changes of its ranges"
            has_waited = reply.waited
            lacks_room = bool(reply.states[0] & NO_ROOM)
        if lacks_room:
            is_new = bool(mode & ~lock.missed)
            lock.missed |= mode
        else:
            lock.held |= mode
            demand.scope.modes |= mode
        self._want((prefix,), mode, Acquired())
        return Acquired(keys=[prefix] if is_new else [], is_stale=has_waited, lacks_room=lacks_room)

    def try_acquire_prefix(self, prefix: bytes, mode: Modes, seconds: float) -> Coro[Acquired | None]:
        """Lock like `acquire_prefix`, but return None if it is not free within `seconds`, or has no room."""
        locker = self._locker
        position = self.position
        timeout = locker.timeout
        locker.timeout = min(timeout, seconds)
        try:
            acquired = yield from self.acquire_prefix(prefix, mode)
        except LockTimeout:
            return None
        finally:
            locker.timeout = timeout
        if acquired.lacks_room:
            self.restore(position)
            return None
        return acquired

    def want_barrier(self, prefix: bytes) -> None:
        """Record that the attempt has asked for a barrier. One that it does not hold is like a lost lock."""
        self._want((prefix,), PREFIX_BARRIER, Acquired())

    def _is_bulk(self, count: int) -> bool:
        total = len(self.wanted) + count
        return total > self._records_max or (count >= BULK_KEYS_MIN and total > CHECK_KEYS_MAX)

    def _lock_in_order(self, keys: list[bytes], demand: Demand, result: Acquired) -> Coro[None]:
        """Lock and want keys. During a wait, the attempt holds no later key, and none that is unwanted (rule N17)."""
        assert not demand.modes & ~KEY_MODES, "keys cannot be locked in a mode of a prefix"
        has_leftovers = self._locker.has_unwanted and not self._state.is_committing
        is_blocked = False
        width = TRIED_KEYS_MAX
        position = 0
        while position < len(keys):
            batch: tuple[bytes, ...] = (keys[position],)
            if position + 1 < len(keys):
                batch = yield from requests.first_batch(self._router, keys, position, self._state.timeout)
            is_spread = len(batch) < min(len(keys) - position, CHECK_KEYS_MAX)
            at_once = not is_blocked and (is_spread or has_leftovers)
            if at_once:
                batch = tuple(keys[position : position + width])
            count = yield from self._request(batch, demand, result, at_once)
            position += count
            is_blocked = at_once and count < len(batch)
            if at_once:  # Each of many conflicts must not take and give back all further keys.
                width = min(max(2 * count, TRIED_KEYS_MIN), TRIED_KEYS_MAX)
            if is_blocked:
                yield from self._give_back(kept={keys[position], *self.prefixes})
                has_leftovers = False

    def _request(self, keys: tuple[bytes, ...], demand: Demand, result: Acquired, at_once: bool) -> Coro[int]:
        """Lock and want the first of `keys`, and return how many of them are dealt with.

        Keys that are tried `at_once` may lie in any ranges. Otherwise one request takes them, and may wait.
        """
        self._state.activity.note()
        log = None
        if demand.is_bulk:
            log = self.log = self.log or KeyLog(self._locker.database.limits)
        try:
            if at_once:
                return self._accept_tries(keys, (yield from self._try_all(keys, demand)), demand, result)
            message = self._message(LockKeys, keys, demand)
            reply = yield from (self._send_in_bulk(message, demand) if log else self._send(message, demand))
        except BaseException:
            if log is not None:
                self._drop(log, list(keys))
            raise
        if reply is None:
            return 0
        self._accept(message, reply, demand, result)
        return len(reply.states)

    def _try_all(self, keys: Collection[bytes], demand: Demand) -> Coro[list[Answer]]:
        """Ask all ranges in parallel for those of `keys` that are free."""
        return requests.in_batches(self._router, keys, partial(self._try_batch, demand))

    def _try_batch(self, demand: Demand, keys: tuple[bytes, ...]) -> Coro[Answer | EpochNotMatch]:
        message = self._message(LockKeys, keys, demand).replace(limit=len(keys))
        reply = yield from (self._send_in_bulk(message, demand) if demand.is_bulk else self._send(message, demand))
        return MOVED if reply is None else Answer(message, reply)

    def _accept_tries(self, keys: tuple[bytes, ...], answers: list[Answer], demand: Demand, result: Acquired) -> int:
        """Want the keys before the first that must be waited for, and return their number."""
        blocked = {key for each in answers if not demand.limit for key in each.skipped_keys()}
        kept = set(keys[: min([index for index, key in enumerate(keys) if key in blocked], default=None)])
        for each in sorted(answers, key=_READ_TS, reverse=True):  # The first may assign the snapshot.
            if not kept.isdisjoint(each.message.keys):
                self._accept(each.message, each.only(kept), demand, result)
        if demand.is_bulk and self.log is not None:
            self._drop(self.log, list(keys[len(kept) :]))
        return len(kept)

    def _accept(self, message: LockKeys, reply: KeysLocked, demand: Demand, result: Acquired) -> None:
        """Want the keys that a request has locked."""
        log = self.log
        if log is None or not demand.is_bulk:
            self._want(self._record(message, reply, demand.scope, result), demand.modes, result)
            return
        keys = message.keys
        states = {key: found for key, found in zip(keys, reply.states, strict=False) if found != SKIPPED}
        result.exists.update({key: found & PRESENT != 0 for key, found in states.items()})
        kinds = set(states.values())
        result.is_stale |= any(found & CHANGED for found in kinds)
        if demand.modes == KEY_SHARE:  # A key without a value has nothing to protect.
            self._drop(log, [key for key, found in states.items() if not found & PRESENT])
            since_ts = {key: MUST_EXIST for key, found in states.items() if found & PRESENT}
        else:
            since_ts = dict.fromkeys(states, reply.read_ts)
        if any(found & NO_ROOM for found in kinds):
            result.lacks_room = True
        elif since_ts:
            demand.scope.modes |= demand.modes
            demand.scope.logged.setdefault(demand.modes, log.length)
        self._want_in_bulk(log, since_ts, demand)
        result.keys += since_ts
        self.latest_ts = max(self.latest_ts, reply.read_ts)
        if message.since_ts == TIMESTAMP_MAX:
            self._state.accept_read_ts(reply.read_ts)
        else:
            result.is_stale |= reply.waited

    def _send_in_bulk(self, message: LockKeys, demand: Demand) -> Coro[KeysLocked | None]:
        """Send like `_send`, and remember the span of the keys."""
        span = min(message.keys), max(message.keys) + b"\x00"
        self.logged_spans = coalesce_spans([*self.logged_spans, span], LOGGED_SPANS_MAX)
        return (yield from self._send(message, demand))

    def _want_in_bulk(self, log: KeyLog, since_ts: dict[bytes, int], demand: Demand) -> None:
        may_need_mark = bool(demand.modes & EXCLUSIVE_MODES) and not demand.will_write
        log.extend([(key, demand.modes, ts, may_need_mark) for key, ts in since_ts.items()])
        self.position += len(since_ts)
        if not self._state.is_read_committed:
            self._state.reads.record_keys(since_ts)

    def _drop(self, log: KeyLog, keys: list[bytes]) -> None:
        if keys:
            self._locker.has_unwanted = True
            log.drop(keys)

    def _message(self, kind: type[LockKeys], keys: tuple[bytes, ...], demand: Demand) -> LockKeys:
        state = self._state
        router = self._router
        if not state.priority:
            state.assign_priority()
        return kind(
            owner_id=self.owner_id,
            priority=state.priority,
            at=keys[0],
            keys=keys,
            modes=demand.modes,
            inside=demand.scope.modes,
            is_firm=True,
            limit=demand.limit,
            wait_seconds=POLL_SECONDS if demand.wait else 0.0,
            rank=(self._locker.rank if demand.modes & KEY_MODES else 0) or newcomer_rank(router.latest_ts),
            since_ts=(state.start_ts or TIMESTAMP_MAX) if demand.modes & KEY_MODES else 0,
        )

    def _send(self, message: LockKeys, demand: Demand) -> Coro[KeysLocked | None]:
        """Send a request under the locker's rules for waiting. Returns None if its range has changed.

        The request may take effect without a reply, so its keys count as unwanted until `_want` is called for them.
        """
        locker = self._locker
        if self not in locker.attempts:
            locker.add(self)
        if demand.limit and not demand.is_bulk:  # Most candidates will stay free. One record finds their range.
            self._locks.setdefault(message.keys[0], Lock())
        elif not demand.is_bulk:
            for key in message.keys:
                self._unwanted[key] = self._locks[key]
            locker.has_unwanted = True
        timeout = min(locker.timeout, self._state.timeout if self._state.is_committing else inf) if demand.wait else 0.0
        poll = poll_prefix if message.modes & PREFIX_MODES else requests.poll_range
        return requests.lock_batch(locker, message, timeout, poll)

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
            if not (lock.held | (lock.missed & lock.wanted)) & SHARE:  # Others were free to write the key until now.
                lock.valid_from = message.since_ts if has_snapshot and not found & CHANGED else reply.read_ts
                lock.value = None
                lock.is_value_known = not found & PRESENT
            elif not found & CHANGED:
                lock.valid_from = min(lock.valid_from, message.since_ts)
            if found & NO_ROOM:
                lock.missed |= message.modes
                result.lacks_room = True
            else:
                lock.held |= message.modes
                scope.modes |= message.modes
            granted.append(key)
        if has_snapshot:
            result.is_stale |= reply.waited
        elif reply.read_ts:
            self._state.accept_read_ts(reply.read_ts)
        return granted

    def _want(self, keys: Sequence[bytes], modes: Modes, result: Acquired) -> None:
        """Make the attempt rely on its locks of `keys`, and add them to `result`."""
        state = self._state
        for key in keys:
            lock = self._locks[key]
            if modes & ~lock.wanted:
                self._undo_log.append(EarlierModes(key, lock.wanted, self.position))
                self.position += 1
                lock.wanted |= modes
                self.wanted[key] = lock
            if not lock.held & ~lock.wanted:
                self._unwanted.pop(key, None)
            result.is_stale |= lock.valid_from > state.start_ts > 0
        result.keys += keys
        if modes & KEY_MODES and not state.is_read_committed:
            state.reads.add_keys(keys)
        if not self._unwanted and self.log is None and not state.finished and self._locker.attempts.keys() <= {self}:
            self._locker.has_unwanted = False

    # -- Using them --------------------------------------------------------------------------------------------------

    def reread(self, key: bytes, mode: Mode, min_ts: int) -> bool:
        """Give a READ COMMITTED statement that reads only `key` a snapshot without a request, if possible (rule N14).

        The attempt must hold the key in `mode` and know its value. `min_ts` is one of its earlier snapshots.
        """
        state = self._state
        assert state.is_read_committed and not state.start_ts, "the statement must not have a snapshot yet"
        assert WITH_WEAKER[mode] & SHARE, f"{mode!r} does not keep writers out"
        lock = self.wanted[key]
        is_written = key in state.writes
        if not lock.held & lock.wanted & mode or not (is_written or lock.is_value_known):
            return False
        state.accept_read_ts(max(min_ts, self.latest_ts))
        if not is_written:
            state.keep_value(key, lock.value)
        return True

    def has_protected(self, key: bytes, since_ts: int) -> bool:
        """Return whether a lock has kept the writers of a key out since a timestamp, unless it was lost."""
        lock = self.wanted.get(key)
        return lock is not None and bool(lock.held & lock.wanted & SHARE) and lock.valid_from <= since_ts

    def protected_prefixes(self) -> tuple[bytes, ...]:
        """Return the prefixes under which the attempt keeps other writers out."""
        return tuple([prefix for prefix, lock in self.prefixes.items() if conflicts(lock.wanted) & EXCLUSIVE_MODES])

    # -- Keeping and releasing them ----------------------------------------------------------------------------------

    def restore(self, position: int) -> None:
        """Give up the locks that were taken after `position`. They stay held until `release_unwanted`."""
        if position >= self.position:
            return
        self.position = position
        self._locker.has_unwanted = True
        while self._undo_log and self._undo_log[-1].position >= position:
            earlier = self._undo_log.pop()
            lock = self._unwanted[earlier.key] = self.wanted[earlier.key]
            assert not earlier.wanted & ~lock.wanted, "the wanted modes only grow between two restores"
            lock.wanted = earlier.wanted
            if earlier.key in self._state.reads.deferred:  # Others can change it, so each refresh must check it again.
                self._state.reads.add_key(earlier.key)
            if not lock.wanted:
                del self.wanted[earlier.key]
        if self.log is not None:
            length = position - len(self._undo_log)
            self.log.truncate(length)
            for scope in self.scopes.values():
                scope.logged = {modes: first for modes, first in scope.logged.items() if first < length}

    def lift_barriers(self) -> Coro[bool]:
        """Release the attempt's barriers, and return whether it had any (rule N16)."""
        prefixes = [prefix for prefix, lock in self.prefixes.items() if lock.held & PREFIX_BARRIER]
        for prefix in prefixes:
            self.prefixes[prefix].held &= ~PREFIX_BARRIER
            self.scopes[prefix].modes &= ~PREFIX_BARRIER
        if prefixes:
            yield from requests.unlock(self._router, self.owner_id, prefixes, prefixes, PREFIX_MODES & ~PREFIX_BARRIER)
        return bool(prefixes)

    def doubt(self, key: bytes) -> None:
        """Make the next `acquire` of a key ask its node. The commit still checks the key since its first lock."""
        if (lock := self.wanted.get(key)) is not None:
            lock.missed |= lock.held
            lock.held = NO_MODES

    def on_finished(self) -> None:
        """Note that the attempt has ended, so that it wants none of its locks."""
        if self in self._locker.attempts:
            self._locker.has_unwanted = True

    def on_released_by_commit(self) -> None:
        """Note that the node of all wanted keys has ended the attempt's locks (rule N13).

        A release must still follow if another key may be locked on another node, or if a renewal has asked for locks
        again, which it may have got after the commit. A renewal that only extends locks cannot bring one back.
        """
        if len(self._locks) == len(self.wanted) and not self._has_locked_again:
            self._forget()

    def _forget(self) -> None:
        self._state.track_locks(None)
        self._locker.remove(self)
        self._locks.clear()  # A renewal that is under way must not take a lock again.
        self._unwanted = {}
        self.log = None

    def release_unwanted(self) -> Coro[None]:
        """Release what the attempt no longer wants, which is everything once it has ended. This never raises."""
        if self._state.phase is ENDED:
            asked_for = list(self._locks)
            self._forget()
            if asked_for or self.logged_spans:
                yield from requests.unlock(
                    self._router, self.owner_id, asked_for, self.prefixes, None, self.logged_spans
                )
            return
        yield from self._give_back(kept=())

    def _give_back(self, kept: Container[bytes]) -> Coro[None]:
        """Release the unwanted locks, except those with records that are to be `kept`."""
        keys = [key for key in self._unwanted if key not in kept]
        self._unwanted = {key: lock for key, lock in self._unwanted.items() if key in kept}
        with suppress(Unavailable):  # If the log cannot be read, the locks stay until the attempt ends.
            if keys:
                yield from self.reduce(keys)
            while self.log is not None and (keys := self.log.take_dropped(self._state.limits.keys)):
                yield from self.reduce(keys)

    def reduce(self, keys: list[bytes]) -> Coro[None]:
        """Reduce the locks on keys to the modes that their records and their entries in the log want."""
        kept = dict.fromkeys(keys, NO_MODES)
        for key in filter(self._locks.__contains__, keys):
            lock = self._locks[key]
            lock.held &= lock.wanted
            kept[key] = lock.held
        for prefix, scope in self.scopes.items():
            scope.modes = self._modes_under(prefix)
        if self.log is not None:
            for entries in self.log.pages(min(keys), max(keys)):
                for key, modes, _, _ in entries:
                    if key in kept:
                        kept[key] |= modes
                yield Sleep(0.0)
        by_kept_modes: dict[Modes, list[bytes]] = {}
        for key, modes in kept.items():
            by_kept_modes.setdefault(modes, []).append(key)
        for modes, group in by_kept_modes.items():
            yield from requests.unlock(self._router, self.owner_id, group, self.prefixes, modes)

    def _modes_under(self, prefix: bytes) -> Modes:
        found = NO_MODES
        held = {lock.held for key, lock in self._locks.items() if key.startswith(prefix)}
        for modes in held.union(self.scopes[prefix].logged):
            found |= modes
        return found

    def keep_alive(self) -> Coro[None]:
        """Renew the locks, or release them if the attempt has ended without doing so, as after a cancellation."""
        if self._state.phase is ENDED:
            return self.release_unwanted()
        template = self._message(LockKeys, (b"",), Demand(NO_MODES, self.scopes[b""], wait=False))
        return requests.renew(self._router, template, self._locks, self.prefixes, self.logged_spans, self._note_loss)

    def _note_loss(self) -> None:
        self._has_locked_again = True


def locks_of(transaction: "KvTransaction", fences: bool = True) -> HeldLocks:
    """Return the locks of a transaction that has a locker. Raises BadInput for a snapshot.

    A lock that `fences` its holder needs a fresh commit (rule C7). Any other only makes transactions wait.
    """
    state = transaction.state
    if fences and not state.is_committing and (state.finished or not state.terms.is_fresh):
        transaction.require_fresh_commit()
    locks = state.locks
    if locks is None:
        assert state.locker is not None, "a transaction needs a locker before it takes a lock"
        locks = HeldLocks(state.locker, state)
        state.track_locks(locks)
    return locks
