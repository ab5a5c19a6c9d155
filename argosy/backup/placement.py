"""The placement rules of backups and copies, which are in force before any of their data is written (rule RF5)."""

from collections.abc import Collection, Iterable
from math import inf
from typing import Final

from argosy.backup.jobs import Job, Progress
from argosy.backup.manifest import BackupError
from argosy.backup.selection import RestoreTarget
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.base.terminal import escape_control_chars
from argosy.node.protocol.messages import Done
from argosy.ranges.placement.protocol.admin import ListNodes, ListNodesResponse
from argosy.ranges.placement.protocol.config import NODE_HEARTBEAT_SECONDS, RULE_SPANS_MAX, SUSPECT_SECONDS
from argosy.ranges.placement.protocol.rules import (
    GetPlacementPlan,
    ListPlacementRules,
    PlacementRule,
    PlacementRulesResponse,
    RuleReport,
    SetPlacementRule,
    format_labels,
)
from argosy.txn.client.admin import ask_pd
from argosy.txn.client.database import KvDatabase
from argosy.txn.placement.messages import ExportedRules, ExportRules
from argosy.txn.placement.subjects import INCOMPLETE, joined_spans, sql_subject
from argosy.txn.protocol.errors import BadInput, PermissionDenied, Unavailable

# The time that the empty ranges of a restore get to move: a fixed part, and a part for each span.
INSTALL_SECONDS: Final = 120.0
SPAN_SECONDS: Final = 2.0


def fetch_rules(database: KvDatabase) -> Coro[tuple[PlacementRule, ...]]:
    """Return all rules with their present spans."""
    return (yield from _export_rules(database)).rules


def _export_rules(database: KvDatabase) -> Coro[ExportedRules]:
    return (yield from ask_pd(database, ExportRules(is_fresh=True), ExportedRules))


def rules_at(target: RestoreTarget) -> tuple[PlacementRule, ...]:
    """Return the rules for a restore. Between two backups, only the earlier may know a table or its storage."""
    last = target.chain[-1]
    rules = {each.subject: each for each in last.placement_rules}
    earlier = target.chain[-2].placement_rules if target.timestamp < last.timestamp else ()
    for old in filter(sql_subject, earlier):
        rule = rules.get(old.subject, old)
        spans = joined_spans([old, rule])
        rules[old.subject] = rule.replace(spans=spans) if len(spans) <= RULE_SPANS_MAX else rule
    return tuple(rules.values())


def rule_like(model: PlacementRule, rule: PlacementRule) -> PlacementRule:
    """Return `rule` with the settings that `model` has."""
    return rule.replace(
        replicas=model.replicas or rule.replicas,
        required=model.required or rule.required,
        leader_preferences=model.leader_preferences or rule.leader_preferences,
    )


def check_rules(database: KvDatabase, rules: Iterable[PlacementRule]) -> Coro[None]:
    """Raise `BackupError` if the nodes cannot meet a rule, whatever it inherits."""
    for rule in {(each.replicas, each.required, each.leader_preferences): each for each in rules}.values():
        request = GetPlacementPlan(rule.replace(spans=(), replicas=rule.replicas or 1))
        if problem := (yield from ask_pd(database, request, RuleReport)).problem:
            raise _refusal(rule, problem)


def _refusal(rule: PlacementRule, problem: object) -> BackupError:
    text = f"the placement rule of {rule.name} cannot be met: {problem}; to restore without it, pass --ignore-placement"
    return BackupError(escape_control_chars(text))


def install_rules(database: KvDatabase, rules: Collection[PlacementRule], progress: Progress) -> Job[None]:
    """Set rules, and wait until their ranges are in place. Raises `BackupError`."""
    for rule in sorted(rules, key=lambda each: each.priority):
        try:
            yield ask_pd(database, SetPlacementRule(rule), Done)
        except BadInput as error:
            raise _refusal(rule, error) from error
    if rules:
        progress("placing ranges", 0, 0)
        timeout = INSTALL_SECONDS + SPAN_SECONDS * sum(len(each.spans) for each in rules)
        # The amounts of a restore's progress are bytes, so they cannot count ranges.
        yield from _wait(database, {each.subject for each in rules}, lambda stage, *_: progress(stage, 0, 0), timeout)


