"""Tests of the HTML report, built from canned rows, and of the suite that reports whatever it has measured."""

import base64
import json
import re
from dataclasses import replace
from html import escape
from xml.etree import ElementTree

import pytest
from click.testing import CliRunner

import argosy.bench.command.output
import argosy.bench.suite.suite
from argosy.bench.cli import main
from argosy.bench.command.section import Section
from argosy.bench.results.environment import environment_row
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import RunResult, ratio_row, summary_row
from argosy.bench.scenarios.embedded import BACKENDS
from argosy.bench.scenarios.kv import KV_LOADS, PIPELINED_LOADS
from argosy.bench.suite import html
from argosy.bench.suite.sections import SECTIONS
from argosy.bench.suite.single import SECTION_BY_COMMAND
from argosy.bench.suite.suite import Suite, select_sections
from argosy.bench.workloads.ycsb import MIXES
from tests.bench.scenarios.scaling.rows import elasticity_row, scaling_rows, simulated_rows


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
    for operation in ("get", "put"):
        shape = {"keys": 10}
        backends = [summary_row(name, f"embedded-{operation}", shape, runs()) for name in BACKENDS]
        add_rows("embedded", *backends, *(ratio_row(backends[0], each) for each in backends[1:]))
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
    assert len(sources) == 7
    assert all(base64.b64decode(each.partition("base64,")[2]).startswith(b"\x89PNG") for each in sources)
    assert not re.search(r"""(?:href|src)=["'](?!data:)|url\(|@import|<script|<link|https?://""", text)


def test_plots_are_also_saved_as_files(report_path):
    names = sorted(each.stem for each in report_path.parent.glob("*.png"))
    assert names == ["bank", "elasticity", "embedded", "kv", "scaling", "simulated", "ycsb"]


def test_report_contains_sections_machine_and_escaped_notes(report_path):
    text = report_path.read_text()
    for section in SECTIONS:
        assert f">{escape(section.title)}</h2>" in text
    for each in ("cores", "GiB of memory", "argosy/etcd", "9/3 nodes"):
        assert each in text
    assert "Goal" not in text
    assert "Bottleneck “cap”" in text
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
        tmp_path, fake_section("pgbench", 1), fake_section("failover", 2, error=stopped), fake_section("tpcc", 3)
    )
    assert suite.interrupted
    assert values == [1, 2, "Interrupted before the section was complete.", "Not measured: the run was interrupted."]
    assert "Interrupted before the section was complete." in text


def test_earlier_results_stay_until_something_is_measured(tmp_path):
    run_suite(tmp_path, fake_section("pgbench", 1))
    earlier = (tmp_path / "results.json").read_text()
    stopped = fake_section("pgbench", error=BaseExceptionGroup("tasks", [KeyboardInterrupt()]))
    Suite(tmp_path, 1.0, 8, lambda text: None).run(
        environment_row("suite", {"seed": 8}), [stopped, fake_section("tpcc", 3)]
    )
    assert (tmp_path / "results.json").read_text() == earlier
    _, values, _ = run_suite(
        tmp_path, fake_section("pgbench", error=BenchFailed("no leader")), fake_section("failover", 2)
    )
    assert values == ["Failed: no leader", 2]


def test_failed_section_is_reported_and_the_suite_continues(tmp_path):
    failing = fake_section("pgbench", 1, error=ExceptionGroup("tasks", [BenchFailed("no leader")]))
    suite, values, text = run_suite(tmp_path, failing, fake_section("failover", 2))
    assert not suite.interrupted
    assert values == [1, "Failed: no leader", 2]
    assert "Failed: no leader" in text


def test_section_that_exceeds_the_remaining_time_is_skipped(tmp_path):
    _, values, _ = run_suite(
        tmp_path, fake_section("pgbench", 1, seconds=61.0), fake_section("failover", 2, seconds=30.0)
    )
    assert values == ["Not measured: it did not fit in the time limit of 1 minutes.", 2]


def test_section_is_stopped_and_closed_at_the_time_limit(tmp_path):
    closed = []

    def run(seed, progress):
        try:
            yield [{"value": 1}]
            yield [{"value": 2}]
        finally:
            closed.append(True)

    section = Section("pgbench", "", (), {}, -1.0, run)
    _, values, _ = run_suite(tmp_path, section, minutes=0.0)
    assert values == [1, "Stopped here: the time limit of 0 minutes was reached."]
    assert closed == [True]


def test_overrunning_section_keeps_all_its_rows(tmp_path, monkeypatch):
    rows = [row for row in canned_rows() if row.get("part") == "bank"]
    monkeypatch.setattr("argosy.bench.scenarios.bank.run", lambda params, baseline, progress: rows)
    monkeypatch.setattr("shutil.which", lambda program: program)
    section = replace(next(section for section in SECTIONS if section.name == "bank"), estimated_seconds=-1.0)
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


def test_every_benchmark_has_a_section():
    names = {SECTION_BY_COMMAND.get(each, each) for each in main.commands.keys() - {"suite", "report", "compare"}}
    assert names | {"ycsb"} == {section.name for section in SECTIONS}


def test_long_sections_run_only_on_request():
    long = [section.name for section in SECTIONS if section.full_only]
    assert [section.name for section in select_sections((), full=True)] == [section.name for section in SECTIONS]
    assert [section.name for section in SECTIONS if section not in select_sections(())] == long
    assert select_sections(["scaling"], full=True)[0].run is SECTIONS[0].full_run
    assert [section.name for section in select_sections(("etcd", *long)) if section.full_only] == long


@pytest.mark.parametrize("command", [["suite"], ["report", __file__]])
def test_missing_matplotlib_fails_before_any_measurement(monkeypatch, tmp_path, command):
    monkeypatch.setattr(argosy.bench.command.output, "find_spec", lambda name: None)
    result = CliRunner().invoke(main, [*command, "--output", str(tmp_path / "out")])
    assert result.exit_code == 1
    assert "pip install '.[bench]'" in result.output
    assert not (tmp_path / "out").exists()


def test_help_lists_suite_first_and_truncates_nothing():
    families = CliRunner().invoke(main, ["--help"]).output.partition("All benchmarks and their results:\n")[2]
    lines = [line for line in families.splitlines() if line.startswith(" ")]
    assert lines[0].split()[0] == "suite"
    assert len(lines) == len(main.commands)
    assert not [line for line in lines if line.endswith("...")]
