"""Which ranges lie side by side, and which of them wait to merge.

Owns the order in which pairs of small neighbours become cold: a decision looks at those that are, and at none that
only will be. Does not own what is small (picture.py) nor whether two merge (policy.py). Read next:
ranges/placement/scheduler/cluster_view.py.
"""

from collections.abc import Iterator, Mapping
from math import inf

from sortedcontainers import SortedList

from argosy.ranges.placement.scheduler.range_info import RangeInfo


class MergeCandidates:
    """A pair is named by its right side.

    1. Each group's `left` has it as its `right`, and the other way round; 0 stands for none.
    2. `_waiting` holds exactly the groups whose `waits` is finite, in order: since then both sides were left alone.
    """

    def __init__(self, ranges: Mapping[int, RangeInfo]) -> None:
        self._ranges = ranges
        self._candidates: SortedList[RangeInfo] = SortedList()

    def left_neighbor(self, group_id: int) -> int:
        """The left neighbour; 0 if there is none."""
        info = self._ranges.get(group_id)
        return 0 if info is None else info.left

    def set_left_neighbor(self, group_id: int, left: int) -> None:
        """The group's left neighbour is this one now; 0 if it has none."""
        info = self._ranges[group_id]
        before = self._ranges.get(info.left)
        if before is not None and before.right == group_id:
            before.right = 0
        info.left = left
        if left:
            self._ranges[left].right = group_id

    def update(self, right: int, idle_since: float) -> None:
        """Both sides are small and have been left alone since then; infinite: they do not merge as they are."""
        info = self._ranges[right]
        if info.mergeable_since == idle_since:
            return
        if info.mergeable_since < inf:
            self._candidates.remove(info)
        info.mergeable_since = idle_since
        if idle_since < inf:
            self._candidates.add(info)

    def clear(self) -> None:
        """No pair waits."""
        for info in self._candidates:
            info.mergeable_since = inf
        self._candidates.clear()

    def idle_pairs(self, cutoff: float) -> Iterator[int]:
        """The pairs that have been left alone since `until` or longer, the longest first."""
        for info in self._candidates:
            if info.mergeable_since > cutoff:
                return
            yield info.group_id

    def check(self) -> None:
        """Assert the invariants."""
        lefts = {(info.left, group_id) for group_id, info in self._ranges.items() if info.left}
        assert lefts == {(group_id, info.right) for group_id, info in self._ranges.items() if info.right}, "both say it"
        assert list(self._candidates) == sorted(info for info in self._ranges.values() if info.mergeable_since < inf), (
            "each once"
        )