def place_copy(database: KvDatabase, rules: Collection[PlacementRule], progress: Progress) -> Job[tuple[str, ...]]:
    """Install those rules of a copy whose data has none yet, and return a note for each."""
    try:
        existing = {each.subject for each in (yield fetch_rules(database))} if rules else set()
    except PermissionDenied:
        return ("the placement rules of the source were left out, because only an admin can set them",)
    added = [each for each in rules if each.subject not in existing]
    yield check_rules(database, added)
    yield from install_rules(database, added, progress)
    return tuple(f"{each.name} has the placement rule of its source" for each in added)


def wait_for_rules(
    database: KvDatabase, name: str | None, progress: Progress | None, timeout: float | None
) -> Job[None]:
    """Wait until the rule with this name is met, or all. Raises BadInput or Unavailable."""
    if timeout is not None and not (isinstance(timeout, (int, float)) and timeout >= 0):
        raise BadInput(f"the timeout must be a number of seconds or None, not {timeout!r}")
    exported: ExportedRules = yield _export_rules(database)
    rules = [each for each in exported.rules if name in (None, each.name)]
    if stale := next((each for each in rules if each.subject in exported.unreadable), None):
        raise Unavailable(
            f"the placement rule of {stale.name} may miss new tables, because a table's definition in that database is "
            "damaged; restore the database from a backup, or remove the rule"
        )
    if partial := next((each for each in rules if sql_subject(each) and each.name.endswith(INCOMPLETE)), None):
        raise Unavailable(
            f"the placement rule of {partial.name} cannot be met, because a rule has at most {RULE_SPANS_MAX:,} spans; "
            "move some tables to another database"
        )
    if rules:
        yield from _wait(database, {each.subject for each in rules}, progress, inf if timeout is None else timeout)
    elif name is not None:
        raise BadInput(f"no placement rule has the name {name!r}; `argosy placement list` shows the rules")


def _wait(database: KvDatabase, subjects: set[bytes], progress: Progress | None, timeout: float) -> Job[None]:
    end = database.router.now() + timeout
    deadline = inf  # A node that restarts is a problem only for a moment.
    while True:
        listing: PlacementRulesResponse = yield ask_pd(database, ListPlacementRules(), PlacementRulesResponse)
        reports = [each for each in listing.reports if each.rule.subject in subjects]
        if (unmet := next((each for each in reports if not each.is_met), None)) is None:
            return
        obstacle = unmet.problem or unmet.warning or (yield _silent_nodes(database, unmet.rule))
        if database.router.now() >= end:
            reason = obstacle or "`argosy status` shows what delays its ranges"
            raise Unavailable(f"the placement rule of {unmet.rule.name} is not met after {timeout:g} s: {reason}")
        blocked = next((each for each in reports if each.problem), None)
        deadline = inf if blocked is None else min(deadline, database.router.now() + database.timeout)
        if blocked is not None and database.router.now() >= deadline:
            raise Unavailable(f"the placement rule of {blocked.rule.name} cannot be met: {blocked.problem}")
        if progress is not None:
            total = sum(each.ranges for each in reports)
            stage = f"the placement rule of {unmet.rule.name} waits: {obstacle}" if obstacle else "placing"
            stage = next((each.warning for each in reports if each.warning), escape_control_chars(stage))
            progress(stage, total - sum(each.unmet_ranges for each in reports), total)
        yield _pause()


def _silent_nodes(database: KvDatabase, rule: PlacementRule) -> Coro[str]:
    """Return a phrase for the nodes with a rule's labels that do not respond, if there are any."""
    listing = yield from ask_pd(database, ListNodes(), ListNodesResponse)
    silent = [
        str(each.node)
        for each in listing.nodes
        if each.state == "up"
        and each.silent_milliseconds >= 1000 * SUSPECT_SECONDS
        and set(rule.required).issubset(each.labels)
    ]
    if not silent:
        return ""
    labelled = f" with {format_labels(rule.required)}" if rule.required else ""
    if len(silent) == 1:
        return f"node {silent[0]}{labelled} does not respond; start it"
    return f"nodes {', '.join(silent)}{labelled} do not respond; start them"


def _pause() -> Coro[None]:
    yield Sleep(NODE_HEARTBEAT_SECONDS)
