"""The output of single benchmarks: tables on a terminal, lines in a pipe, plots and reports."""

import json
import sys

import pytest
from click.testing import CliRunner
from rich.console import Console

from argosy.bench.cli import main
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.tables import result_tables
from argosy.bench.scenarios.planes.summary import planes_tables
from argosy.bench.scenarios.scaling import throughput
from argosy.bench.scenarios.scaling.summary import conclusion, scaling_tables
from tests.bench.scenarios.scaling.rows import realistic_row


def scaling_row(nodes, rate, limit="cap"):
    row = {"peer": "argosy", "operation": "scaling-put", "shape": {"nodes": nodes, "share": 0.1}}
    row |= dict.fromkeys(("per_second", "per_second_min", "per_second_max"), rate)
    row |= {"p50_us": 1500, "p99_us": 9000, "failed": 0, "limit": limit, "limited_by_load": limit != "cap"}
    return row | {"runs": {"per_second": [rate, rate]}}


CURVE = [scaling_row(1, 900), scaling_row(3, 1000), scaling_row(9, 2700)]


def run_scaling(monkeypatch, *options, is_terminal=False, error=None):
    """Run the command on a measurement that yields CURVE."""

    def measure(params, progress, end_stage):
        progress("starting")
        yield CURVE + throughput.ratio_rows(CURVE)
        if error:
            raise error

    monkeypatch.setattr(throughput, "run", measure)
    monkeypatch.setattr(main, "callback", lambda: setattr(sys.stdout, "isatty", lambda: is_terminal))
    return CliRunner().invoke(main, ["scaling", *map(str, options)], env={"COLUMNS": "80", "TERM": "dumb"})


def words_by_line(text):
    return [line.split() for line in text.splitlines()]


def render(tables, rows, width):
    console = Console(width=width, force_terminal=False)
    with console.capture() as capture:
        console.print(*tables(rows, width))
    return capture.get()


@pytest.mark.parametrize(("error", "exit_code"), [(None, 0), (KeyboardInterrupt(), 130), (BenchFailed("lost"), 1)])
def test_terminal_gets_the_table_and_the_sentence_however_the_run_ends(monkeypatch, error, exit_code):
    result = run_scaling(monkeypatch, is_terminal=True, error=error)
    assert result.exit_code == exit_code
    assert ["9", "2,700", "2.70", "±", "0.00", "90%", "1.5", "9.0", "0", "cap"] in words_by_line(result.stdout)
    assert ["1", "900", "0.90", "±", "0.00", "-", "1.5", "9.0", "0", "cap"] in words_by_line(result.stdout)
    assert result.stdout.endswith("From 3 to 9 nodes, throughput changed by a factor of 2.70 ± 0.00 for put.\n")


def test_pipe_gets_a_line_of_fields_for_each_row_although_progress_is_on_a_terminal(monkeypatch):
    monkeypatch.setenv("FORCE_COLOR", "1")
    lines = run_scaling(monkeypatch).stdout.splitlines()
    assert len(lines) == 4
    assert lines[0].startswith("peer=argosy  operation=scaling-put  nodes=1  share=0.1  per_second=900  ")


@pytest.mark.parametrize(
    ("limit", "remedy"), [("machine", "--share"), ("load", "--processes"), ("latency", "--inflight")]
)
def test_sentence_warns_of_a_limit_outside_the_cluster(limit, remedy):
    sentence = conclusion([scaling_row(3, 1000, limit)])
    assert sentence.startswith("On 3 nodes, throughput was 1,000 per second for put, but some rates are only lower")
    assert remedy in sentence


def test_sentence_names_a_wide_interval_a_slow_baseline_and_failures():
    large = scaling_row(9, 4200) | {"failed": 715, "runs": {"per_second": [4100, 4300]}}
    sentence = conclusion([scaling_row(3, 1000, "one node"), large])
    assert "4.20 ± 1.27 for put (unreliable: it needs more --runs and the baseline did not use its whole" in sentence
    assert sentence.endswith("; 715 of the operations failed.")


def test_sentence_names_superlinear_growth_the_best_case_and_the_errors():
    large = scaling_row(9, 4200) | {"best_case": True, "failed": 5, "failures": {"Busy": 2, "NotLeader": 6}}
    sentence = conclusion([scaling_row(3, 1000), large])
    assert "(unreliable: it exceeds the growth in CPU); ranges that are placed by hand show the best case" in sentence
    assert sentence.endswith("; 8 of the operations failed (6 with NotLeader and 2 with Busy, warm-ups included).")


def test_realistic_output_has_the_latency_at_half_load_and_the_retries():
    rows = [realistic_row(3, 1000.0), realistic_row(9, 2500.0)]
    assert ["3", "500", "30.0", "90.0", "4.0", "9.0", "26.0"] in words_by_line(render(scaling_tables, rows, 80))
    assert conclusion(rows).endswith("14 redirects or other retries, and 2 elections.")
    assert "unknown" in render(scaling_tables, [rows[0] | {"uncapped_limited_by_load": True}], 80)


@pytest.mark.parametrize(
    ("options", "expected"), [((), (2, 256)), (("--realistic",), (32, 48)), (("--realistic", "--ranges", 2), (2, 48))]
)
def test_realistic_changes_only_defaults(monkeypatch, options, expected):
    parameters = json.loads(run_scaling(monkeypatch, "--json", *options).stdout.splitlines()[0])["about"]["parameters"]
    assert (parameters["ranges"], parameters["inflight"]) == expected


def test_duration_is_announced_first_and_remains_in_the_progress(monkeypatch):
    first, second = run_scaling(monkeypatch, "--workload", "put", "--nodes", "3", "--runs", 60).stderr.splitlines()
    assert first.startswith("This will take about 4 min")
    assert second.endswith("starting (about 4 min left)")


@pytest.mark.long
def test_json_of_one_benchmark_gives_a_report_with_the_same_plot(monkeypatch, tmp_path):
    output = run_scaling(monkeypatch, "--json", "--plot", tmp_path / "curve.png", is_terminal=True).stdout
    about, *rows = map(json.loads, output.splitlines())
    assert rows[:3] == CURVE and "plot" not in about["about"]["parameters"]
    without_section = '{"about": {"command": "cost"}}\n{"operation": "get", "node_calls": 4321}\n'
    (tmp_path / "rows.json").write_text(output + without_section)
    assert CliRunner().invoke(main, ["report", str(tmp_path / "rows.json"), "--output", str(tmp_path)]).exit_code == 0
    page = (tmp_path / "report.html").read_text()
    assert conclusion(CURVE) in page and "4,321" in page
    assert (tmp_path / "scaling.png").read_bytes() == (tmp_path / "curve.png").read_bytes()


@pytest.mark.parametrize("width", [40, 80, 250])
def test_table_keeps_every_figure_whole_at_any_width(width):
    rows = [{f"figure_{field}": 1_000_000 + 100 * row + field for field in range(15)} for row in range(8)]
    assert {f"{each:,}" for row in rows for each in row.values()} <= set(render(result_tables, rows, width).split())


def test_timeline_shows_the_pause_of_an_operation():
    timeline = {"events": {"quorum lost": 0.3, "end": 1.0}, "successes": [0.1, 0.7, 0.9]}
    row = {"operation": "planes-outage", "shape": {"probe": "put"}, "timeline": timeline, "failed": 0}
    row |= {"leader_pause_seconds": 0.1, "quorum_pause_seconds": 0.6}
    assert render(planes_tables, [row], 80).splitlines()[-2:] == ["put          #..##", "quorum lost   ^"]
