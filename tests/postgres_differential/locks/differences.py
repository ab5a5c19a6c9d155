"""The documented differences (docs/reference/postgres-differences.md), each recognized by the situation that causes it.

Each function of `DIFFERENCES` gets a run, and a statement with different outcomes in its last step.
"""

import re
from dataclasses import replace
from itertools import pairwise, takewhile

from tests.sql.support.interleavings import WAITS

HELD_UP = (WAITS, "55P03")
DEADLOCK, DUPLICATE, NO_ROWS = "40P01", "23505", "no rows"
WRITE = r"^(INSERT|UPDATE|DELETE)"
ROW_LOCK = rf"{WRITE}| FOR "
TABLE_LOCK = r"^(LOCK|ALTER TABLE|CREATE INDEX)"
REMOVES_PARENT = r"^DELETE FROM p|^UPDATE p SET (id|u) "
EXCLUSIVE_CLAUSE = r" FOR (NO KEY )?UPDATE"


def _is(statement, pattern):
    return re.search(pattern, statement.text) is not None


def _table(statement):
    found = re.search(r"(?:FROM|INTO|UPDATE|TABLE|INDEX ON) (\w)\b", statement.text)
    return found and found[1]


def _held(run, statement, pattern):
    """Return the statements with a pattern in the open transactions that may hold up `statement`.

    Only a wait on PostgreSQL names the connections. For anything else, all others count.
    """
    names = statement.blockers or {each.name for each in run.history} - {statement.name}
    return [each for each in run.history if each.is_open and each.name in names and _is(each, pattern)]


def _stops_on_postgres(statement):
    """Return whether PostgreSQL stops where Argosy does not, although Argosy may stop at a later lock."""
    return statement.theirs in HELD_UP or _is(statement, "SKIP LOCKED")


def _changes_of(statement):
    """Return the pairs of the rows that matched a statement's condition before and after each step, by identity."""
    return pairwise([row[3::4] for row in rows] for rows in statement.matches)


def plain_reads(run, statement):
    """A plain read takes no lock, and ACCESS EXCLUSIVE acts as EXCLUSIVE."""
    reads = r"ORDER BY id$|ACCESS SHARE| JOIN .* OF "
    holder = reads if _is(statement, "ACCESS EXCLUSIVE") else "ACCESS EXCLUSIVE" if _is(statement, reads) else None
    return holder and _stops_on_postgres(statement) and _held(run, statement, holder)


def new_snapshot(run, statement):
    """A statement that has waited sees the rows that began to match meanwhile, and their new order."""
    if _is(statement, " JOIN .* OF | KEY SHARE") and any(
        before != after for before, after in pairwise(statement.matches)
    ):
        return True  # It also sees the changes that its locks do not conflict with.
    return any(after != [each for each in before if each in after] for before, after in _changes_of(statement))


def rows_that_are_left_out(run, statement):
    """PostgreSQL keeps a lock that a statement took for a row which it then left out, or found changed."""
    holders = [each for each in _held(run, statement, ROW_LOCK) if each.has_waited]
    changes = (change for each in holders for change in _changes_of(each))
    return _stops_on_postgres(statement) and (
        any(set(before) - set(after) for before, after in changes)
        or any(_is(each, "SET (id|u) ") and each.matches[:1] != each.matches[-1:] for each in holders)
        or (_table(statement) == "c" and any(_is(each, REMOVES_PARENT) for each in holders))
        or _held(run, statement, r"JOIN .* FOR [A-Z ]*(UPDATE|SHARE) SKIP")
    )


def rows_of_a_join(run, statement):
    """A join locks its rows table by table, and PostgreSQL row by row."""
    joins = [each for each in run.active if _is(each, r"JOIN .* <= .*(UPDATE|SHARE)$")]
    is_held_up = statement.ours in (*HELD_UP, DEADLOCK) or _stops_on_postgres(statement)
    return is_held_up and any(each.has_waited and (each is not statement or each.ours == DEADLOCK) for each in joins)


