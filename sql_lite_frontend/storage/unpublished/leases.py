"""Leases on unpublished storage, which make sure that it is either published or reclaimed.

A transaction takes a lease on a key prefix before it spills rows there, and deletes the lease in its commit. To revoke
a lease is to replace it with a drop marker. The transaction reads that marker before it commits, so the commit and a
revocation conflict and only one of them takes effect.

Each batch of spilled rows reads the lease in its own transaction, and a lease is never taken twice. All rows therefore
precede the revocation, however late their commit arrives, and the purge that follows it finds them.

A session revokes the leases of its transactions when they end. If its process dies, garbage collection does so once the
safe point has passed the lease (txn/gc/dropped_tables.py).
"""

from collections.abc import Collection, Mapping
from functools import partial

from argosy.node.base.codec import encode_plain
from argosy.node.base.coroutine import Coro
from argosy.sql.storage.key_encoding import dropped_key, lease_key
from argosy.sql.storage.privileges import database_id_of
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Aborted

REVOKED_MESSAGE = "the transaction took too long, and the rows that it loaded were removed; retry it"


def allow_on_full_disk(transaction: KvTransaction) -> None:
    """Delete a key that never exists, because a full disk accepts a catalog change only along with a delete."""
    transaction.delete(lease_key(b""))


def take_leases(prefixes: Collection[bytes], table_ids: Mapping[bytes, int], transaction: KvTransaction) -> Coro[None]:
    """Write leases with the present timestamp. A READ COMMITTED holder has none of its own between two statements."""
    yield from transaction.ensure_start_ts()
    database_id = database_id_of(transaction)  # The rows count towards its size.
    allow_on_full_disk(transaction)  # TRUNCATE of a pinned table takes a lease.
    for prefix in prefixes:
        transaction.put(
            lease_key(prefix), encode_plain((transaction.start_ts, prefix, database_id, table_ids.get(prefix, 0)))
        )


def holds_leases(prefixes: Collection[bytes], transaction: KvTransaction) -> Coro[bool]:
    """Return whether all prefixes have a lease. If so, `transaction` can commit only before their revocation."""
    return None not in (yield from transaction.get_many([lease_key(each) for each in prefixes]))


def end_leases(prefixes: Collection[bytes], transaction: KvTransaction) -> Coro[None]:
    """Make the commit of the lease holder `transaction` end its leases, or fail if one was revoked. Raises Aborted.

    A revocation after the read of the markers conflicts with the commit. An earlier one has removed a lease, so the
    leases are read second. A marker's value proves nothing: it may be purged already, or be the holder's own drop.
    """
    yield from transaction.get_many([dropped_key(each) for each in prefixes])
    if not (yield from transaction.database.run(partial(holds_leases, prefixes))):
        raise Aborted(REVOKED_MESSAGE)
    transaction.write_many(dict.fromkeys(map(lease_key, prefixes)))


def revoke_leases(prefixes: Collection[bytes], transaction: KvTransaction) -> Coro[bool]:
    """Mark the prefixes that still have a lease as dropped, and return whether there were any."""
    leases = yield from transaction.get_many([lease_key(each) for each in prefixes])
    for prefix, lease in zip(prefixes, leases, strict=True):
        if lease is not None:
            transaction.write_many({lease_key(prefix): None, dropped_key(prefix): prefix})
    return any(leases)
