"""Admission control: a bound on the client requests that a node works on at one time.

A request beyond the bound is answered with `OVERLOADED` before it is decoded, which costs a small fraction of serving
it. The node keeps no queue of such requests. The client queues them and sends fewer at once
(txn/client/connection/flow_control.py). Requests from other nodes are not limited here, because they derive from
requests that some node has admitted.
"""

from collections.abc import Sequence
from math import inf
from typing import Final

from argosy.node.base.config import (
    ADMITTED_BYTES_MAX,
    FLUSH_LOAD,
    LARGE_COMMAND_BYTES,
    LARGE_COMMAND_LOAD_MAX,
    PD_GROUP_ID,
    REQUEST_BYTES_COUNTED_MAX,
    REQUEST_COST_BYTES,
)
from argosy.node.protocol.requests import CommandRequest
from argosy.node.protocol.state_machine import Request

EncodedRequest = tuple[int, int, int, bytes]  # The request id, group id, range version and body, as in a frame.

# Services are addressed to group 0. The costliest, a multi-range commit, sends several requests of its own.
SERVICE_COST_BYTES: Final = 4 * REQUEST_COST_BYTES
# Some requests are never answered, for example after a change of leader. A request therefore counts for at most two
# periods of this length.
PERIOD_SECONDS: Final = 1.5
LIGHT_STEP_EVENTS: Final = 128
CLEANUP_ROWS_MIN: Final = 256  # Cleanup of fewer rows is never paused, because other requests usually wait for it.
CLEANUP_PAUSE_SECONDS: Final = 2.0  # Longer than a client waits before it repeats a rejected write.
CLEANUP_RUN_SECONDS: Final = 1.0  # The time between two pauses.
AMPLE_ROOM_LOAD = min(FLUSH_LOAD, LARGE_COMMAND_LOAD_MAX)  # Below this load, `admit_command` admits everything.


class RequestAdmission:
    """The cost of the admitted and unanswered requests, by client connection.

    1. A request is admitted while the total is below ADMITTED_BYTES_MAX. Above that, a connection may still fill its
       equal share of half that amount, so a client that asks for little is served beside a flood.
    2. Answered requests count until the step ends. That bounds the length of a step, and so keeps leases alive.
    3. In a step of at most LIGHT_STEP_EVENTS, a frame with one small request for a range is admitted without being
       counted. That is the usual case, and counting would cost it several percent of its time.
    """

    def __init__(self, memory_scale: float = 1.0) -> None:
        # A large request counts for more under a memory budget, until the node works on only one at a time.
        self._counted_max = min(int(REQUEST_BYTES_COUNTED_MAX / memory_scale**0.5), ADMITTED_BYTES_MAX)
        self.completed: list[Request] = []  # The requests that were answered in this step.
        self.is_light_step = True
        self.total = 0
        self._period_start = 0.0
        self._current: dict[int, int] = {}
        self._previous: dict[int, int] = {}
        self._previous_start = 0.0
        self._cleanup_resumes_at = -inf

    def _cost(self, group_id: int, size: int) -> int:
        counted = size if size < self._counted_max else self._counted_max
        return counted + (SERVICE_COST_BYTES if group_id == PD_GROUP_ID else REQUEST_COST_BYTES)

    def admit(self, conn_id: int, rows: Sequence[EncodedRequest], now: float) -> int:
        """Return how many of a frame's requests are admitted, counted from the first."""
        if now - self._period_start >= PERIOD_SECONDS:
            self._begin_period(now)
        count = cost = 0
        for _, group_id, _, body in rows:
            request_cost = self._cost(group_id, len(body))
            if self.total + cost >= ADMITTED_BYTES_MAX and not self._is_within_share(conn_id, cost, request_cost):
                break
            cost += request_cost
            count += 1
        self._current[conn_id] = self._current.get(conn_id, 0) + cost
        self.total += cost
        return count

    def admit_command(self, command: CommandRequest, size: int, load: float, now: float) -> bool:
        """Return whether the memtables, at this load, have room for a command of `size` bytes."""
        is_paused = now < self._cleanup_resumes_at and command.allowed_when_disk_full
        if is_paused and (command.row_count or 0) >= CLEANUP_ROWS_MIN:
            return load < FLUSH_LOAD
        return load < 1.0 if size < LARGE_COMMAND_BYTES else self.admit_large_command(load, now)

    def admit_large_command(self, load: float, now: float) -> bool:
        """Return whether there is room for a large command. If not, pause bulk cleanup until its next attempt.

        The resolution of a large transaction would otherwise keep the memtables too full for as long as it lasts.
        """
        if load >= LARGE_COMMAND_LOAD_MAX and now >= self._cleanup_resumes_at + CLEANUP_RUN_SECONDS:
            self._cleanup_resumes_at = now + CLEANUP_PAUSE_SECONDS
        return load < LARGE_COMMAND_LOAD_MAX

    def is_full(self, conn_id: int, now: float) -> bool:
        """Return whether no request of this connection would be admitted."""
        return self.is_exhausted(now) and not self._is_within_share(conn_id, 0, REQUEST_COST_BYTES)

    def is_exhausted(self, now: float) -> bool:
        """Return whether only the requests within a connection's share would be admitted."""
        if now - self._period_start >= PERIOD_SECONDS:
            self._begin_period(now)
        return self.total >= ADMITTED_BYTES_MAX

    def _is_within_share(self, conn_id: int, frame_cost: int, request_cost: int) -> bool:
        outstanding = self._current.get(conn_id, 0) + self._previous.get(conn_id, 0) + frame_cost
        connections = max(len(self._current), len(self._previous), 1)
        return outstanding + request_cost <= max(ADMITTED_BYTES_MAX // (2 * connections), 2 * SERVICE_COST_BYTES)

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
        for request in self.completed:
            conn_id, costs = request.conn_id, current
            if request.arrived_at < start:
                if request.arrived_at < self._previous_start:
                    continue
                costs = self._previous
            if conn_id in costs:
                cost = self._cost(request.group_id, len(request.body))
                outstanding = costs[conn_id]
                if cost > outstanding:  # The request was not counted.
                    cost = outstanding
                costs[conn_id] = outstanding - cost
                released += cost
        self.total -= released
        self.completed.clear()
