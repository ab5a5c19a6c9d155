"""What group 0 knows of one group: one row for all parts of the picture.

Owns the row and what a leader says (`Facts`). There are as many rows as ranges, on each node that holds group 0, so
what is the same for many is held once (node/base/intern.py), and nothing has a map of its own. Does not own who changes
what in it. Read next: ranges/placement/scheduler/cluster_view.py.
"""

from math import inf
from typing import NamedTuple

from argosy.ranges.placement.scheduler.placement_index import Placement

MemberNodes = tuple[tuple[int, ...], tuple[int, ...]]  # nodes of voters, of learners


class RangeStats(NamedTuple):
    """What a range's leader last said: the term and node it leads in, bytes, requests a second, its span version."""

    term: int
    leader: int
    size: int
    load: int
    range_version: int = 0


UNKNOWN_STATS = RangeStats(0, 0, 0, 0)


class RangeInfo:
    """One group: `place` is where it is, `cell` how it counts, which an order may have changed already.

    `facts` and `since` are this leadership's own. `left`, `right` and `waits` are explained in neighbours.py.
    """

    __slots__ = ("group_id", "idle_since", "left", "members", "mergeable_since", "placement", "right", "stats")

    def __init__(self, group_id: int, members: MemberNodes) -> None:
        self.group_id = group_id
        self.members = members
        self.placement: Placement | None = None
        self.stats = UNKNOWN_STATS
        self.idle_since = 0.0  # when something last happened to the range
        self.left = self.right = 0
        self.mergeable_since = inf

    def __lt__(self, other: "RangeInfo") -> bool:
        """Whose neighbours have been left alone for longer; groups in their order where both have."""
        return (
            self.group_id < other.group_id
            if self.mergeable_since == other.mergeable_since
            else self.mergeable_since < other.mergeable_since
        )

    def copy_without_neighbors(self) -> "RangeInfo":
        """The same group without its neighbours."""
        result = RangeInfo(self.group_id, self.members)
        result.placement, result.stats, result.idle_since = self.placement, self.stats, self.idle_since
        return result
