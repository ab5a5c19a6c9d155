"""The records in which the API describes placement rules, and the requests behind them."""

from collections.abc import Sequence
from dataclasses import dataclass

from argosy.api.arguments import BytesOrStr, as_bytes
from argosy.api.mapping.rows import mapping_prefix
from argosy.node.base.coroutine import Coro
from argosy.node.protocol.messages import Done, Refused
from argosy.ranges.base.keys import ETCD_SPACE, SQL_SPACE
from argosy.ranges.base.locality import parse_locality
from argosy.ranges.placement.protocol.rules import (
    GetPlacementPlan,
    Labels,
    ListPlacementRules,
    PlacementRule,
    PlacementRulesResponse,
    RemovePlacementRule,
    RuleReport,
    SetPlacementRule,
    format_labels,
)
from argosy.txn.client.admin import ask_pd
from argosy.txn.client.database import KvDatabase
from argosy.txn.placement.messages import ExportedRules, ExportRules
from argosy.txn.placement.subjects import DROPPED, joined_spans, prefix_rule
from argosy.txn.protocol.errors import BadInput, BadType, OutcomeUnknown
lazy from argosy.api.table_placement import find_tables


@dataclass(frozen=True, slots=True)
class PlacementInfo:
    """A placement rule, or the plan for a change of one. A setting that is None or empty is inherited.

    `unmet_ranges` have yet to split or move, which copies up to `bytes_to_move`. The data then survives the loss of the
    failure domain `survives`, such as "zone". `problem` says what the nodes lack to meet the rule, and `warning`
    announces a lack of disk space.
    """

    name: str
    replicas: int | None
    require: str
    prefer_leaders: tuple[str, ...]
    met: bool
    range_count: int
    size: int
    unmet_ranges: int
    bytes_to_move: int
    survives: str
    problem: str
    warning: str


def _info(report: RuleReport) -> PlacementInfo:
    return PlacementInfo(
        name=report.rule.name,
        replicas=report.rule.replicas or None,
        require=format_labels(report.rule.required),
        prefer_leaders=tuple(map(str, report.rule.leader_preferences)),
        met=report.is_met,
        range_count=report.ranges,
        size=report.size,
        unmet_ranges=report.unmet_ranges,
        bytes_to_move=report.moving_bytes,
        survives=report.survives,
        problem=report.problem,
        warning=report.warning,
    )


def list_rules(core: KvDatabase) -> Coro[list[PlacementInfo]]:
    """Return all rules, ordered by name."""
    listing = yield from ask_pd(core, ListPlacementRules(), PlacementRulesResponse)
    return sorted(map(_info, listing.reports), key=lambda each: each.name)


def find_data(
    core: KvDatabase,
    prefix: BytesOrStr | None = None,
    etcd_prefix: BytesOrStr | None = None,
    mapping: str | None = None,
    database: str | None = None,
    table: str | None = None,
) -> Coro[PlacementRule]:
    """Return a rule without settings for some data. It has no subject if that database or table does not exist."""
    if sum(each is not None for each in (prefix, etcd_prefix, mapping, database if table is None else table)) != 1:
        raise BadInput("name one prefix, etcd prefix, mapping, database or table")
    if prefix is not None:
        return _at_once(prefix_rule(core.keyspace.range_key(as_bytes(prefix))))
    if etcd_prefix is not None:
        key = core.with_keyspace(ETCD_SPACE).keyspace.range_key(as_bytes(etcd_prefix))
        return _at_once(prefix_rule(key, "etcd prefix"))
    if mapping is not None:
        key = core.keyspace.range_key(mapping_prefix(mapping))
        return _at_once(prefix_rule(key, "mapping", mapping.encode(errors="replace")))
    return find_tables(core, database, table)


def _at_once(rule: PlacementRule) -> Coro[PlacementRule]:
    yield from ()
    return rule


def _parse_labels(text: str) -> Labels:
    pairs = [each.partition("=") for each in text.split(",") if text]
    return tuple(sorted((name.strip(), value.strip()) for name, _, value in pairs))


def set_rule(
    core: KvDatabase,
    data: Coro[PlacementRule],
    replicas: int | None,
    labels: str,
    leaders: Sequence[str],
    dry_run: bool,
) -> Coro[PlacementInfo]:
    """Plan a rule for the result of `find_data`, and set it unless this is a `dry_run`. Raises BadInput."""
    leaders = [leaders] if isinstance(leaders, str) else leaders
    if not all(isinstance(each, str) for each in (labels, *leaders)):
        raise BadType('`require` and `prefer_leaders` take texts such as "region=east,zone=a"')
    if replicas is not None and (type(replicas) is not int or replicas < 1):
        raise BadInput(f"the number of replicas must be 1, 3, 5 or 7, not {replicas!r}")
    if not (replicas or labels or leaders):
        raise BadInput("give at least one of the number of replicas, the required labels and the preferred leaders")
    rule = yield from data
    if not rule.subject:
        raise BadInput(f"{rule.name} does not exist; create it before its rule")
    # An earlier rule also has the storage that is dropped, or is being loaded.
    spans = joined_spans((rule, *(yield from ask_pd(core, ExportRules(rule.subject), ExportedRules)).rules))
    try:
        rule = rule.replace(spans=spans, replicas=replicas or 0, required=_parse_labels(labels))
        rule = rule.replace(leader_preferences=tuple(map(parse_locality, leaders)))
        rule.check()
    except ValueError as error:
        raise BadInput(str(error)) from None
    plan = yield from ask_pd(core, GetPlacementPlan(rule), RuleReport)
    if plan.problem:
        raise BadInput(f"the rule for {rule.name} cannot be met: {plan.problem}")
    if not dry_run:
        yield from _send_once(core, SetPlacementRule(rule))
    return _info(plan)


def remove_rule(core: KvDatabase, data: Coro[PlacementRule], dry_run: bool) -> Coro[PlacementInfo]:
    """Plan to remove the rule of some data, or else of its dropped namesake, and do so unless this is a `dry_run`."""
    wanted = yield from data
    rules = (yield from ask_pd(core, ExportRules(), ExportedRules)).rules
    found = [each for each in rules if each.subject == wanted.subject]
    found += [each for each in rules if each.name == wanted.name + DROPPED and each.subject.startswith(SQL_SPACE)]
    if not found:
        raise BadInput(f"{wanted.name} has no rule of its own; `argosy placement list` shows the rules")
    plan = yield from ask_pd(core, GetPlacementPlan(found[0], is_removal=True), RuleReport)
    if not dry_run:
        yield from _send_once(core, RemovePlacementRule(found[0].subject, found[0].name))
    return _info(plan)


def _send_once(core: KvDatabase, command: SetPlacementRule | RemovePlacementRule) -> Coro[None]:
    """Send a change. Repeating it after a lost reply could undo the change that has followed it."""
    reply = yield from core.router.call_pd_once(command, core.timeout)
    if isinstance(reply, Refused):
        raise BadInput(reply.reason)
    if not isinstance(reply, Done):
        raise OutcomeUnknown("the cluster did not reply, but may have changed the rule; list the rules to find out")
