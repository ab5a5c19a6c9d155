"""The cluster view's record of one group.

Every replica of the placement driver holds one record per range. To save memory, all parts of the view share this
record instead of keeping their own maps, and equal values are interned (`node/base/intern.py`).
"""

from math import inf
from typing import NamedTuple

from argosy.ranges.placement.protocol.config import REPORTED_LOAD_MIN
from argosy.ranges.placement.scheduler.placement_index import Placement

MemberNodes = tuple[tuple[int, ...], tuple[int, ...]]  # (nodes of the voters, nodes of the learners)


class RangeStats(NamedTuple):
    """A range's last report, with the term and node of the leader that sent it. `RangeReport` defines the figures."""

    term: int
    leader: int
    size: int
    load: int
    range_version: int = 0
    work: int = 0
    follower_work: int = 0

    @property
    def is_active(self) -> bool:
        """Whether the range has too many requests, or too costly ones, to be merged."""
        return self.load > 0 or self.work > REPORTED_LOAD_MIN

    def with_load_of(self, other: "RangeStats", divisor: int = 1) -> "RangeStats":
        """Return a copy with the size, load and work of `other`, each divided by `divisor`."""
        return self._replace(
            size=other.size // divisor,
            load=other.load // divisor,
            work=other.work // divisor,
            follower_work=other.follower_work // divisor,
        )


UNKNOWN_STATS = RangeStats(0, 0, 0, 0)


class RangeInfo:
    """The record of one group.

    `members` is the actual membership. `placement` is the one under which the group is indexed, which may be the target
    of a running operator. `stats` and `idle_since` belong to the current leadership term. `left`, `right` and
    `mergeable_since` are maintained by `MergeCandidates`.
    """

    __slots__ = ("group_id", "idle_since", "left", "members", "mergeable_since", "placement", "right", "stats")

    def __init__(self, group_id: int, members: MemberNodes) -> None:
        self.group_id = group_id
        self.members = members
        self.placement: Placement | None = None
        self.stats = UNKNOWN_STATS
        self.idle_since = 0.0  # the time of the range's last activity
        self.left = self.right = 0
        self.mergeable_since = inf

    def __lt__(self, other: "RangeInfo") -> bool:
        """Order by `mergeable_since`, and then by group id."""
        return (
            self.group_id < other.group_id
            if self.mergeable_since == other.mergeable_since
            else self.mergeable_since < other.mergeable_since
        )

    def copy_without_neighbors(self) -> "RangeInfo":
        """Return a copy without neighbor links."""
        result = RangeInfo(self.group_id, self.members)
        result.placement, result.stats, result.idle_since = self.placement, self.stats, self.idle_since
        return result
