"""Tests of the HTML report, built from canned rows, and of the suite that reports whatever it has measured."""

import base64
import json
import re
from dataclasses import replace
from html import escape
from importlib import import_module
from xml.etree import ElementTree

import pytest
from click.testing import CliRunner

import argosy.bench.commands.output
import argosy.bench.suite.suite
from argosy.bench.cli import main
from argosy.bench.results.environment import environment_row
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import RunResult, ratio_row, summary_row
from argosy.bench.scenarios.local.embedded import BACKENDS
from argosy.bench.scenarios.local.sql import CONNECTORS, OPS_PER_CLOCK_CHECK
from argosy.bench.scenarios.resilience import events
from argosy.bench.scenarios.resilience.events import ClusterEvent
from argosy.bench.scenarios.scaling.request_cost import scaling_ratio
from argosy.bench.suite import html
from argosy.bench.suite.plots.timeline import plot_events
from argosy.bench.suite.section import Section
from argosy.bench.suite.sections import SECTION_MODULES, all_sections
from argosy.bench.suite.sections.key_value import KV_LOADS, PIPELINED_LOADS
from argosy.bench.suite.suite import Suite, select_sections
from argosy.bench.workloads.ycsb import MIXES
from tests.bench.scenarios.scaling.rows import elasticity_row, scaling_rows, simulated_rows

SECTIONS = all_sections()


def runs(factor: float = 1.0, **extra) -> list[RunResult]:
    latencies = [each * 10 / factor for each in range(1, 101)]
    return [
        RunResult(1_000, each / factor, latencies, [50.0 / factor, 20.0, 20.0], 0.4, 0.1, **extra)
        for each in (0.5, 0.6, 0.7)
    ]


def canned_rows() -> list[dict]:
    rows: list[dict] = []

    def add_rows(name, *section_rows):
        rows.extend({"part": name, **row} for row in section_rows)

    add_rows("scaling", *scaling_rows())
    add_rows("elasticity", elasticity_row())
    add_rows("simulated", *simulated_rows())
    for operation, connections, inflight, ranges in (load for loads in KV_LOADS for load in loads):
        shape = {"nodes": 3, "connections": connections, "inflight": inflight, "ranges": ranges}
        ours, theirs = summary_row("argosy", operation, shape, runs(2)), summary_row("etcd", operation, shape, runs())
        add_rows("kv", ours, theirs, ratio_row(ours, theirs))
    ours, theirs = (
        summary_row("argosy", "transfer", {"clients": 64}, runs()),
        summary_row("etcd", "transfer", {}, runs()),
    )
    add_rows("bank", ours, theirs, ratio_row(ours, theirs))
    for name, mix in MIXES.items():
        latencies = {operation: [1_000.0, 2_000.0] for operation, _ in mix.weights}
        add_rows(
            "ycsb",
            summary_row("argosy", f"ycsb-{name}", {"nodes": 3}, runs(by_operation=latencies), mix=mix.description),
        )
    scale_rows = []
    for nodes in (1, 3, 5, 7, 9):
        extra = {"cores_of_nodes": 1.5, "cores_of_load": 0.2, "cores_of_others": 0.1, "cores": 2, "limit": "cores"}
        row = summary_row("argosy", "scale-put", {"nodes": nodes}, runs(), per_cpu_second=11_000 - nodes * 100, **extra)
        row["runs"]["per_cpu_second"] = [row["per_cpu_second"] - 100, row["per_cpu_second"] + 100]
        scale_rows.append(row)
    add_rows("scale", *scale_rows, scaling_ratio(scale_rows[-1], scale_rows[1]))
    samples = [(each / 50, 0.001 + (each == 90) * 0.8) for each in range(200)]
    event_spans = [
        {"name": name, "begin": at, "end": at + 0.4} for at, name in enumerate(("calm", "split", "move", "kill"))
    ]
    overall = {
        "timeline": events.latency_timeline(samples, 0.0),
        "events": event_spans,
        "failed": [{"at": 3.1, "outcome": "unknown"}],
    }
    for event, stats in events.latencies_by_event(
        samples, [ClusterEvent("calm", 0.0, 0.0), ClusterEvent("kill", 3.0, 3.4)]
    ):
        add_rows("events", {"operation": f"event-{event.name}", "shape": {"nodes": 4}, "seconds": 0.4, **stats})
    add_rows("events", {"operation": "events", "shape": {"nodes": 4}, **overall})
    for operation in ("get", "put"):
        shape = {"keys": 10}
        backends = [summary_row(name, f"embedded-{operation}", shape, runs()) for name in BACKENDS]
        add_rows("embedded", *backends, *(ratio_row(backends[0], each) for each in backends[1:]))
    for operation in OPS_PER_CLOCK_CHECK:
        ours, theirs = (summary_row(name, f"sql-{operation}", {"rows": 10}, runs()) for name in CONNECTORS)
        add_rows("sql", ours, theirs, ratio_row(ours, theirs))
    add_rows(
        "idle", {"peer": "argosy", "operation": "idle", "shape": {"ranges": 300}, "cpu_share_per_node": [0.01, 0.02]}
    )
    unmeasured = [each for each in SECTIONS if all(row["part"] != each.name for row in rows)]
    return [
        environment_row("suite", {"seed": 1}),
        *rows,
        *({"part": each.name, "note": 'Not measured: <time> & "again" were over'} for each in unmeasured),
    ]


