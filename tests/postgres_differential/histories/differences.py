"""The differences between two outcomes that SQL does not leave open, and those that the manual lists."""

import re
from collections import Counter
from dataclasses import replace
from itertools import product
from typing import NamedTuple

from tests.postgres_differential.histories.model import Step
from tests.postgres_differential.histories.subjects import INTERNAL_ERROR, Outcome

# A statement can meet several of these errors, in different rows or constraints, and may report any of them.
ROW_ERRORS = ("21000", "22", "23", "27000", "P0001")
# A schema change that gets further than in PostgreSQL can meet a dependent or missing object.
SCHEMA_ERRORS = ("2BP01", "42703", "42704")


class Leniency(NamedTuple):
    """Statements that Argosy runs although PostgreSQL refuses them.

    The patterns are for the statement, for PostgreSQL's error, and for an earlier step. The last can use the error's
    groups.
    """

    topic: str
    statement: str
    error: str
    definition: str = ""


UPSERT_OF_DISTINCT_KEYS = r"^(?!.*\(('?k?\d+)(\.0)?'?, .*\), \(\1\b).* DO UPDATE"
LENIENCIES = (
    Leniency("upsert of a row that code has changed", UPSERT_OF_DISTINCT_KEYS, "21000", r"FUNCTION.*(UPDATE|INTO) t\d"),
    Leniency(
        "deferred check of SET DEFAULT",
        "",
        r'23503 update .* constraint "(\w+)"',
        r"{} FOREIGN KEY [^)]*\)[^)]*\)[^,]*SET DEFAULT",
    ),
    Leniency("uniqueness at the end of a statement", r"UPDATE t\d SET|^MERGE .*THEN (UPDATE|DELETE)", "23505|23P01"),
    Leniency("value of a domain that a trigger replaces", "", "23514 value for domain code", r"r\.v := "),
    Leniency("schema change with pending checks", "", "55006 .* pending trigger events"),
    Leniency("ON CONFLICT with a deferrable constraint", "ON CONFLICT +DO NOTHING", "55000"),
    Leniency("new type of a column that is in use", " TYPE ", "0A000 cannot alter type of a column used"),
    Leniency("actions that are valid only in the written order", "^ALTER TABLE .*, DROP", "4270[34]"),
    Leniency(
        "deferred uniqueness after a rewrite",
        " TYPE ",
        r'23... could not create (?:unique index|exclusion constraint) "(\w+)"',
        r"{} (UNIQUE [^)]*|EXCLUDE .*?)\) DEFERRABLE",
    ),
    Leniency("foreign key from numeric to an integer", "^ALTER", "42804 foreign key .* cannot be implemented"),
    Leniency("PostgreSQL's internal error for a foreign key of enums", " TYPE ", "XX000 could not find cast"),
)


class Difference(NamedTuple):
    """`kind` stays the same while a history shrinks."""

    kind: str
    ours: str
    theirs: str


def find_difference(step: Step, ours: Outcome, theirs: Outcome) -> Difference | None:
    are_row_errors = ours.state.startswith(ROW_ERRORS) and theirs.state.startswith(ROW_ERRORS)
    if ours.state == INTERNAL_ERROR or (ours.state != theirs.state and not are_row_errors):
        kind = f"{ours.state or 'success'} instead of {theirs.state or 'success'}"
        return Difference(kind, ours.message or ours.tag, theirs.message or theirs.tag)
    if ours.tag != theirs.tag:
        return Difference("row count", ours.tag, theirs.tag)
    if ours.rows != theirs.rows:
        return _unmatched("result", ours.rows, theirs.rows)
    for query in ours.contents | theirs.contents:
        if ours.contents.get(query) != theirs.contents.get(query):
            return _unmatched(query, ours.contents.get(query), theirs.contents.get(query))
    if not ours.state and _comparable_notices(ours) != _comparable_notices(theirs):
        return Difference("notices", str(ours.notices), str(theirs.notices))
    return None


def _unmatched(kind: str, ours: list[str] | None, theirs: list[str] | None) -> Difference:
    only_ours = Counter(ours) - Counter(theirs)
    only_theirs = Counter(theirs) - Counter(ours)
    return Difference(f"rows of {kind}", str(list(only_ours.elements())), str(list(only_theirs.elements())))


def _comparable_notices(outcome: Outcome) -> list[str]:
    """Return the notices of stored code, which start with their source. A scan orders those of one source."""
    notices = [each for each in outcome.notices if re.match(r"tr\d|found|caught", each)]
    if any(each.startswith("caught") for each in notices):  # It is open how far the failed statement got.
        return ["caught"]
    sources = {each.split()[0] for each in notices}
    return notices if len(sources) == len(notices) else sorted(notices)


def find_leniency(steps: list[Step], ours: Outcome, theirs: Outcome) -> str:
    """Return the topic in docs/postgres/ under which Argosy goes on where PostgreSQL stops, or ""."""
    if ours.state and not ours.state.startswith((*ROW_ERRORS, *SCHEMA_ERRORS)):
        return ""
    errors = [f"{theirs.state} {theirs.message}", *(each.removeprefix("caught ") for each in theirs.notices)]
    history = "\n".join(each.text for each in steps)
    for leniency, error in product(LENIENCIES, errors):
        found = re.search(leniency.statement, steps[-1].text) and re.match(leniency.error, error)
        if found and re.search(leniency.definition.format(*found.groups()), history):
            return leniency.topic
    if "UPDATE OF g" in history and "DO UPDATE SET" in steps[-1].text:
        return "PostgreSQL counts all generated columns as assigned in an upsert"
    keeps_mode = re.search(r"(?s)SAVEPOINT part.*SET CONSTRAINTS.*ROLLBACK TO part", history)
    if keeps_mode and {ours.state, theirs.state} in ({"", "23503"}, {"", "23505"}):
        return "PostgreSQL keeps the SET CONSTRAINTS of a released savepoint when an outer one is rolled back"
    skipped = re.findall(r"TRIGGER (\w+) AFTER .*UPDATE OF .* FOR EACH STATEMENT", history)
    has_actions = re.search("ON UPDATE (CASCADE|SET)", history)
    if has_actions and any(str(ours).count(f"{name} UPDATE") > str(theirs).count(f"{name} UPDATE") for name in skipped):
        return "PostgreSQL forgets a statement trigger with a column list if a cascade updates the same table"
    fires_early = steps[-1].text.startswith("WITH") and re.search("TRIGGER .* BEFORE .* STATEMENT", history)
    if fires_early and _without_observations(ours) == _without_observations(theirs):
        return "the order of the parts of a WITH matters to a statement trigger"
    return ""


def _without_observations(outcome: Outcome) -> Outcome:
    """Return an outcome without the order of its notices, and without the row counts that triggers have logged."""
    contents = {
        query: sorted(re.sub(r"^(tr\d+) \d+ \d+$", r"\1", each) for each in rows)
        for query, rows in outcome.contents.items()
    }
    return replace(outcome, contents=contents, notices=sorted(outcome.notices))
