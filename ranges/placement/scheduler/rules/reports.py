"""The plan and the progress of a placement rule, and what the nodes lack to meet it."""

from collections import Counter
from collections.abc import Iterable, Iterator
from math import isqrt

from argosy.node.base.terminal import format_size
from argosy.ranges.placement.metadata.range_index import RangeIndex
from argosy.ranges.placement.protocol.rules import PlacementRule, RuleReport, format_labels
from argosy.ranges.placement.scheduler.placement_index import Placement
from argosy.ranges.placement.scheduler.policy import diversified_voters, repaired_voters
from argosy.ranges.placement.scheduler.projection import ProjectedView
from argosy.ranges.placement.scheduler.rules.span_map import RuleMap, inherited_policy
from argosy.ranges.placement.scheduler.survival import survival
from argosy.ranges.placement.scheduler.topology import DEFAULT_POLICY, Policy


def _wanted_voters(projection: ProjectedView, policy: Policy) -> int:
    return policy.replicas or projection.desired_voters(Placement(()))


def shortage(projection: ProjectedView, policies: Iterable[Policy]) -> str:
    """Return what the nodes lack to meet one of the policies, or an empty string."""
    for policy in sorted(set(policies) - {DEFAULT_POLICY}):
        topology = projection.topology.under(policy)
        nodes = topology.permitted(projection.staying)
        machines = len(set(map(projection.cluster_view.machine, nodes)))
        wanted = _wanted_voters(projection, policy)
        labelled = f" with {format_labels(policy.required)}" if policy.required else ""
        if machines < wanted:
            needs = f"{wanted} machine{'s' if wanted > 1 else ''}{labelled}"
            return f"it needs {needs}, and the cluster has {machines}; add nodes{labelled}, or change the rule"
        if policy.preferences and min(map(topology.leader_rank, nodes)) == len(policy.preferences):
            places = " or ".join(map(str, policy.preferences))
            return f"no node{labelled} is in {places}, where leaders are preferred; add one, or change the rule"
    return ""


def rule_shortage(projection: ProjectedView, rule_map: RuleMap, rule: PlacementRule) -> str:
    """Return the `shortage` of all keys in the rule's spans, with what they inherit."""
    policies = rule_map.policies(rule.spans)
    if not policies and rule.subject in rule_map.rules:
        policies = {inherited_policy([rule])}
    return shortage(projection, policies)


def is_met(projection: ProjectedView, placement: Placement) -> bool:
    """Return whether a range has the number of replicas, the labels and the leader that its policy asks for."""
    policy = placement.policy
    topology = projection.topology.under(policy)
    if not projection.is_healthy(placement) or len(placement.voters) < policy.replicas:
        return False
    if not all(map(topology.permits, placement.voters)):
        return False
    if not policy.preferences:
        return True
    ideal = topology.ideal_voters(projection.targets, len(placement.voters))
    return topology.leader_rank(placement.leader) <= min(map(topology.leader_rank, ideal or placement.voters))


def rule_warnings(projection: ProjectedView) -> Iterator[str]:
    """Yield a sentence for each thing that the nodes lack, and one for the ranges that lie outside their labels."""
    problems = {shortage(projection, [policy]) for policy in projection.index.policies()}
    yield from [f"a placement rule is not met: {problem}" for problem in sorted(problems) if problem]
    outside = [
        each for (_, penalty, _), group in projection.index.by_penalty.items() if penalty.outside for each in group
    ]
    if count := sum(len(projection.index.groups[each]) for each in outside):
        ranges = "1 range has" if count == 1 else f"{count} ranges have"
        yield f"{ranges} replicas on nodes without the required labels; see `argosy placement`"


