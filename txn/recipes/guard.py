"""The guard, which lets a transaction commit only while a lock or a claim is held (rule D2)."""

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import COORDINATION_SPACE
from argosy.txn.client.context import CommitGuard
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Aborted, LockLost, Unavailable


class EntryGuard(CommitGuard):
    """The condition that `key` still has the version `token`. A `token` of 0 is never satisfied."""

    def __init__(self, key: bytes, token: int, description: str) -> None:
        self._key = key
        self._token = token
        self._description = description
        self._verified = False

    def verify(self, transaction: KvTransaction) -> Coro[None]:
        """Compare the version in the transaction's snapshot, which adds the key to its read set."""
        if self._verified:
            return
        _, version = yield from transaction.in_keyspace(COORDINATION_SPACE).get_versioned(self._key)
        if transaction.start_ts < self._token:
            raise Aborted(
                f"transaction aborted because it began before {self._description} was acquired; retry the transaction"
            )
        self._compare(version)
        self._verified = True

    def explain_abort(self, fresh: KvTransaction) -> Coro[None]:
        """Raise LockLost if the key has changed, so that the caller does not retry in vain."""
        try:
            _, version = yield from fresh.in_keyspace(COORDINATION_SPACE).get_versioned(self._key)
        except Unavailable:
            return  # The abort stands, and the guard of a retry finds out.
        self._compare(version)

    def _compare(self, version: int) -> None:
        if version != self._token or not version:
            raise LockLost(
                f"{self._description} is no longer held, because it was released or its lease expired; nothing was "
                "written. Acquire it again and redo the work"
            )


def guard(transaction: KvTransaction, key: bytes, token: int, description: str) -> Coro[None]:
    """Guard a transaction, and return the coroutine that checks the guard at once.

    The guard is in force even if that coroutine is cancelled, fails or is never run.
    """
    condition = EntryGuard(key, token, description)
    transaction.require_fresh_commit()
    transaction.add_guard(condition)
    return condition.verify(transaction)
