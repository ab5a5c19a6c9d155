"""The order of alternating runs."""

from math import inf
from types import SimpleNamespace

import pytest

from argosy.bench.harness.steady.rounds import Trial, alternate
from argosy.bench.harness.steady.sources import LoadSpec
from argosy.bench.scenarios.scaling.measurement import ScalingParams, run_rounds


def test_every_other_round_is_reversed(monkeypatch):
    order = []
    monkeypatch.setattr(Trial, "run", lambda trial, share, processes: order.append(trial.label))
    alternate([Trial(label, (), LoadSpec("wire", "put", "", 1, 1), 1.0) for label in "abc"], 3, lambda text: None)
    assert "".join(order) == "abccbaabc"


@pytest.mark.parametrize(
    ("rates", "extra_seconds", "rounds"), [([30] * 9, inf, 2), ([28, 32, *[30] * 7], inf, 4), ([28, 32], 0.0, 2)]
)
def test_rounds_are_added_until_the_interval_is_narrow(monkeypatch, rates, extra_seconds, rounds):
    def run(trial, share, processes):
        trial.samples.append(SimpleNamespace(per_second=rates[len(trial.samples)] if trial is large else 10))

    monkeypatch.setattr(Trial, "run", run)
    small, large = (Trial("", [None] * nodes, LoadSpec("wire", "put", "", 1, 1), 1.0) for nodes in (3, 9))
    run_rounds([[small, large]], (), ScalingParams(runs=2, extra_seconds=extra_seconds), lambda text: None)
    assert len(small.samples) == len(large.samples) == rounds
