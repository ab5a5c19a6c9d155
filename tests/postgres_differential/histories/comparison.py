"""The first failure of a history, and shrinking."""

import re
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, replace
from textwrap import indent

from tests.postgres_differential.histories.differences import Difference, find_difference, find_leniency
from tests.postgres_differential.histories.model import Step
from tests.postgres_differential.histories.reference import ORDERS, Postgres
from tests.postgres_differential.histories.subjects import IDLE, INTERNAL_ERROR, Argosy, Node, Outcome
from tests.shortcuts.selection import AuditFailed
from tests.shortcuts.variation import Variation


@dataclass(frozen=True)
class Failure:
    """A history whose last step shows a difference."""

    steps: list[Step]
    script: list[str]
    difference: Difference

    def __str__(self) -> str:
        kind, ours, theirs = self.difference
        return "\n".join([*self.script, indent(f"{kind}\n  Argosy:     {ours}\n  PostgreSQL: {theirs}", "-- ")])


@dataclass(frozen=True)
class Incomparable:
    """A step after which the databases may rightly differ."""

    position: int
    reason: str


def compare(steps: list[Step], node: Node, postgres: Postgres, counts: Counter, variation: Variation) -> Failure | None:
    """Run a history on both databases. After a step that cannot be compared, it starts again without that."""
    agreed = 0
    while True:
        postgres.reset()
        try:
            with variation.applied(), node.new_subject() as argosy:
                for step in steps[:agreed]:
                    argosy.run(step, reads_tables=False)
                    postgres.run(step, reads_tables=False)
                result = _compare_from(agreed, steps, argosy, postgres, counts)
        except AuditFailed as error:
            return Failure(steps, argosy.script, Difference("audit", str(error), "not audited"))
        if not isinstance(result, Incomparable):
            return result
        counts[f"left out: {result.reason}"] += 1
        agreed = result.position
        steps = steps[:agreed] + steps[agreed + 1 :]


def _compare_from(
    start: int, steps: list[Step], argosy: Argosy, postgres: Postgres, counts: Counter
) -> Failure | Incomparable | None:
    for position, step in enumerate(steps[start:], start):
        done = steps[: position + 1]
        ours = argosy.run(step)
        theirs = postgres.run(step)
        if not step.is_setup:
            counts["steps"] += 1
            counts["steps that fail"] += bool(theirs.state)
        reason = ""
        if difference := find_difference(step, ours, theirs):
            reason = (
                find_leniency(done, ours, theirs)
                or _find_order_dependence(done, ours, theirs, postgres)
                or _find_early_check(done, ours, theirs, postgres)
            )
            if not reason:
                return Failure(done, argosy.script, difference)
            argosy.record("COMMIT")  # Whatever Argosy has accepted must not commit damage.
        if argosy.status == IDLE and not step.is_setup and (damage := argosy.find_damage()):
            return Failure(done, argosy.script, Difference("argosy check --sql", damage, "not checked"))
        if reason:
            return Incomparable(position, reason)
    return None


def _find_order_dependence(steps: list[Step], ours: Outcome, theirs: Outcome, postgres: Postgres) -> str:
    """Return a reason if PostgreSQL's own outcome of the last step depends on the order in which it visits rows."""
    step = steps[-1]
    # Reordering discards the pending checks of the rows, so it says nothing about a statement that runs those.
    if ours.state == INTERNAL_ERROR or step.is_setup or step.text.startswith(("COMMIT", "SET", "ALTER")):
        return ""
    varies = any(find_difference(step, postgres.run_reordered(steps, each), theirs) for each in ORDERS)
    return "the order of rows or foreign keys matters" if varies else ""


def _find_early_check(steps: list[Step], ours: Outcome, theirs: Outcome, postgres: Postgres) -> str:
    """Return a reason if PostgreSQL only differs by checking a foreign key before an action has satisfied it."""
    step = steps[-1]
    has_violation = theirs.state == "23503" or any(each.startswith("caught 23503") for each in theirs.notices)
    if ours.state or not has_violation or not re.search(r"DELETE FROM|SET id", step.text):
        return ""
    unchecked = (postgres.run_reordered(steps, each, checks_foreign_keys=False) for each in ORDERS)
    agrees = any(not find_difference(step, ours, each) for each in unchecked)
    return "foreign keys are checked after all actions" if agrees else ""


def shrink(failure: Failure, run: Callable[[list[Step]], Failure | None]) -> Failure:
    """Remove steps for as long as the same kind of difference remains."""

    def attempt(steps: list[Step]) -> Failure:
        smaller = run(steps)
        return smaller if smaller and smaller.difference.kind == failure.difference.kind else failure

    failure = attempt([each for each in failure.steps[:-1] if each.is_setup] + failure.steps[-1:])
    for size in (4, 1):
        for end in range(len(failure.steps) - 1, 0, -size):
            if end < len(failure.steps):
                failure = attempt(failure.steps[: max(end - size, 0)] + failure.steps[end:])
    return attempt([replace(each, is_guarded=False) for each in failure.steps])
