"""Tests of the turns that two releases take in a comparison."""

import click
import pytest

from argosy.bench.harness.release import releases
from tests.release.compare import Benchmark, alternate

pytestmark = [pytest.mark.long, pytest.mark.linux]


@pytest.fixture
def both():
    (release,) = releases(baseline=None)
    return release, release


def test_each_run_is_one_turn_and_every_other_round_is_reversed(both, monkeypatch):
    turns = []
    take_turn = Benchmark.take_turn

    def record_turn(benchmark):
        turns.append(benchmark)
        take_turn(benchmark)

    monkeypatch.setattr(Benchmark, "take_turn", record_turn)
    results = alternate(both, ["kv", "--write", "--nodes", "1", "--seconds", "0.5", "--runs", "3"])
    first, second = dict.fromkeys(turns)
    assert turns == [first, second, second, first, first, second]
    assert [len(rates) for result in results for rates in result.values()] == [3, 3]


def test_command_that_announces_no_runs_is_refused(both):
    with pytest.raises(click.ClickException, match="cannot take turns"):
        alternate(both, ["simulated-scale", "--nodes", "3"])
