"""The timers of a node's replicas: Raft deadlines and the timeouts of parked requests.

Every heartbeat postpones a Raft deadline, so the heap is updated lazily. An entry keeps its old time until it reaches
the top, and only then moves to the current deadline. The node therefore wakes only when something is really due.
"""

import heapq
from collections.abc import Callable, Hashable
from math import inf

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.replica.replica import Replica

DUE_PER_STEP_INITIAL = 64  # The number of replicas ticked in one step, until it is known how long such a step takes.
DUE_PER_STEP_MAX = 256
STEP_SECONDS_MAX = 0.05  # A longer step halves the limit. Support between nodes lasts only 0.7 s.


class ReplicaTimers:
    """Two heaps with lazy deletion, one of Raft deadlines and one of request timeouts.

    1. A replica with a finite deadline has a heap entry at its `scheduled_at`, which is never later than the deadline.
    2. A step ticks only as many replicas as it has time for. If a thousand groups on a CPU-starved node campaigned in
       one step, its support would expire before the next step and trigger as many elections again, without end.
    3. No entry is earlier than `earliest`, so `pop_due` and `fire_timeouts` need not be called before then.
    """

    def __init__(self, get_replica: Callable[[int], Replica | None]) -> None:
        self._get_replica = get_replica
        self._deadlines: list[tuple[float, int]] = []
        self._timeouts: list[tuple[float, int, Replica, Hashable]] = []
        self._timeout_sequence = 0
        self.earliest = inf
        self._step_limit = DUE_PER_STEP_INITIAL
        # The time of the last step if it had to leave due replicas for the next one, and None otherwise.
        self._deferred_at: float | None = None

    def wake_at(self) -> float:
        """Return the time of the earliest deadline or timeout."""
        timeouts, first = self._timeouts, self._next_deadline()
        return timeouts[0][0] if timeouts and timeouts[0][0] < first else first

    def _next_deadline(self) -> float:
        deadlines = self._deadlines
        while deadlines:
            scheduled_at, group_id = deadlines[0]
            replica = self._get_replica(group_id)
            if replica is None or replica.scheduled_at != scheduled_at:
                heapq.heappop(deadlines)
            elif replica.raft.deadline <= scheduled_at:
                return scheduled_at
            else:
                replica.scheduled_at = inf
                heapq.heappop(deadlines)
                self.reschedule(replica)
        return inf

    def reschedule(self, replica: Replica) -> None:
        """Update the heap if a replica's deadline has moved earlier."""
        deadline = replica.raft.deadline
        if deadline < replica.scheduled_at:
            replica.scheduled_at = deadline
            heapq.heappush(self._deadlines, (deadline, replica.group_id))
            if deadline < self.earliest:
                self.earliest = deadline

    def pop_due(self, now: float, busy_count: int) -> list[Replica]:
        """Remove and return the replicas whose deadline has passed, up to the limit for this step.

        The rest wait for the next step, which starts with the placement driver's replica if that is due. That step
        follows immediately, so its time shows how long this one took, and the limit adapts. The `busy_count` replicas
        that already have work count against the limit, but an eighth of it always stays available.
        """
        due: list[Replica] = []
        if self._deferred_at is None:
            if not self._deadlines or self._deadlines[0][0] > now:
                return due  # No entry is later than its deadline, so nothing is due.
            self._step_limit = DUE_PER_STEP_INITIAL
        else:
            slow = now - self._deferred_at > STEP_SECONDS_MAX
            self._step_limit = max(1, self._step_limit // 2) if slow else min(DUE_PER_STEP_MAX, 2 * self._step_limit)
            pd_replica = self._get_replica(PD_GROUP_ID)
            # All other groups depend on the placement driver.
            if pd_replica is not None and pd_replica.raft.deadline <= now:
                pd_replica.scheduled_at = inf
                due.append(pd_replica)
        limit = max(self._step_limit - busy_count, self._step_limit // 8)
        while self._next_deadline() <= now:
            if due and len(due) >= limit:
                self._deferred_at = now
                return due
            replica = self._get_replica(heapq.heappop(self._deadlines)[1])
            assert replica is not None, "the first heap entry must belong to an existing replica"
            replica.scheduled_at = inf
            due.append(replica)
        self._deferred_at = None
        return due

    def add_timeout(self, deadline: float, replica: Replica, token: Hashable) -> None:
        """Call `replica.on_timeout(token)` at `deadline`."""
        self._timeout_sequence += 1
        heapq.heappush(self._timeouts, (deadline, self._timeout_sequence, replica, token))
        self.earliest = min(self.earliest, deadline)

    def fire_timeouts(self, now: float) -> None:
        """Fire the timeouts that are due. One that is added meanwhile waits for the next step, even if it is due."""
        timeouts = self._timeouts
        due = []
        while timeouts and timeouts[0][0] <= now:
            due.append(heapq.heappop(timeouts))
        self.earliest = self.wake_at()
        for _, _, replica, token in due:
            replica.on_timeout(token)
