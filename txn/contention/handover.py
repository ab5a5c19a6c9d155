"""The passing of locks to a range's new leader (rule N5), and the lists of a node's locks and waits."""

from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from typing import Final, NamedTuple

from argosy.node.base.coroutine import Coro, Gather, Send
from argosy.ranges.base.keys import count_fitting, total_weight
from argosy.txn.contention.lock_messages import (
    BLOCKERS_MAX,
    LISTED_LOCKS_MAX,
    HeldLock,
    ListedLock,
    ListLocks,
    LocksHandedOver,
    LocksListed,
    LockWaitList,
    TakeOverLocks,
    lock_kind,
    party_of,
    process_id_of,
)
from argosy.txn.contention.lock_table import LockTable
from argosy.txn.contention.modes import LOCK_MODES, PREFIX_MODES, Modes
from argosy.txn.contention.records import Owner, Waiter
from argosy.txn.protocol.config import CHECK_KEYS_MAX

TAKE_OVER_SECONDS: Final = 1.0  # The locks of a node that does not answer within this time are lost.
PACKED_KEYS_MAX: Final = 16_384  # in one reply


class Collection(NamedTuple):
    """A request for locks that is under way. A later leader of its span waits for it, up to `awaited_until`."""

    request: TakeOverLocks
    awaited_until: float


def hand_over(table: LockTable, message: TakeOverLocks, now: float) -> LocksHandedOver:
    """Remove and return locks in a span. A lock on a prefix also stays if it is held for another range here."""
    if table.packers and (reply := _hand_over_packed(table, message, now)):
        return reply
    locks: list[HeldLock] = []
    removed = 0
    for owner in list(table.owners.values()):
        keys = []
        for key, modes in islice(owner.locks_in(message.start, message.end), CHECK_KEYS_MAX + len(table.prefixes)):
            if covered := owner.covered.get(key):
                if not covered.intersection(message.start, message.end):
                    continue
                covered.remove(message.start, message.end)
            locks.append(_held_lock(owner, key, modes, now))
            if covered is None or not covered.spans():
                keys.append(key)
        if keys:
            table.release(owner, keys, 0, now)
        removed += total_weight(keys)
        if removed >= CHECK_KEYS_MAX:
            return LocksHandedOver(tuple(locks), True)
    return LocksHandedOver(tuple(locks), False)


def has_locks(table: LockTable, start: bytes, end: bytes) -> bool:
    """Return whether `hand_over` would find a lock in a span."""
    for owner in table.owners.values():
        if any(keys.count_below(start) < keys.count_below(end) for keys in owner.packed.values()):
            return True
        for key, _ in owner.locks_in(start, end):
            if key not in owner.covered or owner.covered[key].intersection(start, end):
                return True
    return False


def _held_lock(owner: Owner, key: bytes, modes: Modes, now: float) -> HeldLock:
    milliseconds_left = max(1, int((owner.expires_at - now) * 1000))
    return HeldLock(owner.id, owner.priority, True, key, modes, milliseconds_left)


def _hand_over_packed(table: LockTable, message: TakeOverLocks, now: float) -> LocksHandedOver | None:
    """Remove and return some packed keys in a span, if there are any."""
    for owner in table.packers:
        for modes, packed in owner.packed.items():
            keys = list(islice(packed.within(message.start, message.end), PACKED_KEYS_MAX))
            if not keys:
                continue
            del keys[count_fitting(keys, PACKED_KEYS_MAX) :]
            table.forget_packed(owner, keys, modes)
            lock = _held_lock(owner, keys[0], modes, now)
            return LocksHandedOver((), True, ((lock, tuple(keys)),))
    return None


def ask_for_locks(
    message: TakeOverLocks, nodes: Sequence[int], leads: Callable[[int], bool]
) -> Coro[list[LocksHandedOver]]:
    """Return the locks that the other nodes have in a range. A node that once led it may no longer have a replica."""
    found: list[LocksHandedOver] = []
    while nodes and leads(message.group_id):
        replies = yield from Gather(tuple([Send(node, 0, 0, message, TAKE_OVER_SECONDS) for node in nodes]))
        answered = [(node, each) for node, each in zip(nodes, replies, strict=True) if type(each) is LocksHandedOver]
        found += [each for _, each in answered]
        nodes = [node for node, each in answered if each.has_more]
    return found


def install(table: LockTable, message: TakeOverLocks, replies: Sequence[LocksHandedOver], now: float) -> None:
    """Add locks that were handed over. They keep their remaining life, which only their owners extend."""

    def owner_of(lock: HeldLock) -> Owner:
        owner = table.owner(lock.owner_id, lock.priority)
        owner.expires_at = max(owner.expires_at, now + lock.milliseconds_left / 1000)
        return owner

    for reply in replies:
        for lock in reply.locks:
            table.grant(owner_of(lock), lock.key, lock.modes)
            if lock.modes & PREFIX_MODES:
                owner_of(lock).cover(lock.key, message.start, message.end)
        for lock, keys in reply.packed:
            table.grant_packed(owner_of(lock), keys, lock.modes)


def list_locks(table: LockTable, message: ListLocks) -> LocksListed:
    """Return the locks and the waiters in a span."""
    waiters: dict[bytes, list[Waiter]] = {}
    for owner in table.owners.values():
        for waiter in owner.waiters:
            waiters.setdefault(waiter.key, []).append(waiter)

    def rows() -> Iterator[ListedLock]:
        for key in (*waiters, *(each for each in table.queues if each not in waiters)):
            if message.start <= key < message.end:
                holders = table.holders(key)
                yield from (ListedLock(party_of(each.id), key, modes, True) for each, modes in holders.items())
                yield from (
                    ListedLock(party_of(each.owner.id), key, each.modes, False) for each in waiters.get(key, ())
                )
        for owner in table.packers:
            party = party_of(owner.id)
            for modes, packed in owner.packed.items():
                for key in packed.within(message.start, message.end):
                    if key not in waiters and key not in table.queues:
                        yield ListedLock(party, key, modes, True)

    locks = tuple(islice((each for each in rows() if each.modes & LOCK_MODES), LISTED_LOCKS_MAX))
    return LocksListed(locks[: count_fitting([each.key for each in locks], LISTED_LOCKS_MAX)])


def list_waits(table: LockTable) -> LockWaitList:
    """Return the waits of PostgreSQL sessions."""

    def waits() -> Iterator[tuple[int, str, tuple[int, ...]]]:
        for owner in table.owners.values():
            for each in owner.waiters:
                if each.modes & LOCK_MODES and (process_id := process_id_of(owner.id)):
                    blockers = islice(table.blockers(owner, each.key, each.modes, each.inside, each), BLOCKERS_MAX)
                    yield process_id, lock_kind(each.modes), tuple({process_id_of(it.id): None for it in blockers})

    return LockWaitList(tuple(islice(waits(), LISTED_LOCKS_MAX)))
