"""Runs the same steps on both databases, and compares every connection after each step."""

import re
from dataclasses import dataclass, field
from itertools import chain

from argosy.sql.executor.spill.workspace import Workspace
from argosy.sql.integrity.check import check_databases
from tests.postgres_differential.locks.generator import TABLES
from tests.sql.support.interleavings import END_SECONDS, WAITS, format_rows

RESET = "DROP SCHEMA public CASCADE; CREATE SCHEMA public"
UNLOCK = "SELECT pg_advisory_unlock_all()"
LOCK_EVERYTHING = f"BEGIN; LOCK TABLE {', '.join(TABLES)} NOWAIT; ROLLBACK"
LISTED_ERRORS = ("40P01", "55P03", "23503", "23505")  # Only these can follow from a documented difference.
DEADLOCK_SECONDS = 2.0  # of simulated time, within which Argosy finds a deadlock


@dataclass
class Statement:
    """A statement with its latest outcomes. The other fields describe its run on PostgreSQL.

    `matches` lists the committed rows that satisfied its condition, for each step during which it ran.
    """

    name: str
    text: str
    is_autocommit: bool
    is_open: bool = True  # whether its transaction was open before the last step
    ours: str = WAITS
    theirs: str = WAITS
    has_waited: bool = False
    was_woken: bool = False  # whether a connection that it waited for let it go on in the last step
    blockers: set[str] = field(default_factory=set)
    matches: list[list[tuple]] = field(default_factory=list)

    @property
    def differs(self):
        return self.ours != self.theirs


@dataclass
class Run:
    """The course of some steps up to the first difference.

    `active` holds the statements that ran during the last step, and `script` the lines with PostgreSQL's answers.
    """

    history: list[Statement] = field(default_factory=list)
    active: list[Statement] = field(default_factory=list)
    deadlocked: set[str] = field(default_factory=set)
    script: list[str] = field(default_factory=list)
    difference: str = ""
    damage: str = ""


def _matching_rows_query(text):
    """Return a query for the rows that a statement would visit, or None if it has no such condition."""
    found = re.match(
        r"(?:SELECT \* FROM|DELETE FROM|UPDATE) (.*?)(?: SET .*)?( WHERE .*?) (?:LIMIT|FOR|RETURNING)", text
    )
    return found and f"SELECT * FROM {found[1]}{found[2]}"


def _without_merge(text):
    """Return the UPDATE or DELETE that takes the same locks as a MERGE, so that the same differences apply."""
    found = re.match(r"MERGE INTO (\w) .* ON (.*) WHEN MATCHED THEN (?:DELETE|UPDATE (.*))", text)
    if found is None:
        return text
    table, condition, assignments = found.groups()
    write = f"UPDATE {table} {assignments}" if assignments else f"DELETE FROM {table}"
    return f"{write} WHERE {condition} RETURNING *"


def _settle(ours):
    """Let simulated time pass until the waits no longer change."""
    while waiting := ours.waiting():
        ours.cluster.advance(DEADLOCK_SECONDS if len(waiting) > 1 else 0.7, lambda: ours.waiting() != waiting)
        if ours.waiting() == waiting:
            return


def _step(run, ours, theirs, name, text):
    new = Statement(name, _without_merge(text), not theirs.is_in_transaction(name))
    for each in run.history:
        each.is_open &= theirs.is_in_transaction(each.name)
    run.history.append(new)
    run.active = [new, *(each for each in run.active if each.theirs == WAITS)]
    _note_matches(theirs, [new])
    ours.send(name, text, 0)
    ours.move_leaders()
    _settle(ours)
    theirs.send(name, text, victims=[each.name for each in run.active if ours.outcome(each.name, 0) == "40P01"])
    run.deadlocked = theirs.deadlocked
    _note_matches(theirs, run.active)
    for each in run.active:
        each.ours, each.theirs = ours.outcome(each.name, 0), theirs.outcome(each.name)
        before, each.blockers = each.blockers, theirs.blockers.get(each.name, set())
        each.has_waited, each.was_woken = each.has_waited or bool(each.blockers), bool(before - each.blockers)
        if each is new or each.theirs != WAITS or each.differs:
            run.script.append(f"{each.name}: {text + ' ' if each is new else ''}=> {each.theirs}")
        if each.differs:
            run.difference += f"Argosy answers {each.name} with: {each.ours}\n"
            if each.ours != WAITS and ours.errors[each.name] and each.ours not in LISTED_ERRORS:
                run.damage += f"No documented difference leads to this error: {ours.errors[each.name]}\n"
    run.damage += _find_needless_wait(run, ours)


