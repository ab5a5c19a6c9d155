"""Checks that the manual's figures are those of the recorded benchmark run."""

import json
import re

import pytest

from argosy.bench.results.compare import read_results
from argosy.bench.results.intervals import Interval
from tests.docs import figures
from tests.release.journal import PASSED, Journal, Result


@pytest.fixture(autouse=True)
def _unchanged_product(monkeypatch):
    monkeypatch.setattr(Result, "is_current", lambda result: True)


@pytest.mark.parametrize("page", figures.PAGES, ids=lambda page: page.name)
def test_page_shows_the_recorded_results(page):
    text = page.read_text()
    assert figures.REGION.search(text)
    assert figures.filled(text, read_results(figures.RESULTS)) == text


def test_headline_has_the_rate_and_p99_of_both_systems_also_for_the_gateway():
    rows = read_results(figures.RESULTS)
    ours, theirs = figures.both_systems(rows, "headline", "etcd-put", connections=64)
    ours.update(per_second=1_234, p99_us=250_000)
    theirs.update(per_second=5_678, p99_us=31_000)
    assert "| Puts through the etcd gateway | 1,230 | 250 ms | 5,680 | 31 ms |" in figures.headline(rows)


def test_curve_has_narrow_intervals():
    speed_ups = figures.speed_ups(read_results(figures.RESULTS), "scaling")
    assert speed_ups
    for row in speed_ups:
        assert Interval(row["per_second"], row["per_second_margin"]).is_narrow, row["operation"]


@pytest.mark.parametrize(
    ("ratios", "expected"),
    [
        ((1.94, 1.5, 2.0), "1.9 times faster"),
        ((0.04, 0.03, 0.05), "25 times slower"),
        ((0.4, 0.3, 1.1), "2.5 times slower, but runs disagree"),
        ((0.98, 0.9, 1.1), "as fast"),
    ],
)
def test_verdict_states_losses_and_noise(ratios, expected):
    assert figures.verdict(*ratios) == expected


def test_incomplete_run_is_refused(tmp_path):
    journal = Journal(tmp_path)
    (journal.begin("headline") / "results.json").write_text('{"part": "headline", "note": "Failed."}')
    journal.record("headline", Result(PASSED, commit="", seconds=1.0))
    with pytest.raises(SystemExit, match=r"(?s)headline: Failed.*\nbulk: it was not run"):
        figures.main(tmp_path)


def test_outdated_compiled_build_is_refused(tmp_path):
    journal = Journal(tmp_path)
    for name in ("headline", "compiled"):
        (journal.begin(name) / "results.json").write_text('{"about": {"versions": {"build": "interpreted"}}}')
        journal.record(name, Result(PASSED, commit="", seconds=1.0))
    with pytest.raises(SystemExit, match="compiled: it measured the wrong build") as raised:
        figures.collect(tmp_path)
    assert "headline:" not in str(raised.value)


def test_partial_run_keeps_the_other_results_and_names_their_origin(tmp_path):
    published = read_results(figures.RESULTS)
    about = next(row["about"] for row in published if row["part"] == "headline")
    about = about | {"machine": about["machine"] | {"processor": "Z80"}}
    journal = Journal(tmp_path)
    (journal.begin("bulk") / "results.json").write_text(json.dumps({"about": about}) + '\n{"operation": "new"}')
    journal.record("bulk", Result(PASSED, commit="", seconds=1.0))
    rows = figures.collect(tmp_path, published)
    assert [row["operation"] for row in figures.matching(rows, "bulk")] == ["new"]
    assert figures.matching(rows, "scaling") == figures.matching(published, "scaling")
    assert re.search(r"named `bulk` there .*\(Z80\)", " ".join(figures.machine(rows).split()))

    journal.record("bulk", Result("FAILED with status 1", commit="", seconds=1.0))
    with pytest.raises(SystemExit, match="bulk: it was not run"):
        figures.collect(tmp_path, published)
