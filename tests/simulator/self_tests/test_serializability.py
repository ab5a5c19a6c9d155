"""Tests of the serializability checker: a minimal history for each anomaly, and the name reported for it."""

from itertools import count

import pytest

from argosy.testing.checkers.history import Outcome, Violation
from tests.simulator.checkers.serializability import ListAppend, ListRead, ListScan, SerializabilityChecker, TxnAttempt

CLIENT_IDS = count(100)  # ids for clients that run a single transaction


def attempt(
    begin: float, end: float, text: str, client: int | None = None, outcome: Outcome = Outcome.OK
) -> TxnAttempt:
    """Parse a transaction: `x=1,2` is a read, `x+3` an append, and `a..z(x=1,2;y=3)` a scan."""
    steps = []
    for word in text.split():
        if ".." in word:
            span, _, rows = word.rstrip(")").partition("(")
            start, end_key = span.split("..")
            scanned = tuple((row.partition("=")[0].encode(), items(row)) for row in rows.split(";") if row)
            steps.append(ListScan(start.encode(), end_key.encode(), scanned))
        elif "=" in word:
            steps.append(ListRead(word.partition("=")[0].encode(), items(word)))
        else:
            key, _, item = word.partition("+")
            steps.append(ListAppend(key.encode(), int(item)))
    return TxnAttempt(begin, end, outcome, next(CLIENT_IDS) if client is None else client, tuple(steps))


def items(text: str) -> tuple[int, ...]:
    return tuple(int(each) for each in text.partition("=")[2].split(",") if each)


def unknown(begin: float, end: float, text: str) -> TxnAttempt:
    return attempt(begin, end, text, outcome=Outcome.UNKNOWN)


def failed(begin: float, end: float, text: str) -> TxnAttempt:
    return attempt(begin, end, text, outcome=Outcome.FAILED)


def check(history: list[TxnAttempt]) -> None:
    checker = SerializabilityChecker()
    for each in history:
        checker.record(each)
    checker.check()


GOOD = {
    "empty history": [],
    "sequential transactions": [
        attempt(0, 1, "x= x+1"), attempt(2, 3, "x=1 x+2 y+3"), attempt(4, 5, "x=1,2 y=3"),
    ],
    "two concurrent transactions, in either order": [
        attempt(0, 9, "x= y+1"), attempt(0, 9, "x+2"), attempt(10, 11, "x=2 y=1"),
    ],
    "a reader concurrent with a writer": [attempt(0, 9, "x+1"), attempt(1, 2, "x="), attempt(10, 11, "x=1")],
    "own appends are seen": [attempt(0, 1, "x= x+1 x+2 x=1,2"), attempt(2, 3, "x=1,2")],
    "an unknown attempt that commits late": [
        unknown(0, 1, "x+1 y+2"), attempt(2, 3, "x="), attempt(4, 5, "x=1 y=2"),
    ],
    "an unknown attempt that does not commit": [unknown(0, 1, "x+1"), attempt(4, 5, "x=")],
    "an unknown attempt with stale reads that does not commit": [
        attempt(0, 1, "x+1"), unknown(2, 3, "x= x+2"), attempt(4, 5, "x=1"),
    ],
    "an unknown attempt seen only by another unknown attempt": [
        unknown(0, 1, "x+1"), unknown(2, 3, "x=1 y+2"), attempt(4, 5, "y=2"),
    ],
    "a failed attempt that is never seen": [failed(0, 1, "x+1"), attempt(2, 3, "x=")],
    "a failed attempt with a stale read": [
        attempt(0, 1, "x+1"), failed(2, 3, "x= y+5"), attempt(4, 5, "x=1 y="),
    ],
    "a scan that covers half of the keys": [
        attempt(0, 1, "x+1 y+2"), attempt(2, 3, "a..y(x=1)"), attempt(4, 5, "x=1 y=2"),
    ],
    "the last append is never read": [attempt(0, 1, "x= x+1"), attempt(2, 3, "x=1"), attempt(4, 5, "x+2")],
}  # fmt: skip

