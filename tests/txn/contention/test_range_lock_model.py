"""An exhaustive check of rules N5, N17 and N18, on a model of a table whose ranges move between two nodes.

Each range has one row. The requests of a parallel round arrive in any order, and a range can move at any time.
No lock is lost here; test_lock_model.py shows that a loss breaks nothing.
"""

from typing import NamedTuple

import pytest

RULES = frozenset(("give back later rows", "give back earlier runs", "queue at the first range", "open writers pass"))
RULES |= {"look again after a wait", "new leader gets the lock", "old leader forgets the lock"}
RANGES = frozenset(range(3))


class Txn(NamedTuple):
    runs: tuple = ()  # the sorted rows that each run of a statement wants. The taker of a table lock has none.
    phase: str = "start"
    pending: frozenset = frozenset()  # the ranges that the round has yet to reach
    blocked: frozenset = frozenset()
    is_inside: bool = False  # whether it had a row when it sent the round
    rows: frozenset = frozenset()
    table: frozenset = frozenset()  # each node that has its table lock, with a range for which it does


class State(NamedTuple):
    txns: tuple
    moves: int
    leaders: tuple = (0, 1, 1)


def is_closed(node, others):
    return any(holder == node for other in others for holder, _ in other.table)


def writer_steps(txn, others, leaders, rules):
    def is_free(row):
        passes = txn.is_inside and "open writers pass" in rules
        return all(row not in each.rows for each in others) and (passes or not is_closed(leaders[row], others))

    wanted = frozenset(txn.runs[0])
    if txn.phase == "start":
        yield txn._replace(phase="try", pending=wanted - txn.rows, is_inside=bool(txn.rows))
    elif txn.phase == "try" and txn.pending:
        for row in txn.pending:
            yield txn._replace(pending=txn.pending - {row}, rows=txn.rows | {row} if is_free(row) else txn.rows)
    elif txn.phase == "try" and wanted <= txn.rows:
        yield txn._replace(runs=txn.runs[1:], phase="start") if txn.runs[1:] else Txn(txn.runs, "hold", rows=wanted)
    elif txn.phase == "try":
        later = {row for row in wanted if row > min(wanted - txn.rows) and "give back later rows" in rules}
        kept = (txn.rows & wanted if "give back earlier runs" in rules else txn.rows) - later
        yield txn._replace(phase="wait", rows=kept, is_inside=bool(kept))
    elif txn.phase == "wait" and is_free(row := min(wanted - txn.rows)):
        yield txn._replace(phase="start", rows=txn.rows | {row})
    elif txn.phase == "hold":
        yield Txn(phase="done")


def taker_steps(txn, others, leaders, rules):
    def claimed(at):
        return txn if is_closed(leaders[at], others) else txn._replace(table=txn.table | {(leaders[at], at)})

    def is_free(at):
        has_writer = any(leaders[row] == leaders[at] for other in others for row in other.rows)
        return not has_writer and not is_closed(leaders[at], others)

    if txn.phase == "start" and "queue at the first range" not in rules:
        yield txn._replace(phase="try", pending=RANGES)
    elif txn.phase == "start" and not is_closed(leaders[0], others):
        yield claimed(0)._replace(phase="try", pending=RANGES)
    elif txn.phase == "try" and txn.pending:
        for at in txn.pending:
            blocked = txn.blocked if is_free(at) else txn.blocked | {at}
            yield claimed(at)._replace(pending=txn.pending - {at}, blocked=blocked)
    elif txn.phase == "try" and not txn.blocked:
        yield txn._replace(phase="hold", pending=RANGES)
    elif txn.phase == "try" and is_free(at := min(txn.blocked)):
        yield claimed(at)._replace(pending=RANGES if "look again after a wait" in rules else (), blocked=frozenset())
    elif txn.phase in ("hold", "release"):
        for at in txn.pending:
            rest = txn.pending - {at}
            table = frozenset(each for each in txn.table if each[0] != leaders[at])
            yield Txn(phase="release" if rest else "done", pending=rest, table=table)


def transfer_locks(txn, at, old, rules):
    if (old, at) not in txn.table:
        return txn
    table = txn.table - {(old, at)} if "old leader forgets the lock" in rules else txn.table
    return txn._replace(table=table | {(1 - old, at)} if "new leader gets the lock" in rules else table)


def steps(state, rules):
    for number, txn in enumerate(state.txns):
        before, after = state.txns[:number], state.txns[number + 1 :]
        for changed in (writer_steps if txn.runs else taker_steps)(txn, before + after, state.leaders, rules):
            yield state._replace(txns=(*before, changed, *after))


def moves(state, rules):
    for at, old in enumerate(state.leaders if state.moves else ()):
        txns = tuple(transfer_locks(each, at, old, rules) for each in state.txns)
        yield State(txns, state.moves - 1, (*state.leaders[:at], 1 - old, *state.leaders[at + 1 :]))


def violations(txns, rules, move_count):
    pending, seen, found = [State(txns, move_count)], set(), set()
    while pending:
        state = pending.pop()
        following = set(steps(state, rules))
        holders = [each for each in state.txns if each.phase == "hold"]
        checks = {
            "endless wait": not following and any(each.phase != "done" for each in state.txns),
            "lock without a holder": any(each.phase == "done" and each.table for each in state.txns),
            "table is shared": len(holders) > 1 and not all(each.runs for each in holders),
        }
        found |= {name for name, is_violated in checks.items() if is_violated}
        new = following.union(moves(state, rules)) - seen
        seen |= new
        pending += new
    return found


TAKER, WRITER, SHORT_WRITER = Txn(), Txn(((0, 1, 2),)), Txn(((0,),))
RESTARTING = Txn(((0,), (1,))), Txn(((1,), (0,)))


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(
    ("rule", "txns", "move_count", "violation"),
    [
        ("give back later rows", (WRITER, WRITER), 1, "endless wait"),
        ("give back earlier runs", RESTARTING, 1, "endless wait"),
        ("queue at the first range", (TAKER, TAKER), 2, "endless wait"),
        ("open writers pass", (TAKER, WRITER), 1, "endless wait"),
        ("look again after a wait", (TAKER, SHORT_WRITER, Txn(((1,),))), 0, "table is shared"),
        ("new leader gets the lock", (TAKER, SHORT_WRITER), 2, "table is shared"),
        ("old leader forgets the lock", (TAKER,), 3, "lock without a holder"),
    ],
)
def test_each_rule_is_needed(rule, txns, move_count, violation):
    assert not violations(txns, RULES, move_count)
    assert violation in violations(txns, RULES - {rule}, move_count)


@pytest.mark.long
@pytest.mark.parametrize("txns", [(TAKER, TAKER, WRITER), (TAKER, WRITER, WRITER), (WRITER, *RESTARTING)])
def test_three_transactions_finish_and_leave_no_lock(txns):
    assert not violations(txns, RULES, move_count=2)
