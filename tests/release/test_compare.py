"""Tests of the comparison of two releases."""

import os
import sys

import click
import pytest

from tests.production.release import Release, this_release
from tests.release.compare import CPU_TIME, RATE, Benchmark, report, run_both
from tests.upgrade.releases import ROOT

pytestmark = pytest.mark.linux


@pytest.fixture
def both():
    release = this_release()
    return release, release


@pytest.mark.long
@pytest.mark.parametrize(("alternates", "expected"), [(True, "AaBb BbAa AaBb"), (False, "ABab BAba ABab")])
def test_releases_run_together_or_in_turns_and_every_other_round_is_reversed(both, monkeypatch, alternates, expected):
    """A capital letter is the start of a release's run, and a small one the wait for its end."""
    calls = []
    for name, letters in ("start_run", "AB"), ("wait", "ab"):

        def record(benchmark, method=getattr(Benchmark, name), letters=letters):  # noqa: B008  # It binds this method.
            calls.append((benchmark, letters))
            method(benchmark)

        monkeypatch.setattr(Benchmark, name, record)
    results = run_both(both, ["kv", "--write", "--nodes", "1", "--seconds", "0.5", "--runs", "3"], alternates)
    first = calls[2][0]  # The first two calls wait until the clusters are up.
    assert "".join(letters[each is not first] for each, letters in calls[2:]) == expected.replace(" ", "")
    assert [(len(runs[RATE]), len(runs[CPU_TIME])) for each in results for runs in each.values()] == [(3, 3)] * 2


@pytest.mark.long
def test_nodes_and_clients_do_not_import_the_clone_in_the_working_directory(tmp_path, monkeypatch):
    (tmp_path / "argosy").mkdir()
    (tmp_path / "argosy/__init__.py").write_text("raise ImportError('this is the clone')")
    monkeypatch.chdir(tmp_path)
    installed = Release("installed", sys.executable, {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT)})
    results = run_both((installed, installed), ["kv", "--write", "--nodes", "1", "--seconds", "0.5", "--runs", "1"])
    assert [len(runs[RATE]) for each in results for runs in each.values()] == [1, 1]


@pytest.mark.long
def test_command_that_announces_no_runs_is_refused(both):
    with pytest.raises(click.ClickException, match="cannot take turns"):
        run_both(both, ["simulated-scale", "--nodes", "3"])


@pytest.mark.parametrize(
    ("rate", "cpu_time", "judges_rates", "is_slower"),
    [(95, 105, True, False), (100, 115, False, True), (85, 100, True, True), (85, 100, False, False)],
)
def test_a_tenth_more_cpu_time_or_less_throughput_fails(rate, cpu_time, judges_rates, is_slower):
    old = {RATE: [100, 100], CPU_TIME: [100, 100]}
    assert report("put", {RATE: [rate] * 2, CPU_TIME: [cpu_time] * 2}, old, judges_rates) is is_slower
