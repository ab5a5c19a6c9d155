"""Writes of keys that are deleted when a lease ends (rules E5 and E7).

A transaction writes its attachment rows only when it commits, because the last write of each key decides.
"""

from collections import Counter
from functools import partial
from itertools import batched
from typing import Final, NamedTuple

from argosy.node.base.coroutine import Coro, Gather, Sleep
from argosy.ranges.base.keys import COORDINATION_SPACE
from argosy.txn.client.commit.autocommit import check_version
from argosy.txn.client.context import CommitHook
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.leases.cleanup import read_leases
from argosy.txn.leases.client import lease_client
from argosy.txn.leases.legacy.search import has_conversion_ended, search_lease
from argosy.txn.leases.records import (
    attachment_key,
    check_lease_id,
    check_ttl,
    cleanup_marker_key,
    record_key,
    unpack_record,
)
from argosy.txn.leases.renewal import expired_error
from argosy.txn.protocol.config import TRANSACTION_KEYS_MAX
from argosy.txn.protocol.counters import Addition
from argosy.txn.protocol.errors import Aborted, BadInput, VersionMismatch

CONVERSION_POLLS_MAX: Final = 30
CONVERSION_POLL_SECONDS: Final = 0.01
CONCURRENT_READS: Final = 64  # of the leases of one transaction's sums


class Lifetime(NamedTuple):
    """The lease or the TTL of a key. Without either, the key is permanent."""

    lease_id: int = 0
    ttl: float = 0.0


class _Attachments(CommitHook):
    """The keys of one transaction whose last write had a lease or a TTL, by range key."""

    def __init__(self) -> None:
        self.lease_by_key: dict[bytes, int] = {}
        self.ttl_by_key: dict[bytes, float] = {}
        self._live: set[int] = set()
        self._undo_log: list[tuple[bytes, int, float]] = []  # the earlier lease and TTL of each changed key
        self._rows_of_sums: set[bytes] = set()  # the attachment rows that `on_sums_buffered` has written

    def on_write(self, range_key: bytes) -> None:
        """Forget the lease or TTL of the key's earlier write."""
        if range_key in self.lease_by_key or range_key in self.ttl_by_key:
            self.assign(range_key, 0, 0.0)

    def assign(self, range_key: bytes, lease_id: int, ttl: float) -> None:
        """Give a key a lease, a TTL, or neither."""
        self._undo_log.append((range_key, self.lease_by_key.pop(range_key, 0), self.ttl_by_key.pop(range_key, 0.0)))
        if lease_id:
            self.lease_by_key[range_key] = lease_id
        elif ttl:
            self.ttl_by_key[range_key] = ttl

    def position(self) -> int:
        """Return the number of changes so far."""
        return len(self._undo_log)

    def restore(self, position: int) -> None:
        """Undo the changes since `position`."""
        for earlier in reversed(self._undo_log[position:]):
            self.assign(*earlier)
        del self._undo_log[position:]

    def is_live(self, transaction: KvTransaction, lease_id: int) -> Coro[bool]:
        """Return whether a lease is live, and make the commit fail if the lease is cleaned up before it."""
        if lease_id in self._live:
            return True
        view, client = transaction.in_keyspace(COORDINATION_SPACE), lease_client(transaction.database)
        record = unpack_record((yield from view.get(record_key(lease_id))))
        if record is not None:
            is_live = not record.expired
        else:  # The lease may be younger than the snapshot, and reading its record would then conflict (rule E7).
            view.forget_read(record_key(lease_id))
            yield from view.get(cleanup_marker_key(lease_id))
            is_live = bool((yield from client.inspect([lease_id])))
        if is_live:
            self._live.add(lease_id)
        else:
            client.forget(lease_id)
        return is_live

    def before_commit(self, transaction: KvTransaction) -> Coro[None]:
        """Check the leases, and write the attachment rows. Raises LeaseExpired."""
        if not self.lease_by_key and not self.ttl_by_key:
            return
        client = lease_client(transaction.database)
        lease_by_ttl: dict[float, int] = {}
        for ttl, count in Counter(self.ttl_by_key.values()).items():
            lease_by_ttl[ttl] = yield from client.lease_for_ttl(ttl, count)
        for lease_id in lease_by_ttl.values():
            if not (yield from self.is_live(transaction, lease_id)):
                raise Aborted("transaction aborted because the lease for its keys with a TTL has ended; retry it")
        for lease_id, count in Counter(self.lease_by_key.values()).items():
            if not (yield from self.is_live(transaction, lease_id)):
                raise expired_error(lease_id)
            yield from client.count_attachments(lease_id, count)
        lease_by_key = self.lease_by_key | {key: lease_by_ttl[ttl] for key, ttl in self.ttl_by_key.items()}
        transaction.in_keyspace(COORDINATION_SPACE).write_many(
            {attachment_key(lease_id, key): key for key, lease_id in lease_by_key.items()}
        )

    def may_send_adds(self, transaction: KvTransaction) -> Coro[bool]:
        """Return whether a range can tell the lease of any key (rule E13)."""
        if self._rows_of_sums:  # Only `on_sums_buffered` can tell whether these still apply.
            return False
        return (yield from _await_conversion(transaction.database))

    def on_sums_buffered(self, transaction: KvTransaction) -> Coro[None]:
        """Attach each sum to the lease of the stored value (rule E11).

        At READ COMMITTED, a later round can find other leases, and has dropped the reads of their records.
        """
        writes = transaction.state.writes
        keys = sorted(writes.adds_among(writes.adds))
        lease_ids = yield from _stored_leases(transaction, keys)
        rows: dict[bytes, bytes | None] = dict.fromkeys(self._rows_of_sums)
        self._live.clear()
        for part in batched(dict.fromkeys(filter(None, lease_ids)), CONCURRENT_READS, strict=False):
            yield from Gather(tuple([require_live(transaction, lease_id) for lease_id in part]))
        rows |= {attachment_key(lease_id, key): key for key, lease_id in zip(keys, lease_ids, strict=True) if lease_id}
        self._rows_of_sums.update(rows)
        transaction.in_keyspace(COORDINATION_SPACE).write_many(rows)


