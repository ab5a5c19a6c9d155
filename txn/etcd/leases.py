"""etcd's Lease service on TTL leases, and the mapping of lease ids (rule G6)."""

from collections.abc import Callable
from functools import partial
from hashlib import blake2b
from typing import Final

from argosy.node.base.coroutine import Coro
from argosy.node.protocol.denials import LeaseIdDenied
from argosy.ranges.base.keys import COORDINATION_SPACE, ETCD_SPACE
from argosy.txn.client.commit.committer import TxnIdGenerator
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.timestamps import fresh_timestamp
from argosy.txn.etcd.errors import LeaseExists, LeaseNotFound, LeaseTtlTooLarge
from argosy.txn.etcd.model import LeaseLeasesResponse, LeaseResponse, LeaseTimeToLiveResponse
from argosy.txn.etcd.rows import revision_of
from argosy.txn.leases.client import LeaseInfo, lease_client
from argosy.txn.leases.records import (
    LEASE_ID_MAX,
    LEASE_OWNER_SHIFT,
    RECORDS_END,
    RECORDS_START,
    is_live,
    record_id,
    record_key,
    record_range_key,
)
from argosy.txn.leases.requests import GrantLease, LeaseIdInUse
from argosy.txn.protocol.config import TTL_SECONDS_MAX
from argosy.txn.protocol.errors import PermissionDenied

ETCD_TTL_MIN: Final = 2  # With its default settings, etcd raises a shorter TTL to this.
ETCD_TTL_MAX: Final = 9_000_000_000
# A limited user's ids hold the cluster's choices below SMALL_IDS, then its own small choices, and then the hashes of
# its other choices.
SMALL_IDS: Final = 1 << (LEASE_OWNER_SHIFT - 1)
QUARTER: Final = 1 << (LEASE_OWNER_SHIFT - 2)


def fresh_revision(database: KvDatabase) -> Coro[int]:
    """Return a revision that is above those of all completed requests. Raises Unavailable."""
    timestamp = yield from fresh_timestamp(database.router, database.timeout)
    return revision_of(timestamp)


