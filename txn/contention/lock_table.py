"""The locks and turns of one node, and the requests that wait for them (rules N1 to N3, N10 and Q2 to Q7).

The table is indexed by key, not by range, so a split or a merge leaves it unchanged.
"""

from bisect import insort
from collections.abc import Iterable, Iterator, Sequence
from operator import attrgetter
from sys import maxsize
from typing import Final

from argosy.node.base.spans import after_prefix
from argosy.ranges.state.observer import KeyWrite
from argosy.txn.contention.lock_messages import PROCESS_ID_BYTES
from argosy.txn.contention.modes import (
    KEY_MODES,
    LOCK_MODES,
    NO_KEY_UPDATE,
    NO_MODES,
    PREFIX_BARRIER,
    PREFIX_MODES,
    PROTECTION,
    TURN,
    UPDATE,
    WRITE_MODES,
    Modes,
    conflicts,
)
from argosy.txn.contention.packed_keys import PackedKeys
from argosy.txn.contention.ranks import PASSING_RANK, is_newcomer
from argosy.txn.contention.records import Owner, Queue, Waiter, WaitingWrite
from argosy.txn.contention.room import LOCK_BYTES, PREFIX_WEIGHT

_PRIORITY: Final = attrgetter("priority")


class LockTable:
    """The queues of a node by key.

    1. A queue exists only while it has a holder or a waiter. `prefixes` holds those queues that are for a prefix.
    2. A request is granted when it has no `blockers`, and no waiter with a lower place holds it back (rule Q7).
       `try_in_order` applies that to a request that arrives, and `_serve` to those that wait. The waiters for a prefix
       and for keys under it go by their arrival instead (rule N18).
    3. `_contended` holds the keys whose queues have waiters. Each is examined again when a lock on it, or on any
       prefix, is released. A waiter for a prefix is examined by `expire`, since that visits all keys.
    4. `packers` holds the owners that have packed keys. No queue lists them as holders of those.
    5. `writes` holds the owners that are waiting writes. They keep their places between requests, until they expire.
    """

    def __init__(self) -> None:
        self.owners: dict[bytes, Owner] = {}
        self.queues: dict[bytes, Queue] = {}
        self.weight = 0  # the total of the owners' weights
        self.prefixes: dict[bytes, Queue] = {}
        self.packers: dict[Owner, None] = {}
        self.writes: dict[Owner, WaitingWrite] = {}
        self._prefix_lengths: dict[int, int] = {}  # the number of `prefixes` of each length
        self._contended: dict[bytes, None] = {}
        self._protected: dict[Owner, bytes] = {}  # the turns that are protected, with their keys
        self._arrivals = 0

    def owner(self, owner_id: bytes, priority: int) -> Owner:
        """Return the owner with this id, which is added if necessary."""
        owner = self.owners.get(owner_id)
        if owner is None:
            owner = self.owners[owner_id] = Owner(owner_id, priority)
        return owner

    def holders(self, key: bytes) -> dict[Owner, Modes]:
        """Return the modes of each owner that holds a key, in its queue or in a page."""
        found = dict(self.queues[key].holders) if key in self.queues else {}
        for owner in self.packers:
            for modes, keys in owner.packed.items():
                if key in keys:
                    found[owner] = found.get(owner, NO_MODES) | modes
        return found

    # -- Taking locks ------------------------------------------------------------------------------------------------

    def blockers(
        self, owner: Owner, key: bytes, modes: Modes, inside: Modes = NO_MODES, waiter: Waiter | None = None
    ) -> Iterator[Owner]:
        """Yield the owners for which a request has to wait, possibly with repeats. Without a `waiter`, it is new."""
        # A table is locked range by range. If this owner holds one of its rows in another range, a conflicting lock on
        # the table is still waiting there. To wait for that lock here would be a deadlock, so the request passes it.
        # An open writer passes a barrier in the same way (rule N16).
        passed = conflicts(inside) & PREFIX_MODES
        arrival = maxsize if waiter is None else waiter.arrival
        holders = self.holders(key)
        if holders.get(owner, NO_MODES) & modes != modes:
            rivals = [each for each in holders.items() if not _is_same_transaction(owner, modes, *each)]
            if modes & KEY_MODES:
                rivals += self._prefix_rivals(key, arrival)
            elif modes & PREFIX_MODES and not inside:  # The queue may be waiting for an owner that is inside.
                rivals += _ahead(self._held_up_at(key), arrival)
            yield from _others(rivals, owner, conflicts(modes), passed)
            if modes & PROTECTION:
                yield from self._due_writes(owner, key)
        if modes & PREFIX_MODES & ~PREFIX_BARRIER and not (waiter and waiter.is_claim):
            yield from self._holders_under(owner, key, conflicts(modes) & KEY_MODES)

    def _prefix_rivals(self, key: bytes, arrival: int) -> list[tuple[Owner, Modes]]:
        """Return the holders of a key's prefixes, and the earlier waiters for those (rule N18)."""
        rivals: list[tuple[Owner, Modes]] = []
        for covering in self._covering(key) if self.prefixes else ():
            rivals += covering.holders.items()
            rivals += _ahead(covering.waiters, arrival)
        return rivals

    def _holders_under(self, owner: Owner, prefix: bytes, modes: Modes) -> Iterator[Owner]:
        """Yield the other owners that hold a key under a prefix in one of `modes`.

        An owner asks for a prefix once per range, and each time waits for these. A range can have brought its locked
        keys to this node since the last request.
        """
        for other in self.owners.values() if modes else ():
            if other is not owner and _holds_under(other, prefix, modes):
                yield other

    def _due_writes(self, owner: Owner, key: bytes) -> Iterator[Owner]:
        """Yield the writes that go before a protected turn, unless they wait for its transaction already (rule Q4)."""
        protected = [key for each, key in self._protected.items() if each.priority == owner.priority]
        for other, write in self.writes.items():
            is_ahead = write.is_due and key in write.keys and other.priority != owner.priority
            if is_ahead and write.keys.isdisjoint(protected):
                yield other

    def _held_up_at(self, prefix: bytes) -> list[Waiter]:
        """Return the waiters for a prefix, and those for keys under it that conflict with its holders."""
        refused = PREFIX_MODES
        for modes in self.holders(prefix).values():
            refused |= conflicts(modes)
        queues = [self.queues[key] for key in self._contended if key.startswith(prefix)]
        return [waiter for queue in queues for waiter in queue.waiters if waiter.modes & refused]

    def try_lock(
        self, owner: Owner, key: bytes, modes: Modes, inside: Modes = NO_MODES, waiter: Waiter | None = None
    ) -> bool:
        """Grant a lock if nothing is in its way, and return whether the owner has it."""
        may_be_blocked = key in self.queues or self.prefixes or self.packers or modes & (PREFIX_MODES | PROTECTION)
        if may_be_blocked and next(self.blockers(owner, key, modes, inside, waiter), None) is not None:
            return False
        self.grant(owner, key, modes)
        return True

    def try_in_order(self, owner: Owner, key: bytes, modes: Modes, rank: int, inside: Modes = NO_MODES) -> bool:
        """Grant like `try_lock`, unless that would pass a conflicting waiter with a lower place (rule Q7)."""
        if key in self._contended and rank != PASSING_RANK and not self._is_holder(owner, key, modes):
            queue = self.queues[key]
            refused = conflicts(modes) & self._ordered_modes(key)
            place = self._place(owner, key, rank)
            for waiter in queue.waiters if any(_ordering(each) & refused for each in queue.waiting) else ():
                if waiter.place() >= place:
                    break
                if _ordering(waiter.modes) & refused and waiter.owner is not owner:
                    return False
        return self.try_lock(owner, key, modes, inside)

    def _place(self, owner: Owner, key: bytes, rank: int) -> tuple[int, int]:
        """Return the rank and the arrival with which an owner waits for a key, or would if it joined now."""
        for earlier in owner.waiters:
            if earlier.key == key:
                return earlier.rank, earlier.arrival
        if is_newcomer(rank) and key in self._contended:
            rank = max(rank, self.queues[key].waiters[-1].rank)
        return rank, self._arrivals + 1

    def _is_holder(self, owner: Owner, key: bytes, modes: Modes) -> bool:
        """Return whether an owner holds a key, or its transaction keeps locks out of that key in another way."""
        return any(
            other is owner or (held != TURN and _is_same_transaction(owner, modes, other, held))
            for other, held in self.holders(key).items()
        )

    def _ordered_modes(self, key: bytes) -> Modes:
        """Return the modes that go by rank. Under a locked prefix, a waiter may wait for one that is behind it."""
        return TURN if self.prefixes and self._covering(key) else -1

    def blocked_keys(self, owner: Owner, keys: Sequence[bytes], modes: Modes, inside: Modes) -> Iterator[bytes]:
        """Yield those of `keys` that have `blockers`, in the same order. Free keys cost no call each."""
        refused = conflicts(modes)
        doubtful = self._find_packed(keys, refused, [each for each in self.packers if each is not owner])
        doubtful.update(keys if modes & PREFIX_MODES else filter(self.queues.__contains__, keys))
        for length in self._prefix_lengths:
            doubtful.update([key for key in keys if key[:length] in self.prefixes])
        for key in filter(doubtful.__contains__, keys):
            if next(self.blockers(owner, key, modes, inside), None) is not None:
                yield key

    def _find_packed(self, keys: Sequence[bytes], modes: Modes, owners: list[Owner]) -> set[bytes]:
        """Return those of `keys` that one of `owners` has packed with any of `modes`."""
        ordered = sorted(keys)
        found: set[bytes] = set()
        for owner in owners:
            for held, packed in owner.packed.items():
                if held & modes:
                    found.update(packed.find(ordered))
        return found

    def grant_packed(self, owner: Owner, keys: Sequence[bytes], modes: Modes) -> None:
        """Grant keys like `grant`, but in pages."""
        assert modes and not modes & ~KEY_MODES, "only the locks of keys can be packed"
        if not keys:
            return
        ordered = sorted(keys)
        before = _packed_weight(owner)
        owner.packed.setdefault(modes, PackedKeys()).add(ordered)
        self._on_repacked(owner, before)
        owner.lowest = min(owner.lowest, ordered[0])
        owner.highest = max(owner.highest, ordered[-1])

    def _on_repacked(self, owner: Owner, weight_before: int) -> None:
        owner.packed = {modes: keys for modes, keys in owner.packed.items() if keys.size}
        added = _packed_weight(owner) - weight_before
        owner.weight += added
        self.weight += added
        if owner.packed:
            self.packers[owner] = None
        else:
            self.packers.pop(owner, None)

    def grant(self, owner: Owner, key: bytes, modes: Modes) -> None:
        """Add to the modes that an owner holds, whatever others hold."""
        assert modes, "a lock needs a mode"
        queue = self._queue(key, modes)
        if key not in owner.held:
            owner.weight += queue.weight
            self.weight += queue.weight
        queue.holders[owner] = owner.held[key] = owner.held.get(key, NO_MODES) | modes
        if modes & PROTECTION:
            self._protected[owner] = key
            for waiter in queue.waiters if self.writes else ():
                if waiter.modes & WRITE_MODES:
                    self.writes[waiter.owner].is_due = True
        owner.lowest = min(owner.lowest, key)
        owner.highest = max(owner.highest, after_prefix(key) if modes & PREFIX_MODES else key)

    def enqueue(self, waiter: Waiter) -> None:
        """Add a waiter in place of any earlier request of its owner for that key."""
        assert not waiter.signal.is_set, "a waiter joins a queue only once"
        waiter.rank, waiter.arrival = self._place(waiter.owner, waiter.key, waiter.rank)
        self._arrivals += 1
        for earlier in [each for each in waiter.owner.waiters if each.key == waiter.key]:
            self.withdraw(earlier)
        waiter.is_holder = not waiter.modes & PREFIX_MODES and self._is_holder(waiter.owner, waiter.key, waiter.modes)
        queue = self._queue(waiter.key, waiter.modes)
        insort(queue.waiters, waiter, key=Waiter.place)
        queue.waiting[waiter.modes] = queue.waiting.get(waiter.modes, 0) + 1
        waiter.owner.waiters.append(waiter)
        self._contended[waiter.key] = None

    def _queue(self, key: bytes, modes: Modes) -> Queue:
        queue = self.queues.get(key)
        if queue is None:
            queue = self.queues[key] = Queue(
                (1 + len(key) // LOCK_BYTES) * (PREFIX_WEIGHT if modes & PREFIX_MODES else 1)
            )
        if modes & PREFIX_MODES and key not in self.prefixes:
            self.prefixes[key] = queue
            self._prefix_lengths[len(key)] = self._prefix_lengths.get(len(key), 0) + 1
        return queue

    def _covering(self, key: bytes) -> list[Queue]:
        starts = [key[:length] for length in self._prefix_lengths if length <= len(key)]
        return [self.prefixes[each] for each in starts if each in self.prefixes]

    # -- Releasing locks ---------------------------------------------------------------------------------------------

    def withdraw(self, waiter: Waiter) -> None:
        """Remove a waiter from its queue, unless it has already left."""
        if not waiter.signal.is_set:
            self._dequeue(waiter)
            self._remove_unused((waiter.key,))

    def pass_absent_writes(self, keys: Sequence[bytes], now: float) -> None:
        """Free the keys that are kept for writes between two requests. A lock that may not wait must not fail there."""
        for owner in [owner for owner, waiting in self.writes.items() if waiting.is_absent]:
            if kept := [key for key in owner.held if key in keys]:
                self.release(owner, kept, NO_MODES, now)

    def release(self, owner: Owner, keys: Sequence[bytes], kept_modes: Modes, now: float) -> None:
        """Reduce an owner's locks and requests on `keys` to `kept_modes`, and grant what that makes possible."""
        for waiter in list(owner.waiters):
            if waiter.modes & ~kept_modes and waiter.key in keys:
                self.withdraw(waiter)
        if owner.packed:
            self._release_packed(owner, sorted(keys), kept_modes, now)
        had_prefix = False
        released = []
        for key in keys:
            modes = owner.held.get(key, 0)
            if modes & ~kept_modes:
                had_prefix = had_prefix or bool(modes & PREFIX_MODES)
                holders = self.queues[key].holders
                assert holders[owner] == modes, "a queue and its holder must agree on the modes"
                if modes & kept_modes:
                    holders[owner] = owner.held[key] = modes & kept_modes
                else:
                    del holders[owner], owner.held[key]
                    owner.covered.pop(key, None)
                    owner.weight -= self.queues[key].weight
                    self.weight -= self.queues[key].weight
                released.append(key)
                if modes & ~kept_modes & PROTECTION:
                    del self._protected[owner]
                if key in self._contended and not modes & PREFIX_MODES:
                    self._serve(key, now)
        self._remove_unused(released)
        if had_prefix:
            self._serve_all(now)
        if owner.released is not None:
            owner.released.set()
            owner.released = None

    def _release_packed(self, owner: Owner, keys: list[bytes], kept_modes: Modes, now: float) -> None:
        before = _packed_weight(owner)
        for modes, packed in list(owner.packed.items()):
            removed = packed.remove(keys) if modes & ~kept_modes else []
            if removed and modes & kept_modes:
                owner.packed.setdefault(modes & kept_modes, PackedKeys()).add(removed)
        self._on_repacked(owner, before)
        for key in filter(self._contended.__contains__, keys):
            self._serve(key, now)

    def forget_packed(self, owner: Owner, keys: Sequence[bytes], modes: Modes) -> None:
        """Remove sorted keys that were packed with `modes`, because another node takes them over."""
        before = _packed_weight(owner)
        owner.packed[modes].remove(keys)
        self._on_repacked(owner, before)

    def remove(self, owner: Owner, now: float) -> None:
        """End all locks and waits of an owner."""
        for waiter in list(owner.waiters):
            self.withdraw(waiter)
        if owner.packed:
            before = _packed_weight(owner)
            owner.packed = {}
            self._on_repacked(owner, before)
            self._serve_all(now)
        self.release(owner, list(owner.held), NO_MODES, now)
        assert not owner.weight and not owner.waiters, "a removed owner must be in no queue"
        self.owners.pop(owner.id, None)
        if (write := self.writes.pop(owner, None)) is not None:
            self._serve_each(write.keys, now)

    def end_protection(self, priority: int, now: float) -> None:
        """End the protection of a transaction that waits, perhaps for one that it keeps out (rule Q4)."""
        for owner in [each for each in self._protected if each.priority == priority]:
            self.release(owner, (self._protected[owner],), TURN, now)

    def expire(self, closed: Iterable[Owner], now: float) -> None:
        """Remove the owners that are `closed` or whose time is up, and examine all waiters again."""
        ended = [each for each in self.owners.values() if now >= each.expires_at and (each.weight or not each.waiters)]
        ended += [each for each in self.writes if now >= each.expires_at]
        ended += closed
        for waiter in [waiter for owner in ended for waiter in owner.waiters]:
            self.withdraw(waiter)
        for owner in ended:
            self.remove(owner, now)
        self._serve_all(now)

    def expire_turn(self, key: bytes, now: float) -> None:
        """Do the work of `expire` for the turn on one key."""
        for owner, modes in self.holders(key).items():
            if modes & TURN and now >= owner.expires_at:
                self.remove(owner, now)
        if key in self._contended:
            self._serve(key, now)

    def _serve_all(self, now: float) -> None:
        """Serve keys before prefixes. The waiter for a key yields to the earlier waiters for its prefix by itself."""
        for key in sorted(self._contended, key=self.prefixes.__contains__):
            self._serve(key, now)

    def _serve_each(self, keys: set[bytes], now: float) -> None:
        for key in sorted(self._contended.keys() & keys):
            self._serve(key, now)

    def _serve(self, key: bytes, now: float) -> None:
        """Grant a key or prefix to those of its waiters that nothing blocks any more. Their number does not matter."""
        queue = self.queues[key]
        ordered = self._ordered_modes(key)
        refused = NO_MODES
        position = 0
        while position < len(queue.waiters):
            waiter = queue.waiters[position]
            if (waiter.is_holder or not waiter.modes & refused) and self.try_grant(waiter, now):
                refused |= conflicts(waiter.modes)
                continue
            refused |= conflicts(_ordering(waiter.modes)) & ordered
            if not waiter.is_holder and all(each & refused for each in queue.waiting):
                return
            position += 1

    def try_grant(self, waiter: Waiter, now: float) -> bool:
        """End a wait with the lock if it has no `blockers`, even if earlier requests wait for the key."""
        owner = waiter.owner
        if self.try_lock(owner, waiter.key, waiter.modes, waiter.inside, waiter):
            waiter.granted = True
            owner.expires_at = max(owner.expires_at, now + waiter.seconds)
            self._dequeue(waiter)
        return waiter.granted

    def _dequeue(self, waiter: Waiter) -> None:
        queue = self.queues[waiter.key]
        queue.waiters.remove(waiter)
        queue.waiting[waiter.modes] -= 1
        if not queue.waiting[waiter.modes]:
            del queue.waiting[waiter.modes]
        waiter.owner.waiters.remove(waiter)
        waiter.signal.set()
        if not queue.waiters:
            del self._contended[waiter.key]

    def _remove_unused(self, keys: Iterable[bytes]) -> None:
        for key in keys:
            queue = self.queues[key]
            if not queue.holders and not queue.waiters:
                del self.queues[key]
                if self.prefixes.pop(key, None) is not None:
                    self._prefix_lengths[len(key)] -= 1
                    if not self._prefix_lengths[len(key)]:
                        del self._prefix_lengths[len(key)]

    # -- Commits -----------------------------------------------------------------------------------------------------

    def contested(self, writes: Sequence[KeyWrite], priority: int) -> Sequence[KeyWrite]:
        """Return those writes on whose keys an owner with another priority may hold a lock."""
        if self.prefixes:
            return writes
        found = []
        if self.packers:
            others = [each for each in self.packers if each.priority != priority]
            packed = self._find_packed([write[0] for write in writes], KEY_MODES, others)
            found = [write for write in writes if write[0] in packed]
        for write in writes:
            queue = self.queues.get(write[0])
            if queue is not None and set(map(_PRIORITY, queue.holders)) != {priority}:
                found.append(write)
        return found

    def write_blocker(self, key: bytes, is_delete: bool, priority: int) -> Owner | None:
        """Return an owner that delays a write of `key` (rules N3 and Q4).

        A commit belongs to the owners with its priority. An autocommit write has the priority 0.
        """
        refused = conflicts(UPDATE if is_delete else NO_KEY_UPDATE) & ~WRITE_MODES  # Writes never delay each other.
        holders = list(self.holders(key).items())
        if self.prefixes and not any(each.priority == priority and modes & KEY_MODES for each, modes in holders):
            holders += self._prefix_holders(key, priority)
        for owner, modes in holders:
            if modes & refused and owner.priority != priority:
                return owner
        return None

    def _prefix_holders(self, key: bytes, priority: int) -> Iterator[tuple[Owner, Modes]]:
        """Yield the holders of the prefixes of a key, except those that still wait for the writer with `priority`."""
        for prefix in [key[:length] for length in self._prefix_lengths if key[:length] in self.prefixes]:
            for holder, modes in self.prefixes[prefix].holders.items():
                if holder.priority != priority:
                    own = [each for each in self.owners.values() if each.priority == priority]
                    if not any(_holds_under(each, prefix, conflicts(modes) & KEY_MODES) for each in own):
                        yield holder, modes

    def has_other_owner(self, first: bytes, last: bytes, priority: int) -> bool:
        """Return whether an owner with another priority may hold a lock on a key from `first` to `last`."""
        owners = self.owners.values()
        return any(each.priority != priority and first <= each.highest and each.lowest <= last for each in owners)

    def forget_keys(self, owner: Owner, keys: set[bytes], now: float) -> None:
        """Let protected turns begin on some keys of a waiting write."""
        self.writes[owner].keys -= keys
        self._serve_each(keys, now)

    def end_write_waits(self, priority: int) -> None:
        """Withdraw a transaction's refused write, because it waits for a lock instead."""
        owner = self.owners.get(write_owner_id(priority))
        for waiter in list(owner.waiters) if owner is not None else ():
            self.withdraw(waiter)

    def end_turns(self, writes: Sequence[KeyWrite], priority: int, now: float) -> None:
        """End a transaction's turns on the keys that it has just written (rule Q3)."""
        for write in writes:
            queue = self.queues.get(write[0])
            for owner, modes in list(queue.holders.items()) if queue is not None else ():
                if modes & TURN and owner.priority == priority:
                    self.remove(owner, now)


def write_owner_id(name: bytes | int) -> bytes:
    """Return the owner's id for the writes with a transaction id or a priority. No client's id has that length."""
    return bytes(PROCESS_ID_BYTES) + (name if isinstance(name, bytes) else name.to_bytes(8))


def _ordering(modes: Modes) -> Modes:
    """Return the modes in which a waiter holds later ones back. A turn may be waiting only for another turn."""
    return modes & ~PROTECTION


def _is_same_transaction(owner: Owner, modes: Modes, other: Owner, held: Modes) -> bool:
    """Return whether one of two owners is a turn or a write of the other's transaction."""
    are_alike = modes & held & TURN or (modes & LOCK_MODES and held & LOCK_MODES)
    return not are_alike and 0 != owner.priority == other.priority


def _ahead(waiters: list[Waiter], arrival: int) -> list[tuple[Owner, Modes]]:
    return [(each.owner, each.modes) for each in waiters if each.arrival < arrival]


def _others(holders: Iterable[tuple[Owner, Modes]], owner: Owner, refused: Modes, passed: Modes) -> list[Owner]:
    return [other for other, modes in holders if modes & refused and not modes & passed and other is not owner]


def _holds_under(owner: Owner, prefix: bytes, modes: Modes) -> bool:
    end = after_prefix(prefix)
    if any(held & modes and any(keys.within(prefix, end)) for held, keys in owner.packed.items()):
        return True
    return any(held & modes for _, held in owner.locks_in(prefix, end))


def _packed_weight(owner: Owner) -> int:
    return sum([1 + keys.size // LOCK_BYTES for keys in owner.packed.values()])