def _find_needless_wait(run, ours):
    """Report a wait although no idle connection can hold a lock. No documented difference excuses that."""
    waiting = ours.waiting()
    holders = {name for name in ours.outcomes if ours.session(name).status != "I"}
    holders |= {each.name for each in run.history if "advisory_lock" in each.text}
    return f"{waiting} wait for a lock without a holder\n" if waiting and holders.issubset(waiting) else ""


def _note_matches(theirs, statements):
    for each in statements:
        if (query := _matching_rows_query(each.text)) and (rows := theirs.query(query)) is not None:
            each.matches.append(rows)


def _compare_tables(run, ours, theirs):
    for table in TABLES:
        text = f"SELECT * FROM {table} ORDER BY id"
        if (rows := theirs.query(text)) is not None:
            expected = format_rows([[None if each is None else str(each) for each in row] for row in rows])
            if (actual := ours.send("z", text, END_SECONDS)) != expected:
                run.script.append(f"z: {text} => {expected}")
                run.difference += f"Argosy answers z with: {actual}\n"


def _endings(connections, names):
    """Yield the steps that end all transactions and locks. The caller runs each before it asks for the next."""
    unfinished = list(names)
    while unfinished:
        name = next((each for each in unfinished if connections.outcomes.get(each) != WAITS), None)
        if name is None:
            return
        unfinished.remove(name)
        yield from ((name, "COMMIT"), (name, UNLOCK))


def _find_damage(ours, invariants):
    report = ours.cluster.run(check_databases(ours.cluster.core, Workspace()))
    found = [f"In Argosy's table {each.table}, {each.problem}" for each in (*report.damaged, *report.unchecked)]
    for text in invariants:
        if (rows := ours.send("z", text, END_SECONDS)) != format_rows([]):
            found.append(f"After all have committed, Argosy finds {rows} for {text}")
    ours.move_leaders()
    if (outcome := ours.send("z", LOCK_EVERYTHING, END_SECONDS)) != "ROLLBACK":
        found.append(f"A lock outlasts its transaction: Argosy answers {outcome} to {LOCK_EVERYTHING}")
    return "\n".join(found)


def run_steps(ours, theirs, setup, steps, invariants=()):
    """Run the steps and commit all connections. A step of a connection that is waiting is left out."""
    run = Run(script=[f"z: {setup}"])
    names = sorted({name for name, _ in steps})
    for each in (ours, theirs):
        assert each.send("z", f"{RESET}; {setup}", END_SECONDS).startswith("INSERT")
    ours.shard()
    for name, text in chain(steps, _endings(theirs, names)):
        if theirs.outcomes.get(name) != WAITS:
            _step(run, ours, theirs, name, text)
            if not run.difference and (text == UNLOCK or any(each.theirs != WAITS for each in run.active[1:])):
                _compare_tables(run, ours, theirs)
            if run.difference or run.damage:
                break
            if any(each.ours in ("ALTER TABLE", "CREATE INDEX") for each in run.history):
                ours.shard()
    for each in (ours, theirs) if run.difference or run.damage else ():
        for name, text in _endings(each, names):
            each.send(name, text, END_SECONDS)
            _settle(ours)
    assert WAITS not in theirs.outcomes.values(), "a wait on PostgreSQL never ends"
    if ours.waiting():
        run.damage += f"The waits of {ours.waiting()} never end"
    else:
        run.damage += _find_damage(ours, invariants)
        ours.close()
    return run
