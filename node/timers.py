"""When the groups of a node are due: the deadlines of their cores, and the alarms of what is parked in them.

Owns the order of both, and no clock. A core's deadline mostly moves away before it comes, with each heartbeat: its
row stays where it is until it is the first, and only then moves to where the deadline is now. So a node wakes for
what is due, and for nothing else. Does not own what a group does then (node/host.py). Read next: node/group.py.
"""

import heapq
from collections.abc import Callable, Hashable
from math import inf

from node.config import CONTROL_GROUP
from node.group import Group

DUE_FIRST = 64  # groups in one step, before it is known how long such a step takes
DUE_MAX = 256
STEP_SECONDS_MAX = 0.05  # a step that took longer held too many; promises between nodes run for 0.7 s


class Timers:
    """Deadlines and alarms, each a heap without removals.

    1. A group whose deadline is not infinite has a row at `scheduled`, which is never after the deadline.
    2. A step begins no more than it has time for. If a thousand groups of a node that gets little of its processor
       campaigned in one step, its promises would lapse before the next one, and wake as many again: for ever.
    3. No row is before `soonest`: until then nobody need call `due` and `ring`.
    """

    def __init__(self, find: Callable[[int], Group | None]) -> None:
        self._find = find
        self._deadlines: list[tuple[float, int]] = []
        self._alarms: list[tuple[float, int, Group, Hashable]] = []
        self._alarm_number = 0
        self.soonest = inf
        self._most = DUE_FIRST
        self._left_at: float | None = None  # when groups that were due had to wait for the next step, if they had to

    def wake_at(self) -> float:
        """When the first deadline or alarm is due."""
        alarms, first = self._alarms, self._first()
        return alarms[0][0] if alarms and alarms[0][0] < first else first

    def _first(self) -> float:
        deadlines = self._deadlines
        while deadlines:
            at, number = deadlines[0]
            group = self._find(number)
            if group is None or group.scheduled != at:
                heapq.heappop(deadlines)
            elif group.raft.deadline <= at:
                return at
            else:
                group.scheduled = inf
                heapq.heappop(deadlines)
                self.cycled(group)
        return inf

    def cycled(self, group: Group) -> None:
        """A group's deadline may have come nearer."""
        deadline = group.raft.deadline
        if deadline < group.scheduled:
            group.scheduled = deadline
            heapq.heappush(self._deadlines, (deadline, group.number))
            if deadline < self.soonest:
                self.soonest = deadline

    def due(self, now: float, busy: int) -> list[Group]:
        """The groups whose deadline has come, each handed out once. If they are many, some wait for the next step, but
        never group 0; it comes at once, so it shows how long this one took. `busy` groups are at work already: what has
        begun goes first, but leaves an eighth of the room."""
        found: list[Group] = []
        if self._left_at is None:
            if not self._deadlines or self._deadlines[0][0] > now:
                return found  # no row stands after its deadline
            self._most = DUE_FIRST
        else:
            slow = now - self._left_at > STEP_SECONDS_MAX
            self._most = max(1, self._most // 2) if slow else min(DUE_MAX, 2 * self._most)
            control = self._find(CONTROL_GROUP)
            if control is not None and control.raft.deadline <= now:  # all others need it
                control.scheduled = inf
                found.append(control)
        most = max(self._most - busy, self._most // 8)
        while self._first() <= now:
            if found and len(found) >= most:
                self._left_at = now
                return found
            group = self._find(heapq.heappop(self._deadlines)[1])
            assert group is not None, "the first row is of a group that is here"
            group.scheduled = inf
            found.append(group)
        self._left_at = None
        return found

    def alarm(self, at: float, group: Group, token: Hashable) -> None:
        """Wake the token then."""
        self._alarm_number += 1
        heapq.heappush(self._alarms, (at, self._alarm_number, group, token))
        self.soonest = min(self.soonest, at)

    def ring(self, now: float) -> None:
        """Wake what is due. What is set meanwhile, for this very moment too, waits for the next step."""
        alarms = self._alarms
        due = []
        while alarms and alarms[0][0] <= now:
            due.append(heapq.heappop(alarms))
        self.soonest = self.wake_at()
        for _, _, group, token in due:
            group.ring(token)
