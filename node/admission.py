"""Admission control: a bound on the client requests that a node works on at one time.

A request beyond the bound is answered with `OVERLOADED` before it is decoded, which costs a small fraction of serving
it. The node keeps no queue of such requests. The client queues them and sends fewer at once (txn/window.py).
Requests from other nodes are not limited here, because they derive from requests that some node has admitted.
"""

from collections.abc import Sequence
from typing import Final

from node.config import ADMITTED_BYTES_MAX, CONTROL_GROUP, REQUEST_COST_BYTES
from node.machine import Request

EncodedRequest = tuple[int, int, int, bytes]  # The request id, group id, range version and body, as in a frame.

# Services are addressed to group 0. The costly one, a commit over several ranges, sends several requests of its own.
SERVICE_COST_BYTES: Final = 4 * REQUEST_COST_BYTES
# Some requests are never answered, for example after a change of leader. A request therefore counts for at most two
# periods of this length.
PERIOD_SECONDS: Final = 1.5
LIGHT_STEP_EVENTS: Final = 128


class Admission:
    """The cost of the admitted and unanswered requests, by client connection.

    1. A request is admitted while the total is below ADMITTED_BYTES_MAX. Above that, a connection may still fill its
       equal share of half that amount, so a client that asks for little is served beside a flood.
    2. Answered requests count until the step ends. That bounds the length of a step, and so keeps leases alive.
    3. In a step of at most LIGHT_STEP_EVENTS, a frame with one small request for a range is admitted without being
       counted. That is the usual case, and counting would cost it several percent of its time.
    """

    def __init__(self) -> None:
        self.answered: list[Request] = []  # in this step
        self.is_light_step = True
        self.total = 0
        self._period_start = 0.0
        self._current: dict[int, int] = {}
        self._previous: dict[int, int] = {}
        self._previous_start = 0.0

    def admit(self, link: int, rows: Sequence[EncodedRequest], now: float) -> int:
        """Return how many of a frame's requests are admitted, counted from the first."""
        if now - self._period_start >= PERIOD_SECONDS:
            self._begin_period(now)
        count = cost = 0
        for _, group, _, body in rows:
            more = len(body) + (SERVICE_COST_BYTES if group == CONTROL_GROUP else REQUEST_COST_BYTES)
            if self.total + cost >= ADMITTED_BYTES_MAX and not self._is_within_share(link, cost, more):
                break
            cost += more
            count += 1
        self._current[link] = self._current.get(link, 0) + cost
        self.total += cost
        return count

    def is_full(self, link: int, now: float) -> bool:
        """Return whether no request of this connection would be admitted."""
        if now - self._period_start >= PERIOD_SECONDS:
            self._begin_period(now)
        return self.total >= ADMITTED_BYTES_MAX and not self._is_within_share(link, 0, REQUEST_COST_BYTES)

    def _is_within_share(self, link: int, taken: int, more: int) -> bool:
        held = self._current.get(link, 0) + self._previous.get(link, 0) + taken
        connections = max(len(self._current), len(self._previous), 1)
        return held + more <= max(ADMITTED_BYTES_MAX // (2 * connections), 2 * SERVICE_COST_BYTES)

    def _begin_period(self, now: float) -> None:
        if now - self._period_start >= 2 * PERIOD_SECONDS:
            self._current = {}
            self._period_start = now
        self._previous, self._current = self._current, {}
        self._previous_start, self._period_start = self._period_start, now
        self.total = sum(self._previous.values())

    def end_step(self) -> None:
        """Release the requests that this step has answered."""
        current, start, released = self._current, self._period_start, 0
        for request in self.answered:
            link, costs = request.link, current
            if request.since < start:
                if request.since < self._previous_start:
                    continue
                costs = self._previous
            if link in costs:
                cost = len(request.body) + (
                    SERVICE_COST_BYTES if request.group == CONTROL_GROUP else REQUEST_COST_BYTES
                )
                held = costs[link]
                if cost > held:  # The request was not counted.
                    cost = held
                costs[link] = held - cost
                released += cost
        self.total -= released
        self.answered.clear()