BAD = {
    # Anomalies within one transaction or one list.
    "garbage read: no transaction appended 7 to x": [attempt(0, 1, "x=7")],
    "duplicate: x holds 1 more than once": [attempt(0, 1, "x+1"), attempt(2, 3, "x=1,1")],
    "incompatible orders of x": [
        attempt(0, 9, "x+1"), attempt(0, 9, "x+2"), attempt(0, 9, "x=2"), attempt(10, 11, "x=1,2"),
    ],
    "lost append: 1 is missing from a later read of x": [attempt(0, 1, "x+1"), attempt(2, 3, "x=")],
    "lost append: 2 is missing from a later read of x": [
        attempt(0, 1, "x+1"), attempt(0, 1, "x+2"), attempt(2, 3, "x=1"),
    ],
    "internal: a transaction does not see its own appends to x": [attempt(0, 1, "x= x+1 x="), attempt(2, 3, "x=1")],
    "internal: a transaction read two different states of x": [attempt(0, 9, "x= y= x=1"), attempt(0, 1, "x+1")],
    r"G1a \(aborted read\)": [failed(0, 1, "x+1"), attempt(2, 3, "x=1")],
    r"G1a \(aborted read\): 2 in x": [  # followed by a committed append
        attempt(0, 1, "x+1"), failed(0, 1, "x+2"), attempt(2, 3, "x+3"), attempt(4, 5, "x=1,2,3"),
    ],
    r"G1b \(intermediate read\)": [attempt(0, 9, "x+1 x+2"), attempt(1, 8, "x=1"), attempt(10, 11, "x=1,2")],
    # Dependency cycles.
    "G0: ": [attempt(0, 9, "x+1 y+2"), attempt(0, 9, "x+3 y+4"), attempt(10, 11, "x=1,3 y=4,2")],
    "G1c: ": [attempt(0, 9, "x+1 y=2"), attempt(0, 9, "y+2 x=1"), attempt(10, 11, "x=1 y=2")],
    r"G-single \(lost update\)": [
        attempt(0, 9, "x= x+1"), attempt(0, 9, "x= x+2"), attempt(10, 11, "x=1,2"),
    ],
    r"G-single \(read skew\)": [
        attempt(0, 9, "x= y=2"), attempt(0, 9, "x+1 y+2"), attempt(10, 11, "x=1 y=2"),
    ],
    # A read sees half of a transaction whose outcome is unknown.
    r"G-single \(read skew\): these 2 transactions have no valid serial order": [
        unknown(0, 1, "x+1 y+2"), attempt(2, 3, "x=1 y="),
    ],
    r"G-single \(read skew\): these 3 transactions have no valid serial order": [
        attempt(0, 9, "x= z=3"), attempt(0, 9, "x+1 y+2"), attempt(0, 9, "y=2 z+3"), attempt(10, 11, "x=1 y=2 z=3"),
    ],
    r"G2-item \(write skew\)": [
        attempt(0, 9, "x= y= x+1"), attempt(0, 9, "x= y= y+2"), attempt(10, 11, "x=1 y=2"),
    ],
    r"G2-item \(long fork\)": [
        attempt(0, 9, "x+1"), attempt(0, 9, "y+2"), attempt(0, 9, "x=1 y="), attempt(0, 9, "x= y=2"),
        attempt(10, 11, "x=1 y=2"),
    ],
    r"G2 \(write skew\)": [  # phantoms: each scan misses the row that the other transaction adds
        attempt(0, 9, "a..z() x+1"), attempt(0, 9, "a..z() y+2"), attempt(10, 11, "x=1 y=2"),
    ],
    # Cycles that are closed by the order of one client's transactions.
    "G0-process": [attempt(0, 5, "x+1", 1), attempt(5, 9, "x+2", 1), attempt(10, 11, "x=2,1")],
    "G1c-process": [attempt(0, 5, "x=1", 1), attempt(5, 9, "x+1", 1)],
    r"G-single-process \(stale read\)": [
        attempt(0, 5, "x+1", 1), attempt(5, 9, "x=", 1), attempt(9, 11, "x=1"),
    ],
    r"G2-item-process \(long fork\)": [
        attempt(0, 5, "x+1", 1), attempt(5, 9, "y=", 1), attempt(0, 5, "y+2", 2), attempt(5, 9, "x=", 2),
        attempt(5, 11, "x=1 y=2"),
    ],
    # Cycles that are closed by real-time order.
    "G0-realtime": [attempt(0, 1, "x+1"), attempt(2, 3, "x+2"), attempt(4, 5, "x=2,1")],
    "G1c-realtime": [attempt(0, 1, "x=1"), attempt(2, 3, "x+1")],
    r"G-single-realtime \(stale read\)": [
        attempt(0, 1, "x+1"), attempt(2, 3, "x="), attempt(2, 5, "x=1"),
    ],
    # The writer overlaps both of the reads that disagree.
    r"G-single-realtime \(stale read\): these 3 transactions have no valid serial order": [
        attempt(0, 19, "x+1"), attempt(1, 5, "x=1"), attempt(6, 9, "x="), attempt(20, 21, "x=1"),
    ],
    r"G2-item-realtime \(write skew\)": [
        attempt(0, 19, "x= y+2"), attempt(1, 2, "x+1"), attempt(3, 4, "y="), attempt(20, 21, "x=1 y=2"),
    ],
}  # fmt: skip


