"""A decision on its way: the picture's counts, with the moves decided so far counted as done.

Owns what is asked of nodes and placements: who is dead or leaving, who may take replicas, how full each is, who
shares a host or a group with whom. Does not own what is better than what (policy.py). Read next:
ranges/placement/scheduler/policy.py.
"""

from argosy.node.base.config import PD_GROUP_ID
from argosy.ranges.placement.protocol.admin import MoveLeader
from argosy.ranges.placement.protocol.config import SCATTER_WIDTH, SUSPECT_SECONDS
from argosy.ranges.placement.scheduler.cluster_view import ClusterView, NodeView
from argosy.ranges.placement.scheduler.operators import ChangeReplicas, MergeRanges, SplitByLoad, SplitBySize
from argosy.ranges.placement.scheduler.placement_index import Placement


def is_dead(view: NodeView, cluster_view: ClusterView) -> bool:
    """Silent for longer than a dead node's grace."""
    return view.silent_seconds * 1000 >= cluster_view.settings.dead_milliseconds


def desired_voter_count(replicas: int, node_count: int, voter_count: int) -> int:
    """How many voters a group that has `voters` is to have: an odd number, as the rules ask and the nodes can hold.

    So groups have one voter until three nodes are there. The loss of nodes makes a range short of
    live voters, it never makes it smaller: only the rules do.
    """
    return min(replicas, max(1, node_count - 1 + node_count % 2, voter_count - 1 + voter_count % 2))


