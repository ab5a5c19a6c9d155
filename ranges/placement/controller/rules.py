"""The service that plans and lists placement rules, in steps that do not delay the oracle."""

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.protocol.messages import NotLeader
from argosy.ranges.placement.controller.leader_context import LeaderContext
from argosy.ranges.placement.controller.repeats import RepeatedRequests
from argosy.ranges.placement.protocol.config import PLAN_OPERATORS_PER_STEP, PLAN_PAUSE_SECONDS, REPORT_WAIT_SECONDS
from argosy.ranges.placement.protocol.rules import (
    GetPlacementPlan,
    ListPlacementRules,
    PlacementRule,
    PlacementRulesResponse,
    RuleReport,
)
from argosy.ranges.placement.protocol.upgrade import GetClusterVersion, UpgradeStatus
from argosy.ranges.placement.scheduler.health import alive_nodes
from argosy.ranges.placement.scheduler.projection import ProjectedView
from argosy.ranges.placement.scheduler.rules.reports import RuleReporter


def report_rules(
    context: LeaderContext, request: GetPlacementPlan | ListPlacementRules, repeats: RepeatedRequests
) -> Coro[RuleReport | PlacementRulesResponse | NotLeader]:
    """Answer a request for a plan or a list. That can outlast an attempt, so repetitions share the work."""
    # Any query confirms the lease. A deposed leader could otherwise omit a rule.
    if type((yield from context.call_pd(GetClusterVersion()))) is not UpgradeStatus or not context.is_current:
        return NotLeader(PD_GROUP_ID, 0)
    key = (request, context.catalog.load_rules().revision)
    if repeats.is_repeat(context, key):
        work = repeats.wait_for_reply(context, key, REPORT_WAIT_SECONDS)
    else:
        work = repeats.execute(context, key, _report(context, request))
    reply: RuleReport | PlacementRulesResponse | NotLeader = yield from work
    return reply if context.is_current else NotLeader(PD_GROUP_ID, 0)


def _report(
    context: LeaderContext, request: GetPlacementPlan | ListPlacementRules
) -> Coro[RuleReport | PlacementRulesResponse | NotLeader]:
    catalog = context.catalog
    rule_map = catalog.load_rules().map
    if isinstance(request, ListPlacementRules):
        rules = [rule for subject, rule in sorted(rule_map.rules.items()) if request.subject in (b"", subject)]
    else:
        subject = request.rule.subject
        rules = [rule_map.rules.get(subject, request.rule) if request.is_removal else request.rule]
        rule_map = rule_map.with_rule(subject, None if request.is_removal else request.rule)
    view = catalog.refresh_view()
    reporter = RuleReporter(ProjectedView(view), catalog.range_index, rule_map, alive_nodes(view))
    reports: list[RuleReport] = []
    cost = 0
    for step in (step for rule in rules for step in reporter.report(rule)):
        if isinstance(step, RuleReport):
            reports.append(step)
            continue
        cost += step
        if cost >= PLAN_OPERATORS_PER_STEP:
            cost = 0
            yield Sleep(PLAN_PAUSE_SECONDS)
            if not context.is_current:
                return NotLeader(PD_GROUP_ID, 0)
    if isinstance(request, GetPlacementPlan):
        return reports[0]
    default = PlacementRule(b"", "default", replicas=view.settings.replicas, leader_preferences=view.leader_preferences)
    return PlacementRulesResponse(tuple(reports), default)
