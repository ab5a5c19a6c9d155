"""A reusable barrier, which lets its parties pass together once enough of them wait (rule D4)."""

from dataclasses import dataclass, replace
from struct import Struct
from typing import Final

from argosy.node.base.coroutine import Coro, Gather, Sleep
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.leases.attachments import attach
from argosy.txn.leases.renewal import KvLease
from argosy.txn.protocol.errors import BadInput, LeaseExpired
from argosy.txn.recipes.client import RETRY_SECONDS, TRANSIENT_ERRORS
from argosy.txn.recipes.deadline import Deadline
from argosy.txn.recipes.entry import Entry
from argosy.txn.recipes.names import BARRIER, name_prefix
from argosy.txn.recipes.view import SpanView

_PARTY_FORMAT: Final = Struct(">IQQI")


@dataclass(frozen=True, slots=True)
class Party:
    """The value of a barrier's entry. `generation` is 0 while the party waits, and then identifies its group."""

    parties: int
    lease_id: int
    generation: int = 0
    index: int = 0

    def encode(self) -> bytes:
        """Return the stored form."""
        return _PARTY_FORMAT.pack(self.parties, self.lease_id, self.generation, self.index)


def _decode(value: bytes) -> Party:
    parties, lease_id, generation, index = _PARTY_FORMAT.unpack(value)
    return Party(parties, lease_id, generation, index)


class Arrival:
    """One wait at a barrier. A caller that does not see `wait` finish must abandon `entry`."""

    def __init__(self, database: KvDatabase, name: str, parties: int, lease: KvLease | None = None) -> None:
        self.entry = Entry(database, name_prefix(BARRIER, name), lease)
        self._description = f"barrier {name!r}"
        self._parties = parties
        self._expired_leases: set[int] = set()  # Their entries are about to be deleted, and do not count.

    def wait(self, timeout: float | None) -> Coro[Party]:
        """Wait for the other parties, and return this one as it passed. Raises TimeoutError or LeaseExpired."""
        entry = self.entry
        deadline, view = Deadline(entry.database.router, timeout), SpanView(entry.database, entry.prefix)
        failure: Exception | None = None
        party: Party | None = None
        try:
            yield from entry.write(lambda lease_id: Party(self._parties, lease_id).encode())
            party = yield from self._wait_for_group(view, deadline)
        except Exception as error:
            failure = error
        finally:
            view.close()
        yield from entry.abandon()
        if party is None:
            try:
                raise failure or TimeoutError(f"fewer than {self._parties} parties reached {self._description} in time")
            finally:
                del failure  # The error's traceback refers to this frame.
        return party

    def _wait_for_group(self, view: SpanView, deadline: Deadline) -> Coro[Party | None]:
        key, tried = self.entry.key, False
        yield from view.load(deadline)
        while True:
            own = self._own_party(view.rows[key][0] if key in view.rows else None)
            if own.generation:
                return own
            waiting = self._waiting(view)
            complete = len(waiting) >= self._parties
            if deadline.passed and (tried or not complete):
                return (yield from self.entry.database.run(self._withdraw))
            if complete:
                tried = True
                yield from self._try_release(waiting[: self._parties])
                yield from view.load(deadline)
            else:
                yield from view.follow(deadline, key)

    def _own_party(self, value: bytes | None) -> Party:
        if value is None:
            raise LeaseExpired(f"the lease expired during the wait at {self._description}; try again")
        return _decode(value)

    def _waiting(self, view: SpanView) -> list[tuple[bytes, Party]]:
        """Return the waiting parties in order of arrival. Raises BadInput if an earlier one expects another number."""
        own_version = view.rows[self.entry.key][1]
        waiting = []
        for version, key, value in sorted([(version, key, value) for key, (value, version) in view.rows.items()]):
            party = _decode(value)
            if party.generation or party.lease_id in self._expired_leases:
                continue
            if party.parties == self._parties:
                waiting.append((key, party))
            elif version <= own_version:
                raise BadInput(
                    f"{self._description} is in use with {party.parties} parties, not {self._parties}; pass the same "
                    "number everywhere"
                )
        return waiting

    def _try_release(self, group: list[tuple[bytes, Party]]) -> Coro[None]:
        """Let a group pass if all of it still waits. The next scan shows whether anyone has done so."""
        try:
            yield from self.entry.database.run(lambda transaction: self._release(transaction, group))
        except LeaseExpired:
            pass
        except TRANSIENT_ERRORS:
            yield Sleep(RETRY_SECONDS)

    def _release(self, transaction: KvTransaction, group: list[tuple[bytes, Party]]) -> Coro[None]:
        values = yield from transaction.get_many([key for key, _ in group])
        if values != [party.encode() for _, party in group]:
            return
        passed = [
            self._mark(transaction, key, replace(party, generation=transaction.start_ts, index=index))
            for index, (key, party) in enumerate(group)
        ]
        yield from Gather(tuple(passed))

    def _mark(self, transaction: KvTransaction, key: bytes, party: Party) -> Coro[None]:
        try:
            yield from attach(transaction, key, party.encode(), party.lease_id)
        except LeaseExpired:
            self._expired_leases.add(party.lease_id)
            raise

    def _withdraw(self, transaction: KvTransaction) -> Coro[Party | None]:
        """Delete the entry, unless the party has just passed. A party that times out is thus never counted."""
        party = self._own_party((yield from transaction.get(self.entry.key)))
        if party.generation:
            return party
        transaction.delete(self.entry.key)
        return None
