"""Simulated clusters with placement rules (PL1 to PL4) and distant regions."""

from argosy.node.protocol.messages import Done, Refused
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.base.locality import Locality
from argosy.ranges.placement.protocol.admin import ListRanges, MoveLeader, MoveReplica
from argosy.ranges.placement.protocol.config import DEMAND_WINDOW_SECONDS
from argosy.ranges.placement.protocol.decommission import GetNodePlan
from argosy.ranges.placement.protocol.merge import AdminMerge
from argosy.ranges.placement.protocol.rules import (
    GetPlacementPlan,
    ListPlacementRules,
    PlacementRule,
    RemovePlacementRule,
    SetPlacementRule,
)
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.zones import ZoneLayout, parse_sites
from tests.simulator.invariants.rest import check_rest
from tests.simulator.invariants.rules import check_rules_met
from tests.simulator.invariants.spread import groups
from tests.simulator.zone_scenarios import DEAD_SECONDS, ZonedCluster

START = USER_SPACE + b"p"
RULE = PlacementRule(b"\xffp", "pinned", ((START, USER_SPACE + b"q"),))
EAST = RULE.replace(required=(("region", "east"),))
SITES = "east/a east/b east/c west/a south/a"


def ask(zoned, message):
    return zoned.execute(zoned.admin_client.client.router.call_pd(message, 30.0))


def require(condition, evidence) -> None:
    if not condition:
        raise Violation(f"unexpected: {evidence}")


def pinned_prefix(seed: int) -> None:
    """Check a rule from its plan to a restart of all nodes, and the loss of one that nothing may replace."""
    zoned = ZonedCluster(seed, ZoneLayout(parse_sites(SITES)), ranges=1)
    plan = ask(zoned, GetPlacementPlan(EAST))
    require((plan.unmet_ranges, plan.survives, plan.moving_bytes) == (1, "zone", 2 * plan.size), plan)
    refusal = ask(zoned, SetPlacementRule(EAST.replace(replicas=5)))
    require("5 machines with region=east, and the cluster has 3" in str(refusal), refusal)
    zoned.order(SetPlacementRule(EAST))
    check_rules_met(zoned.cluster)
    check_rest(zoned.cluster)
    (pinned,) = ask(zoned, ListRanges(START, 1)).ranges
    require(pinned.rule == "pinned" and pinned.is_rule_met, pinned)
    for request in (AdminMerge(START), MoveReplica(pinned.descriptor.group_id, 1, 4)):
        reply = ask(zoned, request)
        require(isinstance(reply, Refused) and "placement rule" in reply.reason, reply)
    plan = ask(zoned, GetNodePlan(3, "decommission"))
    require("add a node with region=east" in plan.reason, plan)
    for node in zoned.cluster.nodes:
        node.crash()
        node.restart()
    zoned.cluster.nodes[2].crash()
    zoned.world.run(2 * DEAD_SECONDS)
    check_rest(zoned.cluster)
    (report,) = ask(zoned, ListPlacementRules()).reports
    require(report.unmet_ranges == 1 and "the cluster has 2" in report.problem, report)
    status = zoned.status()
    require(status.under_replicated == 1 and report.problem in status.warnings[0], status)


def rule_during_move(seed: int) -> None:
    """Check that a learner is not promoted after a rule has excluded its node."""
    zoned = ZonedCluster(seed, ZoneLayout(parse_sites(SITES)), ranges=1)
    leader, voters = next((leader, voters) for group_id, leader, voters in groups(zoned.cluster) if group_id)
    spare = next(node for node in zoned.cluster.nodes if node not in voters)
    zoned.admin_client.spawn(zoned.admin_client.client.router.call_pd(MoveReplica(1, 4, spare.node), 30.0))
    require(zoned.world.run(10.0, lambda: bool(leader.store.replicas.by_group[1].configuration.learners)), "no learner")
    spare.crash()
    zoned.order(SetPlacementRule(RULE.replace(required=(("region", "west"),)), is_forced=True))
    spare.restart()
    check_rules_met(zoned.cluster)
    check_rest(zoned.cluster)


def distant_regions(seed: int) -> None:
    """Check that leaders follow the oracle, and that the oracle follows clients, pinned leaders and an admin."""
    zoned = ZonedCluster(seed, ZoneLayout(parse_sites("east/a west/a south/a")), ranges=3)

    def write_while_oracle_is_on(node: int) -> None:
        end = zoned.world.now + 4 * DEMAND_WINDOW_SECONDS
        while zoned.world.now < end and zoned.cluster.nodes[node - 1].store.replicas.by_group[0].leader_term:
            zoned.execute(zoned.admin_client.database.put(b"p", b"value"))

    def require_leaders_on(node: int) -> None:
        check_rest(zoned.cluster)
        leaders = {group_id: leader.node for group_id, leader, _ in groups(zoned.cluster)}
        require(set(leaders.values()) == {node}, leaders)

    zoned.admin_client.client.locality = Locality("west")
    write_while_oracle_is_on(1)
    require_leaders_on(2)
    zoned.order(SetPlacementRule(RULE.replace(leader_preferences=(Locality("south"),))))
    write_while_oracle_is_on(2)
    require_leaders_on(3)
    zoned.order(RemovePlacementRule(RULE.subject, RULE.name))
    reply = ask(zoned, MoveLeader(0, 1))
    require(reply == Done(), reply)
    write_while_oracle_is_on(1)
    require_leaders_on(1)


SCENARIOS = {each.__name__: each for each in (pinned_prefix, rule_during_move, distant_regions)}
