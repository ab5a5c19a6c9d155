"""Tests of the register, snapshot, set and counter checkers on known valid and invalid histories."""

import pytest

from argosy.testing.checkers.history import Outcome, Violation
from tests.simulator.checkers.linearizability import LinearizabilityChecker, RegisterOp
from tests.simulator.checkers.sets_counters import (
    CounterChecker,
    CounterIncrement,
    CounterRead,
    SetAdd,
    SetChecker,
    SetRead,
)
from tests.simulator.checkers.snapshot_invariants import BankChecker, RingChecker, SnapshotRead

OK, FAILED, UNKNOWN = Outcome.OK, Outcome.FAILED, Outcome.UNKNOWN
K = b"k"


def check(checker, history):
    for each in history:
        checker.record(each)
    checker.check()


def write(begin, end, value, outcome=OK):
    return RegisterOp(begin, end, outcome, 1, K, written=value)


def read(begin, end, value):
    return RegisterOp(begin, end, OK, 2, K, observed=value)


def swap(begin, end, before, value, outcome=OK):
    return RegisterOp(begin, end, outcome, 3, K, observed=before, written=value)


LINEARIZABLE = {
    "empty history": [],
    "reads before any write": [read(0, 1, None), read(0, 2, None)],
    "a write takes effect inside its call": [write(0, 3, b"1"), read(1, 1.5, None), read(2, 2.5, b"1")],
    "two concurrent writes, in either order": [write(0, 5, b"1"), write(0, 5, b"2"), read(6, 7, b"1")],
    "an unknown write is seen late": [write(0, 1, b"1", UNKNOWN), read(2, 3, None), read(4, 5, b"1")],
    "an unknown write is never seen": [write(0, 1, b"1", UNKNOWN), read(2, 3, None)],
    "an unknown write is seen and overwritten": [
        write(0, 1, b"1", UNKNOWN), write(1, 2, b"2"), read(3, 4, b"1"), write(5, 6, b"3"), read(7, 8, b"3"),
    ],
    "an unknown deletion": [write(0, 1, b"1"), write(2, 3, None, UNKNOWN), read(3, 4, b"1"), read(5, 6, None)],
    "a deletion": [write(0, 1, b"1"), write(2, 3, None), read(4, 5, None)],
    "a failed write is never seen": [write(0, 1, b"1", FAILED), read(2, 3, None)],
    "the result of a failed read is ignored": [RegisterOp(0, 1, FAILED, 1, K, observed=b"9")],
    "a chain of swaps": [swap(0, 9, b"1", b"2"), swap(0, 9, None, b"1"), read(10, 11, b"2")],
    "an unknown swap that took effect": [write(0, 1, b"1"), swap(2, 3, b"1", b"2", UNKNOWN), read(4, 5, b"2")],
    "an unknown swap that depends on another": [
        swap(0, 1, None, b"1", UNKNOWN), swap(2, 3, b"1", b"2", UNKNOWN), read(4, 5, b"2"),
    ],
    "an unknown swap that did not take effect": [swap(0, 1, None, b"1", UNKNOWN), read(4, 5, None)],
    "a read of the old value during a swap": [
        write(0, 1, b"1"), swap(2, 9, b"1", b"2"), read(3, 4, b"1"), read(8, 11, b"2"),
    ],
}  # fmt: skip