@pytest.mark.parametrize("name", GOOD)
def test_strictly_serializable_history_passes(name):
    check(GOOD[name])


@pytest.mark.parametrize("name", BAD)
def test_each_anomaly_is_detected_and_named(name):
    with pytest.raises(Violation, match=f"^{name}"):
        check(BAD[name])


@pytest.mark.parametrize("name", BAD)
def test_anomaly_name_does_not_depend_on_record_order(name):
    with pytest.raises(Violation, match=f"^{name}"):
        check(BAD[name][::-1])


def test_report_lists_the_transactions_and_edges_of_a_cycle():
    history = [attempt(0, 9, "x= y=2", 1), attempt(1, 8, "x+1 y+2", 2), attempt(10, 11, "x=1 y=2", 3)]
    with pytest.raises(Violation) as caught:
        check(history)
    assert str(caught.value) == (
        "G-single (read skew): these 2 transactions have no valid serial order\n"
        "  T0 = c1 [0.0000, 9.0000] read x=[], read y=[2]\n"
        "  T1 = c2 [1.0000, 8.0000] appended x+1, appended y+2\n"
        "  T0 → T1 rw: T0 read x without 1, which T1 appended\n"
        "  T1 → T0 wr: T1 appended 2 to y, T0 read it"
    )


def test_real_time_order_is_reported_as_one_edge():
    others = [attempt(6 + number, 6.5 + number, f"z{number}+{100 + number}") for number in range(20)]
    history = [attempt(0, 39, "x+1"), attempt(1, 5, "x=1"), *others, attempt(30, 31, "x="), attempt(40, 41, "x=1")]
    with pytest.raises(Violation, match="stale read") as caught:
        check(history)
    assert str(caught.value).splitlines()[-3:] == [
        "  T22 → T0 rw: T22 read x without 1, which T0 appended",
        "  T0 → T1 wr: T0 appended 1 to x, T1 read it",
        "  T1 → T22 realtime: T1 ended before T22 began",
    ]


def test_cycle_without_real_time_edges_is_preferred():
    stale = [attempt(20, 21, "z+8"), attempt(22, 23, "z="), attempt(22, 25, "z=8")]
    with pytest.raises(Violation, match="write skew"):
        check([*stale, *BAD[r"G2-item \(write skew\)"]])
