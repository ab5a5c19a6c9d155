"""Explanations of what the scheduler wants but cannot do, and warnings of a coming lack of room."""

from collections import Counter, defaultdict
from collections.abc import Iterator

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.terminal import format_size
from argosy.ranges.placement.protocol.config import ABSORB_FACTOR
from argosy.ranges.placement.protocol.rules import format_labels
from argosy.ranges.placement.scheduler.cluster_view import ClusterView
from argosy.ranges.placement.scheduler.goals import Goal
from argosy.ranges.placement.scheduler.policy import diversified_voters, new_leader, repaired_voters
from argosy.ranges.placement.scheduler.projection import ProjectedView
from argosy.ranges.placement.scheduler.replica_balance import plan_shedding
from argosy.ranges.placement.scheduler.topology import Domain, Policy


def obstacles(cluster_view: ClusterView) -> Iterator[str]:
    """Yield a sentence for each kind of change that is needed and impossible."""
    projection = ProjectedView(cluster_view)
    counts: Counter[str] = Counter()
    examples: dict[str, int] = {}
    for problem, group_ids in _stuck_ranges(projection):
        if group_ids:
            counts[problem] += len(group_ids)
            examples.setdefault(problem, min(group_ids))
    for problem, count in counts.items():
        yield f"range {examples[problem]}{f' and {count - 1} more' if count > 1 else ''} {problem}"
    failures: Counter[tuple[Domain, Domain]] = Counter()
    for node, condition in projection.conditions.items():
        must_shed = condition.must_shed and projection.replicas[node] and not projection.rooms[node].outgoing
        if must_shed and plan_shedding(projection, node, failures) is None:
            yield (
                f"node {node} cannot shed replicas: no emptier disk can take one without a loss of fault tolerance; "
                "add nodes, in its zone if it has one"
            )


def _stuck_ranges(projection: ProjectedView) -> Iterator[tuple[str, list[int]]]:
    cluster_view = projection.cluster_view
    for placement in sorted(projection.unhealthy_placements()):
        group_ids = list(projection.free_groups(placement))
        smallest = min(map(cluster_view.size, group_ids), default=0)
        if not projection.has_majority(placement.voters):
            yield "cannot be repaired without a live majority; start the nodes, or see `argosy recover`", group_ids
        elif repaired_voters(projection, placement, False, smallest) is None:
            labelled = f" with {format_labels(placement.policy.required)}" if placement.policy.required else ""
            yield f"cannot be repaired: no other machine{labelled} is in service and has room; add a node", group_ids
    for placement in filter(projection.can_change, projection.misplaced_placements(0, Goal.PREFERENCES)):
        group_ids = list(projection.free_groups(placement))
        if diversified_voters(projection, placement, False, min(map(cluster_view.size, group_ids), default=0)) is None:
            if all(map(projection.topology.under(placement.policy).permits, placement.voters)):
                yield "cannot be spread further: the other failure domains have no room; add a node there", group_ids
            else:
                labels = format_labels(placement.policy.required)
                yield f"cannot move to {labels}: no further such machine is in service and has room; add one", group_ids
    for node in projection.yielding:
        for placement in sorted(projection.index.by_node.get(node, ())):
            if placement.leader == node and not new_leader(projection, placement):
                problem = f"must keep a leader on node {node}: no other replica is on a healthy node"
                yield problem, list(projection.free_groups(placement))
    yield "cannot be split: one key holds most of the data", list(cluster_view.unsplittable)


def room_warnings(projection: ProjectedView) -> Iterator[str]:
    """Warn of nodes that must shed, and of the largest machine whose replicas could soon not be rebuilt."""
    cluster_view = projection.cluster_view
    for node, condition in projection.conditions.items():
        if condition.must_shed and condition.may_receive and not condition.is_sick:  # The status lists the others.
            yield f"node {node} is nearly full: {condition.reason}"
    stores: dict[int, list[int]] = {}
    for node in sorted(projection.staying, key=lambda node: (-projection.range_bytes[node], node)):
        stores.setdefault(cluster_view.machine(node), []).append(node)
    spare = {node: max(0.0, projection.rooms[node].likely_spare()) for node in projection.staying}
    eligible = {policy: _rebuilding_nodes(projection, policy) for policy in projection.index.policies()}
    for machine, lost in stores.items():
        size = sum([projection.range_bytes[node] for node in lost])
        if size * ABSORB_FACTOR > min(spare.values()) and not _can_absorb(projection, lost, eligible, spare.copy()):
            yield (
                f"if node {machine} failed, the others would have little or no room to rebuild its "
                f"{format_size(size)}; add a node"
            )
            return


def _rebuilding_nodes(projection: ProjectedView, policy: Policy) -> list[int]:
    """Return the nodes that a policy permits. Without a spare machine or a second replica, nothing is ever rebuilt."""
    view = projection.cluster_view
    nodes = projection.topology.under(policy).permitted(sorted(projection.staying))
    return nodes if 1 < (policy.replicas or view.settings.replicas) < len(set(map(view.machine, nodes))) else []


def _can_absorb(
    projection: ProjectedView, lost: list[int], eligible: dict[Policy, list[int]], spare: dict[int, float]
) -> bool:
    """Estimate whether the lost ranges fit into `spare`. The policies with the fewest nodes take their room first."""
    held: defaultdict[Policy, Counter[int]] = defaultdict(Counter)  # A node cannot take the ranges that it holds.
    for placement in {each for node in lost for each in projection.index.by_node.get(node, ())}:
        groups = projection.index.groups[placement]
        held[placement.policy].update(dict.fromkeys(placement.nodes, len(groups) - (PD_GROUP_ID in groups)))
    for policy in sorted(filter(eligible.get, held), key=lambda policy: (len(eligible[policy]), policy)):
        replicas = max(1, sum([held[policy][node] for node in lost]))
        size = ABSORB_FACTOR * sum([projection.cluster_view.space.policy_bytes[node, policy] for node in lost])
        missing = size
        for node in sorted(set(eligible[policy]).difference(lost), key=spare.__getitem__, reverse=True):
            taken = min(missing, spare[node], size * (1 - held[policy][node] / replicas))
            spare[node] -= taken
            missing -= taken
        if missing >= 1:
            return False
    return True
