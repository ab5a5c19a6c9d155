"""The working state of one scheduling round, and the queries that the scheduling rules make on it."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from functools import cached_property
from itertools import chain

from argosy.node.base.config import PD_GROUP_ID
from argosy.ranges.placement.protocol.admin import MoveLeader
from argosy.ranges.placement.protocol.config import (
    BUSY_PERCENT,
    COUNT_MOVE_BUSY_PERCENT,
    LEADER_CANDIDATES,
    LOW_FILL,
    ORACLE_FREE_NODES,
    ORACLE_PERCENT_MAX,
    ORACLE_PERCENT_PER_NODE,
    PD_VOTERS_FROM_MACHINES,
)
from argosy.ranges.placement.scheduler.cluster_view import ClusterView
from argosy.ranges.placement.scheduler.goals import Goal
from argosy.ranges.placement.scheduler.load.pressure import ProjectedPressure
from argosy.ranges.placement.scheduler.nodes.room import reserve, size_changes
from argosy.ranges.placement.scheduler.operators import (
    ChangeReplicas,
    MergeRanges,
    MoveByLoad,
    SplitByLoad,
    SplitBySize,
)
from argosy.ranges.placement.scheduler.placement_index import Placement
from argosy.ranges.placement.scheduler.topology import DEFAULT_POLICY, Domain, Policy


def desired_voter_count(replicas: int, node_count: int, voter_count: int) -> int:
    """Return the number of voters that a group with `voter_count` voters should have.

    The result is odd, and limited by the replication factor and the number of nodes, so groups have one voter until the
    cluster has three nodes. Losing nodes makes a group under-replicated but never shrinks it; only a lower replication
    factor does.
    """
    return min(replicas, max(1, node_count - 1 + node_count % 2, voter_count - 1 + voter_count % 2))


class ProjectedView:
    """A cluster view in which the operators planned so far in this round count as done.

    `reserved` holds the groups that get no further operator in this round. `staying`, `targets`, `steady` and
    `yielding` list the nodes whose `Condition` has `may_keep`, `may_receive`, `is_steady` and `must_yield`.
    `leaders` includes the leaderships that the timestamp oracle counts as. `sending` counts the ranges with a new
    replica by their leader, which sends the snapshot.
    """

    def __init__(self, cluster_view: ClusterView) -> None:
        self.cluster_view = cluster_view
        self.reserved: set[int] = set(cluster_view.quarantined)
        self.target_placements: dict[int, Placement] = {}  # the planned placement of each group that moves
        self._node_count = cluster_view.node_count
        self._queues: dict[Placement, list[int]] = {}
        self._movable_by_node: dict[int, list[Placement]] = {}
        self._permitted: dict[Policy, list[int]] = {}
        self._unhealthy: set[Placement] | None = None
        self._responsive = {node for node, view in cluster_view.nodes.items() if view.is_responsive}
        self.rooms = cluster_view.space.rooms(cluster_view.nodes)
        self.range_bytes = cluster_view.space.range_bytes.copy()
        self.conditions = cluster_view.conditions(self.rooms)
        self.staying = {node for node, each in self.conditions.items() if each.may_keep}
        self.targets = [node for node, each in self.conditions.items() if each.may_receive]
        self.steady = [node for node, each in self.conditions.items() if each.is_steady]
        self.yielding = [node for node, each in self.conditions.items() if each.must_yield]
        self.index, self.topology = cluster_view.index, cluster_view.topology
        self._counts = self.index.counts.copy()
        self.replicas, self.leaders = self._counts.replicas, self._counts.leaders
        self.leaders[cluster_view.stats(PD_GROUP_ID).leader] += self._oracle_leaderships()
        self.teams = cluster_view.teams(self.staying)
        self.pressure = ProjectedPressure(cluster_view.load, sorted(set(self.targets) - set(self.yielding)))
        self.sending: Counter[int] = Counter()
        for group_id in cluster_view.operator_costs.keys() - {PD_GROUP_ID}:
            self._note_sender(cluster_view.placement(group_id), cluster_view.target_placements[group_id])

    def _oracle_leaderships(self) -> int:
        """Return the number of leaderships that cost a node as much as the timestamp oracle does.

        Balancing by load would otherwise move leaders off the oracle's node under every load, and the count rules would
        move them back after it. On nine nodes with 32 ranges each, that node leads about 14, and its teammates 41.
        """
        view, nodes = self.cluster_view, len(self.staying)
        if nodes <= ORACLE_FREE_NODES or not view.settings.balance_load:
            return 0
        percent = min(ORACLE_PERCENT_MAX, ORACLE_PERCENT_PER_NODE * (nodes - ORACLE_FREE_NODES))
        return max(0, len(view) - 1) * percent // (100 * nodes)

    # -- queries -----------------------------------------------------------------------------------------------------

    def is_leaving(self, node: int) -> bool:
        """Return whether replicas must move off the node because it is dead, decommissioning, removed or unknown."""
        return node not in self.staying

    def is_responsive(self, node: int) -> bool:
        """Return whether the node has sent a recent heartbeat, whatever its state."""
        return node in self._responsive

    def has_majority(self, voters: tuple[int, ...]) -> bool:
        """Return whether a majority of the voters is responsive."""
        return sum([node in self._responsive for node in voters]) > len(voters) // 2

    def keeps_tolerance(self, before: tuple[int, ...], after: tuple[int, ...]) -> bool:
        """Return whether new voters outlast as many failures as the old, or all that their number can (rule GO4)."""
        spare = Placement(before).spare_voters(self._responsive)
        return Placement(after).spare_voters(self._responsive) >= min(spare, (len(after) - 1) // 2)

    def defects(self, voters: tuple[int, ...], policy: Policy) -> list[int]:
        """Return by how much the voters miss each goal, in the order of the goals."""
        penalty = self.topology.under(policy).penalty(voters)
        defects = {
            Goal.LABELS: penalty.outside,
            Goal.FAULT_TOLERANCE: penalty.crowding,
            Goal.ROOM: sum([self.conditions[node].must_shed for node in voters]),
            Goal.HEALTH: sum([not self.conditions[node].wants_replicas for node in voters]),
            Goal.PREFERENCES: penalty.leader_rank,
        }
        return [defects[goal] for goal in sorted(defects)]

    def may_lead(self, node: int) -> bool:
        """Return whether a node may get one more leadership that does not have to move."""
        share = self.conditions[node].leader_share if node in self.conditions else 0.0
        return share == 1 or self.leaders[node] < share * self.replicas[node]

    def may_hand_over(self, leader: int, node: int, policy: Policy) -> bool:
        """Return whether balancing may move a leadership to `node`, which must be as preferred (rule FD3)."""
        rank = self.topology.under(policy).leader_rank
        return self.may_lead(node) and (rank(node) <= rank(leader) or self._must_lead_afar(leader, policy))

    def _must_lead_afar(self, leader: int, policy: Policy) -> bool:
        """Return whether an overloaded node can be relieved only by distant ones."""
        topology = self.topology.under(policy)
        if topology.preferences or leader not in self.cluster_view.load.overloaded:
            return False
        return not any(
            self.has_spare_time(node) for node in topology.permitted(self.steady) if node not in topology.distant
        )

    def has_spare_time(self, node: int) -> bool:
        """Return whether a node's load lets it take leaderships just because it is near."""
        view = self.cluster_view
        is_strained = view.load.busy(node) >= COUNT_MOVE_BUSY_PERCENT or view.load.was_overloaded(node)
        return not (is_strained and view.settings.balance_load)

    def may_hand_over_any(self, leader: int, node: int) -> bool:
        """Return False if `may_hand_over` fails for all groups. Where rules set policies, each must be asked."""
        return self.may_lead(node) if self.cluster_view.policies else self.may_hand_over(leader, node, Policy())

    def separating_domains(self, one: int, other: int) -> tuple[Domain, Domain]:
        """Return `Topology.separating_domains`, divided further by the labels that some policy requires."""
        first, second = self.topology.separating_domains(one, other)
        return first + self.relevant_labels.get(one, ()), second + self.relevant_labels.get(other, ())

    @cached_property
    def relevant_labels(self) -> dict[int, tuple[str, ...]]:
        """The labels of each node that some policy requires."""
        required = {label for policy in self.index.policies() for label in policy.required}
        labels = self.topology.labels if required else {}
        return {node: tuple(map("=".join, sorted(required.intersection(own)))) for node, own in labels.items()}

    def welcomes(self, node: int, size: int) -> bool:
        """Return whether a node may get a replica that does not have to move."""
        room = self.rooms[node]
        return self.conditions[node].wants_replicas and room.fill(size) < LOW_FILL and room.fits(size)

    def mean_size(self, node: int) -> int:
        """Return the mean bytes of the node's ranges."""
        return self.range_bytes[node] // max(1, self.replicas[node])

    def targets_with_room(self, size: int, policy: Policy = DEFAULT_POLICY) -> list[int]:
        """Return the targets with the labels and room for a replica. The placement driver's empty one fills no disk."""
        if policy not in self._permitted:
            self._permitted[policy] = self.topology.under(policy).permitted(self.targets)
        return [node for node in self._permitted[policy] if not size or self.rooms[node].fits(size)]

    def best_target(self, keep: tuple[int, ...], size: int, placement: Placement) -> int | None:
        """Return the best node with the labels and the room for a replica in addition to those on `keep`, if any.

        In order of importance, prefer the best spread, a node that welcomes it, a preferred leader, an existing
        learner, the team of the other new voters, few replicas and a low id. A machine never gets a second replica.
        The team of the old voters does not count, because all nodes should share in a repair.
        """
        machine = self.cluster_view.machine
        taken = set(map(machine, keep))
        topology = self.topology.under(placement.policy)
        candidates = [node for node in self.targets_with_room(size, placement.policy) if machine(node) not in taken]
        added = [node for node in keep if node not in placement.voters]
        team = self.teams.division(placement.policy, self.desired_voters(placement)).team_of(added[0]) if added else ()

        def rank(node: int) -> tuple[int, ...]:
            penalty, is_reluctant = topology.penalty((*keep, node)), not self.welcomes(node, size)
            by_goal = (*penalty.up_to(Goal.ROOM), is_reluctant, penalty.leader_rank)
            return *by_goal, node not in placement.learners, node not in team, self.replicas[node], node

        return min(candidates, key=rank, default=None)

    def desired_voters(self, placement: Placement, is_pd: bool = False) -> int:
        """Return the number of voters that a range with this placement should have, or else the placement driver."""
        replicas = placement.policy.replicas or self.cluster_view.settings.replicas
        count = desired_voter_count(replicas, self._node_count, len(placement.voters))
        return self._desired_pd_voters(placement, count) if is_pd else count

    def _desired_pd_voters(self, placement: Placement, range_voters: int) -> int:
        """Return the most voters, up to the cluster's aim, that survive as much as any fewer would (rule FD4).

        Dead machines do not count. Three live voters of five survive no failure, whereas three of three survive one.
        """
        machines = len(set(map(self.cluster_view.machine, self.staying)))
        by_size = max(voters for least, voters in PD_VOTERS_FROM_MACHINES.items() if machines >= least)
        aim = self.cluster_view.fixed_pd_voters or by_size
        candidates = sorted(self.staying.intersection(placement.voters).union(self.targets))
        best = range_voters
        for count in range(range_voters + 2, aim + 1, 2):
            voters = self.topology.ideal_voters(candidates, count)
            if voters and self.topology.survives_as_much(voters, self.topology.ideal_voters(candidates, best)):
                best = count
        return best

    def is_healthy(self, placement: Placement, is_pd: bool = False) -> bool:
        """Return whether the placement has the desired number of voters, all on staying nodes, and no learners."""
        enough = len(placement.voters) == self.desired_voters(placement, is_pd) and not placement.learners
        return enough and all(node in self.staying for node in placement.voters)

    def next_free_group(self, placement: Placement) -> int | None:
        """Return the unreserved range with the lowest id that has this placement, if any."""
        queue = self._queues.get(placement)
        if queue is None:
            members = self.cluster_view.groups_by_placement.get(placement, set())
            queue = sorted(members - self.cluster_view.target_placements.keys() - {PD_GROUP_ID}, reverse=True)
            self._queues[placement] = queue
        while queue and queue[-1] in self.reserved:
            queue.pop()
        return queue[-1] if queue else None

    def free_groups(self, placement: Placement) -> Iterator[int]:
        """Yield the unreserved ranges that have this placement, by ascending id."""
        self.next_free_group(placement)
        return (group_id for group_id in reversed(self._queues[placement]) if group_id not in self.reserved)

    def group_to_even_counts(
        self, placement: Placement, target: Placement, is_wanted: Callable[[int], bool] = lambda group_id: True
    ) -> int | None:
        """Return the first wanted, unreserved range with this placement that can move to `target`."""
        return self.first_movable(filter(is_wanted, self.free_groups(placement)), placement, target)

    def group_to_hand_over(self, placement: Placement, node: int) -> int | None:
        """Like `group_to_even_counts` for a transfer, but prefer a range that parts from its neighbors' leader.

        Only the oldest and the newest ranges are compared, which bounds the cost.
        """
        free = self.free_groups(placement)
        queue = self._queues[placement]
        compared = sorted({*queue[:LEADER_CANDIDATES], *queue[-LEADER_CANDIDATES:]} - self.reserved)

        def added_pairs(group_id: int) -> int:
            leaders = [self.planned_leader(each) for each in self.cluster_view.neighbors(group_id) if each]
            return leaders.count(node) - leaders.count(placement.leader)

        compared.sort(key=added_pairs)
        return self.first_movable(chain(compared, free), placement, placement._replace(leader=node))

    def planned_leader(self, group_id: int) -> int:
        """Return the node that leads a range once the planned and running operators are done, or 0."""
        target = self.target_placements.get(group_id) or self.cluster_view.target_placements.get(group_id)
        return (target or self.cluster_view.stats(group_id)).leader

    def first_movable(self, groups: Iterable[int], placement: Placement, target: Placement) -> int | None:
        """Return the first of these ranges whose load lets it move from `placement` to `target`."""
        ignores_load = not self.cluster_view.settings.balance_load
        added = [node for node in target.voters if node not in placement.voters]
        burdened = added if target.leader == placement.leader else [*added, target.leader]
        load = self.cluster_view.load
        if not ignores_load and not target.leader and self._must_keep_leaders(placement.leader):
            return None
        # A whole team may have been overloaded, and its members have no other nodes to even out their leaders with.
        is_among_equals = not added and load.was_overloaded(placement.leader)
        for group_id in groups:
            if load.is_return(group_id, added):
                continue
            is_exempt = ignores_load or (is_among_equals and group_id in load.ranges)
            if not is_exempt and load.may_overload_again(group_id, burdened):
                continue
            if ignores_load or self.pressure.allows_count_move(group_id, target):
                return group_id
        return None

    def _must_keep_leaders(self, node: int) -> bool:
        """Return whether a node has no leadership to spare, and might not get one back for a while."""
        view = self.cluster_view
        return view.load.was_overloaded(node) and self.leaders[node] * len(self.steady) <= len(view)

    def may_copy(self, placement: Placement) -> bool:
        """Return whether balancing may add a replica now. A busy leader sends one snapshot at a time.

        Several would take the time that it needs to keep its leases. Leadership transfers go ahead meanwhile, and
        spread the sending too.
        """
        if not self.cluster_view.settings.balance_load:
            return True
        busy = self.cluster_view.load.busy
        if not placement.leader:
            return all(busy(node) < BUSY_PERCENT for node in placement.voters)
        return not self.sending[placement.leader] or busy(placement.leader) < BUSY_PERCENT

    def may_copy_several(self, placement: Placement) -> bool:
        """Return whether one operator may add several replicas for the sake of balance or teams."""
        view = self.cluster_view
        senders = (placement.leader,) if placement.leader else placement.voters
        return not view.settings.balance_load or all(view.load.busy(node) < BUSY_PERCENT for node in senders)

    def replaced_voter(
        self, placement: Placement, source: int, target: int, goal: Goal = Goal.BALANCE
    ) -> tuple[int, ...] | None:
        """Return the voters with `target` in place of `source`, or None if `goal` does not justify that change.

        An unreplicated range stays on its machine until there are enough machines to replicate it. If such ranges were
        spread over two machines, the failure of either one would stop some of them.
        """
        if target in placement.voters or not self.may_copy(placement):
            return None
        topology = self.topology.under(placement.policy)
        if not topology.permits(target):
            return None
        machine = self.cluster_view.machine
        if machine(target) != machine(source) and (
            len(placement.voters) == 1 < (placement.policy.replicas or self.cluster_view.settings.replicas)
            or machine(target) in map(machine, placement.voters)
        ):
            return None
        voters = (*[node for node in placement.voters if node != source], target)
        limit = topology.penalty(placement.voters).up_to(goal)
        return voters if topology.penalty(voters).up_to(goal) <= limit else None

    def free_pd_placement(self) -> Placement | None:
        """Return the placement of the placement driver's group, or None if that group is reserved."""
        busy = PD_GROUP_ID in self.cluster_view.target_placements or PD_GROUP_ID in self.reserved
        return None if busy else self.cluster_view.placement(PD_GROUP_ID)

    def pd_voters_nearer_to_demand(self) -> list[int]:
        """Return the voters that should take over the placement driver, and could do so now."""
        view, placement = self.cluster_view, self.free_pd_placement()
        if not view.better_pd_region or view.leader_preferences or placement is None:
            return []
        able = filter(self.may_lead, placement.voters)
        return [node for node in able if view.nodes[node].locality.region == view.better_pd_region]

    def unhealthy_placements(self) -> set[Placement]:
        """Return the placements of the ranges that need repair."""
        if self._unhealthy is not None:
            return self._unhealthy
        index = self.index
        unhealthy = self._unhealthy = set()
        for node, placements in index.by_node.items():
            if node not in self.staying:
                unhealthy |= placements
        for (voters, learners, replicas), placements in index.by_shape.items():
            desired = desired_voter_count(replicas or self.cluster_view.settings.replicas, self._node_count, voters)
            if learners or voters != desired:
                unhealthy |= placements
        unhealthy -= {placement for placement in unhealthy if index.groups[placement] == {PD_GROUP_ID}}
        return unhealthy

    def misplaced_placements(self, size: int = 0, goal: Goal = Goal.FAULT_TOLERANCE) -> list[Placement]:
        """Return the placements with a higher penalty than the targets with this room allow, the highest first.

        Without a size, the result also has those that lack their labels and have no machine to move to.
        """
        machine = self.cluster_view.machine
        targets = self.targets_with_room(size)
        if size and goal > Goal.ROOM:
            targets = [node for node in targets if self.welcomes(node, size)]
        result: list[Placement] = []
        for (count, penalty, policy), placements in sorted(self.index.by_penalty.items(), reverse=True):
            topology = self.topology.under(policy)
            ideal = topology.ideal_voters(targets, count)
            if penalty.outside and size:
                machines = set(map(machine, topology.permitted(targets)))
                result += sorted(each for each in placements if machines.difference(map(machine, each.voters)))
            elif penalty.outside or (ideal and topology.penalty(ideal).up_to(goal) < penalty.up_to(goal)):
                result += sorted(placements)
        return result

    def can_change(self, placement: Placement, is_pd: bool = False) -> bool:
        """Return whether the placement is healthy and all of its voters are responsive.

        No replica is rebalanced while another is missing, because the group would then depend on the new member too.
        """
        return self.is_healthy(placement, is_pd) and all(map(self.is_responsive, placement.voters))

    def movable_placements(self, node: int) -> list[Placement]:
        """Return the changeable placements that had a voter on the node at the start of the round."""
        placements = self._movable_by_node.get(node)
        if placements is None:
            placements = self._movable_by_node[node] = sorted(filter(self.can_change, self.index.by_node.get(node, ())))
        return placements

    def can_split(self, group_id: int) -> bool:
        """Return whether the group is unreserved and has no learners. A split must not overlap a membership change."""
        placement = self.cluster_view.placement(group_id)
        return placement is not None and not placement.learners and group_id not in self.reserved

    # -- planning of operators ---------------------------------------------------------------------------------------

    def plan_replicas(self, group_id: int, placement: Placement, voters: tuple[int, ...]) -> ChangeReplicas:
        """Plan to move the group to these voters."""
        voters = tuple(sorted(voters))
        self._reserve(group_id, placement, placement.with_voters(voters))
        return ChangeReplicas(group_id, voters)

    def plan_leader(self, group_id: int, placement: Placement, node: int) -> MoveLeader:
        """Plan to transfer the group's leadership to the node."""
        self._reserve(group_id, placement, placement._replace(leader=node))
        return MoveLeader(group_id, node)

    def plan_load_move(self, group_id: int, placement: Placement, target: Placement) -> MoveByLoad:
        """Plan to move the range's leader or one of its replicas, to relieve a node."""
        self._reserve(group_id, placement, target)
        return MoveByLoad(group_id, target.voters, target.leader)

    def plan_split(self, group_id: int, by_load: bool = False, parts: int = 2) -> SplitBySize | SplitByLoad:
        """Plan to split the range. Only a split by load can have more than two parts."""
        self.reserved.add(group_id)
        return SplitByLoad(group_id, parts) if by_load else SplitBySize(group_id)

    def plan_merge(self, group_id: int, left: int, placement: Placement) -> MergeRanges:
        """Plan to merge the range into its left neighbor."""
        self.reserved.add(left)
        self._reserve(group_id, placement, Placement(()))
        return MergeRanges(group_id, left)

    def _reserve(self, group_id: int, placement: Placement, target: Placement) -> None:
        self.reserved.add(group_id)
        self.target_placements[group_id] = target
        if group_id != PD_GROUP_ID:
            self._note_sender(placement, target)
            self._counts.add(placement, -1)
            self._counts.add(target, 1)
            self.pressure.move(group_id, target)
            reserve(self.rooms, size_changes(placement.voters, target.voters, self.cluster_view.size(group_id)))
            self.range_bytes.update(size_changes(placement.nodes, target.nodes, self.cluster_view.stats(group_id).size))

    def _note_sender(self, placement: Placement | None, target: Placement) -> None:
        if placement is not None and not set(target.voters) <= set(placement.voters):
            self.sending[placement.leader] += 1
