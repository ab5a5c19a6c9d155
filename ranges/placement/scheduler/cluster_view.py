"""The scheduler's input: the nodes, and the placement, size and load of every range.

The view is updated incrementally, one range at a time, and indexes ranges by the action that they need. The cost of a
scheduling round therefore depends on the work to do, not on the number of ranges.
"""

from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from math import inf
from typing import Any

from sortedcontainers import SortedSet

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.intern import Interner
from argosy.ranges.base.locality import Locality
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
    UNSPLITTABLE_RECHECK_FRACTION,
    USUAL_RANGE_BYTES,
)
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.ranges.placement.scheduler.goals import Reason
from argosy.ranges.placement.scheduler.load.view import LoadView, RangeLoad
from argosy.ranges.placement.scheduler.merge_candidates import MergeCandidates
from argosy.ranges.placement.scheduler.nodes.room import Room, SpaceView, size_changes
from argosy.ranges.placement.scheduler.nodes.sickness import SickList
from argosy.ranges.placement.scheduler.nodes.view import NodeView
from argosy.ranges.placement.scheduler.placement_index import Placement, PlacementIndex
from argosy.ranges.placement.scheduler.range_info import UNKNOWN_STATS, RangeInfo, RangeStats
from argosy.ranges.placement.scheduler.topology import DEFAULT_POLICY, Policy, Topology
lazy from argosy.ranges.placement.scheduler.nodes.condition import Condition, condition_of
lazy from argosy.ranges.placement.scheduler.operators import ChangeReplicas, MoveByLoad, Operator
lazy from argosy.ranges.placement.scheduler.teams.formation import Teams


