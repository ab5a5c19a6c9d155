"""Tests of the code that the bench's results depend on: request templates, statistics and process accounting."""

import os
import subprocess
import sys
from types import SimpleNamespace

from argosy.bench.harness.processes import child_pids, cpu_seconds, resident_bytes
from argosy.bench.harness.wire.wire_client import RequestTemplate
from argosy.bench.results import console
from argosy.bench.results.statistics import RunResult, ratio_row, summary_row
from argosy.bench.scenarios.embedded import rate_row
from argosy.node.base.codec import encode
from argosy.node.protocol.messages import NotLeader
from argosy.ranges.base.keys import USER_SPACE
from argosy.txn.protocol.replies import Committed, ReadResponse
from argosy.txn.requests.get import GetRequest
from argosy.txn.requests.put import Put

KEY, VALUE, ID = b"0123456789abcdef", b"x" * 100, bytes(range(16))


def test_put_template_matches_the_codec():
    for created_ts in (0, 7 << 16, 1 << 60):
        timestamp_bytes = RequestTemplate.put(100).commit_ts_bytes(encode(Committed(created_ts)))
        assert RequestTemplate.put(100).render(ID, timestamp_bytes, KEY, VALUE) == encode(
            Put(ID, created_ts, USER_SPACE + KEY, VALUE)
        )


def test_get_template_matches_the_codec():
    assert RequestTemplate.get(100).render(b"", b"", KEY, b"") == encode(GetRequest((USER_SPACE + KEY,)))


def test_put_template_accepts_only_a_commit_reply():
    template = RequestTemplate.put(100)
    assert template.is_expected_reply(encode(Committed(1)), b"")
    assert template.is_expected_reply(encode(Committed(1 << 60)), b"")
    assert not template.is_expected_reply(encode(NotLeader(1, 2)), b"")


def test_get_template_accepts_only_the_expected_value():
    template = RequestTemplate.get(100)
    assert template.is_expected_reply(encode(ReadResponse(1 << 60, (VALUE,))), VALUE)
    assert not template.is_expected_reply(encode(ReadResponse(1 << 60, (b"y" * 100,))), VALUE)
    assert not template.is_expected_reply(encode(ReadResponse(1 << 60, (None,))), VALUE)


SHAPE = {"connections": 64, "inflight": 1}
RUN = RunResult(1000, 0.5, list(range(1000)), [10.0, 20.0, 30.0], 0.75)


def test_summary_row_reports_medians():
    slow = RunResult(1000, 1.0, [each * 2 for each in range(1000)], [20.0, 20.0, 20.0], 0.5)
    row = summary_row("argosy", "put", SHAPE, [RUN, slow, RUN], leader=1)
    assert (row["per_second"], row["per_second_min"], row["per_second_max"]) == (2000, 1000, 2000)
    assert (row["p50_us"], row["p99_us"]) == (500, 990)
    assert (row["cpu_us_per_request"], row["cpu_us_per_request_all"]) == ([10.0, 20.0, 30.0], 60.0)
    assert row["generator_cpu_share"] == 0.75
    assert row["runs"]["per_second"] == [2000, 1000, 2000]
    assert row["leader"] == 1


def test_ratio_divides_argosy_by_the_baseline():
    ours = summary_row("argosy", "put", SHAPE, [RUN])
    theirs = summary_row("etcd", "put", SHAPE, [RunResult(1000, 1.0, [100] * 1000, [60.0, 30.0, 30.0])])
    assert ratio_row(ours, theirs)["per_second"] == 2.0
    assert ratio_row(ours, theirs)["cpu_us_per_request_all"] == 0.5


def test_alternating_runs_are_divided_pairwise():
    fast, slow = RunResult(1000, 0.5, [100] * 1000, [10.0]), RunResult(1000, 2.0, [400] * 1000, [40.0])
    row = ratio_row(
        summary_row("argosy", "put", SHAPE, [fast, slow, fast]), summary_row("etcd", "put", SHAPE, [fast, slow, slow])
    )
    assert row["runs"]["per_second"] == [1.0, 1.0, 4.0]
    assert (row["per_second"], row["per_second_min"], row["per_second_max"]) == (1.0, 1.0, 4.0)


def test_small_rates_and_ratios_keep_significant_digits():
    ours = rate_row("argosy", "sql-aggregate", {}, [1.984, 2.5, 1.5])
    theirs = rate_row("sqlite3", "sql-aggregate", {}, [86.1, 120.4, 87.0])
    assert (ours["per_second"], ours["per_second_min"], ours["per_second_max"]) == (1.98, 1.5, 2.5)
    assert (theirs["per_second"], theirs["us"]) == (87.0, 11494.3)
    assert ratio_row(ours, theirs)["per_second"] == 0.021
    assert ratio_row(theirs, ours)["per_second"] == 48.0


def test_cpu_time_includes_child_processes():
    code = "import subprocess, sys; subprocess.run([sys.executable, '-c', 'input()'])"
    with subprocess.Popen([sys.executable, "-c", code], stdin=subprocess.PIPE) as process:
        while not child_pids(process.pid):
            pass  # Wait until the child has started.
        assert cpu_seconds(process.pid) >= cpu_seconds(child_pids(process.pid)[0])
        process.communicate(b"\n")
    assert cpu_seconds(os.getpid()) > 0
    assert resident_bytes(os.getpid()) > 1 << 20


def test_piped_progress_prints_one_line_per_second(monkeypatch, capsys):
    clock = SimpleNamespace(seconds=0.0)
    monkeypatch.setattr(console, "time", SimpleNamespace(monotonic=lambda: clock.seconds))
    with console.progress_reporter() as progress:
        for done in range(12):
            clock.seconds += 0.25
            progress(f"idle: {done} of 9,999 splits")
        progress("idle: nothing happens for 5 s")
    lines = [line.split(" s  ")[1] for line in capsys.readouterr().err.splitlines()]
    assert lines == [*(f"idle: {done} of 9,999 splits" for done in (0, 4, 8)), "idle: nothing happens for 5 s"]
