"""The locking read of the key-value API."""

from hashlib import blake2b

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import LOCK_MARKS
from argosy.txn.client.locks.held import locks_of
from argosy.txn.client.locks.locker import Locker
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.contention.modes import UPDATE
from argosy.txn.contention.room import NO_ROOM_MESSAGE
from argosy.txn.protocol.config import TRANSACTION_KEYS_MAX
from argosy.txn.protocol.errors import BadInput, Deadlock, LockTimeout, Unavailable
from argosy.txn.protocol.key_names import MARK_DIGEST_BYTES, MARK_KEY_BYTES


def get_for_update(transaction: KvTransaction, key: bytes) -> Coro[bytes | None]:
    """Lock a key, and return its newest value. Raises LockTimeout, or Aborted if an earlier read has changed.

    Writing the key itself as the mark of rule N8 would change its version, end its TTL and wake its watchers. A
    second key is therefore locked with it, and the mark is a delete of that one.
    """
    state = transaction.state
    range_key = transaction.range_key(key)
    state.require_open()
    if state.locker is None:
        locker = Locker(transaction.database)
        locker.timeout = state.timeout
        state.use_locker(locker)
    mark = LOCK_MARKS + key[:MARK_KEY_BYTES] + blake2b(key, digest_size=MARK_DIGEST_BYTES).digest()
    unread = [each for each in (range_key, mark) if each not in state.reads.keys]
    locks = locks_of(transaction)
    if len(locks.wanted) >= 2 * TRANSACTION_KEYS_MAX and range_key not in locks.wanted:
        raise BadInput(f"transaction too large: it can lock at most {TRANSACTION_KEYS_MAX} keys")
    position = locks.position
    try:
        acquired = yield from locks.acquire((range_key, mark), UPDATE, needs_record=True)
    except (LockTimeout, Deadlock) as error:
        error.key = key  # The wait may have been for the mark.
        raise
    if acquired.lacks_room:
        locks.restore(position)
        raise Unavailable(f"{NO_ROOM_MESSAGE}; lock fewer keys in one transaction")
    if acquired.is_stale:
        for each in unread:
            state.reads.forget_key(each)
        try:
            yield from transaction.refresh()
        finally:
            state.reads.add_keys(unread)
    return (yield from transaction.get(key))
