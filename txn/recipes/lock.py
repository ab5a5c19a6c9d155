"""Locks, leaderships and semaphore permits, which are all places in a line of entries (rules D1 and D3)."""

from collections.abc import Callable
from contextlib import suppress
from struct import Struct
from typing import Final, NamedTuple

from argosy.node.base.coroutine import Coro, Sleep, Spawn, Wait
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.leases.renewal import KvLease
from argosy.txn.protocol.errors import BadInput, InternalError, LeaseExpired, LockLost
from argosy.txn.recipes.client import RETRY_SECONDS, recipe_client
from argosy.txn.recipes.deadline import Deadline
from argosy.txn.recipes.entry import Entry
from argosy.txn.recipes.guard import guard
from argosy.txn.recipes.names import check_entry_value, name_prefix
from argosy.txn.recipes.view import SpanView

# The number of permits, and a serial number that tells the entries at one key apart. A candidate's value follows.
ENTRY_HEADER: Final = Struct(">IQ")
WAIT_SECONDS_MIN: Final = 0.001
WAIT_REPORT_SECONDS: Final = 0.5


class Sharing(NamedTuple):
    """The value of the entry of a lock that can be shared. Entries of one `party` do not wait for each other."""

    is_shared: bool
    party: bytes

    def encode(self) -> bytes:
        """Return the value."""
        return bytes((self.is_shared,)) + self.party

    @staticmethod
    def decode(value: bytes) -> "Sharing":
        """Decode a value. An empty one stands for an exclusive lock."""
        return Sharing(value[:1] == b"\x01", value[1:])

    def is_excluded_by(self, value: bytes) -> bool:
        """Return whether an older entry with this value must go before this one has the lock."""
        other = Sharing.decode(value)
        return not (self.is_shared and other.is_shared) and not (self.party and self.party == other.party)


def _values(view: SpanView, keys: list[bytes]) -> list[bytes]:
    return [view.rows[key][0][ENTRY_HEADER.size :] for key in keys]


