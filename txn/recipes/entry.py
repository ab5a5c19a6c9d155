"""Entries: the rows by which a client waits for a lock or a barrier, or announces a service."""

from collections.abc import Callable
from typing import Final

from argosy.node.base.coroutine import Coro, Signal, Sleep, Spawn, Wait, report_error
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.leases.attachments import attach
from argosy.txn.leases.client import lease_client
from argosy.txn.leases.records import record_key
from argosy.txn.leases.renewal import KvLease
from argosy.txn.protocol.errors import (
    QUORUM_HINT,
    LeaseExpired,
    OutcomeUnknown,
    PermissionDenied,
    Unavailable,
    VersionMismatch,
)
from argosy.txn.recipes.client import RETRY_SECONDS, TRANSIENT_ERRORS, in_coordination_space, recipe_client

ABANDON_SECONDS: Final = 1.0  # How long a call that has failed or was interrupted waits for the removal of its entry.


class Entry:
    """A row under `prefix` that is attached to a lease, by default the client's shared one (rule D8).

    1. The key belongs to this object from the first `write` until the removal has finished.
    2. Every write reads the key. A delete that begins later therefore aborts a write that is still on its way, even if
       its caller was cancelled or never learned the outcome.
    3. The removal runs in the background until it succeeds, because the shared lease would keep the row forever.
    4. `ended` is set when the removal begins. The entry is never written after that.
    """

    def __init__(self, database: KvDatabase, prefix: bytes, lease: KvLease | None) -> None:
        self.database = in_coordination_space(database)
        self.prefix = prefix
        self.key = b""
        self.lease = lease
        self.uses_shared_lease = lease is None
        self.ended = Signal()
        self.was_there: bool | None = None  # whether `remove` has found its `version`, if that is known
        self._removed = Signal()

    def lease_remaining(self) -> float:
        """Return the seconds for which the entry's lease is certainly alive."""
        return 0.0 if self.lease is None else self.lease.remaining()

    def write(self, make_value: Callable[[int], bytes], ordered: bool = False) -> Coro[None]:
        """Create or replace the row with `make_value(lease id)`. Raises LeaseExpired, Unavailable or Aborted.

        With `ordered`, no other entry of the prefix gets the same version. After any failure, call `abandon`.
        """
        self.key = self.key or recipe_client(self.database).reserve_key(self.prefix)
        self.database.context.keep_running()
        while True:
            lease = self.lease
            if lease is None or self.uses_shared_lease:
                lease = yield from lease_client(self.database).shared()
            try:
                yield from self._write_under(lease, make_value, ordered)
                return
            except LeaseExpired:
                if not self.uses_shared_lease or not lease.expired:
                    raise

    def _write_under(self, lease: KvLease, make_value: Callable[[int], bytes], ordered: bool) -> Coro[None]:
        try:
            yield from self.database.run(lambda transaction: self._attach(transaction, lease, make_value, ordered))
        except OutcomeUnknown as error:
            raise Unavailable(f"the cluster did not respond in time; {QUORUM_HINT}") from error
        self.lease = lease

    def _attach(
        self, transaction: KvTransaction, lease: KvLease, make_value: Callable[[int], bytes], ordered: bool
    ) -> Coro[None]:
        yield from transaction.get(self.key, prefetch=record_key(lease.id))
        if self.ended.is_set:
            return
        yield from attach(transaction, self.key, make_value(lease.id), lease.id)
        if ordered:
            transaction.delete(self.prefix)  # Two commits that write one key have different timestamps (rule D1).

    def remove(self, version: int = 0) -> Coro[None]:
        """Remove the row. If that takes longer than an operation may, return and let it finish in the background."""
        return self._remove(self.database.timeout, version)

    def abandon(self) -> Coro[None]:
        """Remove the row after a failure or an interruption, and wait only briefly. Repeating this does nothing."""
        if not self.ended.is_set:
            yield from self._remove(ABANDON_SECONDS)

    def _remove(self, seconds: float, version: int = 0) -> Coro[None]:
        if not self.ended.is_set:
            self.ended.set()
            yield Spawn(self._delete(version), is_awaited=True)
        yield from Wait(self._removed, seconds)

    def _delete(self, version: int) -> Coro[None]:
        reusable = True
        while self.key:
            try:
                if version and reusable:  # After an unknown outcome, a missing row would prove nothing.
                    yield from self.database.put_if(self.key, None, version)
                    self.was_there = True
                else:
                    yield from self.database.delete(self.key)
                break
            except VersionMismatch:
                self.was_there = False
                break
            except PermissionDenied:  # If the row exists at all, it stays until its lease ends.
                break
            except TRANSIENT_ERRORS as error:
                # An unanswered delete may still be applied, and must not hit a later entry.
                reusable = reusable and not isinstance(error, OutcomeUnknown)
            except Exception as error:  # The row would otherwise remain, and block all later waiters.
                reusable = False
                yield report_error(error)
            yield Sleep(RETRY_SECONDS)
        if reusable:
            recipe_client(self.database).free_key(self.key)
        self._removed.set()
