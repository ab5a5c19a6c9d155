"""The requests by which one attempt takes, renews and releases locks, and checks its locked keys."""

from bisect import bisect_left
from collections.abc import Callable, Collection, Container, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from argosy.node.base.coroutine import Coro, Gather
from argosy.node.base.errors import RequestRejected
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.base.keys import count_fitting
from argosy.ranges.routing.router import MOVED, RPC_TIMEOUT_SECONDS, Router, SendResult
from argosy.txn.client.commit.committer import read_error
from argosy.txn.client.locks.locker import Locker
from argosy.txn.client.txn_state import TxnState
from argosy.txn.contention.lock_messages import (
    KeysLocked,
    LockBlocked,
    LockKeys,
    LocksRenewed,
    RenewLocks,
    UnlockKeys,
    lock_kind,
    prefix_span_end,
)
from argosy.txn.contention.messages import POLL_SECONDS
from argosy.txn.contention.modes import PREFIX_MODES
from argosy.txn.protocol.config import CHECK_KEYS_MAX
from argosy.txn.protocol.errors import SNAPSHOT_TOO_OLD_MESSAGE, Aborted, Deadlock, LockTimeout, Unavailable
from argosy.txn.protocol.replies import BelowSafePoint, KeysChecked
from argosy.txn.requests.check import CheckKeys

# A request may wait for the locks of the previous leader, then for a lock, and then for an intent.
LOCK_RPC_SECONDS: Final = 3 * POLL_SECONDS + RPC_TIMEOUT_SECONDS
BRIEF_SECONDS: Final = 2.0  # The timeout of a renewal or a release. A lock that a release misses expires.
MOVES_MAX: Final = 8  # After so many changes of ranges in a row, a renewal or a release gives up.


def first_batch(router: Router, keys: Sequence[bytes], first: int, timeout: float) -> Coro[tuple[bytes, ...]]:
    """Return the longest run of `keys` from the position `first` that one request can take. Raises Unavailable."""
    descriptor = yield from find_range(router, keys[first], timeout)
    last, limit = first + 1, first + count_fitting(keys[first : first + CHECK_KEYS_MAX], CHECK_KEYS_MAX)
    while last < limit and descriptor.start <= keys[last] < descriptor.end:
        last += 1
    return tuple(keys[first:last])


def find_range(router: Router, key: bytes, timeout: float) -> Coro[RangeDescriptor]:
    """Return the range of a key as far as it is known. Raises Unavailable."""
    descriptor = router.range_cache.find(key)
    if descriptor is None:
        descriptor = yield from router.locate(key, timeout)
    if descriptor is None:
        raise read_error(SendResult())
    return descriptor


def lock_batch(locker: Locker, message: LockKeys, wait_seconds: float) -> Coro[KeysLocked | None]:
    """Ask until all locks of `message` are granted. Returns None if its range has changed.

    Raises LockTimeout after `wait_seconds`, Deadlock, Aborted or Unavailable.
    """
    database, wait_id, waited = locker.database, locker.next_number(), False
    clock, router = database.context.clock, database.router
    started_at = clock()
    deadline = started_at + wait_seconds
    try:
        while True:
            seconds = min(POLL_SECONDS, max(deadline - clock(), 0.0))
            message = message.replace(wait_seconds=seconds)
            result = yield from router.call(
                message.at, message, database.timeout, follow_range_change=False, rpc_timeout=LOCK_RPC_SECONDS
            )
            reply = result.reply
            if isinstance(reply, KeysLocked):
                router.observe_timestamp(reply.read_ts)
                waited = waited or reply.waited
                return reply.replace(waited=True) if waited else reply
            if reply is MOVED:
                return None
            if type(reply) is not LockBlocked:
                raise _failure(result)
            waited, key = True, reply.key[1:]
            locker.blocked = lock_kind(message.modes), reply.blockers
            if reply.blockers and clock() >= deadline:
                raise LockTimeout(f"key {key!r} is locked by another transaction, which did not end in time", key)
            if (
                reply.blockers
                and locker.is_firm
                and (cycle := (yield from locker.find_deadlock(wait_id, reply.blockers)))
            ):
                raise Deadlock(key, cycle)
    finally:
        locker.blocked = None
        if waited and wait_seconds:
            locker.end_wait(started_at)