NOT_LINEARIZABLE = {
    "a value that was never written": [read(0, 1, b"1")],
    "a lost write": [write(0, 1, b"1"), read(2, 3, None)],
    "a stale read": [write(0, 1, b"1"), write(2, 3, b"2"), read(4, 5, b"1")],
    "a value reverts": [write(0, 1, b"1"), write(2, 9, b"2"), read(3, 4, b"2"), read(5, 6, b"1")],
    "read before it was written": [read(0, 1, b"1"), write(2, 3, b"1")],
    "a failed write is seen": [write(0, 1, b"1", FAILED), read(2, 3, b"1")],
    "an unknown write takes effect twice": [
        write(0, 1, b"1", UNKNOWN), read(1, 2, b"1"), write(3, 4, b"2"), read(5, 6, b"2"), read(7, 8, b"1"),
    ],
    "an unknown deletion takes effect twice": [
        write(0, 1, b"1"), write(2, 3, None, UNKNOWN), read(4, 5, None), write(6, 7, b"2"), read(8, 9, None),
    ],
    "an unknown write takes effect before it began": [read(0, 1, b"1"), write(2, 3, b"1", UNKNOWN)],
    "two readers disagree on two writes": [
        write(0, 9, b"1"), write(0, 9, b"2"), read(1, 2, b"1"), read(3, 4, b"2"), read(5, 6, b"1"),
    ],
    "two swaps observe the same value": [
        write(0, 1, b"1"), swap(2, 9, b"1", b"2"), swap(2, 9, b"1", b"3"), read(10, 11, b"3"),
    ],
    "a swap observes an overwritten value": [write(0, 1, b"1"), write(2, 3, b"2"), swap(4, 5, b"1", b"3")],
    "an unknown swap observes a value that was never written": [
        write(0, 1, b"1"), swap(2, 3, b"7", b"2", UNKNOWN), read(4, 5, b"2"),
    ],
    "an unknown swap observes an overwritten value": [
        write(0, 1, b"1"), write(2, 3, b"2"), swap(4, 5, b"1", b"3", UNKNOWN), read(6, 7, b"3"),
    ],
}  # fmt: skip


@pytest.mark.parametrize("name", LINEARIZABLE)
def test_linearizable_history_passes(name):
    check(LinearizabilityChecker(), LINEARIZABLE[name])


@pytest.mark.parametrize("name", NOT_LINEARIZABLE)
def test_non_linearizable_history_fails(name):
    with pytest.raises(Violation, match="k is not linearizable"):
        check(LinearizabilityChecker(), NOT_LINEARIZABLE[name])


def test_keys_are_checked_independently():
    other = RegisterOp(4, 5, OK, 1, b"other", observed=None)
    check(LinearizabilityChecker(), [write(0, 1, b"1"), other, read(6, 7, b"1")])
    with pytest.raises(Violation, match="other is not linearizable"):
        check(LinearizabilityChecker(), [write(0, 1, b"1"), RegisterOp(0, 1, OK, 1, b"other", written=b"2"), other])


def test_many_concurrent_writes_are_checked_quickly():
    writes = [write(0, 100, b"%d" % number) for number in range(40)]
    reads = [read(101 + number, 101.5 + number, b"17") for number in range(40)]
    check(LinearizabilityChecker(), [*writes, *reads])
    with pytest.raises(Violation, match="not linearizable"):
        check(LinearizabilityChecker(), [*writes[:10], *reads[:3], read(200, 201, b"4")])


def test_unknown_deletes_are_tried_in_one_order_only():
    calls = [write(0, 1, None, UNKNOWN) for _ in range(40)]
    for number in range(20):
        calls += [write(4 * number + 2, 4 * number + 3, b"%d" % number), read(4 * number + 4, 4 * number + 5, None)]
    check(LinearizabilityChecker(), calls)
    with pytest.raises(Violation, match="not linearizable"):
        check(LinearizabilityChecker(), [*calls, read(100, 101, b"7")])


# -- snapshots ---------------------------------------------------------------------------------------------------------

ACCOUNTS = (b"a", b"b", b"c")


def snapshot(*values, keys=ACCOUNTS, outcome=OK):
    return SnapshotRead(0, 1, outcome, 1, tuple(zip(keys, values, strict=False)))


def test_bank_with_constant_total_passes():
    check(
        BankChecker(ACCOUNTS, 30),
        [snapshot(b"10", b"10", b"10"), snapshot(b"0", b"29", b"1"), snapshot(outcome=FAILED)],
    )


