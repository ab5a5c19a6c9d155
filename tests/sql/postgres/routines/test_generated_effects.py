"""The generator of statements with effects and its comparison, without a PostgreSQL server."""

from random import Random

import pytest

from tests.postgres_differential.effects.comparison import CALLS, calls, find_difference, find_violation, observe
from tests.postgres_differential.effects.generator import EXACT, generate_setup, generate_statement
from tests.postgres_differential.histories.subjects import Outcome, running_node


def logged(*entries):
    return Outcome(contents={CALLS: list(entries)})


@pytest.mark.long
def test_no_call_is_half_done_and_no_guarded_call_runs():
    rng = Random(1)
    with running_node() as node, node.new_subject() as subject:
        assert not subject.send(generate_setup(rng)).state
        outcomes = {text: observe(subject, text) for text in (generate_statement(rng) for _ in range(60))}
    assert not {text: found for text, outcome in outcomes.items() if (found := find_violation(outcome))}
    assert any(each.state for each in outcomes.values()) and any(calls(each, EXACT) for each in outcomes.values())


@pytest.mark.parametrize(
    ("ours", "differs"),
    [
        (logged("exact 1|2", "free 2|2"), False),
        (Outcome("23514", "free 2"), False),
        (logged(), True),
        (logged("exact 1|2", "half of free 2|2"), True),
        (logged("exact 1|2", "never 2|1"), True),
        (Outcome("23514", "exact 1"), True),
        (Outcome("23514", "never 2"), True),
    ],
)
def test_only_what_depends_on_the_plan_may_differ(ours, differs):
    assert bool(find_difference(ours, logged("exact 1|2"))) is differs