@pytest.fixture(scope="module")
def rows():
    return canned_rows()


@pytest.fixture(scope="module")
def report_path(tmp_path_factory, rows):
    return html.write_report(tmp_path_factory.mktemp("report"), rows)


def test_report_is_well_formed_and_self_contained(report_path):
    text = report_path.read_text()
    tree = ElementTree.fromstring(text.removeprefix("<!DOCTYPE html>\n"))
    assert [each.text for each in tree.iter("h1")] == ["Argosy benchmark report"]
    sources = [each.get("src") for each in tree.iter("img")]
    assert len(sources) == 10
    assert all(base64.b64decode(each.partition("base64,")[2]).startswith(b"\x89PNG") for each in sources)
    assert not re.search(r"""(?:href|src)=["'](?!data:)|url\(|@import|<script|<link|https?://""", text)


def test_plots_are_also_saved_as_files(report_path):
    names = sorted(each.stem for each in report_path.parent.glob("*.png"))
    assert names == ["bank", "elasticity", "embedded", "events", "kv", "scale", "scaling", "simulated", "sql", "ycsb"]


def test_failed_requests_have_one_legend_entry():
    rows = [row for row in canned_rows() if row.get("part") == "events"]
    rows[-1]["failed"] *= 3
    figure = plot_events(rows)
    assert [text.get_text() for text in figure.legends[0].get_texts()] == ["max", "p99", "p50", "failed"]


def test_report_contains_sections_machine_and_escaped_notes(report_path):
    text = report_path.read_text()
    for section in SECTIONS:
        assert f">{escape(section.title)}</h2>" in text
    for each in ("cores", "GiB of memory", "argosy/etcd", "9/3 nodes"):
        assert each in text
    assert "Goal" not in text
    assert "Bottleneck “cores”" in text
    assert "Not measured: &lt;time&gt; &amp; &quot;again&quot; were over" in text


def test_report_opens_with_the_scaling_plot_and_a_short_run_measures_it_first(report_path):
    body = ElementTree.fromstring(report_path.read_text().removeprefix("<!DOCTYPE html>\n")).find("body")
    assert (body[1].get("id"), body[2][0].tag) == ("scaling", "img")
    first = select_sections(())[0]
    assert first.name == "scaling"
    assert first.estimated_seconds < 180


def test_puts_are_compared_with_etcd_for_one_range_and_for_a_hundred(report_path):
    for loads in KV_LOADS + PIPELINED_LOADS:
        assert [ranges for operation, _, _, ranges in loads if operation == "put"] in ([], [1, 100])
    summary = report_path.read_text().partition("<h2>Summary</h2>")[2]
    assert re.findall(r"put, 64 × 1, (\d+ ranges?)", summary) == ["1 range", "100 ranges"]


@pytest.mark.long
def test_report_can_be_rebuilt_from_the_results_file(tmp_path, rows, report_path):
    results = tmp_path / "results.json"
    results.write_text("\n".join(map(json.dumps, rows)))
    result = CliRunner().invoke(main, ["report", str(results), "--output", str(tmp_path / "out")])
    assert result.exit_code == 0
    assert (tmp_path / "out" / "report.html").read_text() == report_path.read_text()


def fake_section(name: str, *rows, error: BaseException | None = None, seconds: float = 0.0) -> Section:
    def run(seed, progress):
        yield from ([{"peer": "argosy", "operation": name, "shape": {"seed": seed}, "value": row}] for row in rows)
        if error is not None:
            raise error

    real = next(section for section in SECTIONS if section.name == name)
    return Section(name, real.title, real.text, real.columns, seconds, run)


def run_suite(tmp_path, *sections: Section, minutes: float = 1.0) -> tuple[Suite, list, str]:
    suite = Suite(tmp_path, minutes, 7, lambda text: None)
    text = suite.run(environment_row("suite", {"seed": 7}), sections).read_text()
    rows = [json.loads(line) for line in (tmp_path / "results.json").read_text().splitlines()]
    assert rows == suite.rows
    return suite, [row.get("value", row.get("note")) for row in rows[1:]], text


