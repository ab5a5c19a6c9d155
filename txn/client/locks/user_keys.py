"""The locking read of the key-value API."""

from hashlib import blake2b
from typing import Final

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import LOCK_MARKS
from argosy.txn.client.locks.held import locks_of
from argosy.txn.client.locks.locker import Locker
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.contention.modes import UPDATE

MARK_KEY_BYTES: Final = 160  # A mark's key has this much of the user's key, so that a role's prefix covers both.


def get_for_update(transaction: KvTransaction, key: bytes) -> Coro[bytes | None]:
    """Lock a key, and return its newest value. Raises LockTimeout, or Aborted if an earlier read has changed.

    Writing the key itself as the mark of rule N8 would change its version, end its TTL and wake its watchers. A
    second key is therefore locked with it, and the mark is a delete of that one.
    """
    state = transaction.state
    range_key = transaction.range_key(key)
    state.require_open()
    if state.locker is None:
        state.locker = Locker(transaction.database, is_firm=True)
        state.locker.timeout = state.timeout
    mark = LOCK_MARKS + key[:MARK_KEY_BYTES] + blake2b(key, digest_size=16).digest()
    unread = [each for each in (range_key, mark) if each not in state.reads]
    if (yield from locks_of(transaction).acquire((range_key, mark), UPDATE)).is_stale:
        for each in unread:
            del state.reads[each]
        try:
            yield from transaction.refresh()
        finally:
            state.reads.update(dict.fromkeys(unread))
    return (yield from transaction.get(key))