@pytest.mark.parametrize(
    ("message", "bad_read"),
    [
        ("the balances sum to 29, expected 30", snapshot(b"10", b"10", b"9")),
        ("the balances sum to 31, expected 30", snapshot(b"10", b"10", b"11")),
        ("overdrawn accounts: .*b", snapshot(b"20", b"-1", b"11")),
        (r"2 rows instead of 3; missing keys: \[b'c'\]", snapshot(b"15", b"15")),
        ("4 rows instead of 3", snapshot(b"10", b"10", b"5", b"5", keys=(b"a", b"b", b"c", b"c"))),
        (r"3 rows instead of 3; missing keys: \[b'c'\]", snapshot(b"10", b"10", b"10", keys=(b"a", b"b", b"d"))),
    ],
)
def test_bank_with_wrong_balances_or_accounts_fails(message, bad_read):
    with pytest.raises(Violation, match=message):
        check(BankChecker(ACCOUNTS, 30), [snapshot(b"10", b"10", b"10"), bad_read])


def test_single_ring_passes_in_any_order():
    check(RingChecker(ACCOUNTS), [snapshot(b"b", b"c", b"a"), snapshot(b"c", b"a", b"b")])


@pytest.mark.parametrize(
    ("message", "bad_read"),
    [
        ("b'a' follows after 1 keys", snapshot(b"a", b"c", b"b")),  # a ring of one key and a ring of two
        ("b'b' follows after 3 keys", snapshot(b"b", b"c", b"b")),  # a cycle that does not return to the start
        ("b'x' follows after 1 keys", snapshot(b"x", b"c", b"a")),
        ("2 rows instead of 3", snapshot(b"b", b"a")),
    ],
)
def test_broken_ring_fails(message, bad_read):
    with pytest.raises(Violation, match=message):
        check(RingChecker(ACCOUNTS), [bad_read])


@pytest.mark.parametrize("checker", [BankChecker(ACCOUNTS, 30), RingChecker(ACCOUNTS)])
def test_history_without_a_successful_read_fails(checker):
    with pytest.raises(Violation, match="no read of all rows succeeded"):
        check(checker, [snapshot(outcome=FAILED)])


# -- sets --------------------------------------------------------------------------------------------------------------


def add(begin, end, element, outcome=OK):
    return SetAdd(begin, end, outcome, 1, K, element)


def read_set(begin, end, *observed, outcome=OK):
    return SetRead(begin, end, outcome, 2, K, frozenset(observed))


GOOD_SETS = {
    "an add in progress may or may not be seen": [add(0, 9, 1), read_set(1, 2), read_set(1, 3, 1), read_set(10, 11, 1)],
    "an unknown add is never seen": [add(0, 1, 1, UNKNOWN), read_set(2, 3), read_set(4, 5)],
    "an unknown add is seen late": [add(0, 1, 1, UNKNOWN), read_set(2, 3), read_set(4, 5, 1), read_set(6, 7, 1)],
    "a failed add is never seen": [add(0, 1, 1, FAILED), read_set(2, 3)],
    "the result of a failed read is ignored": [add(0, 1, 1), read_set(2, 3, outcome=FAILED), read_set(4, 5, 1)],
    "concurrent reads disagree on an unknown add": [add(0, 1, 1, UNKNOWN), read_set(2, 5, 1), read_set(3, 6)],
}
BAD_SETS = {
    "1 was lost": [add(0, 1, 1), add(0, 1, 2), read_set(2, 3, 2)],
    "1 was lost after it became visible at 3": [add(0, 1, 1, UNKNOWN), read_set(2, 3, 1), read_set(4, 5)],
    "1 was lost after it became visible at 1": [add(0, 1, 1), read_set(2, 3), read_set(4, 5, 1)],  # a stale read
    "garbage read: no operation added 7": [read_set(0, 1, 7)],
    "1 was read, but its add had failed": [add(0, 1, 1, FAILED), read_set(2, 3, 1)],
    "1 was read, but its add had failed or not yet begun": [read_set(0, 1, 1), add(2, 3, 1)],
}


