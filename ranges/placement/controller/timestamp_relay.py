"""The service by which a node fetches timestamps for other nodes, together with its own (rule O4)."""

from collections.abc import Callable
from functools import partial
from math import inf
from typing import cast

from argosy.node.base.coroutine import Coro, Signal, Wait
from argosy.node.protocol.messages import Busy
from argosy.node.protocol.state_machine import Request
from argosy.node.raftstore.store import Store
from argosy.node.raftstore.timestamps import TimestampShare
from argosy.ranges.placement.protocol.config import RELAY_HOLD_SECONDS, RELAY_PENDING_TIMESTAMPS_MAX
from argosy.ranges.placement.protocol.messages import RelayTimestamps, TimestampsResponse
from argosy.ranges.routing.router import Router


class TimestampRelay:
    """The handler of `RelayTimestamps`, which adds each request to the node's next request for timestamps.

    1. The relay keeps no timestamps, and no request joins a batch that has been sent (rule O3).
    2. Requests wait for the reply to the previous batch, so batches grow as the oracle slows down. The wait ends
       RELAY_HOLD_SECONDS after that batch left, so a distant oracle does not cost two round trips.
    3. A node that uses a relay refuses to be one, so outdated assignments cannot form a cycle.
    """

    def __init__(self, store: Callable[[], Store], router: Router) -> None:
        self._store = store
        self._router = router
        self._pending_timestamps = 0
        self._batch_sent_at = -inf
        self._batch_answered = Signal()

    def serve(self, request: Request) -> Coro[Busy | None]:
        """Refuse a request, or arrange for its reply and return None."""
        store = self._store()
        count = cast(RelayTimestamps, request.message).count
        if self._router.timestamp_relay or self._pending_timestamps + count > RELAY_PENDING_TIMESTAMPS_MAX:
            return Busy()
        self._pending_timestamps += count
        hold_until = self._batch_sent_at + RELAY_HOLD_SECONDS
        if self._batch_sent_at < store.now < hold_until:
            yield Wait(self._batch_answered, hold_until - store.now)
        if not store.timestamps.shares:
            self._batch_sent_at = store.now
            self._batch_answered = Signal()
        deliver = partial(self._reply, request, count, self._batch_answered)
        store.timestamps.shares.append(TimestampShare(count, deliver))
        return None

    def _reply(self, request: Request, count: int, batch_answered: Signal, first_ts: int | None) -> None:
        self._pending_timestamps -= count
        batch_answered.set()
        reply = Busy() if first_ts is None else TimestampsResponse(first_ts, self._router.min_start_ts)
        self._store().reply(request, reply)
