"""The widest failure that every group survives, and the reason why a wider one would stop some."""

from collections import Counter
from collections.abc import Mapping, Set
from typing import NamedTuple

from argosy.ranges.base.locality import LEVELS, Locality
from argosy.ranges.placement.protocol.rules import format_labels
from argosy.ranges.placement.scheduler.cluster_view import ClusterView
from argosy.ranges.placement.scheduler.placement_index import Placement
from argosy.ranges.placement.scheduler.projection import ProjectedView

NODE, NOTHING = "node", "nothing"
DOMAINS_MIN = 3  # With two, one of them holds the majority.
NODES_SHOWN_MAX = 8


class Survival(NamedTuple):
    """The widest of `LEVELS` of which any one can fail, or else `NODE` or `NOTHING`, and what prevents the next."""

    level: str
    limit: str


def survival(cluster_view: ClusterView, groups: Mapping[Placement, int], alive: Set[int]) -> Survival:
    """Judge the cluster, given the number of groups with each placement and the nodes that count as running.

    A level counts only if its label, and each wider one, is set on all nodes that hold voters or on none. A node
    without the label could be anywhere.
    """
    holders = sorted({node for each in groups for node in each.voters} & cluster_view.nodes.keys())
    labelled = [level for level in LEVELS if len(_lacking(cluster_view, holders, level)) < len(holders)]
    limit = ""
    for level in (*labelled, NODE):
        obstacle = _missing_labels(cluster_view, holders, level) or _obstacle(cluster_view, groups, alive, level)
        if not obstacle:
            wider = {"region": "", "zone": "region"}.get(level, "zone")
            advice = f"to survive the loss of a {wider}, give the nodes `{wider}` labels" if wider else ""
            return Survival(level, limit or advice)
        limit = f"to survive the loss of a {level}, {obstacle}"
    return Survival(NOTHING, limit)


def _lacking(cluster_view: ClusterView, nodes: list[int], level: str) -> list[int]:
    return [node for node in nodes if not cluster_view.nodes[node].locality[LEVELS.index(level)]]


def _missing_labels(cluster_view: ClusterView, holders: list[int], level: str) -> str:
    """Return the advice to complete a label that `level` depends on, or an empty string."""
    for name in () if level == NODE else LEVELS[: LEVELS.index(level) + 1]:
        lacking = _lacking(cluster_view, holders, name)
        if 0 < len(lacking) < len(holders):
            return f"give {_format_nodes(lacking)} a `{name}` label too"
    return ""


def _obstacle(cluster_view: ClusterView, groups: Mapping[Placement, int], alive: Set[int], level: str) -> str:
    """Return what must happen before any one domain of the level can fail, or an empty string if it can."""
    exposed = [each for each in groups if not _survives(cluster_view, each.voters, alive, level)]
    if not exposed:
        return ""
    policy = min(each.policy for each in exposed)
    exposed = [each for each in exposed if each.policy == policy]
    topology = cluster_view.topology.under(policy)
    if policy.replicas == 1:
        return "raise the number of replicas in the placement rule that has only one"
    if pinned := [label for label in policy.required if label[0] == level]:
        return f"change the placement rule that requires {format_labels(tuple(pinned))}"
    if not policy.replicas and cluster_view.settings.replicas == 1:
        return "raise the number of replicas with `argosy rules --replicas`"
    members = [node for node, view in cluster_view.nodes.items() if view.state not in ("leaving", "removed")]
    members = topology.permitted(members)
    machines = set(map(cluster_view.machine, members))
    count = len(machines if level == NODE else {_domain(cluster_view, each, level) for each in members})
    if count < DOMAINS_MIN:
        place = "on separate machines" if level == NODE else f"in more {level}s"
        if policy.required:
            place = f"with {format_labels(policy.required)} {place}"
        return f"add nodes {place}: there {'is' if count == 1 else 'are'} {count}, and {DOMAINS_MIN} are needed"
    if down := sorted({abs(node) for each in exposed for node in each.voters if node not in alive}):
        return f"repair or replace {_format_nodes(down)}"
    targets = ProjectedView(cluster_view).targets
    ideal = topology.ideal_voters(targets, max(DOMAINS_MIN, *[len(each.voters) for each in exposed]))
    if ideal and _survives(cluster_view, ideal, set(ideal), level):
        moving = sum(groups[each] for each in exposed)
        return f"wait until the replicas of {moving} Raft group{'' if moving == 1 else 's'} have moved"
    if idle := sorted(set(members) - set(targets)):
        return f"let {_format_nodes(idle)} take replicas again, or add nodes"
    if not ideal:
        return "add nodes that can hold the replicas"
    ((fullest, _),) = Counter(_domain(cluster_view, node, level) for node in ideal).most_common(1)
    return f"add nodes outside {Locality(*fullest)}, which has to hold a majority of the replicas"


def _domain(cluster_view: ClusterView, node: int, level: str) -> tuple[str, ...]:
    return (str(node),) if level == NODE else cluster_view.nodes[node].locality[: LEVELS.index(level) + 1]


def _survives(cluster_view: ClusterView, voters: tuple[int, ...], alive: Set[int], level: str) -> bool:
    domains = [_domain(cluster_view, node, level) for node in voters if node in alive]
    return len(domains) - max(map(domains.count, domains), default=0) > len(voters) // 2


def _format_nodes(nodes: list[int]) -> str:
    more = f" and {len(nodes) - NODES_SHOWN_MAX} more" if len(nodes) > NODES_SHOWN_MAX else ""
    return f"node{'s' if len(nodes) > 1 else ''} {', '.join(map(str, nodes[:NODES_SHOWN_MAX]))}{more}"