class Contender:
    """One attempt to acquire one of `permits` places, and the time for which the place is then held.

    `token` is the version of the entry, and 0 until the place is acquired. A caller that does not see `acquire` finish
    must abandon `entry`.

    Before `acquire`, a caller may replace `waits_for`, which tells from its value whether an older entry counts. It may
    also set `on_wait`, which gets the values of all such entries twice a second, and can end the wait by raising.
    `on_blocked` gets those values before each part of the wait.
    """

    def __init__(
        self,
        database: KvDatabase,
        kind: str,
        name: str,
        permits: int = 1,
        value: bytes = b"",
        lease: KvLease | None = None,
    ) -> None:
        self.entry = Entry(database, name_prefix(kind, name), lease)
        self.description = f"{kind} {name!r}"
        self.token = 0
        self.waits_for: Callable[[bytes], bool] = lambda value: True
        self.on_wait: Callable[[list[bytes]], Coro[None]] | None = None
        self.on_blocked: Callable[[list[bytes]], None] | None = None
        self._router = database.router
        self._permits = permits
        self._value = check_entry_value(value, "a candidate's value is")
        self._monitored = False

    @property
    def held(self) -> bool:
        """Whether the place was acquired, is not known to be gone, and has a lease that is certainly alive."""
        return self.token > 0 and not self.entry.ended.is_set and self.entry.lease_remaining() > 0

    def guard(self, transaction: KvTransaction) -> Coro[None]:
        """Let `transaction` commit only while the place is held. The returned coroutine raises LockLost."""
        return guard(transaction, self.entry.key, 0 if self.entry.ended.is_set else self.token, self.description)

    def confirm(self) -> Coro[bool]:
        """Ask the cluster whether the place is still held. Raises Unavailable.

        `held` cannot tell. It is false for a lease that has survived an outage, and true for one that was just revoked.
        """
        lease = self.entry.lease
        if lease is None or self.entry.ended.is_set:
            return False
        _, version = yield from self.entry.database.begin().get_versioned(self.entry.key)
        if version != self.token:
            return False
        with suppress(LeaseExpired):
            if not self.held:  # The entry of an expired lease exists until its cleanup.
                yield from lease.keep_alive()
        return not lease.expired

    def release_checked(self) -> Coro[None]:
        """Release the place, and raise LockLost if others may have had it. None can while the entry exists."""
        was_held = self.held
        yield from self.entry.remove(self.token)
        if not (was_held if self.entry.was_there is None else self.entry.was_there):
            raise LockLost(f"{self.description} was lost before the end of its block, so others may have held it")

    def acquire(self, timeout: float | None) -> Coro[bool]:
        """Join the line and wait for a place. Returns False after `timeout`. Raises LeaseExpired or Unavailable."""
        deadline, view = Deadline(self._router, timeout), SpanView(self.entry.database, self.entry.prefix)
        failure: Exception | None = None
        try:
            # A caller that will not wait writes nothing in vain.
            if timeout != 0 or (yield from self._has_room(view)):
                header = ENTRY_HEADER.pack(self._permits, recipe_client(self.entry.database).next_serial())
                yield from self.entry.write(lambda _: header + self._value, ordered=True)
                yield from self._wait_for_turn(view, deadline)
        except Exception as error:
            failure = error
        finally:
            view.close()
        if not self.token:
            yield from self.entry.abandon()
        if failure is not None:
            try:
                raise failure
            finally:
                del failure  # The error's traceback refers to this frame.
        return self.token > 0

    def _has_room(self, view: SpanView) -> Coro[bool]:
        yield from view.load()
        for value, _ in view.rows.values():
            self._check_permits(value)
        return (
            len([each for each, _ in view.rows.values() if self.waits_for(each[ENTRY_HEADER.size :])]) < self._permits
        )

    def _wait_for_turn(self, view: SpanView, deadline: Deadline) -> Coro[None]:
        """Set `token` once fewer than `permits` entries are older, or return at the deadline."""
        yield from view.load(deadline)
        ahead = self._keys_ahead(view)
        while len(ahead) >= self._permits:
            if deadline.passed:
                return
            if self.on_blocked is not None:
                self.on_blocked(_values(view, ahead))
            # Only its predecessor concerns the waiter for a lock, so a release wakes one waiter.
            predecessor = ahead[-1] if self._permits == 1 else None
            wait = (
                deadline
                if self.on_wait is None
                else Deadline(self._router, min(deadline.remaining, WAIT_REPORT_SECONDS))
            )
            changed = yield from view.follow(wait, predecessor)
            if self.on_wait is not None and not changed:
                yield from self.on_wait(_values(view, self._keys_ahead(view)))
            ahead = self._keys_ahead(view)
            if self.entry.lease_remaining() <= 0 or (changed and predecessor is not None and ahead):
                yield from view.narrow([*ahead, self.entry.key], deadline)
                ahead = self._keys_ahead(view)
        self.token = view.rows[self.entry.key][1]

    def _keys_ahead(self, view: SpanView) -> list[bytes]:
        """Return the keys of the older entries, oldest first. Raises LeaseExpired if this one is gone."""
        own = view.rows.get(self.entry.key)
        if own is None:
            raise LeaseExpired(f"the lease expired during the wait for {self.description}; try again")
        older = sorted([(version, key, value) for key, (value, version) in view.rows.items() if version < own[1]])
        for _, _, value in older:
            self._check_permits(value)
        return [key for _, key, value in older if self.waits_for(value[ENTRY_HEADER.size :])]

    def _check_permits(self, value: bytes) -> None:
        permits, _ = ENTRY_HEADER.unpack_from(value)
        if permits != self._permits:
            raise BadInput(
                f"{self.description} is in use with {permits} permits, not {self._permits}; pass the same number "
                "everywhere"
            )

    def wait_lost(self, timeout: float | None) -> Coro[bool]:
        """Wait until `held` is false, and return True. Returns False after `timeout`."""
        deadline = Deadline(self._router, timeout)
        if self.held and not self._monitored:
            self._monitored = True
            yield Spawn(self._monitor())
        while self.held:
            if deadline.passed:
                return False
            seconds = min(deadline.next_wait, self.entry.lease_remaining())
            yield from Wait(self.entry.ended, max(seconds, WAIT_SECONDS_MIN))
        return True

    def _monitor(self) -> Coro[None]:
        """End the entry as soon as its row is deleted, which another client can cause by revoking the lease."""
        while not self.entry.ended.is_set:
            try:
                yield from self._wait_for_deletion()
            except InternalError:  # No caller would get this error.
                yield Sleep(RETRY_SECONDS)
            else:
                yield from self.entry.abandon()

    def _wait_for_deletion(self) -> Coro[None]:
        key, forever = self.entry.key, Deadline(self._router, None)
        view = SpanView(self.entry.database, key, key + b"\x00")
        try:
            yield from view.load(forever)
            while not self.entry.ended.is_set and key in view.rows:
                yield from view.follow(forever)
        finally:
            view.close()