def _await_conversion(database: KvDatabase) -> Coro[bool]:
    """Return whether the conversion has ended (rule E13).

    The first question starts it, and it is brief in a cluster without leases. A connection waits once.
    """
    client = lease_client(database)
    while not (yield from has_conversion_ended(database)) and client.conversion_polls < CONVERSION_POLLS_MAX:
        client.conversion_polls += 1
        yield Sleep(CONVERSION_POLL_SECONDS)
    return client.is_converted


def _stored_leases(transaction: KvTransaction, range_keys: list[bytes]) -> Coro[list[int]]:
    """Return the lease of each of the ascending keys, or 0. Only a version before the conversion needs a search."""
    is_converted = yield from _await_conversion(transaction.database)
    stored = dict(zip(range_keys, (yield from read_leases(transaction, range_keys)), strict=True))
    unnamed = [] if is_converted else [key for key, (version, lease_id) in stored.items() if version and not lease_id]
    found: dict[bytes, int] = {}
    for part in batched(unnamed, CONCURRENT_READS, strict=False):
        searches = [search_lease(transaction.in_keyspace(key[:1]), key[1:], stored[key][0]) for key in part]
        found.update(zip(part, (yield from Gather(tuple(searches))), strict=True))
    return [found.get(key, lease_id) for key, (_, lease_id) in stored.items()]


def _attachments_of(transaction: KvTransaction) -> _Attachments:
    hook = transaction.commit_hook
    if not isinstance(hook, _Attachments):
        hook = _Attachments()
        transaction.set_commit_hook(hook)
    return hook


def buffered_lifetime(transaction: KvTransaction, key: bytes) -> Lifetime:
    """Return the lease or the TTL with which the transaction has written a key."""
    attachments, range_key = _attachments_of(transaction), transaction.range_key(key)
    return Lifetime(attachments.lease_by_key.get(range_key, 0), attachments.ttl_by_key.get(range_key, 0.0))


def is_lease_live(transaction: KvTransaction, lease_id: int) -> Coro[bool]:
    """Return whether the transaction may attach keys to a lease."""
    return _attachments_of(transaction).is_live(transaction, check_lease_id(lease_id))


def require_live(transaction: KvTransaction, lease_id: int) -> Coro[None]:
    """Raise Aborted if the keys of a lease only await their deletion, which a retry will see."""
    if not (yield from is_lease_live(transaction, lease_id)):
        raise Aborted("transaction aborted because a key whose TTL it keeps has just expired; retry the transaction")


def buffer_add(
    transaction: KvTransaction,
    key: bytes,
    amount: object,
    minimum: object,
    maximum: object,
    kind: type[Addition] = Addition,
) -> None:
    """Buffer an add that keeps the key's lease, however the commit evaluates it."""
    _attachments_of(transaction)
    transaction.add(key, amount, minimum, maximum, kind)


def attach(transaction: KvTransaction, key: bytes, value: bytes, lease_id: int) -> Coro[None]:
    """Write a key of the transaction's key space, attached to a lease. Raises LeaseExpired."""
    if not (yield from is_lease_live(transaction, lease_id)):
        raise expired_error(lease_id)
    put_expiring(transaction, key, value, lease_id)


def put_expiring(transaction: KvTransaction, key: bytes, value: bytes, lease_id: int = 0, ttl: float = 0.0) -> None:
    """Buffer the write of a key with either a lease or a TTL. Only the commit checks the lease and starts the TTL."""
    lease_id, ttl = (check_lease_id(lease_id), 0.0) if lease_id else (0, check_ttl(ttl))
    attachments, range_key = _attachments_of(transaction), transaction.range_key(key)
    if len(attachments.lease_by_key) + len(attachments.ttl_by_key) >= TRANSACTION_KEYS_MAX:
        raise BadInput(f"transaction too large: it can write at most {TRANSACTION_KEYS_MAX} keys with a lease or a TTL")
    transaction.put(key, value)
    attachments.assign(range_key, lease_id, ttl)


def commit_expiring(
    database: KvDatabase, key: bytes, value: bytes, lease_id: int = 0, ttl: float = 0.0, if_version: object = None
) -> Coro[int]:
    """Write a key with either a lease or a TTL in a transaction of its own, and return its version.

    Raises VersionMismatch unless the key has `if_version`, and LeaseExpired.
    """
    expected = None if if_version is None else check_version(if_version)
    transaction = yield from database.run(partial(_put_if, key, value, lease_id, ttl, expected))
    return transaction.timestamp


def _put_if(
    key: bytes, value: bytes, lease_id: int, ttl: float, if_version: int | None, transaction: KvTransaction
) -> Coro[KvTransaction]:
    if if_version is not None:
        current, version = yield from transaction.get_versioned(key)
        if version != if_version:
            raise VersionMismatch(current, version)
    put_expiring(transaction, key, value, lease_id, ttl)
    return transaction