def test_interrupted_suite_reports_finished_and_skipped_sections(tmp_path):
    stopped = BaseExceptionGroup("tasks", [KeyboardInterrupt()])
    suite, values, text = run_suite(
        tmp_path, fake_section("idle", 1), fake_section("failover", 2, error=stopped), fake_section("events", 3)
    )
    assert suite.interrupted
    assert values == [1, 2, "Interrupted before the section was complete.", "Not measured: the run was interrupted."]
    assert "Interrupted before the section was complete." in text


def test_earlier_results_stay_until_something_is_measured(tmp_path):
    run_suite(tmp_path, fake_section("idle", 1))
    earlier = (tmp_path / "results.json").read_text()
    stopped = fake_section("idle", error=BaseExceptionGroup("tasks", [KeyboardInterrupt()]))
    Suite(tmp_path, 1.0, 8, lambda text: None).run(
        environment_row("suite", {"seed": 8}), [stopped, fake_section("events", 3)]
    )
    assert (tmp_path / "results.json").read_text() == earlier
    _, values, _ = run_suite(
        tmp_path, fake_section("idle", error=BenchFailed("no leader")), fake_section("failover", 2)
    )
    assert values == ["Failed: no leader", 2]


def test_failed_section_is_reported_and_the_suite_continues(tmp_path):
    failing = fake_section("idle", 1, error=ExceptionGroup("tasks", [BenchFailed("no leader")]))
    suite, values, text = run_suite(tmp_path, failing, fake_section("failover", 2))
    assert not suite.interrupted
    assert values == [1, "Failed: no leader", 2]
    assert "Failed: no leader" in text


def test_section_that_exceeds_the_remaining_time_is_skipped(tmp_path):
    _, values, _ = run_suite(tmp_path, fake_section("idle", 1, seconds=61.0), fake_section("failover", 2, seconds=30.0))
    assert values == ["Not measured: it did not fit in the time limit of 1 minutes.", 2]


def test_section_is_stopped_and_closed_at_the_time_limit(tmp_path):
    closed = []

    def run(seed, progress):
        try:
            yield [{"value": 1}]
            yield [{"value": 2}]
        finally:
            closed.append(True)

    section = Section("idle", "", (), {}, -1.0, run)
    _, values, _ = run_suite(tmp_path, section, minutes=0.0)
    assert values == [1, "Stopped here: the time limit of 0 minutes was reached."]
    assert closed == [True]


def test_overrunning_section_keeps_all_its_rows(tmp_path, monkeypatch):
    rows = [row for row in canned_rows() if row.get("part") == "events"]
    monkeypatch.setattr("argosy.bench.scenarios.resilience.events.run", lambda params, progress: rows)
    section = replace(next(section for section in SECTIONS if section.name == "events"), estimated_seconds=-1.0)
    suite, _, text = run_suite(tmp_path, section, minutes=0.0)
    assert suite.rows[1:-1] == rows
    assert "data:image/png" in text


def test_missing_baseline_is_noted_in_the_report(tmp_path, monkeypatch):
    monkeypatch.setattr("shutil.which", lambda program: None)
    section = next(section for section in SECTIONS if section.name == "bank")
    monkeypatch.setattr(argosy.bench.suite.suite.Suite, "_measure", lambda suite, section: None)
    _, values, text = run_suite(tmp_path, section)
    assert values == ["Not compared with etcd, which is not installed."]
    assert "Not compared with etcd" in text


def test_every_section_is_registered():
    modules = [import_module(f"argosy.bench.suite.sections.{name}") for name in set(SECTION_MODULES.values())]
    assert sorted(section.name for module in modules for section in module.SECTIONS) == sorted(SECTION_MODULES)


def test_long_sections_run_only_on_request():
    long = [section.name for section in SECTIONS if section.full_only]
    assert [section.name for section in select_sections((), full=True)] == list(SECTION_MODULES)
    assert [section.name for section in SECTIONS if section not in select_sections(())] == long
    assert select_sections(["scaling"], full=True)[0].run is SECTIONS[0].full_run
    assert [section.name for section in select_sections(("idle", *long)) if section.full_only] == long


@pytest.mark.parametrize("command", [["suite"], ["report", __file__]])
def test_missing_matplotlib_fails_before_any_measurement(monkeypatch, tmp_path, command):
    monkeypatch.setattr(argosy.bench.commands.output, "find_spec", lambda name: None)
    result = CliRunner().invoke(main, [*command, "--output", str(tmp_path / "out")])
    assert result.exit_code == 1
    assert "pip install '.[bench]'" in result.output
    assert not (tmp_path / "out").exists()


def test_help_lists_suite_first_and_truncates_nothing():
    families = CliRunner().invoke(main, ["--help"]).output.partition("Main benchmarks:\n")[2]
    lines = [line for line in families.splitlines() if line.startswith(" ")]
    assert lines[0].split()[0] == "suite"
    assert len(families.partition("\n\n")[0].splitlines()) == 6
    assert len(lines) == len(main.commands)
    assert not [line for line in lines if line.endswith("...")]
