"""A harness that runs coroutines in virtual time against a responder function.

`responder(send)` returns the reply to a request, or None to leave it unanswered.
"""

from collections.abc import Callable
from typing import Any

from argosy.node.base.coroutine import Coro, CoroutineRunner, Send
from argosy.ranges.base.descriptor import RangeDescriptor, ReplicaDescriptor
from argosy.ranges.base.keys import MAX_KEY, MIN_KEY
from argosy.ranges.placement.protocol.messages import GetRoutes, GetTimestamps, RoutesResponse, TimestampsResponse
from argosy.ranges.routing.range_cache import RangeCache
from argosy.ranges.routing.router import Router

ALL_REPLICAS = tuple(ReplicaDescriptor(node, node, True) for node in (1, 2, 3))


def make_range(
    group_id: int = 1, start: bytes = MIN_KEY, end: bytes = MAX_KEY, range_version: int = 1, configuration: int = 1
) -> RangeDescriptor:
    return RangeDescriptor(group_id, start, end, range_version, configuration, ALL_REPLICAS)


class RouterHarness:
    """A router whose requests a test answers. Timestamp and route requests have default replies.

    `sent` records every `Send` in order. `catalog` holds the descriptors that `GetRoutes` returns.
    """

    def __init__(self, responder: Callable[[Send], Any], *descriptors: RangeDescriptor) -> None:
        self.responder = responder
        self.catalog = list(descriptors) or [make_range()]
        self.range_cache = RangeCache()
        self.range_cache.update(self.catalog)
        self.range_cache.update_pd_nodes((node, f"n{node}") for node in (1, 2, 3))
        self.sent: list[Send] = []
        self.last_ts = 9
        self._in_flight: list[tuple[int, Send]] = []
        self.coroutines = CoroutineRunner(lambda request_id, send: self._in_flight.append((request_id, send)))
        self.router = Router(self.range_cache, lambda: 0.5, lambda: self.coroutines.now)

    def messages(self, kind: type | None = None) -> list[Any]:
        """Return the requests sent to ranges, optionally only those of class `kind`."""
        messages = [each.message for each in self.sent if type(each.message) not in (GetTimestamps, GetRoutes)]
        return [each for each in messages if kind is None or type(each) is kind]

    def in_flight_messages(self) -> list[Any]:
        """Return the requests that are in flight behind the one being answered."""
        return [send.message for _, send in self._in_flight]

    def run(self, coroutine: Coro[Any]) -> Any:
        """Return the coroutine's result or raise its error. Coroutines that it spawned run until they sleep."""
        outcomes: list[tuple[Any, BaseException | None]] = []
        self.coroutines.start(coroutine, lambda result, error: outcomes.append((result, error)))
        while not outcomes or self._in_flight:
            while self._in_flight:
                request_id, send = self._in_flight.pop(0)
                self.sent.append(send)
                reply = self.responder(send)
                if reply is None:
                    reply = self._pd_reply(send.message)
                if reply is not None:
                    self.coroutines.on_reply(request_id, reply)
            if not outcomes:
                assert self.coroutines.wake_at < float("inf"), "the coroutine is blocked with no timer pending"
                self.coroutines.step(self.coroutines.wake_at)
        result, error = outcomes[0]
        if error is not None:
            raise error
        return result

    def run_until_idle(self) -> None:
        """Run the background coroutines to completion."""
        while self.coroutines.wake_at < float("inf"):
            self.run(_noop())
            self.coroutines.step(min(self.coroutines.wake_at, self.coroutines.now + 60.0))

    def _pd_reply(self, message: Any) -> Any:
        if type(message) is GetTimestamps:
            self.last_ts += message.count
            return TimestampsResponse(self.last_ts - message.count + 1 << 16)
        if type(message) is GetRoutes:
            rows = tuple(each for each in self.catalog if each.end > message.key)[: message.count]
            return RoutesResponse(rows, tuple((node, f"n{node}") for node in (1, 2, 3)))
        return None


def _noop() -> Coro[None]:
    return
    yield


def scripted_responder(*replies: Any) -> Callable[[Send], Any]:
    """Return a responder that answers range requests with `replies` in order.

    A reply of None leaves the request unanswered. Timestamp and route requests do not consume a reply.
    """
    remaining = list(replies)

    def respond(send: Send) -> Any:
        if type(send.message) in (GetTimestamps, GetRoutes):
            return None
        assert remaining, f"no scripted reply is left for {send.message}"
        return remaining.pop(0)

    return respond
