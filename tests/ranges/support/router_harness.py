"""Flows run against a function that answers every message; time is virtual.

`answer(send)` returns a reply, or None for silence. Read next: tests/ranges/routing/test_router.py.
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
    """A router whose messages a test answers; group 0 answers by itself unless the test does.

    `sent` holds every Send in order, `catalog` what Lookup finds.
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
        """What was sent to ranges, of one class if that is asked for."""
        found = [each.message for each in self.sent if type(each.message) not in (GetTimestamps, GetRoutes)]
        return [each for each in found if kind is None or type(each) is kind]

    def in_flight_messages(self) -> list[Any]:
        """What is under way, to be answered after the present one."""
        return [send.message for _, send in self._in_flight]

    def run(self, coroutine: Coro[Any]) -> Any:
        """The flow's result, or its error raised; what it left behind runs on until it waits for time."""
        ended: list[tuple[Any, BaseException | None]] = []
        self.coroutines.start(coroutine, lambda result, error: ended.append((result, error)))
        while not ended or self._in_flight:
            while self._in_flight:
                request_id, send = self._in_flight.pop(0)
                self.sent.append(send)
                reply = self.responder(send)
                if reply is None:
                    reply = self._pd_reply(send.message)
                if reply is not None:
                    self.coroutines.on_reply(request_id, reply)
            if not ended:
                assert self.coroutines.wake_at < float("inf"), "the flow waits for nothing"
                self.coroutines.step(self.coroutines.wake_at)
        result, error = ended[0]
        if error is not None:
            raise error
        return result

    def run_until_idle(self) -> None:
        """Let what runs behind come to its end."""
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
    """Answers range messages with these, one after another; silence is None. Group 0's are not counted."""
    left = list(replies)

    def answer(send: Send) -> Any:
        if type(send.message) in (GetTimestamps, GetRoutes):
            return None
        assert left, f"one message too many: {send.message}"
        return left.pop(0)

    return answer