def child_that_is_updated_twice(run, statement):
    """PostgreSQL locks the parent of a row that a transaction updates again, even if the reference stays."""
    updates = [each.name for each in run.history if each.is_open and _is(each, "^(UPDATE|INSERT INTO) c")]
    if _is(statement, "^UPDATE c") and updates.count(statement.name) > 1 and statement.theirs == WAITS:
        return _held(run, statement, f"{REMOVES_PARENT}|FROM p .* FOR UPDATE|JOIN .* FOR UPDATE")
    needs_parent = _is(statement, f"{REMOVES_PARENT}| p .* FOR UPDATE") and _stops_on_postgres(statement)
    return needs_parent and any(updates.count(each.name) > 1 for each in _held(run, statement, "^UPDATE c"))


def parent_that_is_not_committed(run, statement):
    """A child waits for a transaction that gives a parent its key, where PostgreSQL raises 23503."""
    if statement.theirs == "23503" and "|" in statement.ours and _is(statement, "^INSERT INTO c"):
        # Both have waited for the deletion of the parent, which was inserted again meanwhile.
        meanwhile = takewhile(lambda each: each is not statement, reversed(run.history))
        key = statement.ours.split("|")[2]
        return statement.has_waited and any(_is(each, rf"^INSERT INTO p .*VALUES \({key},") for each in meanwhile)
    return (statement.ours, statement.theirs) == (WAITS, "23503") and (
        _table(statement) == "c" and _held(run, statement, f"{REMOVES_PARENT}|^INSERT INTO p")
    )


def change_of_a_key_that_waits(run, statement):
    """An UPDATE of a key holds its row FOR NO KEY UPDATE while it waits for a holder of FOR KEY SHARE."""
    row = re.search(r" WHERE id = \d+ ", statement.text)
    if row is None or _table(statement) != "p" or statement.ours not in HELD_UP:
        return False
    waiting = [each for each in run.active if each.name != statement.name and each.theirs == WAITS]
    return any(_is(each, f"^UPDATE p SET (id|u) .*{row[0]}") for each in waiting)


def duplicate_keys(run, statement):
    """A duplicate waits for any conflicting lock of its key, and for nothing else. DO NOTHING does not wait at all."""
    if statement.theirs == DUPLICATE and statement.ours in (WAITS, DEADLOCK):
        return _held(run, statement, ROW_LOCK)
    is_duplicate = statement.ours == DUPLICATE or (statement.ours == NO_ROWS and _is(statement, "DO NOTHING"))
    return (
        is_duplicate
        and statement.theirs == WAITS
        and _held(run, statement, WRITE if _is(statement, "DO NOTHING") else "^(UPDATE|DELETE)|DO UPDATE")
    )


def tables_without_locked_rows(run, statement):
    """A statement conflicts with LOCK TABLE only through the rows that it locks in that table."""
    if _is(statement, TABLE_LOCK):
        pairs = [(statement, each) for each in _held(run, statement, ROW_LOCK)]
    else:
        pairs = [(each, statement) for each in _held(run, statement, TABLE_LOCK) if _is(statement, ROW_LOCK)]
    return _stops_on_postgres(statement) and any(
        rows.ours in (NO_ROWS, "MERGE 0", WAITS, DUPLICATE) or _table(rows) != _table(lock) for lock, rows in pairs
    )


def for_update_and_share_mode(run, statement):
    """FOR UPDATE and FOR NO KEY UPDATE conflict with a table's SHARE lock, as a write does."""
    share = r"IN SHARE (ROW EXCLUSIVE )?MODE"
    holder = share if _is(statement, EXCLUSIVE_CLAUSE) else EXCLUSIVE_CLAUSE if _is(statement, share) else None
    stops_here = statement.ours in HELD_UP or _is(statement, "SKIP LOCKED")
    return holder and stops_here and _held(run, replace(statement, blockers=set()), holder)


def two_index_builds(run, statement):
    """Two builds of an index on one table wait for each other."""
    build = "^CREATE INDEX"
    return _is(statement, build) and statement.ours in (WAITS, DEADLOCK) and _held(run, statement, build)


