"""Checks that the manual's figures are those of the recorded benchmark run."""

import json
import re

import pytest

from argosy.bench.results.compare import read_results
from argosy.bench.results.intervals import Interval, ratio_interval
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


def test_tables_have_the_rate_and_p99_of_both_systems_also_for_the_gateway():
    rows = read_results(figures.RESULTS)
    ours, theirs = figures.both_systems(rows, "headline", "etcd", operation="etcd-put")
    ours.update(per_second=1_234, p50_us=2_000, p99_us=250_000)
    theirs.update(per_second=5_678, p50_us=1_000, p99_us=31_000)
    assert "| Puts through the etcd gateway | etcd | 1,230 | 5,680 |" in figures.headline(rows)
    assert "| Puts through the etcd gateway | 2.0 ms | 250 ms | 1.0 ms | 31 ms |" in figures.latency(rows)


def test_features_are_ranked_by_their_large_input():
    rows = [
        {"part": "features", "operation": name, "shape": {"size": size}, figures.CPU: cpu, **system}
        for name, ratios in (("keys-get", (99, 2)), ("keys-put", (1, 8)), ("orm-insert", (1, 4)))
        for size, ratio in zip((1, 10), ratios, strict=True)
        for system, cpu in (({"peer": "argosy"}, 5 * ratio), ({"peer": "sqlite3"}, 5), ({"ratio": "any"}, ratio))
    ]
    assert "| `keys` | 2 | 4.0 |" in figures.features(rows)
    assert "| `keys-put` | sqlite3 | 40.0 | 5.00 | 8.0 |\n| `orm-insert` |" in figures.features(rows)
    assert "of these ratios are 8.0 for `keys-put`" in " ".join(figures.feature_summary(rows).split())


def test_curve_has_narrow_intervals():
    rows = read_results(figures.RESULTS)
    assert figures.speed_ups(rows)
    for row in figures.speed_ups(rows):
        sizes = (figures.find(rows, "scaling", peer="argosy", operation=row["operation"], nodes=n) for n in (9, 3))
        interval = ratio_interval(*(each["runs"]["per_second"] for each in sizes))  # The row has it rounded.
        assert str(interval) == str(Interval(row["per_second"], row["per_second_margin"]))
        assert interval.is_narrow, row["operation"]


def test_outdated_compiled_build_is_refused(tmp_path):
    journal = Journal(tmp_path)
    for name in ("headline", "compiled"):
        (journal.begin(name) / "results.json").write_text('{"about": {"versions": {"build": "interpreted"}}}')
        journal.record(name, Result(PASSED, commit="", seconds=1.0))
    with pytest.raises(SystemExit, match="compiled: it measured the wrong build") as raised:
        figures.collect(tmp_path, [])
    assert "headline:" not in str(raised.value)


def test_partial_run_keeps_the_other_results_and_names_their_origin(tmp_path):
    published = read_results(figures.RESULTS)
    about = next(row["about"] for row in published if row["part"] == "headline")
    about = about | {
        "machine": about["machine"] | {"processor": "Z80"},
        "versions": about["versions"] | {"python": "9"},
    }
    journal = Journal(tmp_path)
    (journal.begin("failover") / "results.json").write_text(json.dumps({"about": about}) + '\n{"operation": "new"}')
    journal.record("failover", Result(PASSED, commit="", seconds=1.0))
    rows = figures.collect(tmp_path, published)
    assert [row["operation"] for row in figures.matching(rows, "failover")] == ["new"]
    assert figures.matching(rows, "scaling") == figures.matching(published, "scaling")
    assert re.search(r"named `failover` in .*Python 9, .*\(Z80\)", " ".join(figures.machine(rows).split()))

    journal.record("failover", Result("FAILED with status 1", commit="", seconds=1.0))
    with pytest.raises(SystemExit, match="failover: it has failed"):
        figures.collect(tmp_path, published)
