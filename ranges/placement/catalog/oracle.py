"""The oracle's window: which ticks this leader may still hand out.

Owns the arithmetic of rule O1. Does not own the ceiling's way through group 0's log (catalog.py) nor the lease
that O2 asks for (the host reads only under one). Read next: ranges/placement/catalog/state_machine.py.
"""

from argosy.ranges.base.keys import LOGICAL_BITS
from argosy.ranges.placement.protocol.config import WINDOW_TIMESTAMPS


class TimestampWindow:
    """The ticks [next, ceiling) of one leadership.

    1. `ceiling` is applied through the log before a tick below it is handed out.
    2. `next` begins at the ceiling that the log held when this leader began: above every older leader's window (O1).
    """

    __slots__ = ("next", "upper_bound")

    def __init__(self, upper_bound: int) -> None:
        self.next = upper_bound
        self.upper_bound = upper_bound

    def allocate(self, count: int) -> int | None:
        """The first of `count` consecutive ticks, as a timestamp, or None if the window holds fewer."""
        first = self.next
        if first + count > self.upper_bound:
            return None
        self.next = first + count
        return first << LOGICAL_BITS

    def raise_upper_bound(self, upper_bound: int) -> None:
        """The log holds this ceiling now; a lower one than before changes nothing."""
        self.upper_bound = max(self.upper_bound, upper_bound)

    @property
    def is_low(self) -> bool:
        """Less than half a window is left: time to extend it, well before it is used up."""
        return self.upper_bound - self.next < WINDOW_TIMESTAMPS // 2

    @property
    def next_upper_bound(self) -> int:
        """The ceiling to propose, so that a whole window lies ahead."""
        return max(self.next + WINDOW_TIMESTAMPS, self.upper_bound)