class ClusterView:
    """The state of all nodes and groups, as known to the placement driver.

    Invariants:

    - Each known group is indexed under exactly one placement: the target of its running operator, or else its actual
      placement.
    - `oversized` holds the splittable groups above the size threshold, and `overloaded` the other groups above the load
      threshold. Neither contains a reserved group or the placement driver's group.
    - Two neighbors are a merge candidate exactly while both are mergeable and their combined size is below the merge
      threshold, unless the right one starts at a rule's bound or is `kept`.
    - `load` counts the work of each warm range for the placement under which the range is indexed.
    """

    def __init__(self, settings: ClusterSettings, leader_preferences: tuple[Locality, ...] = ()) -> None:
        self.settings = settings
        self.leader_preferences = leader_preferences  # A change takes effect in `update_nodes`.
        self.fixed_pd_voters = 0  # With 0, their number follows the cluster's size (rule FD4).
        self.nodes: dict[int, NodeView] = {}
        self.now = 0.0
        self.merge_idle_seconds = MERGE_IDLE_SECONDS
        self._index = PlacementIndex()
        self._teams: Teams | None = None
        self._ranges: dict[int, RangeInfo] = {}
        self.merge_candidates = MergeCandidates(self._ranges)
        self.policies: dict[int, Policy] = {}  # of the ranges that do not follow the default rule
        self.straddling: dict[int, bytes] = {}  # the ranges that contain a rule's bound, with the key to split at
        self.at_bound: set[int] = set()  # the ranges that start at a rule's bound
        self.kept: set[int] = set()  # the ranges that wait for a load; a merged one stays until its row is deleted
        self.unspread: dict[int, list[int]] = {}  # those that await a leader, with the leader at each transfer
        self.distant: frozenset[int] = frozenset()  # A change takes effect in `update_nodes`.
        self.better_pd_region = ""  # a region that is nearer to the demand for timestamps
        self.settled: object = None  # the circumstances of the last round, if it found nothing to do
        self.load = LoadView()
        self.space = SpaceView()
        self.sick_list = SickList()
        self.oversized: SortedSet[int] = SortedSet()
        self.overloaded: dict[int, None] = {}  # in insertion order, so that each range gets its turn
        self.target_placements: dict[int, Placement] = {}
        self.operator_costs: dict[int, int] = {}  # the cost of each group that is being changed
        self.operators: dict[int, Operator] = {}  # the running operators, for status reports
        self.copies: dict[int, Reason] = {}  # the groups whose operator has yet to fill its learners, oldest first
        self.cancelled: set[int] = set()  # the groups whose operator must give up its copy
        self.cooldowns: dict[int, object] = {}  # a token for the present cooldown of each group
        self.quarantined: dict[int, set[int]] = {}  # the nodes on which a member of each group is damaged
        self.inconsistent: set[int] = set()  # the groups whose replicas differ without a majority
        self._interner = Interner[Any]()  # member lists, placements and statistics
        self.unsplittable: dict[int, int] = {}  # groups without a split key, and their size at that time
        self._fast_nodes: dict[int, float] = {}  # node -> time of its last fast catch-up
        # Node -> time of its last catch-up timeout. This is kept across leadership terms.
        self._slow_nodes: dict[int, float] = {}

    def __len__(self) -> int:
        return len(self._ranges)

    @property
    def groups_by_placement(self) -> Mapping[Placement, set[int]]:
        """The ids of the groups with each placement."""
        return self._index.groups

    @property
    def index(self) -> PlacementIndex:
        """The placement index, brought up to date."""
        self._index.refresh()
        return self._index

    @property
    def topology(self) -> Topology:
        """The failure domains and leader preferences, as of the last `update_nodes`."""
        return self._index.topology

    @property
    def node_count(self) -> int:
        """The number of nodes that are not decommissioning or removed. The stores of a machine count as one."""
        return len({view.machine for view in self.nodes.values() if view.state not in ("leaving", "removed")})

    def teams(self, nodes: set[int]) -> Teams:
        """Return the teams of these nodes. They stay the same until the nodes or their topology change."""
        if self._teams is None or self._teams.nodes != nodes or self._teams.topology is not self.topology:
            self._teams = Teams(nodes, self.index)
        return self._teams

    def machine(self, node: int) -> int:
        """Return `NodeView.machine`, also for an unknown node."""
        view = self.nodes.get(node)
        return node if view is None else view.machine

    def stores_of(self, node: int) -> list[NodeView]:
        """Return the nodes that a drain or decommission of a known node covers: its further stores, and then itself."""
        further = [view for view in self.nodes.values() if view.first_store == node != view.node]
        return [*[view for view in further if view.state != "removed"], self.nodes[node]]

    def stats(self, group_id: int) -> RangeStats:
        """Return the statistics that the group's leader last reported, or zeros if there are none."""
        info = self._ranges.get(group_id)
        return UNKNOWN_STATS if info is None else info.stats

    def usual_size(self) -> int:
        """Return the size of a well-filled range."""
        return min(self.settings.split_bytes or USUAL_RANGE_BYTES, USUAL_RANGE_BYTES)

    def size(self, group_id: int) -> int:
        """Return the bytes that a replica of the group needs. An unreported range counts as well filled."""
        stats = self.stats(group_id)
        return stats.size if stats.term or group_id == PD_GROUP_ID else self.usual_size()

    def leaderless_count(self) -> int:
        """Return the least number of ranges that have neither a known leader nor an operator."""
        ranges = len(self._ranges) - (PD_GROUP_ID in self._ranges)
        return max(0, ranges - self.index.counts.leaders.total() - len(self.target_placements))

    def is_dead(self, view: NodeView) -> bool:
        """Return whether the node has been silent for the cluster's dead-node timeout."""
        return view.silent_seconds * 1000 >= self.settings.dead_milliseconds

    def conditions(self, rooms: Mapping[int, Room] | None = None) -> dict[int, Condition]:
        """Return the condition of each node, ordered by id. A caller that has the `rooms` can pass them."""
        rooms = rooms or self.space.rooms(self.nodes)
        sick = self.sick_list.restricted
        return {
            node: condition_of(view, rooms[node], sick.get(node), self.is_dead(view), self.is_slow(node))
            for node, view in sorted(self.nodes.items())
        }

    def placement(self, group_id: int) -> Placement | None:
        """Return the group's actual placement, or None if the group is unknown."""
        info = self._ranges.get(group_id)
        if info is None:
            return None
        (voters, learners), leader = info.members, info.stats.leader
        policy = self.policies.get(group_id, DEFAULT_POLICY) if self.policies else DEFAULT_POLICY
        return Placement(voters, learners, leader if leader in voters else 0, policy)

    def effective_placement(self, group_id: int) -> Placement | None:
        """Return the placement with the node ids of damaged voters negated, so that they never count as alive."""
        placement, damaged = self.placement(group_id), self.quarantined.get(group_id)
        if placement is None or not damaged:
            return placement
        voters = tuple([-node if node in damaged else node for node in placement.voters])
        return placement._replace(voters=voters, leader=0 if placement.leader in damaged else placement.leader)

    def neighbors(self, group_id: int) -> tuple[int, int]:
        """Return the ranges to the left and to the right, each 0 if there is none."""
        info = self._ranges.get(group_id)
        return (0, 0) if info is None else (info.left, info.right)

    def is_mergeable(self, group_id: int) -> bool:
        """Return whether the range is small, has no load and is not reserved by an operator."""
        stats = self.stats(group_id)
        is_small = stats.term > 0 and stats.size < self.merge_threshold()
        return is_small and self._is_schedulable(group_id) and not stats.is_active

    def idle_since(self, group_id: int, stats: RangeStats, now: float) -> float:
        """Return the time since which the range has been idle in this term, given its newly reported `stats`.

        The idle time restarts at the first report, and whenever the range has load or its size or version changes.
        """
        info = self._ranges.get(group_id)
        if info is None or not info.stats.term or stats.is_active:
            return now
        previous = info.stats
        return info.idle_since if (stats.range_version, stats.size) == (previous.range_version, previous.size) else now

    def operator_cost(self, group_id: int) -> int:
        """Return the share of the operator budget that changing the group takes. An unknown size counts as heavy."""
        stats = self.stats(group_id)
        return 1 if stats.term and stats.size <= LIGHT_RANGE_BYTES else HEAVY_RANGE_COST

    def is_slow(self, node: int) -> bool:
        """Return whether a catch-up on the node timed out recently, for example because its disk is slow."""
        return self.now - self._slow_nodes.get(node, float("-inf")) < SLOW_NODE_EXPIRY_SECONDS

    def catch_up_timeout(self, group_id: int, nodes: Sequence[int]) -> float:
        """Return the base timeout, in seconds, for learners on `nodes`. It is short if another node might do better.

        A node that is known to be slow was chosen for lack of alternatives, and gets the long timeout. So if all nodes
        are slow, each one is abandoned only once.
        """
        placement = self.placement(group_id) or Placement(())
        members = {*placement.voters, *nodes}
        others = [node for node, each in self.conditions().items() if each.wants_replicas and node not in members]
        has_better_node = bool(self.topology.under(placement.policy).permitted(others))
        return CATCH_UP_SHORT_SECONDS if has_better_node and not any(map(self.is_slow, nodes)) else CATCH_UP_SECONDS

    def should_wait_for_learners(
        self, group_id: int, nodes: Sequence[int], seconds: float, timeout: float = CATCH_UP_SECONDS
    ) -> bool:
        """Return whether to keep waiting for learners that have been catching up for `seconds`.

        The timeout grows with the range's size, unless one of the nodes is out of space. On timeout the nodes are
        marked slow, except for those that caught up quickly on another range recently. In their case the range or its
        sender is slow, and would be with any other node.
        """
        views = [self.nodes[node] for node in nodes if node in self.nodes]
        if len(views) < len(nodes) or any(view.silent_seconds > LEARNER_SUSPECT_SECONDS for view in views):
            return False
        if not self.quarantined.get(group_id, set()).isdisjoint(nodes):
            return False
        size = 0 if any(view.write_stall_reason for view in views) else self.stats(group_id).size
        possibly_slow = [
            node for node in nodes if self.now - self._fast_nodes.get(node, float("-inf")) > FAST_NODE_EXPIRY_SECONDS
        ]
        if seconds < (timeout if possibly_slow else CATCH_UP_SECONDS) + size / CATCH_UP_BYTES_PER_SECOND:
            return True
        self._slow_nodes.update(dict.fromkeys(possibly_slow, self.now))
        return False

    def record_catch_up(self, nodes: Sequence[int], seconds: float) -> None:
        """Record that learners on these nodes caught up in `seconds`."""
        if seconds < FAST_CATCH_UP_SECONDS:
            self._fast_nodes.update(dict.fromkeys(nodes, self.now))

    def idle_pairs(self) -> Iterator[int]:
        """Yield the right side of each pair of small neighbors that is idle enough to merge, longest idle first."""
        return self.merge_candidates.idle_pairs(self.now - self.merge_idle_seconds)

    # -- updates from the catalog and from heartbeats ----------------------------------------------------------------

    def update_nodes(self, nodes: dict[int, NodeView], now: float) -> None:
        """Replace the node views and advance the view's clock."""
        self.nodes = nodes
        self.now = now
        self.space.advance(now)
        sites = {
            node: (view.locality, view.machine)
            for node, view in nodes.items()
            if view.state != "removed" and (view.first_store or any(view.locality))
        }
        labels = {node: view.labels for node, view in nodes.items() if view.labels}
        old = self.topology
        if (sites, self.leader_preferences, labels, self.distant) != (
            old.sites,
            old.preferences,
            old.labels,
            old.distant,
        ):
            self._index.set_topology(Topology(sites, self.leader_preferences, labels, self.distant))

    def observe_load(self) -> None:
        """Update the judgements that depend on how long a load has lasted. Call this before each scheduling round."""
        nodes = [node for node, each in self.conditions().items() if each.may_receive and not each.must_yield]
        self.load.observe(self.now, nodes, self.stats(PD_GROUP_ID).leader, self.target_placements)

    def set_members(self, group_id: int, voters: Sequence[int], learners: Sequence[int] = ()) -> None:
        """Set the nodes of the group's voters and learners, adding the group if it is new."""
        members = self._interner.intern((tuple(sorted(voters)), tuple(sorted(learners))))
        info = self._ranges.get(group_id)
        if info is None:
            self._ranges[group_id] = RangeInfo(group_id, members)
        else:
            info.members = members
        self._refresh(group_id)

    def set_policy(
        self, group_id: int, policy: Policy, split_key: bytes | None = None, starts_at_bound: bool = False
    ) -> None:
        """Set what the placement rules ask of a range."""
        self._forget_policy(group_id)
        if policy != DEFAULT_POLICY:
            self.policies[group_id] = policy
        if split_key is not None:
            self.straddling[group_id] = split_key
        if starts_at_bound:
            self.at_bound.add(group_id)
        if group_id in self.target_placements:
            self.target_placements[group_id] = self.target_placements[group_id]._replace(policy=policy)
        self._refresh(group_id)

    def _forget_policy(self, group_id: int) -> None:
        self.policies.pop(group_id, None)
        self.straddling.pop(group_id, None)
        self.at_bound.discard(group_id)

    def set_kept(self, group_id: int, is_kept: bool) -> None:
        """Forbid or allow the scheduler to merge a range into its left neighbor."""
        if is_kept:
            self.kept.add(group_id)
        else:
            self.kept.discard(group_id)
        self._refresh(group_id)

    def set_left_neighbor(self, group_id: int, left: int) -> None:
        """Set the group's left neighbor, or 0 for none."""
        self.merge_candidates.set_left_neighbor(group_id, left)
        self._update_merge_candidate(group_id)

    def remove(self, group_id: int) -> None:
        """Remove a group from the view."""
        info = self._ranges.get(group_id)
        if info is None:
            return
        self.set_left_neighbor(group_id, 0)
        if info.right:
            self.set_left_neighbor(info.right, 0)
        self._reindex(group_id, info, None)
        del self._ranges[group_id]
        self._forget_policy(group_id)
        self.load.set_range(group_id, None)
        self.unsplittable.pop(group_id, None)
        self.unspread.pop(group_id, None)
        self.oversized.discard(group_id)
        self.overloaded.pop(group_id, None)

    def update_stats(self, group_id: int, stats: RangeStats, idle_since: float = 0.0) -> None:
        """Store the statistics reported by the group's leader, unless they are from an older term."""
        info = self._ranges[group_id]
        if stats.term >= info.stats.term:
            if info.stats.term and stats.range_version == info.stats.range_version:
                self.space.record_growth(info.members[0], stats.size - info.stats.size)
            self._set_stats(info, self._interner.intern(stats))
            info.idle_since = idle_since
            size = self.unsplittable.get(group_id, stats.size)
            if abs(stats.size - size) > min(size, self.settings.split_bytes) * UNSPLITTABLE_RECHECK_FRACTION:
                del self.unsplittable[group_id]
            self._refresh(group_id)

    def _set_stats(self, info: RangeInfo, stats: RangeStats) -> None:
        if info.placement is not None and stats.size != info.stats.size:
            self.space.count(info.placement, stats.size - info.stats.size)
        info.stats = stats

    def update_settings(self, settings: ClusterSettings) -> None:
        """Apply new cluster settings and reclassify all groups."""
        self.settings = settings
        for group_id in self._ranges:
            self._refresh(group_id)

    def reset_leader_state(self) -> None:
        """Discard the statistics and operators of a leadership term that has ended."""
        for table in (
            self.unsplittable,
            self.target_placements,
            self.oversized,
            self.overloaded,
            self.operator_costs,
            self.operators,
            self.copies,
            self.cancelled,
            self.cooldowns,
            self.kept,
            self.unspread,
        ):
            table.clear()
        self.merge_candidates.clear()
        self._teams = None
        self.load = LoadView()
        self.space = SpaceView()
        for group_id, info in self._ranges.items():
            info.stats, info.idle_since = UNKNOWN_STATS, 0.0
            self._reindex(group_id, info, self.placement(group_id))

    def hypothetical(self, nodes: dict[int, NodeView]) -> "ClusterView":
        """Return a copy of the view with the given nodes, in which all running operators have completed.

        The copy has no neighbor links, and must not be used to plan splits or merges.
        """
        result = ClusterView(self.settings, self.leader_preferences)
        result.fixed_pd_voters = self.fixed_pd_voters
        result.policies = self.policies.copy()
        result.distant = self.distant
        result._index = self._index.copy()
        result.space = deepcopy(self.space)
        result.sick_list = self.sick_list
        result._ranges.update({group_id: info.copy_without_neighbors() for group_id, info in self._ranges.items()})
        for group_id in self.target_placements.keys() & self._ranges.keys():
            info, target = result._ranges[group_id], self.target_placements[group_id]
            info.stats = info.stats._replace(leader=target.leader)
            result.set_members(group_id, target.voters, target.learners)
        result.update_nodes(nodes, self.now)
        result.quarantined = self.quarantined
        return result

    # -- running operators -------------------------------------------------------------------------------------------

    def begin_operator(self, group_id: int, target: Placement | None, operator: Operator | None = None) -> None:
        """Reserve the group for an operator, and index it under the target placement as if the operator were done.

        Operators on one group must never overlap, because each assumes the span and members that it was planned for.
        """
        assert group_id not in self.target_placements, f"group {group_id} already has an operator"
        self.target_placements[group_id] = target or self.placement(group_id) or Placement(())
        if target is not None and (actual := self.placement(group_id)) is not None:
            self.space.reservations[group_id] = size_changes(actual.voters, target.voters, self.size(group_id))
        self.operator_costs[group_id] = self.operator_cost(group_id)
        if operator is not None:
            self.operators[group_id] = operator
        if isinstance(operator, MoveByLoad):
            self.load.record_move(group_id)
        if isinstance(operator, (ChangeReplicas, MoveByLoad)):
            self._record_departures(group_id, operator.voters)
        self._refresh(group_id)

    def _record_departures(self, group_id: int, voters: tuple[int, ...]) -> None:
        """Record the nodes in service that hand their replica to another. A node that was lost may get its own back."""
        placement = self.placement(group_id)
        if placement is None or len(placement.voters) != len(voters):
            return
        for node in placement.voters:
            view = self.nodes.get(node)
            if node not in voters and view is not None and view.state == "up" and view.is_responsive:
                self.load.record_departure(group_id, node)

    def cancel_copy(self, group_id: int, reason: Reason) -> None:
        """Tell the group's operator to give up its copy, if it has one that `reason` outranks."""
        if group_id in self.copies and reason.outranks(self.copies[group_id]):
            del self.copies[group_id]
            self.cancelled.add(group_id)

    def end_operator(self, group_id: int, done: bool) -> None:
        """Record the end of an operator. The group stays reserved until `release`, so that heartbeats can catch up."""
        assert group_id in self.target_placements, f"group {group_id} has no operator"
        del self.operator_costs[group_id]
        self.operators.pop(group_id, None)
        self.copies.pop(group_id, None)
        self.cancelled.discard(group_id)
        if not done:
            self.space.reservations.pop(group_id, None)
            self.target_placements[group_id] = self.placement(group_id) or Placement(())
            self._refresh(group_id)

    def release(self, group_id: int) -> None:
        """Index the group under its actual placement again, and allow new operators on it."""
        self.target_placements.pop(group_id, None)
        self.cooldowns.pop(group_id, None)
        self.space.reservations.pop(group_id, None)
        self._refresh(group_id)

    def record_split(self, group_id: int) -> None:
        """Halve the range's size and load after a split that the catalog has stored, and release it at once."""
        info = self._ranges.get(group_id)
        if info is not None:
            self._set_stats(info, info.stats.with_load_of(info.stats, 2))
        self.release(group_id)

    def mark_unsplittable(self, group_id: int) -> None:
        """Exclude a range without a split key from `oversized` until its size changes significantly."""
        self.unsplittable[group_id] = self.stats(group_id).size

    def check(self) -> None:
        """Assert the invariants."""
        seen: dict[int, Placement] = {}
        for placement, members in self.groups_by_placement.items():
            for group_id in members:
                assert group_id not in seen, "a group must be indexed under only one placement"
                seen[group_id] = placement
        for group_id in self._ranges:
            assert seen.pop(group_id) == self.target_placements.get(group_id, self.placement(group_id)), (
                "a group must be indexed under its target or actual placement"
            )
        assert not seen, "only known groups may be indexed"
        recounted = SpaceView()
        for info in self._ranges.values():
            recounted.count(info.placement or Placement(()), info.stats.size)
        assert recounted.range_bytes == self.space.range_bytes, "the bytes of each node must match its ranges"
        self._index.check()
        self.merge_candidates.check()

    def merge_threshold(self) -> int:
        """Return the combined size below which neighbors merge. It is capped so that they do not soon split again."""
        settings = self.settings
        return min(settings.merge_bytes, settings.split_bytes // 2) if settings.split_bytes else settings.merge_bytes

    def _refresh(self, group_id: int) -> None:
        info = self._ranges.get(group_id)
        if info is None:
            return
        self._reindex(group_id, info, self.target_placements.get(group_id) or self.placement(group_id))
        stats, settings = info.stats, self.settings
        if stats.work and info.placement is not None:
            self.load.set_range(group_id, RangeLoad(info.placement, stats.work, stats.follower_work))
        elif group_id in self.load.ranges:
            self.load.set_range(group_id, None)
        is_schedulable = self._is_schedulable(group_id)
        is_oversized = is_schedulable and 0 < settings.split_bytes < stats.size and group_id not in self.unsplittable
        is_overloaded = is_schedulable and not is_oversized and 0 < settings.split_load < stats.load
        if is_oversized:
            self.oversized.add(group_id)
        else:
            self.oversized.discard(group_id)
        if is_overloaded:
            self.overloaded.setdefault(group_id)
        else:
            self.overloaded.pop(group_id, None)
        self._update_merge_candidate(group_id)
        if info.right:
            self._update_merge_candidate(info.right)

    def _is_schedulable(self, group_id: int) -> bool:
        """Return whether the group is a known range that no operator has reserved."""
        return group_id in self._ranges and group_id not in self.target_placements and group_id != PD_GROUP_ID

    def _reindex(self, group_id: int, info: RangeInfo, placement: Placement | None) -> None:
        previous = info.placement
        if previous == placement:
            return
        if previous is not None:
            self._index.discard(group_id, previous)
            self.space.count(previous, -info.stats.size)
        info.placement = placement = self._interner.intern(placement)
        if placement is not None:
            self._index.add(group_id, placement)
            self.space.count(placement, info.stats.size)

    def _update_merge_candidate(self, right: int) -> None:
        """Update whether, and since when, the group and its left neighbor are a merge candidate."""
        left = self.merge_candidates.left_neighbor(right)
        idle_since = inf
        if (
            self.is_mergeable(left)
            and self.is_mergeable(right)
            and right not in self.at_bound
            and right not in self.kept
        ):
            left_info, right_info = self._ranges[left], self._ranges[right]
            if left_info.stats.size + right_info.stats.size < self.merge_threshold():
                idle_since = max(left_info.idle_since, right_info.idle_since)
        self.merge_candidates.update(right, idle_since)