class RuleReporter:
    """The source of the reports for one request. `rule_map` may be hypothetical."""

    def __init__(self, projection: ProjectedView, range_index: RangeIndex, rule_map: RuleMap, alive: set[int]) -> None:
        self._projection = projection
        self._range_index = range_index
        self._rule_map = rule_map
        self._alive = alive
        self._final: dict[Placement, Placement] = {}

    def report(self, rule: PlacementRule) -> Iterator[RuleReport | int]:
        """Yield the cost of each step, to let the caller pause, and then the report. Visiting a range costs 1."""
        projection, view = self._projection, self._projection.cluster_view
        sizes: dict[int, int] = {}
        unmet: set[int] = set()
        parts: dict[Placement, set[int]] = {}
        for group_id, placement, must_split in self._parts(rule):
            sizes[group_id] = view.stats(group_id).size
            parts.setdefault(placement, set()).add(group_id)
            if must_split:
                unmet.add(group_id)
            yield 1
        final: Counter[Placement] = Counter()
        moving: Counter[Policy] = Counter()
        for placement, group_ids in parts.items():
            target = placement
            if not is_met(projection, placement):
                unmet |= group_ids
                origin = self._origin(placement)
                if origin not in self._final:
                    self._final[origin] = self._final_placement(placement)
                    yield len(projection.targets)
                target = self._final[origin]
            final[target] += len(group_ids)
            copies = len(set(target.voters) - set(placement.voters))
            moving[placement.policy] += copies * sum(sizes[each] for each in group_ids)
            yield 1
        level, limit = survival(view, final or {self._ideal_placement(rule): 1}, self._alive)
        yield isqrt(len(view.nodes))
        yield RuleReport(
            rule=rule.replace(spans=()),
            ranges=len(sizes),
            size=sum(sizes.values()),
            unmet_ranges=len(unmet),
            moving_bytes=moving.total(),
            survives=level,
            survival_limit=limit,
            problem=rule_shortage(projection, self._rule_map, rule),
            warning=self._lack_of_room(moving),
        )

    def _parts(self, rule: PlacementRule) -> Iterator[tuple[int, Placement, bool]]:
        """Yield each range in the rule's spans, its placement under each policy there, and whether it must split."""
        for start, end in rule.spans:
            key = start
            while key < end and (entry := next(self._range_index.iter_from(key), None)) is not None:
                descriptor = entry.descriptor
                placement = self._projection.cluster_view.placement(descriptor.group_id)
                assert placement is not None, "the view has every range of the index"
                must_split = self._rule_map.split_key(descriptor.start, descriptor.end) is not None
                is_unreported = key < descriptor.start  # The catalog has only one side of a split.
                for policy in sorted(self._rule_map.policies([(key, min(end, descriptor.end))])):
                    yield descriptor.group_id, placement._replace(policy=policy), must_split or is_unreported
                key = descriptor.end

    def _origin(self, placement: Placement) -> Placement:
        """Return what the final placement depends on. Voters that are sure to be replaced all count as node 0."""
        projection, voters = self._projection, placement.voters
        topology = projection.topology.under(placement.policy)
        if projection.can_change(placement) and topology.ideal_voters(projection.targets, len(voters)):
            voters = tuple(sorted(node if topology.permits(node) else 0 for node in voters))
        return placement._replace(voters=voters, leader=0)

    def _final_placement(self, placement: Placement) -> Placement:
        """Return the placement at which repairs and the spread come to rest."""
        for choose_voters in (repaired_voters, diversified_voters):
            while voters := choose_voters(self._projection, placement, False, 0):
                placement = placement.with_voters(tuple(sorted(voters)))
        return placement

    def _ideal_placement(self, rule: PlacementRule) -> Placement:
        projection = self._projection
        policy = inherited_policy([rule]) if rule.subject in self._rule_map.rules else DEFAULT_POLICY
        voters = projection.topology.under(policy).ideal_voters(projection.targets, _wanted_voters(projection, policy))
        return Placement(voters, policy=policy)

    def _lack_of_room(self, moving: Counter[Policy]) -> str:
        projection = self._projection
        for policy, size in moving.items():
            rooms = [projection.rooms[node] for node in projection.topology.under(policy).permitted(projection.targets)]
            spare = int(sum(max(0.0, room.likely_spare() + room.incoming) for room in rooms))
            if spare < size:
                return (
                    f"up to {format_size(size)} must move to nodes that have room for {format_size(spare)}; add nodes"
                )
        return ""
