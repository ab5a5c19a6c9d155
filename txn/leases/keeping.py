"""The operations on the lease or the TTL that a key has: keeping, reading and replacing it (rule E11)."""

from collections.abc import Callable
from functools import partial
from math import inf
from typing import NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.txn.client.commit.autocommit import check_version
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.keyspace import check_value
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.leases.attachments import Lifetime, buffered_lifetime, is_lease_live, put_expiring, require_live
from argosy.txn.leases.client import lease_client
from argosy.txn.leases.legacy.search import find_lease, named_lease, search_lease
from argosy.txn.protocol.config import HEAD_BYTES_MAX
from argosy.txn.protocol.counters import Addition, check_addition
from argosy.txn.protocol.errors import VersionMismatch
from argosy.txn.protocol.lease_names import is_window
from argosy.txn.protocol.replies import Added, Committed, ConditionFailed
from argosy.txn.requests.conditional import KeepingAdd, KeepingPut
from argosy.txn.requests.read import ScanRequest
from argosy.txn.requests.versioned import ScanHeads

Change = Callable[[bytes | None], bytes]  # from a key's value, or None, to its new value


def put_keeping(database: KvDatabase, key: bytes, value: bytes, if_new: Lifetime, if_version: object) -> Coro[int]:
    """Write a key, and return its version. Raises VersionMismatch unless it has `if_version`."""
    check_value(value)
    expected = None if if_version is None else check_version(if_version)
    command = KeepingPut(
        b"", 0, database.keyspace.range_key(key), value, expected or 0, expected is not None, not any(if_new), False
    )
    while True:
        reply = yield from _send(database, command)
        if type(reply) is Committed:
            return reply.commit_ts
        if type(reply) is ConditionFailed:
            raise VersionMismatch(reply.value, reply.version)
        if written := (yield from database.run(partial(_replace, command, lambda _: value, if_new, expected))):
            return written.transaction.timestamp


def add_keeping(
    database: KvDatabase,
    key: bytes,
    amount: object,
    if_new: Lifetime,
    minimum: object = None,
    maximum: object = None,
    kind: type[Addition] = Addition,
) -> Coro[int]:
    """Add to a counter, and return its new value. Raises NotACounter or OutOfBounds."""
    range_key, addition = database.keyspace.range_key(key), check_addition(amount, minimum, maximum, kind)
    command = KeepingAdd(
        b"", 0, range_key, addition.amount, not any(if_new), False, bounds=addition.bounds, is_cbor=addition.is_cbor
    )
    change = partial(addition.require_sum, key)
    while True:
        reply = yield from _send(database, command)
        if type(reply) is Added:
            return reply.total
        if type(reply) is ConditionFailed:
            raise addition.refusal(key, reply.value)
        if written := (yield from database.run(partial(_replace, command, change, if_new, None))):
            return addition.parse(written.value) or 0


def buffer_keeping(transaction: KvTransaction, key: bytes, value: bytes, if_new: Lifetime) -> Coro[None]:
    """Write a key in a transaction. Raises Aborted if the key only awaits its deletion, which a retry will see."""
    lifetime = yield from _lifetime_of(transaction, key)
    if lifetime is not None and lifetime.lease_id:
        yield from require_live(transaction, lifetime.lease_id)
    _put(transaction, key, value, if_new if lifetime is None else lifetime)


def remaining_time(transaction: KvTransaction, key: bytes) -> Coro[float | None]:
    """Return the seconds until a key expires, infinity if it is permanent, or None if it is missing."""
    lifetime = yield from _lifetime_of(transaction, key)
    if lifetime is None:
        return None
    if lifetime.lease_id:
        return (yield from lease_client(transaction.database).remaining(lifetime.lease_id))
    return lifetime.ttl or inf


def set_lifetime(transaction: KvTransaction, key: bytes, lifetime: Lifetime) -> Coro[bool]:
    """Write a key again with its present value and a new lifetime. Returns whether it exists."""
    value = yield from transaction.get(key)
    if value is not None:
        _put(transaction, key, value, lifetime)
    return value is not None


def set_lifetime_last(
    transaction: KvTransaction, key: bytes, lifetime: Lifetime, carried_bytes_max: int = HEAD_BYTES_MAX
) -> Coro[bool]:
    """Like `set_lifetime`, but a longer value stays in the cluster (rule E16).

    The transaction must not use the key otherwise, or write a lower one.
    """
    state = transaction.state
    range_key = transaction.range_key(key)
    reply = yield from state.query(range_key, partial(_head_query, range_key, carried_bytes_max))
    state.reads.add_key(range_key)
    if not reply.sizes:
        return False
    if reply.sizes[0] > carried_bytes_max:
        state.terms.copy_first_value(reply.sizes[0])
    _put(transaction, key, b"" if state.terms.copied_bytes else reply.response.rows[0][1], lifetime)
    return True


def _head_query(range_key: bytes, head_bytes: int, read_ts: int) -> ScanHeads:
    return ScanHeads(ScanRequest(range_key, range_key + b"\x00", read_ts, 1, 0, False), head_bytes)


class _Written(NamedTuple):
    transaction: KvTransaction
    value: bytes


def _send(database: KvDatabase, command: KeepingPut | KeepingAdd) -> Coro[object]:
    """Give the command its id, and return its final reply."""
    is_converted = lease_client(database).is_converted
    return (
        yield from database.write_conditionally(
            lambda txn_id, created_ts: command.replace(txn_id=txn_id, created_ts=created_ts, is_converted=is_converted)
        )
    )


def _replace(
    command: KeepingPut | KeepingAdd,
    change: Change,
    if_new: Lifetime,
    if_version: int | None,
    transaction: KvTransaction,
) -> Coro[_Written | None]:
    """Write the changed value. A key that only awaits the cleanup of its lease counts as missing.

    Returns None, and writes nothing, if the key's range can do that by now. Other writers cannot abort that.
    """
    key = command.key[1:]
    version, lease_id = yield from named_lease(transaction, key)
    if version and lease_id is not None and (not lease_id or is_window(lease_id)):
        return None
    current = (yield from transaction.get(key)) if version else None
    if if_version not in (None, version):
        raise VersionMismatch(current, version)
    if version and lease_id is None:
        lease_id = yield from search_lease(transaction, key, version)
    if lease_id and not (yield from is_lease_live(transaction, lease_id)):
        if if_version:
            raise VersionMismatch(None, 0)
        current = None
    value = change(current)
    _put(transaction, key, value, if_new if current is None else Lifetime(lease_id or 0))
    return _Written(transaction, value)


def _put(transaction: KvTransaction, key: bytes, value: bytes, lifetime: Lifetime) -> None:
    if any(lifetime):
        put_expiring(transaction, key, value, *lifetime)
    else:
        transaction.put(key, value)


def _lifetime_of(transaction: KvTransaction, key: bytes) -> Coro[Lifetime | None]:
    """Return the lifetime of a key as the transaction sees it, or None if the key is missing."""
    range_key, writes = transaction.range_key(key), transaction.state.writes
    if writes.adds_among((range_key,)):
        return Lifetime((yield from find_lease(transaction, key)) or 0)
    if range_key in writes:
        return None if (yield from transaction.get(key)) is None else buffered_lifetime(transaction, key)
    lease_id = yield from find_lease(transaction, key)
    return None if lease_id is None else Lifetime(lease_id)