def check_keys(router: Router, since_ts: Mapping[bytes, int], state: TxnState) -> Coro[dict[bytes, int]]:
    """Return the states of `CheckKeys` for the keys of `since_ts`, at the attempt's snapshot, which this may assign.

    Raises Aborted or Unavailable.
    """
    states: dict[bytes, int] = {}

    def check(keys: tuple[bytes, ...]) -> Coro[None]:
        while keys:
            batch = yield from first_batch(router, keys, 0, state.timeout)
            query = CheckKeys(batch, tuple([since_ts[key] for key in batch]), state.start_ts)
            result = yield from router.call(batch[0], query, state.timeout, follow_range_change=False)
            if type(result.reply) is KeysChecked:
                state.accept_read_ts(result.reply.read_ts)
                states.update(zip(batch, result.reply.states, strict=True))
                keys = keys[len(batch) :]
            elif result.reply is not MOVED:
                raise _failure(result)

    keys = sorted(since_ts)
    ranges = yield from _ranges_of(router, keys, (), state.timeout)
    if len(ranges) == 1 and state.before_snapshot is None:
        yield from check(tuple(keys))
    else:
        yield from state.ensure_start_ts()
        yield from Gather(tuple([check(tuple(_within(keys, each))) for each in ranges]))
    return states


def _failure(result: SendResult) -> Exception:
    return Aborted(SNAPSHOT_TOO_OLD_MESSAGE) if type(result.reply) is BelowSafePoint else read_error(result)


def unlock(
    router: Router, owner_id: bytes, keys: Collection[bytes], prefixes: Container[bytes], kept_modes: int | None
) -> Coro[None]:
    """Reduce some locks to `kept_modes`. With None, release all that the owner has on the nodes of those locks."""

    def send(descriptor: RangeDescriptor, found: list[bytes]) -> Coro[bool]:
        for first in range(0, 1 if kept_modes is None else len(found), CHECK_KEYS_MAX):
            batch = () if kept_modes is None else tuple(found[first : first + CHECK_KEYS_MAX])
            message = UnlockKeys(owner_id, descriptor.start, batch, kept_modes or 0)
            if (yield from router.call(message.at, message, BRIEF_SECONDS, follow_range_change=False)).reply is MOVED:
                return False
        return True

    return _in_each_range(router, keys, prefixes, send)


def renew(router: Router, template: LockKeys, locks: Mapping[bytes, int], prefixes: Container[bytes]) -> Coro[None]:
    """Renew the locks of the owner of `template`, and take those again that were lost and are free (rule N4).

    `locks` may change meanwhile. A key whose modes are 0 is not known to be locked.
    """

    def send(descriptor: RangeDescriptor, keys: list[bytes]) -> Coro[bool]:
        call = partial(router.call, descriptor.start, timeout=BRIEF_SECONDS, follow_range_change=False)
        expected = len([key for key in keys if locks.get(key)])
        reply = (yield from call(RenewLocks(template.owner_id, descriptor.start))).reply
        if type(reply) is LocksRenewed and reply.count < expected:
            for modes in sorted({locks.get(key, 0) for key in keys} - {0}):
                lost, size = (
                    [key for key in keys if locks.get(key) == modes],
                    1 if modes & PREFIX_MODES else CHECK_KEYS_MAX,
                )
                for first in range(0, len(lost), size):
                    if batch := tuple([key for key in lost[first : first + size] if locks.get(key)]):
                        yield from call(template.replace(at=descriptor.start, keys=batch, modes=modes, limit=size))
        return reply is not MOVED

    return _in_each_range(router, locks, prefixes, send)


def _in_each_range(
    router: Router,
    locks: Collection[bytes],
    all_prefixes: Container[bytes],
    send: Callable[[RangeDescriptor, list[bytes]], Coro[bool]],
) -> Coro[None]:
    """Call `send` for each range with the locks that concern it, until none returns False. Failures are ignored."""
    prefixes = [key for key in locks if key in all_prefixes]
    keys = sorted([key for key in locks if key not in all_prefixes])
    with suppress(RequestRejected, Unavailable):
        for _ in range(MOVES_MAX):
            ranges = yield from _ranges_of(router, keys, prefixes, BRIEF_SECONDS)
            parts = [send(each, _within(keys, each) + _overlapping(prefixes, each)) for each in ranges]
            if all((yield from Gather(tuple(parts)))):
                return


def _ranges_of(
    router: Router, keys: Sequence[bytes], prefixes: Sequence[bytes], timeout: float
) -> Coro[list[RangeDescriptor]]:
    """Return the ranges of some sorted keys, and of all keys with one of the prefixes."""
    ranges: dict[int, RangeDescriptor] = {}
    position = 0
    while position < len(keys):
        descriptor = yield from find_range(router, keys[position], timeout)
        ranges[descriptor.group_id], position = descriptor, bisect_left(keys, descriptor.end, position)
    for prefix in prefixes:
        key = prefix
        while key < prefix_span_end(prefix):
            descriptor = yield from find_range(router, key, timeout)
            ranges[descriptor.group_id], key = descriptor, descriptor.end
    return list(ranges.values())


def _within(keys: list[bytes], descriptor: RangeDescriptor) -> list[bytes]:
    return keys[bisect_left(keys, descriptor.start) : bisect_left(keys, descriptor.end)]


def _overlapping(prefixes: list[bytes], descriptor: RangeDescriptor) -> list[bytes]:
    return [each for each in prefixes if each < descriptor.end and descriptor.start < prefix_span_end(each)]