class EtcdLeases:
    """The leases of one user. `_first_id` is the lowest id that the user may have, once a node has named one."""

    def __init__(self, database: KvDatabase) -> None:
        self._database = database
        self._client = lease_client(database)
        self._first_id = 0

    # -- Ids ---------------------------------------------------------------------------------------------------------

    def native_id(self, lease_id: int) -> int:
        """Return the id of the TTL lease that an etcd lease id other than 0 stands for."""
        unsigned, first = lease_id & LEASE_ID_MAX, self._first_id
        if not first or unsigned >> LEASE_OWNER_SHIFT == first >> LEASE_OWNER_SHIFT:
            return unsigned
        if unsigned < QUARTER:
            return first + SMALL_IDS + unsigned
        digest = blake2b(unsigned.to_bytes(8, "big"), digest_size=8).digest()
        return first + SMALL_IDS + QUARTER + int.from_bytes(digest, "big") % QUARTER

    def _etcd_id(self, native_id: int) -> int:
        small_id = native_id - self._first_id - SMALL_IDS
        if self._first_id and 0 < small_id < QUARTER:
            return small_id
        return native_id - (native_id >> 63 << 64)

    def with_own_ids[T](self, operation: Callable[[], Coro[T]]) -> Coro[T]:
        """Run an operation, and repeat it if it was denied before the user's range of ids was known."""
        first_id = self._first_id
        try:
            return (yield from operation())
        except PermissionDenied as error:
            denial = error
        try:
            if not self._first_id:
                yield from self._learn_first_id()
            if self._first_id == first_id:
                raise denial
            return (yield from operation())
        finally:
            del denial  # The error's traceback refers to this frame.

    def _learn_first_id(self) -> Coro[None]:
        """Ask for a lease that no limited user may have. The denial names the ids that this one may."""
        router = self._database.router
        probe = GrantLease(TxnIdGenerator(router.rng).next(), router.latest_ts, 1, 1000)
        try:
            yield from router.call(record_range_key(probe.lease_id), probe, self._database.timeout)
        except LeaseIdDenied as denial:
            self._first_id = denial.first_lease_id

    # -- Calls -------------------------------------------------------------------------------------------------------

    def grant(self, ttl: int, lease_id: int = 0) -> Coro[LeaseResponse]:
        """Grant a lease. The cluster chooses the id if `lease_id` is 0."""
        if ttl > ETCD_TTL_MAX:
            raise LeaseTtlTooLarge()
        seconds = min(max(ttl, ETCD_TTL_MIN), TTL_SECONDS_MAX)
        native_id = yield from self.with_own_ids(partial(self._grant, seconds, lease_id))
        return LeaseResponse((yield from fresh_revision(self._database)), lease_id or self._etcd_id(native_id), seconds)

    def _grant(self, seconds: int, lease_id: int) -> Coro[int]:
        try:
            lease = yield from self._client.grant(seconds, False, lease_id and self.native_id(lease_id))
        except LeaseIdInUse:
            raise LeaseExists() from None
        return lease.id

    def revoke(self, lease_id: int) -> Coro[int]:
        """End a lease, and return a revision at which its keys are deleted."""
        if not lease_id or not (yield from self.with_own_ids(lambda: self._client.revoke(self.native_id(lease_id)))):
            raise LeaseNotFound()
        return (yield from fresh_revision(self._database))

    def keep_alive(self, lease_id: int) -> Coro[LeaseResponse]:
        """Renew a lease. This is frequent, so the response has the newest known revision, and not a fresh one."""
        info = yield from self.with_own_ids(partial(self._find, lease_id, True))
        revision = revision_of(self._database.router.latest_ts) or (yield from fresh_revision(self._database))
        return LeaseResponse(revision, lease_id, 0 if info is None else int(info.ttl))

    def time_to_live(self, lease_id: int, keys: bool = False) -> Coro[LeaseTimeToLiveResponse]:
        """Return the state of a lease, and with `keys` the etcd keys that are attached to it."""
        revision = yield from fresh_revision(self._database)
        info = yield from self.with_own_ids(partial(self._find, lease_id, False))
        if info is None:
            return LeaseTimeToLiveResponse(revision, lease_id, -1, 0, [])
        range_keys = (yield from self._client.keys(info.id)) if keys else []
        attached = [key[1:] for key in range_keys if key.startswith(ETCD_SPACE)]
        # etcd rounds down, and some time has always passed, so its clients never see the whole TTL.
        remaining = min(int(info.remaining), int(info.ttl) - 1)
        return LeaseTimeToLiveResponse(revision, lease_id, remaining, int(info.ttl), attached)

    def _find(self, lease_id: int, renew: bool) -> Coro[LeaseInfo | None]:
        if not lease_id:
            return None
        native_id = self.native_id(lease_id)
        live = yield from (self._client.renew([native_id]) if renew else self._client.inspect([native_id]))
        return live.get(native_id)

    def list_all(self) -> Coro[LeaseLeasesResponse]:
        """Return all live leases, or only the user's own if its roles are limited."""
        return self.with_own_ids(self._list)

    def _list(self) -> Coro[LeaseLeasesResponse]:
        start, end, last_id = RECORDS_START, RECORDS_END, self._first_id + (1 << LEASE_OWNER_SHIFT) - 1
        if self._first_id:
            start, end = record_key(self._first_id), record_key(last_id) + b"\x00"
        transaction = self._database.begin().in_keyspace(COORDINATION_SPACE)
        rows = yield from transaction.scan(start, end)
        lease_ids = [self._etcd_id(record_id(key)) for key, value in rows if record_id(key) and is_live(value)]
        return LeaseLeasesResponse(revision_of(transaction.start_ts), lease_ids)
