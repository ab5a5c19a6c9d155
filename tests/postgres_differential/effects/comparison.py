"""The comparison of a statement's errors, calls and written rows with those of PostgreSQL."""

import re

from tests.postgres_differential.effects.generator import EXACT, FREE, HALF, NEVER
from tests.postgres_differential.histories.subjects import Outcome, Subject

CALLS = "TABLE log"
TABLES = "TABLE t UNION ALL SELECT k, v, NULL FROM u"


def observe(subject: Subject, statement: str) -> Outcome:
    """Run a statement, read the calls and the tables, and roll back."""
    subject.send("BEGIN")
    outcome = subject.send(statement)
    queries = (CALLS, TABLES) if re.search("INSERT|UPDATE|DELETE", statement) else (CALLS,)
    for query in () if outcome.state else queries:
        answer = subject.send(query)
        assert not answer.state, answer.message
        outcome.contents[query] = answer.rows
    subject.send("ROLLBACK")
    return outcome


def hidden_from_planner(statement: str) -> str:
    """Return an equivalent statement in which PostgreSQL's planner neither adds nor saves calls.

    That planner calls a STABLE function of constants for an estimate, even in a branch. It removes the branches behind
    a constant, which can make a subquery uncorrelated. It also turns the argument of a lone `min` into a condition.
    """
    statement = re.sub(r"(stable_fail\('[^']+', )(\d)", r"\1(SELECT \2)", statement)
    statement = statement.replace("WHEN false", "WHEN (SELECT false)").replace(", 1, ", ", (SELECT 1), ")
    return f"{statement} HAVING count(*) >= 0" if statement.startswith("SELECT min(") else statement


def calls(outcome: Outcome, *kinds: str) -> list[str]:
    """Return the label and the value of each logged call of these kinds."""
    return [each for each in outcome.contents.get(CALLS, ()) if each.startswith(kinds)]


def find_violation(outcome: Outcome) -> str:
    """Describe what no plan may do: half of a call, a guarded call, or an error that no call has raised."""
    if outcome.state and not outcome.message.startswith((EXACT, FREE)):
        return f"error {outcome.state}: {outcome.message}"
    return ", ".join(calls(outcome, HALF, NEVER))


def find_difference(ours: Outcome, theirs: Outcome) -> str:
    """Describe how two outcomes differ, or return an empty text."""
    for name, outcome in (("PostgreSQL", theirs), ("Argosy", ours)):
        if violation := find_violation(outcome):
            return f"{name} has {violation}"
    if ours.state != theirs.state and (ours.message.startswith(FREE) or theirs.message.startswith(FREE)):
        return ""
    expected = _compared(theirs)
    for name, found in _compared(ours).items():
        if found != expected[name]:
            return f"{name}: {found}, but PostgreSQL has {expected[name]}"
    return ""


def _compared(outcome: Outcome) -> dict[str, object]:
    return {
        "error": outcome.state,
        "answer": (outcome.tag, outcome.rows),
        "calls": calls(outcome, EXACT),
        "tables": outcome.contents.get(TABLES),
    }
