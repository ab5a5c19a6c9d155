"""When the groups of a node are due: the deadlines of their cores, and the alarms of what is parked in them.

Owns the order of both, and no clock. A core's deadline mostly moves away before it comes, with each heartbeat: its
row stays where it is until it is the first, and only then moves to where the deadline is now. So a node wakes for
what is due, and for nothing else. Does not own what a group does then (node/raftstore/store.py). Read next: node/replica/replica.py.
"""

import heapq
from collections.abc import Callable, Hashable
from math import inf

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.replica.replica import Replica

DUE_PER_STEP_INITIAL = 64  # groups in one step, before it is known how long such a step takes
DUE_PER_STEP_MAX = 256
STEP_SECONDS_MAX = 0.05  # a step that took longer held too many; promises between nodes run for 0.7 s


class ReplicaTimers:
    """Deadlines and alarms, each a heap without removals.

    1. A group whose deadline is not infinite has a row at `scheduled`, which is never after the deadline.
    2. A step begins no more than it has time for. If a thousand groups of a node that gets little of its processor
       campaigned in one step, its promises would lapse before the next one, and wake as many again: for ever.
    3. No row is before `soonest`: until then nobody need call `due` and `ring`.
    """

    def __init__(self, get_replica: Callable[[int], Replica | None]) -> None:
        self._get_replica = get_replica
        self._deadlines: list[tuple[float, int]] = []
        self._timeouts: list[tuple[float, int, Replica, Hashable]] = []
        self._timeout_sequence = 0
        self.earliest = inf
        self._step_limit = DUE_PER_STEP_INITIAL
        # when groups that were due had to wait for the next step, if they had to
        self._deferred_at: float | None = None

    def wake_at(self) -> float:
        """When the first deadline or alarm is due."""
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
        """A group's deadline may have come nearer."""
        deadline = replica.raft.deadline
        if deadline < replica.scheduled_at:
            replica.scheduled_at = deadline
            heapq.heappush(self._deadlines, (deadline, replica.group_id))
            if deadline < self.earliest:
                self.earliest = deadline

    def pop_due(self, now: float, busy_count: int) -> list[Replica]:
        """The groups whose deadline has come, each handed out once. If they are many, some wait for the next step, but
        never group 0; it comes at once, so it shows how long this one took. `busy` groups are at work already: what has
        begun goes first, but leaves an eighth of the room."""
        due: list[Replica] = []
        if self._deferred_at is None:
            if not self._deadlines or self._deadlines[0][0] > now:
                return due  # no row stands after its deadline
            self._step_limit = DUE_PER_STEP_INITIAL
        else:
            slow = now - self._deferred_at > STEP_SECONDS_MAX
            self._step_limit = max(1, self._step_limit // 2) if slow else min(DUE_PER_STEP_MAX, 2 * self._step_limit)
            pd_replica = self._get_replica(PD_GROUP_ID)
            if pd_replica is not None and pd_replica.raft.deadline <= now:  # all others need it
                pd_replica.scheduled_at = inf
                due.append(pd_replica)
        limit = max(self._step_limit - busy_count, self._step_limit // 8)
        while self._next_deadline() <= now:
            if due and len(due) >= limit:
                self._deferred_at = now
                return due
            replica = self._get_replica(heapq.heappop(self._deadlines)[1])
            assert replica is not None, "the first row is of a group that is here"
            replica.scheduled_at = inf
            due.append(replica)
        self._deferred_at = None
        return due

    def add_timeout(self, deadline: float, replica: Replica, token: Hashable) -> None:
        """Wake the token then."""
        self._timeout_sequence += 1
        heapq.heappush(self._timeouts, (deadline, self._timeout_sequence, replica, token))
        self.earliest = min(self.earliest, deadline)

    def fire_timeouts(self, now: float) -> None:
        """Wake what is due. What is set meanwhile, for this very moment too, waits for the next step."""
        timeouts = self._timeouts
        due = []
        while timeouts and timeouts[0][0] <= now:
            due.append(heapq.heappop(timeouts))
        self.earliest = self.wake_at()
        for _, _, replica, token in due:
            replica.on_timeout(token)