def queue_of_a_table(run, statement):
    """A LOCK TABLE that waits holds back other statements, or lets them pass, by other rules."""
    waiting = [each for each in run.active if each.name != statement.name and _is(each, TABLE_LOCK) and each.has_waited]
    is_held_up = statement.ours in (*HELD_UP, DEADLOCK) or _stops_on_postgres(statement)
    return is_held_up and any(_table(each) == _table(statement) or each.name in statement.blockers for each in waiting)


def order_of_waiters(run, statement):
    """Statements that one step wakes race for their next locks, also on PostgreSQL."""
    woken = {each.name for each in run.active if each.was_woken}
    rivals = {each.name for each in run.active if each.has_waited and (each.theirs == WAITS or each.differs)}
    overtakes = statement.has_waited and statement.ours != WAITS and statement.blockers and statement.blockers <= rivals
    # The statement that closes a cycle waits and is woken within one step, if another member is the victim.
    survives = statement.name in run.deadlocked and DEADLOCK not in (statement.ours, statement.theirs)
    races = survives and any(each.was_woken and each.name not in run.deadlocked for each in run.active)
    return (len(woken) > 1 and statement.has_waited) or overtakes or races


def victim_of_a_deadlock(run, statement):
    """Another member of a deadlock fails. PostgreSQL waits for the sharers of a row in turn, so it can be later."""
    if (statement.ours, statement.theirs) == (DEADLOCK, WAITS) and all(each.theirs == WAITS for each in run.active):
        return any(
            each.is_open and _is(each, " FOR (KEY )?SHARE|^INSERT INTO c|^UPDATE c SET u") for each in run.history
        )
    return statement.theirs == DEADLOCK and any(each.ours == DEADLOCK and each.differs for each in run.active)


def deadlock_outside_a_transaction(run, statement):
    """A statement outside a transaction block starts again after a deadlock."""
    return statement.is_autocommit and statement.name in run.deadlocked and _is(statement, ROW_LOCK)


def advisory_lock_in_both_modes(run, statement):
    """A session's exclusive hold also serves its shared ones, and its request for the other mode joins the queue."""
    calls = [
        each for each in run.history if _is(each, r"advisory_(xact_)?lock") and each.text[-3:] == statement.text[-3:]
    ]
    modes = {(each.name, _is(each, "_shared")) for each in calls}
    return _is(statement, "advisory") and any((name, not is_shared) in modes for name, is_shared in modes)


def nowait_and_skip_locked(run, statement):
    """PostgreSQL waits despite them for a table's lock, and in FOR KEY SHARE for a row that was updated twice."""
    holder = f"^LOCK|{WRITE}" if _is(statement, "KEY SHARE") else TABLE_LOCK
    return _is(statement, " FOR .*(NOWAIT|SKIP)") and statement.theirs == WAITS and _held(run, statement, holder)


DIFFERENCES = (
    plain_reads,
    new_snapshot,
    rows_that_are_left_out,
    duplicate_keys,
    child_that_is_updated_twice,
    parent_that_is_not_committed,
    change_of_a_key_that_waits,
    for_update_and_share_mode,
    tables_without_locked_rows,
    two_index_builds,
    queue_of_a_table,
    rows_of_a_join,
    victim_of_a_deadlock,
    deadlock_outside_a_transaction,
    advisory_lock_in_both_modes,
    nowait_and_skip_locked,
    order_of_waiters,
)


def _suspects(run):
    """Yield the statements that differ. A deadlock in one database hides the wait that has caused it, so add those."""
    yield from (each for each in run.active if each.differs)
    if any(each.differs and each.theirs == DEADLOCK for each in run.active):
        members = [each for each in run.active if each.name in run.deadlocked or each.theirs == DEADLOCK]
        yield from (replace(each, theirs=WAITS, blockers=run.deadlocked - {each.name}) for each in members)
    if any(each.differs and each.ours == DEADLOCK for each in run.active) and run.active[0].theirs != WAITS:
        yield replace(run.active[0], ours=WAITS)


def documented_difference(run):
    """Return the name of a difference that explains the last step of a run, or None."""
    found = (each for each in DIFFERENCES if any(each(run, statement) for statement in _suspects(run)))
    return next((each.__name__.replace("_", " ") for each in found), None)