@pytest.mark.parametrize("name", GOOD_SETS)
def test_valid_set_history_passes(name):
    check(SetChecker(), GOOD_SETS[name])


@pytest.mark.parametrize("name", BAD_SETS)
def test_lost_or_unexpected_set_element_fails(name):
    with pytest.raises(Violation, match=f"^{name}"):
        check(SetChecker(), BAD_SETS[name])


# -- counters ----------------------------------------------------------------------------------------------------------


def increment(begin, end, amount, after=None, outcome=OK):
    return CounterIncrement(begin, end, outcome, 1, K, amount, after)


def read_counter(begin, end, observed, outcome=OK):
    return CounterRead(begin, end, outcome, 2, K, observed)


GOOD_COUNTERS = {
    "sequential operations": [
        read_counter(0, 1, 0),
        increment(2, 3, 2, 2),
        read_counter(4, 5, 2),
        increment(6, 7, 1, 3),
        read_counter(8, 9, 3),
    ],
    "concurrent increments": [
        increment(0, 9, 1, 3),
        increment(0, 9, 2, 2),
        read_counter(1, 8, 2),
        read_counter(10, 11, 3),
    ],
    "an unknown increment takes effect": [
        increment(0, 1, 5, None, UNKNOWN),
        read_counter(2, 3, 0),
        read_counter(4, 5, 5),
        increment(6, 7, 1, 6),
    ],
    "an unknown increment does not take effect": [
        increment(0, 1, 5, None, UNKNOWN),
        increment(2, 3, 1, 1),
        read_counter(4, 5, 1),
    ],
    "a failed increment does not take effect": [
        increment(0, 1, 5, None, FAILED),
        read_counter(2, 3, 0),
        read_counter(2, 3, 9, FAILED),
    ],
}
BAD_COUNTERS = {
    "one of these increments was lost": [increment(0, 9, 1, 1), increment(0, 9, 1, 1)],
    "one of these increments was lost:": [increment(0, 9, 2, 2), increment(0, 9, 3, 4)],
    "counter value 1 is outside the possible range 2 … 2": [
        increment(0, 1, 1, 1),
        increment(2, 3, 1, 2),
        read_counter(4, 5, 1),
    ],
    "counter value 0 is outside the possible range 1 … 1": [increment(0, 1, 1), read_counter(4, 5, 0)],
    "counter value 2 is outside the possible range 1 … 1": [
        increment(0, 1, 1, 1),
        read_counter(2, 3, 2),
    ],  # applied twice
    "counter value 6 is outside the possible range 0 … 5": [increment(0, 1, 5, None, UNKNOWN), read_counter(2, 3, 6)],
    "counter value 1 is outside the possible range 0 … 0": [read_counter(0, 1, 1), increment(2, 3, 1, 1)],
    "counter value 5 is outside the possible range 0 … 0": [increment(0, 1, 5, None, FAILED), read_counter(2, 3, 5)],
    "a counter decreased from 5 to 0": [
        increment(0, 1, 5, None, UNKNOWN),
        read_counter(2, 3, 5),
        read_counter(4, 5, 0),
    ],
    "counter value 3 is outside the possible range 5 … 5": [increment(0, 1, 2), increment(2, 3, 3, 3)],
}


@pytest.mark.parametrize("name", GOOD_COUNTERS)
def test_valid_counter_history_passes(name):
    check(CounterChecker(), GOOD_COUNTERS[name])


@pytest.mark.parametrize("name", BAD_COUNTERS)
def test_lost_or_duplicated_increment_fails(name):
    with pytest.raises(Violation, match=f"^{name}"):
        check(CounterChecker(), BAD_COUNTERS[name])
