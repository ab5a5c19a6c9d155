"""The entry point of the watch service, which starts at the first request."""

from collections.abc import Callable
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.node.protocol.state_machine import Request
from argosy.node.raftstore.store import Store
from argosy.ranges.base.messages import Intent
from argosy.txn.protocol.config import Retention
from argosy.txn.watch.limits import WatchCounters, WatchLimits
lazy from argosy.txn.watch.service import WatchService


class WatchEndpoint:
    """The handler of `PollWatches`. `store` returns the node's store, which is built after its services."""

    def __init__(
        self,
        store: Callable[[], Store],
        resolve_intent: Callable[[Intent], Coro[None]],
        limits: WatchLimits,
        retention: Retention,
    ) -> None:
        self.counters = WatchCounters()
        self._retention = retention
        self._store, self._resolve_intent, self._limits = store, resolve_intent, limits
        self._poll: Callable[[Request, float], Coro[Any]] | None = None

    def __call__(self, request: Request) -> Coro[Any]:
        """Serve a poll."""
        if self._poll is None:
            self._poll = WatchService(self._store(), self._resolve_intent, self._limits, self.counters).poll
        return self._poll(request, self._limits.progress_seconds_for(self._retention))
