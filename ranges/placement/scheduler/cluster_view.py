"""What the policy looks at: nodes, and every range's place, size and leader, gathered by what may be done with it.

Owns the counting, kept up to date range by range, so that a decision costs as much as there is to do, not as there
are ranges. A group's row is in known.py, the placements are gathered in cells.py, pairs that may merge in
neighbours.py. Does not own where the facts come from (catalog.py) nor what follows from them (policy.py). Read next:
ranges/placement/scheduler/policy.py.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from math import inf
from typing import Any

from sortedcontainers import SortedSet

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.intern import Interner
from argosy.ranges.placement.protocol.config import (
    CATCH_UP_BYTES_PER_SECOND,
    CATCH_UP_SECONDS,
    CATCH_UP_SHORT_SECONDS,
    FAST_CATCH_UP_SECONDS,
    FAST_NODE_EXPIRY_SECONDS,
    HEAVY_RANGE_COST,
    LEARNER_SUSPECT_SECONDS,
    LIGHT_RANGE_BYTES,
    MERGE_IDLE_SECONDS,
    SLOW_NODE_EXPIRY_SECONDS,
    SUSPECT_SECONDS,
    UNSPLITTABLE_RECHECK_FRACTION,
)
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.ranges.placement.scheduler.merge_candidates import MergeCandidates
from argosy.ranges.placement.scheduler.operators import Operator
from argosy.ranges.placement.scheduler.placement_index import Placement, PlacementIndex
from argosy.ranges.placement.scheduler.range_info import UNKNOWN_STATS, RangeInfo, RangeStats


@dataclass(frozen=True, slots=True)
class NodeView:
    """A node as the policy sees it; `silent` in seconds since its last report, `short` why it takes no writes.

    `linked`: there is a link to it, which a process that ends takes along.
    """

    node: int
    host: str
    state: str
    silent_seconds: float
    write_stall_reason: str = ""
    connected: bool = True


class ClusterView:
    """Every range's cell.

    1. Each known group is in exactly one cell: the goal of the order that is under way for it, else the truth.
    2. `large` are the groups that hold more than the rules want, and that a key may divide, `busy` those that are asked
       for more; none that an order holds, nor group 0. A large one is not busy.
    3. A pair of neighbours waits to merge exactly while both are small, and so together.
    """

    def __init__(self, settings: ClusterSettings) -> None:
        self.settings = settings
        self.nodes: dict[int, NodeView] = {}
        self.now = 0.0
        self.merge_idle_seconds = MERGE_IDLE_SECONDS
        self._index = PlacementIndex()
        self._ranges: dict[int, RangeInfo] = {}
        self.merge_candidates = MergeCandidates(self._ranges)
        self.oversized: SortedSet[int] = SortedSet()
        self.overloaded: dict[int, None] = {}  # in the order in which they came to be free: each has its turn
        self.target_placements: dict[int, Placement] = {}
        self.operator_costs: dict[int, int] = {}  # the groups that are being changed, and their weights
        self.operators: dict[int, Operator] = {}  # what is being done to them, for people
        self.quarantined: dict[int, set[int]] = {}  # the nodes on which a member of each group is damaged
        self.inconsistent: set[int] = set()  # the groups whose replicas differ without a majority
        self._interner = Interner[Any]()  # places, cells and facts
        self._unsplittable: dict[int, int] = {}  # the groups that no key divides, and their sizes when that was found
        self._fast_nodes: dict[int, float] = {}  # nodes that took a replica at once, and when
        # nodes that took too long for a replica, and when; for later leaderships too
        self._slow_nodes: dict[int, float] = {}

    def __len__(self) -> int:
        return len(self._ranges)

    @property
    def groups_by_placement(self) -> Mapping[Placement, set[int]]:
        """The groups of each placement."""
        return self._index.groups

    @property
    def index(self) -> PlacementIndex:
        """The placements, by what is asked of them."""
        self._index.refresh()
        return self._index

    @property
    def node_count(self) -> int:
        """How many nodes the cluster has, dead and draining ones too, but none that leaves."""
        return sum(view.state not in ("leaving", "removed") for view in self.nodes.values())

    def stats(self, group_id: int) -> RangeStats:
        """What the group's leader last said; zeros if it never did."""
        info = self._ranges.get(group_id)
        return UNKNOWN_STATS if info is None else info.stats

    def placement(self, group_id: int) -> Placement | None:
        """How the group is placed in truth, or None if it is not known."""
        info = self._ranges.get(group_id)
        if info is None:
            return None
        (voters, learners), leader = info.members, info.stats.leader
        return Placement(voters, learners, leader if leader in voters else 0)

    def effective_placement(self, group_id: int) -> Placement | None:
        """Like `cell`, but a damaged voter is on the negated node id, so it counts as a voter that is never alive."""
        placement, damaged = self.placement(group_id), self.quarantined.get(group_id)
        if placement is None or not damaged:
            return placement
        voters = tuple([-node if node in damaged else node for node in placement.voters])
        return Placement(voters, placement.learners, 0 if placement.set_leader in damaged else placement.set_leader)

    def is_mergeable(self, group_id: int) -> bool:
        """Whether it may merge: it holds little, nobody asks it for anything, and no order holds it."""
        stats = self.stats(group_id)
        return (
            self._is_schedulable(group_id) and stats.term > 0 and stats.size < self.merge_threshold() and not stats.load
        )

    def idle_since(self, group_id: int, stats: RangeStats, now: float) -> float:
        """Since when nothing has happened to the range, whose leader now says this, as this leadership knows.

        Something has if the range is new here, is asked for anything, was written to, or has another span.
        """
        info = self._ranges.get(group_id)
        if info is None or not info.stats.term or stats.load:
            return now
        before = info.stats
        return info.idle_since if (stats.range_version, stats.size) == (before.range_version, before.size) else now

    def operator_cost(self, group_id: int) -> int:
        """How much room a change of the group takes; one whose size is not known counts as heavy."""
        stats = self.stats(group_id)
        return 1 if stats.term and stats.size <= LIGHT_RANGE_BYTES else HEAVY_RANGE_COST

    def is_slow(self, node: int) -> bool:
        """Whether the node took too long for a replica lately, as with a slow disk: better none is sent there."""
        return self.now - self._slow_nodes.get(node, float("-inf")) < SLOW_NODE_EXPIRY_SECONDS

    def catch_up_timeout(self, group_id: int, nodes: Sequence[int]) -> float:
        """For how many seconds new members of a small range are waited for: not for long while others may do better.

        Who is known to be slow was chosen for want of others. So where all nodes are slow, each is given up only once.
        """
        placement = self.placement(group_id) or Placement(())
        others = self.nodes.keys() - {*placement.voters, *nodes}
        tried = [
            view for view in map(self.nodes.__getitem__, others) if view.state == "up" and not view.write_stall_reason
        ]
        better = any(view.silent_seconds < SUSPECT_SECONDS and not self.is_slow(view.node) for view in tried)
        return CATCH_UP_SHORT_SECONDS if better and not any(map(self.is_slow, nodes)) else CATCH_UP_SECONDS

    def should_wait_for_learners(
        self, group_id: int, nodes: Sequence[int], seconds: float, timeout: float = CATCH_UP_SECONDS
    ) -> bool:
        """Whether new members are still worth waiting for, after so many seconds: longer for a large range, unless one
        of them has no room for it.

        If not, they are slow, but for those that took another replica at once lately: with these the range is slow, or
        who sends it, and would be so with any other node.
        """
        views = [self.nodes[node] for node in nodes if node in self.nodes]
        if len(views) < len(nodes) or any(view.silent_seconds > LEARNER_SUSPECT_SECONDS for view in views):
            return False
        if not self.quarantined.get(group_id, set()).isdisjoint(nodes):
            return False
        size = 0 if any(view.write_stall_reason for view in views) else self.stats(group_id).size
        blamed = [
            node for node in nodes if self.now - self._fast_nodes.get(node, float("-inf")) > FAST_NODE_EXPIRY_SECONDS
        ]
        if seconds < (timeout if blamed else CATCH_UP_SECONDS) + size / CATCH_UP_BYTES_PER_SECOND:
            return True
        self._slow_nodes.update(dict.fromkeys(blamed, self.now))
        return False

    def record_catch_up(self, nodes: Sequence[int], seconds: float) -> None:
        """New members on these nodes have caught up, after so many seconds."""
        if seconds < FAST_CATCH_UP_SECONDS:
            self._fast_nodes.update(dict.fromkeys(nodes, self.now))

    def idle_pairs(self) -> Iterator[int]:
        """The right sides of small neighbours that have both been left alone for long, the longest first."""
        return self.merge_candidates.idle_pairs(self.now - self.merge_idle_seconds)

    # -- what is true ----------------------------------------------------------------------------------------------

    def update_nodes(self, nodes: dict[int, NodeView], now: float) -> None:
        """The nodes are like this now."""
        self.nodes = nodes
        self.now = now
        self._index.update_hosts({node: view.host for node, view in nodes.items() if view.host})

    def set_members(self, group_id: int, voters: Sequence[int], learners: Sequence[int] = ()) -> None:
        """The group's members are on these nodes."""
        members = self._interner.intern((tuple(sorted(voters)), tuple(sorted(learners))))
        info = self._ranges.get(group_id)
        if info is None:
            self._ranges[group_id] = RangeInfo(group_id, members)
        else:
            info.members = members
        self._refresh(group_id)

    def set_left_neighbor(self, group_id: int, left: int) -> None:
        """The group's left neighbour is this one now; 0 if it has none."""
        self.merge_candidates.set_left_neighbor(group_id, left)
        self._update_merge_candidate(group_id)

    def remove(self, group_id: int) -> None:
        """The group is no more."""
        info = self._ranges.get(group_id)
        if info is None:
            return
        self.set_left_neighbor(group_id, 0)
        if info.right:
            self.set_left_neighbor(info.right, 0)
        self._reindex(group_id, info, None)
        del self._ranges[group_id]
        self._unsplittable.pop(group_id, None)
        self.oversized.discard(group_id)
        self.overloaded.pop(group_id, None)

    def update_stats(self, group_id: int, stats: RangeStats, idle_since: float = 0.0) -> None:
        """The group's leader says so, one of an older term is not believed any more; alone since then."""
        info = self._ranges[group_id]
        if stats.term >= info.stats.term:
            info.stats, info.idle_since = self._interner.intern(stats), idle_since
            size = self._unsplittable.get(group_id, stats.size)
            if abs(stats.size - size) > min(size, self.settings.split_bytes) * UNSPLITTABLE_RECHECK_FRACTION:
                del self._unsplittable[group_id]
            self._refresh(group_id)

    def update_settings(self, settings: ClusterSettings) -> None:
        """The rules are others now."""
        self.settings = settings
        for group_id in self._ranges:
            self._refresh(group_id)

    def reset_leader_state(self) -> None:
        """Leadership of group 0 is over: reports and orders were this leader's own."""
        for table in (
            self._unsplittable,
            self.target_placements,
            self.oversized,
            self.overloaded,
            self.operator_costs,
            self.operators,
        ):
            table.clear()
        self.merge_candidates.clear()
        for group_id, info in self._ranges.items():
            info.stats, info.idle_since = UNKNOWN_STATS, 0.0
            self._reindex(group_id, info, self.placement(group_id))

    def hypothetical(self, nodes: dict[int, NodeView]) -> "ClusterView":
        """Another picture: the nodes are these, and each order under way has been carried out.

        It knows no neighbours: nothing is to be split or merged in it.
        """
        result = ClusterView(self.settings)
        result._index = self._index.copy()
        result._ranges.update({group_id: info.copy_without_neighbors() for group_id, info in self._ranges.items()})
        for group_id in self.target_placements.keys() & self._ranges.keys():
            info, target = result._ranges[group_id], self.target_placements[group_id]
            info.stats = info.stats._replace(leader=target.set_leader)
            result.set_members(group_id, target.voters, target.learners)
        result.update_nodes(nodes, self.now)
        result.quarantined = self.quarantined
        return result

    # -- what is under way -----------------------------------------------------------------------------------------

    def begin_operator(self, group_id: int, target: Placement | None, operator: Operator | None = None) -> None:
        """An order is under way: count the group as if it were done, and let nobody else touch it."""
        assert group_id not in self.target_placements, f"two orders for group {group_id} at once (traps 15)"
        self.target_placements[group_id] = target or self.placement(group_id) or Placement(())
        self.operator_costs[group_id] = self.operator_cost(group_id)
        if operator is not None:
            self.operators[group_id] = operator
        self._refresh(group_id)

    def end_operator(self, group_id: int, done: bool) -> None:
        """The order has ended; the group is left alone until `release`, so that reports of it have come."""
        assert group_id in self.target_placements, f"no order is under way for group {group_id}"
        del self.operator_costs[group_id]
        self.operators.pop(group_id, None)
        if not done:
            self.target_placements[group_id] = self.placement(group_id) or Placement(())
            self._refresh(group_id)

    def release(self, group_id: int) -> None:
        """The truth counts again, and other orders may come."""
        self.target_placements.pop(group_id, None)
        self._refresh(group_id)

    def record_split(self, group_id: int) -> None:
        """The group's range was split, which the catalog knows: about half of what was said of it counts, at once."""
        info = self._ranges.get(group_id)
        if info is not None:
            info.stats = info.stats._replace(size=info.stats.size // 2, load=info.stats.load // 2)
        self.release(group_id)

    def mark_unsplittable(self, group_id: int) -> None:
        """No key divides the group's range: it does not count as large until its size is clearly another one."""
        self._unsplittable[group_id] = self.stats(group_id).size

    def check(self) -> None:
        """Assert the invariants."""
        seen: dict[int, Placement] = {}
        for placement, members in self.groups_by_placement.items():
            for group_id in members:
                assert group_id not in seen, "a group is in one cell"
                seen[group_id] = placement
        for group_id in self._ranges:
            assert seen.pop(group_id) == self.target_placements.get(group_id, self.placement(group_id)), (
                "a group is where it counts"
            )
        assert not seen, "only known groups are in cells"
        self._index.check()
        self.merge_candidates.check()

    def merge_threshold(self) -> int:
        """Neighbours merge that hold less together: never so much that they would soon be split again."""
        settings = self.settings
        return min(settings.merge_bytes, settings.split_bytes // 2) if settings.split_bytes else settings.merge_bytes

    def _refresh(self, group_id: int) -> None:
        info = self._ranges.get(group_id)
        if info is None:
            return
        self._reindex(group_id, info, self.target_placements.get(group_id) or self.placement(group_id))
        stats, settings = info.stats, self.settings
        free = self._is_schedulable(group_id)
        large = free and 0 < settings.split_bytes < stats.size and group_id not in self._unsplittable
        busy = free and not large and 0 < settings.split_load < stats.load
        if large:
            self.oversized.add(group_id)
        else:
            self.oversized.discard(group_id)
        if busy:
            self.overloaded.setdefault(group_id)
        else:
            self.overloaded.pop(group_id, None)
        self._update_merge_candidate(group_id)
        if info.right:
            self._update_merge_candidate(info.right)

    def _is_schedulable(self, group_id: int) -> bool:
        """Whether an order may begin: the group is known, none holds it, and it is not group 0."""
        return group_id in self._ranges and group_id not in self.target_placements and group_id != PD_GROUP_ID

    def _reindex(self, group_id: int, info: RangeInfo, placement: Placement | None) -> None:
        before = info.placement
        if before == placement:
            return
        if before is not None:
            self._index.discard(group_id, before)
        info.placement = placement = self._interner.intern(placement)
        if placement is not None:
            self._index.add(group_id, placement)

    def _update_merge_candidate(self, right: int) -> None:
        """Whether this group and its left neighbour wait to merge, and since when."""
        left = self.merge_candidates.left_neighbor(right)
        idle_since = inf
        if self.is_mergeable(left) and self.is_mergeable(right):
            one, other = self._ranges[left], self._ranges[right]
            if one.stats.size + other.stats.size < self.merge_threshold():
                idle_since = max(one.idle_since, other.idle_since)
        self.merge_candidates.update(right, idle_since)
