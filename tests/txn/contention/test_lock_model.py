"""An exhaustive check of rules N7, N8, N10 and N13 to N15 (docs/internals/locks.md), on a model of transactions.

The model runs every interleaving of their steps, and can lose any lock at any time. It takes the ordinary commit as
one atomic step, which the commit protocol's own tests justify. A commit in one request has two steps: the leader checks
and proposes it, and the entry is later applied without any check, or lost. The node may have room for only a few locks.
"""

from itertools import combinations, combinations_with_replacement, product
from math import inf
from typing import NamedTuple

import pytest

from argosy.txn.contention.modes import EXCLUSIVE_MODES, KEY_SHARE, NO_KEY_UPDATE, SHARE, UPDATE, conflicts

COUNTER, STUDY, PARENT, CHILD, FIRST_NUMBER = range(5)
NUMBERS = range(FIRST_NUMBER, FIRST_NUMBER + 3)  # the key that each transaction writes its number to
INITIAL_ROWS = tuple((value, 0) for value in (0, 0, 0, None, None, None, None))  # the value and version of each key
RULES = frozenset(("validate locks", "validate parents", "recheck constraints", "marks"))
RULES |= {"leader checks", "leader waits for proposed writes", "reread only under a lock"}
RULES |= {"validate without room", "pages list their keys", "no table lock without room", "barriers give way"}

# A program is a series of statements. Each locks a key in a mode, or nothing, and then acts on its snapshot.
PROGRAMS = {
    "increment": ((COUNTER, NO_KEY_UPDATE, "increment"),),
    "read, then write": ((COUNTER, SHARE, "remember"), (COUNTER, NO_KEY_UPDATE, "write remembered")),
    "increment without a lock": ((None, 0, "increment"),),
    "lock, then increment": ((COUNTER, UPDATE, ""), (COUNTER, UPDATE, "increment")),
    "lock only": ((COUNTER, UPDATE, ""),),
    "keep, then read": ((COUNTER, KEY_SHARE, ""), (None, 0, "remember")),
    "share, then read": ((COUNTER, SHARE, ""), (None, 0, "remember")),
    "number": ((STUDY, UPDATE, ""), (None, 0, "number")),
    "insert child": ((PARENT, KEY_SHARE, "insert child"),),
    "update parent": ((PARENT, NO_KEY_UPDATE, "update parent"),),
    "delete parent": ((PARENT, UPDATE, "delete parent"),),
    "odd keys": ((1, UPDATE, ""), (3, UPDATE, "")),
    "even keys": ((2, UPDATE, ""), (0, UPDATE, "")),
}
GROUPS = (
    ("increment", "read, then write", "increment without a lock", "lock, then increment", "lock only"),
    ("number",),
    ("insert child", "update parent", "delete parent"),
)


class Txn(NamedTuple):
    program: str
    is_read_committed: bool
    phase: str = "snapshot"
    position: int = 0
    snapshot: tuple | None = None
    reads: frozenset = frozenset()
    writes: tuple = ()
    locked: tuple = ()  # the key, mode and version of each lock that it has been granted
    holds: frozenset = frozenset()  # the keys that a finished statement has locked exclusively
    remembered: int = 0
    barrier: str = ""  # It goes from "planned" over "raised" to "lifted", and covers all keys (rule N16).


class State(NamedTuple):
    txns: tuple
    rows: tuple = INITIAL_ROWS
    locks: frozenset = frozenset()  # transaction, key and mode
    overlaps: frozenset = frozenset()  # pairs of transactions that have held one key exclusively at the same time
    room: float = inf  # the number of locks that the node can hold


def has_changed(keys, snapshot, rows):
    return any(snapshot[key][1] != rows[key][1] for key in keys)


def act(txn, number, action):
    """Return the transaction after the body of a statement."""
    reads, writes = set(txn.reads), dict(txn.writes)

    def read(key):
        reads.add(key)
        return writes.get(key, txn.snapshot[key][0])

    match action:
        case "increment":
            writes[COUNTER] = read(COUNTER) + 1
        case "remember":
            txn = txn._replace(remembered=read(COUNTER))
        case "write remembered":
            writes[COUNTER] = txn.remembered + 1
        case "number":
            writes[NUMBERS[number]] = sum(read(key) is not None for key in NUMBERS)
        case "insert child" if read(PARENT) is not None:
            writes[CHILD] = 0
        case "update parent" if read(PARENT) is not None:
            writes[PARENT] = 0
        case "delete parent" if read(CHILD) is None:
            writes[PARENT] = None
    return txn._replace(reads=frozenset(() if txn.is_read_committed else reads), writes=tuple(sorted(writes.items())))