class ProjectedView:
    """A decision on its way: the picture's counts, with the moves decided so far counted as done."""

    def __init__(self, cluster_view: ClusterView) -> None:
        self.cluster_view = cluster_view
        self.reserved: set[int] = set(cluster_view.quarantined)
        self.target_placements: dict[int, Placement] = {}  # how the groups that move will be placed
        views = [cluster_view.nodes[node] for node in sorted(cluster_view.nodes)]
        self._node_count = cluster_view.node_count
        self._queues: dict[Placement, list[int]] = {}
        self._movable_by_node: dict[int, list[Placement]] = {}
        self._unhealthy: set[Placement] | None = None
        self._responsive = {view.node for view in views if view.silent_seconds < SUSPECT_SECONDS}
        living = [view for view in views if not is_dead(view, cluster_view)]
        self.staying = {view.node for view in living if view.state in ("up", "draining")}
        self.draining = [view.node for view in views if view.state == "draining"]
        fit = [view for view in living if view.state == "up" and not view.write_stall_reason]
        self.targets = [view.node for view in fit if view.node in self._responsive]
        self.index = cluster_view.index
        self._counts = self.index.counts.copy()
        self.replicas, self.leaders = self._counts.replicas, self._counts.leaders

    # -- questions -------------------------------------------------------------------------------------------------

    def is_leaving(self, node: int) -> bool:
        """Replicas are not to stay on this node: it is dead, leaving, removed or unknown."""
        return node not in self.staying

    def is_responsive(self, node: int) -> bool:
        """The node has been heard lately, whatever its state."""
        return node in self._responsive

    def has_majority(self, voters: tuple[int, ...]) -> bool:
        """Enough of them have been heard lately to agree on anything."""
        return sum([node in self._responsive for node in voters]) > len(voters) // 2

    def colocation(self, nodes: tuple[int, ...]) -> int:
        """How many of these nodes stand on a host that another of them stands on already."""
        return len(nodes) - len({self.index.host(node) for node in nodes})

    def new_partners(self, node: int, others: tuple[int, ...]) -> tuple[int, int]:
        """How many new partners a node makes: (those beyond what is wanted, for either side; all) (copysets)."""
        fresh = [each for each in others if each != node and not self._counts.pairs[_ordered_pair(node, each)]]
        partners = self._counts.partners
        beyond = min(len(fresh), max(0, partners[node] + len(fresh) - SCATTER_WIDTH))
        return beyond + sum(partners[each] >= SCATTER_WIDTH for each in fresh), len(fresh)

    def best_target(self, keep: tuple[int, ...], learners: tuple[int, ...] = ()) -> int | None:
        """Where the next replica beside `keep` goes best: (crowding, slowness, learners, strangers, fullness, id)."""
        free = [node for node in self.targets if node not in keep]

        def rank(node: int) -> tuple[int, bool, bool, int, int, int]:
            crowding, slow = self.colocation((*keep, node)), self.cluster_view.is_slow(node)
            beyond, _ = self.new_partners(node, keep)
            return crowding, slow, node not in learners, beyond, self.replicas[node], node

        return min(free, key=rank, default=None)

    def desired_voters(self, placement: Placement) -> int:
        """How many voters such a group is to have."""
        return desired_voter_count(self.cluster_view.settings.replicas, self._node_count, len(placement.voters))

    def is_healthy(self, placement: Placement) -> bool:
        """Enough voters, none of them leaving, no learner: nothing to repair."""
        enough = len(placement.voters) == self.desired_voters(placement) and not placement.learners
        return enough and all(node in self.staying for node in placement.voters)

    def next_free_group(self, placement: Placement) -> int | None:
        """The smallest range of the cell that nothing else is done with."""
        queue = self._queues.get(placement)
        if queue is None:
            members = self.cluster_view.groups_by_placement.get(placement, set())
            queue = sorted(members - self.cluster_view.target_placements.keys() - {PD_GROUP_ID}, reverse=True)
            self._queues[placement] = queue
        while queue and queue[-1] in self.reserved:
            queue.pop()
        return queue[-1] if queue else None

    def free_pd_placement(self) -> Placement | None:
        """Group 0's cell, if nothing else is done with it."""
        busy = PD_GROUP_ID in self.cluster_view.target_placements or PD_GROUP_ID in self.reserved
        return None if busy else self.cluster_view.placement(PD_GROUP_ID)

    def unhealthy_placements(self) -> set[Placement]:
        """Cells of which something is to be repaired."""
        if self._unhealthy is not None:
            return self._unhealthy
        index = self.index
        found = self._unhealthy = set()
        for node, placements in index.by_node.items():
            if node not in self.staying:
                found |= placements
        for (voters, learners), placements in index.by_shape.items():
            if learners or voters != desired_voter_count(self.cluster_view.settings.replicas, self._node_count, voters):
                found |= placements
        return found

    def colocated_placements(self) -> list[Placement]:
        """Cells of which replicas share a host although another host has room."""
        index = self.index
        hosts = {index.host(node) for node in self.targets}
        return sorted(
            [placement for taken, placements in index.colocated.items() if hosts - taken for placement in placements]
        )

    def can_change(self, placement: Placement) -> bool:
        """Sound, and all of its voters are heard: while one is missing no other is moved for the sake of evenness.

        For from its first step on a move needs the newcomer, too.
        """
        return self.is_healthy(placement) and all(map(self.is_responsive, placement.voters))

    def movable_placements(self, node: int) -> list[Placement]:
        """Cells that can be changed and have a voter on this node, as the picture had them."""
        found = self._movable_by_node.get(node)
        if found is None:
            found = self._movable_by_node[node] = sorted(filter(self.can_change, self.index.by_node.get(node, ())))
        return found

    def can_split(self, group_id: int) -> bool:
        """Nothing else is done with the group, and its members stay (traps 15)."""
        placement = self.cluster_view.placement(group_id)
        return placement is not None and not placement.learners and group_id not in self.reserved

    # -- moves -----------------------------------------------------------------------------------------------------

    def plan_replicas(self, group_id: int, placement: Placement, voters: tuple[int, ...]) -> ChangeReplicas:
        """Decide that the group moves to these voters."""
        voters = tuple(sorted(voters))
        self._reserve(group_id, placement, placement.with_voters(voters))
        return ChangeReplicas(group_id, voters)

    def plan_leader(self, group_id: int, placement: Placement, node: int) -> MoveLeader:
        """Decide that the group is led from this node."""
        self._reserve(group_id, placement, placement._replace(set_leader=node))
        return MoveLeader(group_id, node)

    def plan_split(self, group_id: int, by_load: bool = False) -> SplitBySize | SplitByLoad:
        """Decide that the group's range is split."""
        self.reserved.add(group_id)
        return SplitByLoad(group_id) if by_load else SplitBySize(group_id)

    def plan_merge(self, group_id: int, left: int, placement: Placement) -> MergeRanges:
        """Decide that the group's range joins its left neighbour."""
        self.reserved.add(left)
        self._reserve(group_id, placement, Placement(()))
        return MergeRanges(group_id, left)

    def _reserve(self, group_id: int, placement: Placement, target: Placement) -> None:
        self.reserved.add(group_id)
        self.target_placements[group_id] = target
        if group_id != PD_GROUP_ID:
            self._counts.add(placement, -1)
            self._counts.add(target, 1)


def _ordered_pair(one: int, other: int) -> tuple[int, int]:
    return (one, other) if one < other else (other, one)
