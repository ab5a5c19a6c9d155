"""Neighbor links between ranges, and the queue of adjacent small ranges that may merge.

The queue is ordered by idle time, so a scheduling round visits only the pairs that have been idle for long enough.
"""

from collections.abc import Iterator, Mapping
from math import inf

from sortedcontainers import SortedList

from argosy.ranges.placement.scheduler.range_info import RangeInfo


class MergeCandidates:
    """The pairs of adjacent ranges that may merge. A pair is identified by its right range.

    Invariants:

    - The `left` and `right` links in `RangeInfo` are symmetric, and 0 means no neighbor.
    - `_candidates` holds exactly the ranges with a finite `mergeable_since`, in that order. It is the time since which
      both sides have been idle.
    """

    def __init__(self, ranges: Mapping[int, RangeInfo]) -> None:
        self._ranges = ranges
        self._candidates: SortedList[RangeInfo] = SortedList()

    def left_neighbor(self, group_id: int) -> int:
        """Return the group's left neighbor, or 0 if it has none."""
        info = self._ranges.get(group_id)
        return 0 if info is None else info.left

    def set_left_neighbor(self, group_id: int, left: int) -> None:
        """Set the group's left neighbor, or 0 for none."""
        info = self._ranges[group_id]
        previous = self._ranges.get(info.left)
        if previous is not None and previous.right == group_id:
            previous.right = 0
        info.left = left
        if left:
            self._ranges[left].right = group_id

    def update(self, right: int, idle_since: float) -> None:
        """Record since when both sides of a pair have been small and idle. Infinity removes the candidate."""
        info = self._ranges[right]
        if info.mergeable_since == idle_since:
            return
        if info.mergeable_since < inf:
            self._candidates.remove(info)
        info.mergeable_since = idle_since
        if idle_since < inf:
            self._candidates.add(info)

    def clear(self) -> None:
        """Remove all candidates."""
        for info in self._candidates:
            info.mergeable_since = inf
        self._candidates.clear()

    def idle_pairs(self, cutoff: float) -> Iterator[int]:
        """Yield the pairs that have been idle since `cutoff` or earlier, longest idle first."""
        for info in self._candidates:
            if info.mergeable_since > cutoff:
                return
            yield info.group_id

    def check(self) -> None:
        """Assert the invariants."""
        lefts = {(info.left, group_id) for group_id, info in self._ranges.items() if info.left}
        assert lefts == {(group_id, info.right) for group_id, info in self._ranges.items() if info.right}, (
            "neighbor links must be symmetric"
        )
        assert list(self._candidates) == sorted(info for info in self._ranges.values() if info.mergeable_since < inf), (
            "each candidate must be queued exactly once, in order"
        )