def covered_keys(txn, key, has_room, rules):
    """Return the keys that a request for `key` locks. The rules allow no others (rules N10 and N15)."""
    if not has_room and "no table lock without room" not in rules:
        return range(len(INITIAL_ROWS))
    page = [key, *(each[0] for each in txn.locked)]
    return [key] if "pages list their keys" in rules else range(min(page), max(page) + 1)


def meets_barrier(state, number):
    """Return whether a transaction is a new writer, and another one has a barrier."""
    is_open_writer = any(owner == number and mode & EXCLUSIVE_MODES for owner, _, mode in state.locks)
    others = state.txns[:number] + state.txns[number + 1 :]
    return not is_open_writer and any(each.barrier == "raised" for each in others)


def run_statement(state, number, txn, rules):
    """Take the statement's lock, and then run it or start it again. Returns None while it waits."""
    key, mode, action = PROGRAMS[txn.program][txn.position]
    if key is not None and (key, mode) not in [each[:2] for each in txn.locked]:
        has_room = len(state.locks) < state.room
        keys = covered_keys(txn, key, has_room, rules)
        if any(owner != number and other in keys and held & conflicts(mode) for owner, other, held in state.locks):
            return None
        if mode & EXCLUSIVE_MODES and meets_barrier(state, number):
            return None
        if has_room:
            state = state._replace(locks=state.locks | {(number, each, mode) for each in keys})
        if has_room or "validate without room" in rules:
            txn = txn._replace(locked=(*txn.locked, (key, mode, state.rows[key][1])))
        if has_changed([key], txn.snapshot, state.rows):
            return state, txn._replace(phase="refresh")
    txn = act(txn, number, action)
    if key is not None:
        holds = txn.holds | {key} if mode & EXCLUSIVE_MODES else txn.holds
        txn = txn._replace(holds=holds, reads=txn.reads if txn.is_read_committed else txn.reads | {key})
    if txn.position + 1 < len(PROGRAMS[txn.program]):
        return state, txn._replace(position=txn.position + 1, phase="snapshot")
    return state, txn._replace(phase="validate" if txn.is_read_committed else "commit")


def validate(txn, rows, rules):
    """Check the dependencies of READ COMMITTED at a fresh snapshot, and make them its read set (rule N7)."""
    reads, is_valid = {key for key, _, _ in txn.locked}, True
    for key, mode, version in txn.locked:
        if mode == KEY_SHARE:
            is_valid &= "validate parents" not in rules or not txn.writes or rows[key][0] is not None
        else:
            is_valid &= "validate locks" not in rules or rows[key][1] == version
    if (PARENT, None) in txn.writes and "recheck constraints" in rules:
        reads, is_valid = reads | {CHILD}, is_valid and rows[CHILD][0] is None
    return txn._replace(phase="commit" if is_valid else "aborted", snapshot=rows, reads=frozenset(reads))


def commit(state, txn, rules):
    """Commit as an ordinary transaction, with a mark on each key that is locked exclusively (rule N8)."""
    marks = {key: txn.snapshot[key][0] for key in txn.holds if "marks" in rules}
    writes = marks | dict(txn.writes)
    if has_changed(txn.reads | writes.keys(), txn.snapshot, state.rows):
        return state, txn._replace(phase="validate" if txn.is_read_committed else "aborted")
    return apply_writes(state, writes), txn._replace(phase="committed")


def apply_writes(state, writes):
    rows = tuple((writes[key], row[1] + 1) if key in writes else row for key, row in enumerate(state.rows))
    return state._replace(rows=rows)


def proposed_keys(state):
    """Return the keys with a write in flight."""
    return {key for each in state.txns if each.phase == "proposed" for key, _ in each.writes}


