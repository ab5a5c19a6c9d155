"""The requests that wait for a timestamp from the oracle before they reach their replica."""

from collections.abc import Callable
from dataclasses import dataclass
from math import inf
from typing import TYPE_CHECKING

from argosy.node.protocol.messages import Busy
from argosy.node.protocol.state_machine import Request
from argosy.node.replica.replica import Replica

if TYPE_CHECKING:
    from argosy.node.raftstore.store import Store

ORACLE_SILENT_SECONDS = 5.0  # for which requests are refused after a fetch of timestamps has failed
ORACLE_PROBE_SECONDS = 0.25  # between the fetches during that time
NO_ORACLE = Busy(
    "the range's leader gets no timestamp from the placement driver; check with `argosy status` that a majority of "
    "the placement driver's nodes is running"
)


@dataclass(frozen=True, slots=True)
class TimestampShare:
    """Timestamps to fetch for another node. `deliver` gets the first one, or None if the oracle does not respond."""

    count: int
    deliver: Callable[[int | None], None]


class TimestampQueue:
    """The requests of one node that need a timestamp.

    `waiting` is emptied once in each round of a step, with a single request to the timestamp oracle. Every request thus
    gets a timestamp that was requested after it arrived (rules O3 and C2a). On a relay, the same request also covers
    the `shares` of other nodes.
    """

    def __init__(self, store: "Store") -> None:
        self._store = store
        self.waiting: list[tuple[Replica, Request]] = []  # Disk admission reads this list, so it is never replaced.
        self.shares: list[TimestampShare] = []
        self._oracle_silent_until = -inf
        self._next_oracle_probe_at = -inf

    def add(self, replica: Replica, request: Request) -> None:
        """Fetch a timestamp for a request, and then pass it to its replica again."""
        if request.recorder is not None:
            request.recorder.enter("timestamp")
        self.waiting.append((replica, request))

    def assign(self) -> None:
        """Fetch one timestamp for each waiting request, and then pass the requests to their replicas.

        If the oracle does not respond, the requests are refused and their senders retry.
        """
        if not self.waiting and not self.shares:
            return
        store = self._store
        waiting = self.waiting.copy()
        self.waiting.clear()
        shares, self.shares = self.shares, []
        count = own_count = len(waiting)
        for each in shares:
            count += each.count

        def on_timestamps(first_ts: int | None, error: BaseException | None) -> None:
            if error is not None:
                raise error
            offset = own_count
            for share in shares:
                share.deliver(None if first_ts is None else first_ts + (offset << 16))
                offset += share.count
            if first_ts is None:
                self._oracle_silent_until = store.now + ORACLE_SILENT_SECONDS
                self._refuse_without_oracle(waiting)
                return
            self._oracle_silent_until = -inf
            last_scheduled = None
            for position, (replica, request) in enumerate(waiting):
                request.ts = first_ts + (position << 16)
                if replica is not last_scheduled:
                    if replica.is_removed:
                        continue
                    store.schedule(replica)
                    last_scheduled = replica
                if request.message.kind == "nearby":
                    store.dispatcher.follower_reads.handle_read(replica, request)
                else:
                    replica.handle_request(request)

        # The oracle's own node needs no coroutine and no request.
        local_ts = store.hooks.try_timestamps(count)
        if local_ts is not None:
            on_timestamps(local_ts, None)
        elif store.now >= self._oracle_silent_until or self._refuse_until_probed(waiting) or shares:
            store.start_task(store.hooks.fetch_timestamps(count), on_timestamps)

    def _refuse_until_probed(self, waiting: list[tuple[Replica, Request]]) -> bool:
        """Refuse requests during an outage of the oracle, and return whether it is time to try that again.

        Their senders would otherwise time out, without knowing the cause or whether a write was applied.
        """
        self._refuse_without_oracle(waiting)
        if self._store.now < self._next_oracle_probe_at:
            return False
        self._next_oracle_probe_at = self._store.now + ORACLE_PROBE_SECONDS
        return True

    def _refuse_without_oracle(self, waiting: list[tuple[Replica, Request]]) -> None:
        """Refuse the requests and forget them, so that a later timestamp cannot revive them (rule PD4)."""
        for _, request in waiting:
            self._store.reply(request, NO_ORACLE)
        waiting.clear()
