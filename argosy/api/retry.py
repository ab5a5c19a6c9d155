"""Retry state for `Database.run` and `AsyncDatabase.run`.

The retried code is the caller's own function, so the loop cannot be a coroutine like `KvDatabase.run`. Only `Aborted`
is retried, which includes an unknown outcome that turned out not to be a commit.
"""

from argosy.node.base.coroutine import Coro, Sleep
from argosy.txn.client.database import KvDatabase, backoff_seconds, followed_unknown_outcome
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Aborted


class RetryLoop:
    """The backoff, deadline and priority of the attempts of one `run` call.

    Every attempt keeps the priority of the first, so the transaction eventually becomes the oldest and wins its
    conflicts.

    The timeout starts at the first failure, for two reasons: even a very slow first attempt deserves a retry, and a
    client's clock is not updated between operations. It starts once more after an outage (rule U3).
    """

    def __init__(self, core: KvDatabase) -> None:
        self._core = core
        self._deadline = 0.0
        self._priority = self._failures = 0
        self._extended = False

    def begin(self) -> KvTransaction:
        """Begin the next attempt."""
        return self._core.begin(self._priority)

    def backoff_or_raise(self, attempt: KvTransaction, error: Aborted) -> Coro[None]:
        """Roll back an aborted attempt and return the sleep to run before the next. Raises `error` at the deadline."""
        attempt.rollback()
        self._priority = attempt.priority
        self._failures += 1
        now = self._core.router.now()
        if not self._extended and followed_unknown_outcome(error):
            self._deadline, self._extended = now + self._core.timeout, True
        elif self._failures == 1:
            self._deadline = now + self._core.timeout
        elif now >= self._deadline:
            raise error
        return _sleep(backoff_seconds(self._failures, self._core.router.rng))


def _sleep(seconds: float) -> Coro[None]:
    yield Sleep(seconds)
