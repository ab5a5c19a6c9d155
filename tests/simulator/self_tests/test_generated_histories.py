"""Property tests of the checkers: a serial execution passes however its calls overlap, and one anomaly fails it."""

from dataclasses import replace
from random import Random

import pytest
from hypothesis import HealthCheck, assume, given, settings
from hypothesis import strategies as st

from argosy.testing.checkers.history import Outcome, Violation
from tests.simulator.checkers.linearizability import LinearizabilityChecker
from tests.simulator.checkers.serializability import ListAppend, ListRead, ListScan, SerializabilityChecker, TxnAttempt
from tests.simulator.checkers.sets_counters import CounterChecker, CounterIncrement, CounterRead, SetChecker, SetRead
from tests.simulator.checkers.snapshot_invariants import BankChecker
from tests.simulator.self_tests import history_generators

OK = Outcome.OK
CHECKERS = {
    "registers": LinearizabilityChecker,
    "lists": SerializabilityChecker,
    "sets": SetChecker,
    "counters": CounterChecker,
    "bank": lambda: BankChecker(history_generators.KEYS, 10 * len(history_generators.KEYS)),
}


def for_many_histories(test):
    """Run the test with many seeds, history lengths and client counts, and without a Hypothesis deadline."""
    with_examples = given(seed=st.integers(0, 2**32), count=st.integers(5, 60), clients=st.integers(1, 8))
    return settings(max_examples=60, deadline=None, suppress_health_check=list(HealthCheck))(with_examples(test))


def check(name, history):
    checker = CHECKERS[name]()
    for each in history:
        checker.record(each)
    checker.check()


def pick(rng, rows):
    assume(rows)
    return rng.choice(rows)


def substitute(history, old, new):
    return [new if each is old else each for each in history]


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("name", CHECKERS)
@for_many_histories
def test_serial_execution_passes(name, seed, count, clients):
    rng = Random(seed)
    history = history_generators.GENERATORS[name](rng, count, clients)
    rng.shuffle(history)
    check(name, history)


@for_many_histories
def test_stale_register_read_is_detected(seed, count, clients):
    rng = Random(seed)
    history = history_generators.register_history(rng, count, clients)
    read = pick(rng, [each for each in history if each.written is ... and each.outcome is OK])
    writes = [each for each in history if each.key == read.key and each.written is not ... and each.outcome is OK]
    later = pick(rng, [each for each in writes if each.end < read.begin])
    earlier = pick(rng, [each for each in writes if each.end < later.begin and each.written is not None])
    with pytest.raises(Violation, match="not linearizable"):
        check("registers", substitute(history, read, replace(read, observed=earlier.written)))


def first_reads(history):
    """Yield the non-empty reads of committed attempts that are the attempt's first access to that list."""
    for attempt in history:
        for step in attempt.steps if attempt.outcome is OK else ():
            first = next(
                each for each in attempt.steps if isinstance(each, ListScan) or each.key == getattr(step, "key", 0)
            )
            if isinstance(step, ListRead) and step is first and step.items:
                yield attempt, step


def with_items(history, attempt, read, items):
    """Make `read` return `items`. The attempt's later reads of that list change too, so that it stays consistent."""
    missing = len(read.items) - len(items)
    steps = tuple(
        ListRead(step.key, items + step.items[len(items) + missing :])
        if isinstance(step, ListRead) and step.key == read.key
        else step
        for step in attempt.steps
    )
    return substitute(history, attempt, TxnAttempt(attempt.begin, attempt.end, attempt.outcome, attempt.client, steps))


@for_many_histories
def test_stale_list_read_is_detected(seed, count, clients):
    rng = Random(seed)
    history = history_generators.list_append_history(rng, count, clients)
    appended = {step.item: each for each in history for step in each.steps if isinstance(step, ListAppend)}
    stale = [(each, read) for each, read in first_reads(history) if appended[read.items[-1]].effective_end < each.begin]
    attempt, read = pick(rng, stale)
    with pytest.raises(Violation):
        check("lists", with_items(history, attempt, read, read.items[:-1]))


@for_many_histories
def test_swapped_list_items_are_detected(seed, count, clients):
    rng = Random(seed)
    history = history_generators.list_append_history(rng, count, clients)
    attempt, read = pick(rng, [row for row in first_reads(history) if len(row[1].items) > 1])
    position = rng.randrange(len(read.items) - 1)
    items = list(read.items)
    items[position], items[position + 1] = items[position + 1], items[position]
    with pytest.raises(Violation, match="incompatible orders"):
        check("lists", with_items(history, attempt, read, tuple(items)))


@for_many_histories
def test_transactions_swapped_in_real_time_are_detected(seed, count, clients):
    """All reads agree on the order, so only the real-time constraint reveals the anomaly."""
    rng = Random(seed)
    history = history_generators.list_append_history(rng, count, clients)
    attempts = [each for each in history if each.outcome is OK]
    pairs = [
        (first_txn, second_txn)
        for first_txn in attempts
        for second_txn in attempts
        if first_txn.end < second_txn.begin and appends_before(first_txn, second_txn)
    ]
    earlier, later = pick(rng, pairs)
    moved = substitute(history, earlier, replace(earlier, begin=later.begin, end=later.end, client=98))
    moved = substitute(moved, later, replace(later, begin=earlier.begin, end=earlier.end, client=99))
    with pytest.raises(Violation):
        check("lists", moved)


def appends_before(first_txn, second_txn):
    """Return whether the first transaction appends to a list that the second one reads or appends to."""
    keys = {step.key for step in first_txn.steps if isinstance(step, ListAppend)}
    return any(isinstance(step, ListRead | ListAppend) and step.key in keys for step in second_txn.steps)


@for_many_histories
def test_lost_set_element_is_detected(seed, count, clients):
    rng = Random(seed)
    history = history_generators.set_history(rng, count, clients)
    visible_since = {each.element: each.effective_end for each in history if not isinstance(each, SetRead)}
    reads = [each for each in history if isinstance(each, SetRead) and each.outcome is OK]
    read, element = pick(
        rng, [(read, each) for read in reads for each in sorted(read.elements) if visible_since[each] < read.begin]
    )
    with pytest.raises(Violation, match="was lost"):
        check("sets", substitute(history, read, replace(read, elements=read.elements - {element})))


@for_many_histories
def test_lost_counter_increment_is_detected(seed, count, clients):
    rng = Random(seed)
    history = history_generators.counter_history(rng, count, clients)
    increments = [each for each in history if isinstance(each, CounterIncrement)]
    reads = [each for each in history if isinstance(each, CounterRead) and each.outcome is OK]
    read = pick(rng, reads)
    minimum = sum(each.amount for each in increments if each.effective_end < read.begin)
    assume(minimum)
    with pytest.raises(Violation):
        check("counters", substitute(history, read, replace(read, value=minimum - 1)))


@for_many_histories
def test_balance_off_by_one_is_detected(seed, count, clients):
    rng = Random(seed)
    history = history_generators.bank_history(rng, count, clients)
    read = pick(rng, [each for each in history if each.outcome is OK])
    (key, value), *rest = read.rows
    with pytest.raises(Violation, match="the balances sum to"):
        check("bank", substitute(history, read, replace(read, rows=((key, b"%d" % (int(value) + 1)), *rest))))
