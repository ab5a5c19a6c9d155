"""Trying a transaction again: how often, after what pause, and with which age.

Owns the count of one `run`; what is tried is the caller's function, so this cannot be a flow. Only `Aborted` is
tried again, never an unknown outcome. Read next: txn/client/database.py.
"""

from argosy.node.base.coroutine import Coro, Sleep
from argosy.txn.client.database import KvDatabase as Core
from argosy.txn.client.database import backoff_seconds
from argosy.txn.client.transaction import KvTransaction as Attempt
from argosy.txn.protocol.errors import Aborted


class RetryLoop:
    """The attempts of one `run`; each has the age of the first, so that in the end it is the oldest and wins.

    Its time begins with the first failure: however long an attempt takes, it is tried again; and between two operations
    a client does not know what time it is.
    """

    def __init__(self, core: Core) -> None:
        self._core = core
        self._deadline = 0.0
        self._priority = self._failures = 0

    def begin(self) -> Attempt:
        """A new attempt."""
        return self._core.begin(self._priority)

    def backoff_or_raise(self, attempt: Attempt, error: Aborted) -> Coro[None]:
        """An attempt was aborted: a pause, to be run before the next. Raises the error if the time is over."""
        attempt.rollback()
        self._priority = attempt.priority
        self._failures += 1
        now = self._core.router.now()
        if self._failures == 1:
            self._deadline = now + self._core.timeout
        elif now >= self._deadline:
            raise error
        return _sleep(backoff_seconds(self._failures, self._core.router.rng))


def _sleep(seconds: float) -> Coro[None]:
    yield Sleep(seconds)