def propose(state, txn, rules):
    """Return the transaction after the leader has admitted its commit in one request, or None (rule N13)."""
    if not txn.locked or (txn.is_read_committed and (PARENT, None) in txn.writes):  # That needs a recheck.
        return None
    writes = {key: txn.snapshot[key][0] for key in txn.holds if "marks" in rules} | dict(txn.writes)
    checked = validate(txn, state.rows, rules)
    if "leader waits for proposed writes" in rules and proposed_keys(state) & (checked.reads | txn.reads):
        return None
    if "leader checks" in rules and (checked.phase == "aborted" or has_changed(txn.reads, txn.snapshot, state.rows)):
        return None
    return txn._replace(phase="proposed", writes=tuple(sorted(writes.items())), reads=checked.reads | txn.reads)


def must_follow_a_proposal(state, txn):
    """Return whether the timestamp cache or the order of the log puts a transaction's writes after a proposed one."""
    ahead = {key for each in state.txns if each.phase == "proposed" for key in each.reads} | proposed_keys(state)
    return bool(ahead & (dict(txn.writes).keys() | txn.holds))


def may_reread(txn, rules):
    """Return whether the next statement reads only a locked row, and so can keep the last snapshot (rule N14)."""
    modes = {mode for key, mode, _ in txn.locked if key == COUNTER}
    is_locked = modes - {KEY_SHARE} if "reread only under a lock" in rules else modes
    return txn.phase == "snapshot" and txn.is_read_committed and bool(is_locked)


def steps(state, number, rules):
    """Yield each state and transaction that the transaction's next step can lead to."""
    txn = state.txns[number]
    first_commit_phase = "validate" if txn.is_read_committed else "commit"
    if txn.phase == "proposed":
        yield apply_writes(state, dict(txn.writes)), txn._replace(phase="committed")
        yield state, txn._replace(phase=first_commit_phase, reads=frozenset() if txn.is_read_committed else txn.reads)
    if txn.phase == first_commit_phase and (proposed := propose(state, txn, rules)):
        yield state, proposed
    if may_reread(txn, rules):
        yield state, txn._replace(phase="statement")
    if (result := step(state, number, rules)) is not None:
        yield result
    elif txn.barrier == "raised" and "barriers give way" in rules:
        yield state, txn._replace(barrier="lifted")
    if txn.barrier == "planned":
        yield state, txn._replace(barrier="raised")


def step(state, number, rules):
    """Return the state and the transaction after its next step without rules N13 and N14, if it has one."""
    txn = state.txns[number]
    match txn.phase:
        case "snapshot":
            is_kept = txn.snapshot is not None and not txn.is_read_committed
            return state, txn._replace(phase="statement", snapshot=txn.snapshot if is_kept else state.rows)
        case "refresh":
            is_valid = not has_changed(txn.reads, txn.snapshot, state.rows)
            return state, txn._replace(phase="statement" if is_valid else "aborted", snapshot=state.rows)
        case "statement":
            return run_statement(state, number, txn, rules)
        case "validate":
            return state, validate(txn, state.rows, rules)
        case "commit" if not must_follow_a_proposal(state, txn) and not proposed_keys(state) & txn.reads:
            return commit(state, txn, rules)


def successors(state, rules, loses_locks):
    for lock in state.locks if loses_locks else ():
        yield state._replace(locks=state.locks - {lock})
    moves = [(number, *each) for number in range(len(state.txns)) for each in steps(state, number, rules)]
    for number, after, txn in moves:
        if txn.phase in ("committed", "aborted"):
            txn = Txn(txn.program, txn.is_read_committed, txn.phase)
            after = after._replace(locks=frozenset(each for each in after.locks if each[0] != number))
        txns = (*state.txns[:number], txn, *state.txns[number + 1 :])
        overlaps = {(a, b) for a, b in combinations(range(len(txns)), 2) if txns[a].holds & txns[b].holds}
        yield after._replace(txns=txns, overlaps=after.overlaps | overlaps)


def reachable(txns, rules=RULES, loses_locks=True, room=inf):
    pending, seen = [State(txns, room=room)], set()
    while pending:
        yield (state := pending.pop())
        new = set(successors(state, rules, loses_locks)) - seen
        seen |= new
        pending += new


def violations(state):
    values = [value for value, _ in state.rows]
    committed = {number for number, txn in enumerate(state.txns) if txn.phase == "committed"}
    increments = [number for number in committed if state.txns[number].program in GROUPS[0][:4]]
    numbers = [values[key] for key in NUMBERS if values[key] is not None]
    checks = {
        "lost update": values[COUNTER] != len(increments),
        "two holders committed": any(committed.issuperset(pair) for pair in state.overlaps),
        "duplicate number": len(set(numbers)) < len(numbers),
        "orphan": values[CHILD] is not None and values[PARENT] is None,
    }
    return {name for name, is_violated in checks.items() if is_violated}


