"""The scaling benchmark stops on a saturated machine, and says why."""

import os

import pytest
from click.testing import CliRunner

from argosy.bench.cli import main
from argosy.bench.harness.steady.load import LoadSample
from argosy.bench.harness.steady.rounds import Trial
from argosy.bench.harness.steady.sources import LoadSpec
from argosy.bench.results.errors import BenchFailed
from argosy.bench.scenarios.scaling import saturation, throughput
from argosy.bench.scenarios.scaling.measurement import ScalingParams, run_rounds


@pytest.fixture(autouse=True)
def two_cores(monkeypatch):
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: {0, 1})


@pytest.mark.parametrize(
    ("busy", "options", "message"),
    [
        ([1.5] * 6, [], "other programs use 1.5 of its 2 cores, and the benchmark needs 1.5"),
        ([], ["--share", "0.5"], "9 nodes with 0.5 of a core each would saturate"),
        ([2.0, 2.0, 0.3], [], "started"),
        ([1.2], ["--nodes", "3"], "started"),
        ([], ["--keep-going"], "started"),
    ],
)
def test_no_node_starts_without_free_cores(monkeypatch, busy, options, message):
    def start(*_):
        raise BenchFailed("started")

    monkeypatch.setattr(saturation, "_busy_cores", iter(busy).__next__)
    monkeypatch.setattr(throughput, "split_cluster", start)
    result = CliRunner().invoke(main, ["scaling", *options])
    assert (result.exit_code, message in result.stderr) == (1, True), result.output


@pytest.mark.parametrize(
    ("runs", "keep_going", "measured"),
    [("cssss", False, 3), ("scscs", False, 5), ("ooooo", False, 5), ("sssss", True, 5)],
)
def test_only_other_programs_that_starve_consecutive_runs_end_the_rounds(monkeypatch, runs, keep_going, measured):
    # These are the cores of each node and of the load: at the cap, starved by others, and starved by the own load.
    cores = {"c": (0.4, 0.2), "s": (0.2, 0.2), "o": (0.35, 0.8)}
    samples = (LoadSample(1.0, 9.0, [], 0, [cores[each][0]] * 3, [cores[each][1]], 2.0) for each in runs)
    monkeypatch.setattr(Trial, "run", lambda trial, *_: trial.samples.append(next(samples)))
    trial, errors = Trial("put", [None] * 3, LoadSpec("wire", "put", "", 1, 1), 1.0), []
    try:
        run_rounds([[trial]], (), ScalingParams(runs=5, share=0.4, keep_going=keep_going), lambda text: None)
    except BenchFailed as error:
        errors.append("other programs use 1.2 of its 2 cores, and 3 nodes did not get their shares" in str(error))
    assert (len(trial.samples), errors) == (measured, [True] * (measured < 5))
