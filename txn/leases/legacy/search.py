"""The search for the lease of a version without a name, in a cluster whose conversion has not ended (rule E13).

It starts with the leases that were granted just before the key's last write.
"""

from typing import Final

from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.base.spans import Span
from argosy.ranges.base.keys import COORDINATION_SPACE
from argosy.ranges.base.timestamp import LOGICAL_BITS
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.errors import conflict_error
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.leases.cleanup import read_leases
from argosy.txn.leases.client import lease_client
from argosy.txn.leases.legacy.conversion import conversion_position
from argosy.txn.leases.records import (
    CONVERTED,
    LEASE_OWNER_SHIFT,
    RECORDS_END,
    RECORDS_START,
    attachment_key,
    record_id,
    record_key,
)
from argosy.txn.protocol.config import TTL_SECONDS_MIN
from argosy.txn.protocol.errors import PermissionDenied

FIRST_PAGE_LEASES: Final = 32
PAGE_LEASES_MAX: Final = 1_024
POLL_SECONDS: Final = 0.05


def has_conversion_ended(database: KvDatabase) -> Coro[bool]:
    """Return whether a version without a name is permanent. A connection remembers that."""
    client = lease_client(database)
    if not client.is_converted and (yield from conversion_position(database)) == CONVERTED:
        client.is_converted = True
    return client.is_converted


def named_lease(transaction: KvTransaction, key: bytes) -> Coro[tuple[int, int | None]]:
    """Return the stored version of a key, and its lease: 0 if it has none, or None if only a search can tell."""
    is_converted = yield from has_conversion_ended(transaction.database)
    ((version, lease_id),) = yield from read_leases(transaction, [transaction.range_key(key)])
    return version, lease_id if lease_id or is_converted else None


def find_lease(transaction: KvTransaction, key: bytes) -> Coro[int | None]:
    """Return the lease of a stored key, 0 if it is permanent, or None if it is missing."""
    version, lease_id = yield from named_lease(transaction, key)
    if not version:
        return None
    return (yield from search_lease(transaction, key, version)) if lease_id is None else lease_id


def search_lease(transaction: KvTransaction, key: bytes, version: int) -> Coro[int]:
    """Return the lease of a key's version, or 0. Raises PermissionDenied if it may be another user's.

    The search has a later snapshot of its own. It raises Aborted if the key has changed by then.
    """
    client, range_key = lease_client(transaction.database), transaction.range_key(key)
    rows = transaction.database.with_keyspace(COORDINATION_SPACE).begin()
    first_id = client.first_id
    start = record_key(first_id)
    middle = record_key(first_id + (version >> LOGICAL_BITS))
    end = record_key(first_id + (1 << LEASE_OWNER_SHIFT) - 1)
    try:
        _, latest_version = yield from rows.in_keyspace(range_key[:1]).get_versioned(range_key[1:])
        if latest_version != version:
            raise conflict_error(range_key)
        for span in (start, middle), (middle, end), (end, RECORDS_END), (RECORDS_START, start):
            if lease_id := (yield from _search(rows, span, range_key, version)):
                return lease_id
    except PermissionDenied as denial:
        if not first_id:  # A limited user learns its ids at its first grant.
            yield from client.grant(TTL_SECONDS_MIN, keep_alive=False)
        if client.first_id == first_id and not (yield from _await_conversion(transaction)):
            raise PermissionDenied(
                f"cannot keep the TTL of key {key!r}, because it has none that user {denial.user!r} has set; write it "
                "with a new TTL first",
                denial.user,
            ) from None
    else:
        return 0
    finally:
        rows.rollback()
    return (yield from find_lease(transaction, key)) or 0


def _await_conversion(transaction: KvTransaction) -> Coro[bool]:
    """Return whether the conversion ends in time. Only that shows a limited user that a key is permanent."""
    database = transaction.database
    deadline = database.router.now() + database.timeout
    while database.router.now() < deadline:
        if (yield from has_conversion_ended(database)):
            return True
        yield Sleep(POLL_SECONDS)
    return False


def _search(rows: KvTransaction, span: Span, range_key: bytes, version: int) -> Coro[int]:
    """Return the lease of a key's version if its record is in a span, or else 0 (rule E5)."""
    start, end = span
    page_size = FIRST_PAGE_LEASES
    while records := (yield from rows.scan(start, end, page_size, reverse=True)):
        candidates = {attachment_key(record_id(record), range_key): record_id(record) for record, _ in records}
        values = yield from rows.get_many(candidates)
        for (row_key, lease_id), value in zip(candidates.items(), values, strict=True):
            if value == range_key and (yield from rows.get_versioned(row_key))[1] == version:
                return lease_id
        end = records[-1][0]
        page_size = min(2 * page_size, PAGE_LEASES_MAX)
    return 0
