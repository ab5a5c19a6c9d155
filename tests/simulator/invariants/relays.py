"""A check that relayed timestamps are as good as those that come directly from the oracle (rule O4)."""

from typing import cast

from argosy.node.base.codec import Dispatchable
from argosy.node.base.coroutine import Coro
from argosy.node.protocol.state_machine import Request
from argosy.node.raftstore.store import Store
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.placement.protocol.messages import GetTimestamps, RelayTimestamps, TimestampsResponse
from argosy.testing.checkers.history import Violation


class RelayChecker:
    """A checker of all relays of a cluster. It is valid only while clocks stay within their drift bound."""

    def __init__(self) -> None:
        self.relayed: dict[int, list[int]] = {}  # timestamp -> the relays that passed it on
        self._recipients: dict[int, int | None] = {}  # timestamp -> the node that got it last, if that was connected
        self._latest = TimestampsResponse(0)  # the oracle's latest reply

    def attach(self, store: Store) -> None:
        """Intercept the relay service and the replies of a newly started `ObservedStore`."""
        serve = store.services.handlers[RelayTimestamps]
        send_reply = store.reply
        node = store.identity.node
        latest_at_arrival: dict[tuple[int, int], TimestampsResponse] = {}

        def observed_serve(request: Request) -> Coro[object]:
            latest_at_arrival[request.conn_id, request.request_id] = self._latest
            return serve(request)

        def checked_reply(request: Request, reply: Dispatchable) -> None:
            if node in self.relayed.get(request.ts, ()):
                raise Violation(f"a relay passed on timestamp {request.ts}, and also used it itself")
            if isinstance(reply, TimestampsResponse):
                if isinstance(request.message, GetTimestamps):
                    self._latest = reply
                elif isinstance(request.message, RelayTimestamps):
                    self._check(store, request, reply, latest_at_arrival.pop((request.conn_id, request.request_id)))
            send_reply(request, reply)

        store.services.handlers[RelayTimestamps] = observed_serve
        store.reply = checked_reply  # type: ignore[method-assign]

    def _check(self, store: Store, request: Request, reply: TimestampsResponse, earlier: TimestampsResponse) -> None:
        if reply.first <= earlier.first:
            raise Violation(f"a relay passed on timestamp {reply.first}, which was issued before the request arrived")
        if reply.min_start_ts < earlier.min_start_ts:
            raise Violation(f"a relay passed on min_start_ts {reply.min_start_ts} instead of {earlier.min_start_ts}")
        node = store.identity.node
        for position in range(cast(RelayTimestamps, request.message).count):
            timestamp = reply.first + position * TIMESTAMP_STEP
            # A relay that is given a relay of its own still answers the requests that it holds, through that one.
            if self._recipients.get(timestamp, node) != node:
                raise Violation(f"timestamp {timestamp} was relayed twice")
            self.relayed.setdefault(timestamp, []).append(node)
            self._recipients[timestamp] = store.outbox.node_by_connection.get(request.conn_id)
