"""Writes that keep the lease or the TTL that a key has.

No row leads from a key to its lease, so that a plain write need not maintain one. The leases are searched instead,
starting with those that were granted just before the key's last write.
"""

from collections.abc import Callable
from typing import Final, NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.node.base.spans import Span
from argosy.ranges.base.keys import COORDINATION_SPACE
from argosy.ranges.base.timestamp import LOGICAL_BITS
from argosy.txn.client.commit.autocommit import check_amount, check_version, counter_error
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.evaluation.conditional import COUNTER_MAX, COUNTER_MIN, REFUSED_VALUE_BYTES, parse_counter
from argosy.txn.leases.attachments import is_lease_live, put_expiring
from argosy.txn.leases.client import lease_client
from argosy.txn.leases.records import (
    LEASE_OWNER_SHIFT,
    RECORDS_END,
    RECORDS_START,
    attachment_key,
    record_id,
    record_key,
)
from argosy.txn.protocol.config import TTL_SECONDS_MIN
from argosy.txn.protocol.errors import PermissionDenied, VersionMismatch

FIRST_PAGE_LEASES: Final = 32
PAGE_LEASES_MAX: Final = 1_024


class Lifetime(NamedTuple):
    """The lease or the TTL of a key that a write creates. Without either, the key is permanent."""

    lease_id: int = 0
    ttl: float = 0.0


def put_keeping(database: KvDatabase, key: bytes, value: bytes, if_new: Lifetime, if_version: object) -> Coro[int]:
    """Write a key, and return its version. Raises VersionMismatch unless it has `if_version`."""
    expected = None if if_version is None else check_version(if_version)

    def put(transaction: KvTransaction) -> Coro[KvTransaction]:
        yield from _replace(transaction, key, lambda _: value, if_new, expected)
        return transaction

    return (yield from database.run(put)).timestamp


def add_keeping(database: KvDatabase, key: bytes, amount: object, if_new: Lifetime) -> Coro[int]:
    """Add to a counter, and return its new value. Raises NotACounter."""
    step = check_amount(amount)

    def add(current: bytes | None) -> bytes:
        number = parse_counter(current)
        if number is None or not COUNTER_MIN <= number + step <= COUNTER_MAX:
            raise counter_error(key, current and current[:REFUSED_VALUE_BYTES], step)
        return b"%d" % (number + step)

    return int((yield from database.run(lambda transaction: _replace(transaction, key, add, if_new))))


def _replace(
    transaction: KvTransaction,
    key: bytes,
    change: Callable[[bytes | None], bytes],
    if_new: Lifetime,
    if_version: int | None = None,
) -> Coro[bytes]:
    """Write and return the changed value. A key that only awaits the cleanup of its lease counts as missing."""
    current, version = yield from transaction.get_versioned(key)
    if if_version not in (None, version):
        raise VersionMismatch(current, version)
    lease_id = 0 if current is None else (yield from _find_lease(transaction, key, version))
    if lease_id and not (yield from is_lease_live(transaction, lease_id)):
        if if_version:
            raise VersionMismatch(None, 0)
        current = None
    value = change(current)
    lifetime = if_new if current is None else Lifetime(lease_id)
    if any(lifetime):
        put_expiring(transaction, key, value, *lifetime)
    else:
        transaction.put(key, value)
    return value


def _find_lease(transaction: KvTransaction, key: bytes, version: int) -> Coro[int]:
    """Return the lease of a key's version, or 0. Raises PermissionDenied if it may be another user's.

    The search has a later snapshot of its own. If the key has changed by then, the result does not matter, because the
    transaction cannot commit.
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
            return 0
        for span in (start, middle), (middle, end), (end, RECORDS_END), (RECORDS_START, start):
            if lease_id := (yield from _search(rows, span, range_key, version)):
                return lease_id
    except PermissionDenied as denial:
        if not first_id:  # A limited user learns its ids at its first grant.
            yield from client.grant(TTL_SECONDS_MIN, keep_alive=False)
        if client.first_id == first_id:
            raise PermissionDenied(
                f"cannot keep the TTL of key {key!r}, because it has none that user {denial.user!r} has set; write it "
                "with a new TTL first",
                denial.user,
            ) from None
    else:
        return 0
    finally:
        rows.rollback()
    return (yield from _find_lease(transaction, key, version))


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
