"""Tests of when a metric counts as changed, and of the output and exit code of `bench compare`."""

import json

import pytest
from click.testing import CliRunner

from argosy.bench.cli import main
from argosy.bench.results.compare import MetricChange, compare_results, machine_mismatch_warning, read_results
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import row_key


def verdict(old, new, figure="per_second"):
    return MetricChange("argosy put", figure, old, new).verdict


def test_overlapping_runs_count_as_unchanged():
    assert verdict([100, 110, 120], [120, 200, 300]) == "same"
    assert verdict([100, 200, 300], [140, 150, 160]) == "same"
    assert verdict([140, 150, 160], [100, 200, 300]) == "same"


def test_disjoint_runs_are_judged_by_the_metric_direction():
    assert verdict([100, 110, 120], [121, 130, 140]) == "better"
    assert verdict([121, 130, 140], [100, 110, 120]) == "worse"
    assert verdict([100, 110, 120], [121, 130, 140], "p99_us") == "worse"
    assert verdict([121, 130, 140], [100, 110, 120], "cpu_us_per_request_all") == "better"
    assert verdict([10, 11, 12], [13, 14, 15], "per_cpu_second") == "better"
    assert verdict([1.0, 1.1, 1.2], [2.0, 2.1, 2.2], "seconds") == "worse"


def test_change_below_five_percent_counts_as_unchanged():
    assert verdict([100, 100, 100], [104, 104, 104]) == "same"
    assert verdict([100, 100, 100], [105, 105, 105]) == "better"


def test_fewer_than_three_runs_are_not_judged():
    assert verdict([100, 100], [300, 300, 300]) == "few"
    assert verdict([100, 100, 100], [300, 300]) == "few"


def row(values, operation="put", **shape):
    return {"peer": "argosy", "operation": operation, "shape": shape, "runs": {"per_second": values}}


def test_rows_are_matched_by_key_and_their_runs_pooled():
    old = [row([1], nodes=3), row([2], nodes=3), row([3], nodes=3), row([9, 9, 9], nodes=5)]
    new = [{"about": {}}, row([10, 11, 12], nodes=3), row([5], "get", nodes=5)]
    changes, unmatched = compare_results(old, new)
    assert [(each.old, each.new, each.verdict) for each in changes] == [([1, 2, 3], [10, 11, 12], "better")]
    assert unmatched == [
        "only in the old file: argosy put nodes=5",
        "only in the new file: argosy get nodes=5",
    ]


def test_ratio_row_has_its_own_key():
    assert row_key({"ratio": "argosy/etcd", "operation": "put", "shape": {"nodes": 3}}) == "argosy/etcd put nodes=3"


def write(path, rows):
    path.write_text("\n".join(map(json.dumps, rows)) + "\n")
    return str(path)


def test_fail_option_exits_with_1_on_a_regression(tmp_path):
    old = write(tmp_path / "old.json", [row([100, 101, 102]), row([5, 5, 5], "get")])
    new = write(tmp_path / "new.json", [row([50, 51, 52]), row([5, 5, 5], "get")])
    result = CliRunner().invoke(main, ["compare", old, new])
    assert result.exit_code == 0
    assert "worse" in result.output
    assert "101 (100 to 102)" in result.output
    assert "0 better, 1 worse, 1 unchanged within noise, 0 with too few runs to judge" in result.output
    assert CliRunner().invoke(main, ["compare", old, new, "--fail"]).exit_code == 1
    assert CliRunner().invoke(main, ["compare", new, old, "--fail"]).exit_code == 0
    changes = [
        json.loads(line) for line in CliRunner().invoke(main, ["compare", old, new, "--json"]).output.splitlines()
    ]
    assert [(each["figure"], each["verdict"]) for each in changes] == [("per_second", "worse"), ("per_second", "same")]


def test_read_results_accepts_json_and_rejects_malformed_files(tmp_path):
    path = tmp_path / "one.json"
    path.write_text(json.dumps([row([1]), row([2])], indent=1))
    assert read_results(path) == [row([1]), row([2])]
    path.write_text(json.dumps(row([1])))
    assert read_results(path) == [row([1])]
    for text in ("nonsense", '{"a": 1}\n{"b"', "[1]"):
        path.write_text(text)
        with pytest.raises(BenchFailed, match=r"one\.json"):
            read_results(path)


def test_results_from_different_machines_cause_a_warning():
    two_cores, four_cores = ([{"about": {"machine": {"cores": cores}}}] for cores in (2, 4))
    assert machine_mismatch_warning(two_cores, two_cores) == ""
    assert machine_mismatch_warning(two_cores, []) == ""
    assert "differ" in machine_mismatch_warning(two_cores, four_cores)