def mixes(group, size):
    """Return each choice of programs and levels. READ COMMITTED locks all that it writes."""
    txns = [Txn(name, level) for name in group for level in (False, True) if not level or "without" not in name]
    return combinations_with_replacement(txns, size)


def all_violations(groups, size, rules, **options):
    states = (state for group in groups for txns in mixes(group, size) for state in reachable(txns, rules, **options))
    return set().union(*map(violations, states))


@pytest.mark.parametrize("size", [2, pytest.param(3, marks=pytest.mark.long)])
@pytest.mark.parametrize("group", GROUPS, ids=lambda group: group[0])
def test_lost_locks_break_nothing(group, size):
    assert not all_violations([group], size, RULES)


@pytest.mark.sampled(every=5)
@pytest.mark.extended
@pytest.mark.parametrize(
    ("rule", "expected"),
    [
        ("validate locks", {"lost update", "two holders committed", "duplicate number"}),
        ("validate parents", {"orphan"}),
        ("recheck constraints", {"orphan"}),
        ("leader checks", {"lost update", "two holders committed", "duplicate number", "orphan"}),
        ("leader waits for proposed writes", {"lost update", "two holders committed", "duplicate number", "orphan"}),
        ("marks", {"two holders committed", "duplicate number"}),
    ],
)
def test_each_rule_is_needed(rule, expected):
    assert all_violations(GROUPS, 2, RULES - {rule}) == expected


@pytest.mark.parametrize("programs", [("increment", "increment", "lock only"), ("number",) * 3])
def test_read_committed_never_aborts_while_locks_hold(programs):
    states = list(reachable(tuple(Txn(each, True) for each in programs), loses_locks=False))
    assert not any(txn.phase == "aborted" for state in states for txn in state.txns)
    assert any(all(txn.phase == "committed" for txn in state.txns) for state in states)


@pytest.mark.parametrize("rules", [RULES, RULES - {"reread only under a lock"}], ids=["all rules", "any lock"])
def test_row_that_is_read_again_is_current_while_its_lock_holds(rules):
    is_current = [
        state.txns[0].snapshot[COUNTER] == state.rows[COUNTER]
        for reader in ("keep, then read", "share, then read", "lock, then increment")
        for state in reachable((Txn(reader, True), Txn("increment", True)), rules, loses_locks=False)
        if may_reread(state.txns[0], rules)
    ]
    assert is_current and all(is_current) == (rules == RULES)


@pytest.mark.parametrize("room", [0, 1])
def test_lack_of_room_breaks_nothing(room):
    assert not all_violations(GROUPS, 2, RULES, loses_locks=False, room=room)


def test_keys_without_room_must_be_validated():
    found = all_violations(GROUPS, 2, RULES - {"validate without room"}, loses_locks=False, room=0)
    assert found == {"lost update", "two holders committed", "duplicate number", "orphan"}


@pytest.mark.sampled(every=4)
@pytest.mark.extended
@pytest.mark.parametrize("omitted", [None, "pages list their keys", "no table lock without room", "barriers give way"])
def test_transactions_without_a_common_key_both_commit(omitted):
    rules = RULES - {omitted}
    odd, even = ([Txn(name, level, barrier="planned") for level in (False, True)] for name in ("odd keys", "even keys"))
    last_phases = {
        txn.phase
        for txns in product(odd, even)
        for room in range(5)
        for state in reachable(txns, rules, loses_locks=False, room=room)
        if not any(successors(state, rules, loses_locks=False))
        for txn in state.txns
    }
    assert last_phases == ({"committed", "statement"} if omitted else {"committed"})  # Only a deadlock ends earlier.


@pytest.mark.parametrize("barrier", ["", "raised"])
def test_no_new_writer_overtakes_a_barrier(barrier):
    txns = Txn("increment without a lock", False, barrier=barrier), Txn("increment", True)
    can_abort = any(state.txns[0].phase == "aborted" for state in reachable(txns, loses_locks=False))
    assert can_abort == (not barrier)
