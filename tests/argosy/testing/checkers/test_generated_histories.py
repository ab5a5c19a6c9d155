"""Histories of a really serial execution pass whatever overlaps; with one thing changed that nobody could see, not."""

from dataclasses import replace
from random import Random

import pytest
from hypothesis import HealthCheck, assume, given, settings
from hypothesis import strategies as st

from argosy.testing.checkers.history import Outcome, Violation
from argosy.testing.checkers.linearizability import LinearizabilityChecker
from argosy.testing.checkers.serializability import ListAppend, ListRead, ListScan, SerializabilityChecker, TxnAttempt
from argosy.testing.checkers.sets_counters import CounterChecker, CounterIncrement, CounterRead, SetChecker, SetRead
from argosy.testing.checkers.snapshot_invariants import BankChecker
from tests.argosy.testing.checkers import history_generators

OK = Outcome.OK
CHECKERS = {
    "registers": LinearizabilityChecker,
    "lists": SerializabilityChecker,
    "sets": SetChecker,
    "counters": CounterChecker,
    "looks": lambda: BankChecker(history_generators.KEYS, 10 * len(history_generators.KEYS)),
}


def made(test):
    """Run it on histories of many seeds, lengths and numbers of clients; no example has a time to keep."""
    given_them = given(seed=st.integers(0, 2**32), count=st.integers(5, 60), clients=st.integers(1, 8))
    return settings(max_examples=60, deadline=None, suppress_health_check=list(HealthCheck))(given_them(test))


def check(name, history):
    checker = CHECKERS[name]()
    for each in history:
        checker.record(each)
    checker.check()


def chosen(chance, rows):
    assume(rows)
    return chance.choice(rows)


def exchanged(history, old, new):
    return [new if each is old else each for each in history]


@pytest.mark.parametrize("name", CHECKERS)
@made
def test_what_was_done_one_after_the_other_passes(name, seed, count, clients):
    chance = Random(seed)
    history = history_generators.GENERATORS[name](chance, count, clients)
    chance.shuffle(history)
    check(name, history)


@made
def test_one_stale_read_of_a_register_is_found(seed, count, clients):
    chance = Random(seed)
    history = history_generators.register_history(chance, count, clients)
    read = chosen(chance, [each for each in history if each.written is ... and each.outcome is OK])
    writes = [each for each in history if each.key == read.key and each.written is not ... and each.outcome is OK]
    later = chosen(chance, [each for each in writes if each.end < read.begin])
    former = chosen(chance, [each for each in writes if each.end < later.begin and each.written is not None])
    with pytest.raises(Violation, match="not linearizable"):
        check("registers", exchanged(history, read, replace(read, observed=former.written)))


def reads_of(history):
    """Reads with items, of attempts that did nothing before to that list."""
    for attempt in history:
        for step in attempt.steps if attempt.outcome is OK else ():
            first = next(
                each for each in attempt.steps if isinstance(each, ListScan) or each.key == getattr(step, "key", 0)
            )
            if isinstance(step, ListRead) and step is first and step.items:
                yield attempt, step


def with_items(history, attempt, read, items):
    """Every read of that list by that attempt is changed alike, so that it agrees with itself."""
    missing = len(read.items) - len(items)
    steps = tuple(
        ListRead(step.key, items + step.items[len(items) + missing :])
        if isinstance(step, ListRead) and step.key == read.key
        else step
        for step in attempt.steps
    )
    return exchanged(history, attempt, TxnAttempt(attempt.begin, attempt.end, attempt.outcome, attempt.client, steps))


@made
def test_one_stale_read_of_a_list_is_found(seed, count, clients):
    chance = Random(seed)
    history = history_generators.list_append_history(chance, count, clients)
    appended = {step.item: each for each in history for step in each.steps if isinstance(step, ListAppend)}
    stale = [(each, read) for each, read in reads_of(history) if appended[read.items[-1]].effective_end < each.begin]
    attempt, read = chosen(chance, stale)
    with pytest.raises(Violation):
        check("lists", with_items(history, attempt, read, read.items[:-1]))


@made
def test_two_swapped_items_of_a_list_are_found(seed, count, clients):
    chance = Random(seed)
    history = history_generators.list_append_history(chance, count, clients)
    attempt, read = chosen(chance, [row for row in reads_of(history) if len(row[1].items) > 1])
    place = chance.randrange(len(read.items) - 1)
    items = list(read.items)
    items[place], items[place + 1] = items[place + 1], items[place]
    with pytest.raises(Violation, match="incompatible orders"):
        check("lists", with_items(history, attempt, read, tuple(items)))


@made
def test_two_transactions_in_swapped_order_are_found(seed, count, clients):
    """Everybody sees them so; only real time tells."""
    chance = Random(seed)
    history = history_generators.list_append_history(chance, count, clients)
    attempts = [each for each in history if each.outcome is OK]
    pairs = [(one, two) for one in attempts for two in attempts if one.end < two.begin and appends_before(one, two)]
    former, later = chosen(chance, pairs)
    moved = exchanged(history, former, replace(former, begin=later.begin, end=later.end, client=98))
    moved = exchanged(moved, later, replace(later, begin=former.begin, end=former.end, client=99))
    with pytest.raises(Violation):
        check("lists", moved)


def appends_before(one, two):
    """Has the first one appended to a list that the other one touches?"""
    keys = {step.key for step in one.steps if isinstance(step, ListAppend)}
    return any(isinstance(step, ListRead | ListAppend) and step.key in keys for step in two.steps)


@made
def test_one_lost_element_of_a_set_is_found(seed, count, clients):
    chance = Random(seed)
    history = history_generators.set_history(chance, count, clients)
    stands = {each.element: each.effective_end for each in history if not isinstance(each, SetRead)}
    reads = [each for each in history if isinstance(each, SetRead) and each.outcome is OK]
    read, element = chosen(
        chance, [(read, each) for read in reads for each in sorted(read.elements) if stands[each] < read.begin]
    )
    with pytest.raises(Violation, match="was lost"):
        check("sets", exchanged(history, read, replace(read, elements=read.elements - {element})))


@made
def test_one_lost_step_of_a_counter_is_found(seed, count, clients):
    chance = Random(seed)
    history = history_generators.counter_history(chance, count, clients)
    count_up = [each for each in history if isinstance(each, CounterIncrement)]
    reads = [each for each in history if isinstance(each, CounterRead) and each.outcome is OK]
    read = chosen(chance, reads)
    stands = sum(each.amount for each in count_up if each.effective_end < read.begin)
    assume(stands)
    with pytest.raises(Violation):
        check("counters", exchanged(history, read, replace(read, value=stands - 1)))


@made
def test_one_account_that_is_off_by_one_is_found(seed, count, clients):
    chance = Random(seed)
    history = history_generators.bank_history(chance, count, clients)
    look = chosen(chance, [each for each in history if each.outcome is OK])
    (key, value), *rest = look.rows
    with pytest.raises(Violation, match="the accounts hold"):
        check("looks", exchanged(history, look, replace(look, rows=((key, b"%d" % (int(value) + 1)), *rest))))
