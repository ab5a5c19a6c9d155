"""`argosy bench features`: its cases at a tiny size, its timer, and its output for cases with made-up times."""

import json
import os
import signal
import subprocess
import sys
from contextlib import contextmanager

import pytest
from click.testing import CliRunner

from argosy.bench.cli import main
from argosy.bench.harness.processes import child_pids
from argosy.bench.scenarios.features import run as features
from argosy.bench.scenarios.features.cases import Case, Interface, Server, Trial

TINY = 12
IN_CI = ("keys-scan-limit-10", "objects-queue-take-ack", "dbapi-executemany-upsert")
BURN = "import time\nwhile time.process_time() < 0.1: pass\nprint(flush=True)\ninput()"


def run_cases(interfaces):
    for interface in interfaces:
        if reason := interface.missing():
            pytest.skip(reason)
        with interface.start() as servers:
            for case in interface.cases:
                assert all(trial.cpu_us > 0 for trial in features.run_round(case, TINY, servers)), case.name


@pytest.mark.parametrize("name", IN_CI)
def test_case_gives_the_result_of_its_peer(name):
    (interface,) = features.select([name])
    run_cases([interface])


@pytest.mark.long
@pytest.mark.parametrize("interface", features.select([]), ids=lambda each: each.name)
def test_all_cases_give_the_results_of_their_peers(interface):
    run_cases([interface])


@pytest.mark.parametrize("has_exited", [False, True])
def test_timer_counts_a_child_process(tmp_path, has_exited):
    trial = Trial(True, 10, 1, tmp_path, Server())
    with trial.timed(with_client=False):
        child = subprocess.Popen([sys.executable, "-c", BURN], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        child.communicate(b"\n") if has_exited else child.stdout.readline()
    if not has_exited:
        child.communicate(b"\n")
    assert trial.cpu_us >= 9_999


def made_up(name, ratio, results=("same", "same")):
    """Return a case whose ratio is `ratio` on the large input, and a tenth of that on the small one."""

    def run(trial):
        trial.per_second, trial.cpu_us = 1.0, ratio * trial.size if trial.is_argosy else 10.0
        return results[trial.is_argosy]

    return Case(name, 1, run)


def run_command(monkeypatch, interfaces, *options, is_terminal=False):
    monkeypatch.setattr(features, "INTERFACES", interfaces)
    monkeypatch.setattr(main, "callback", lambda: setattr(sys.stdout, "isatty", lambda: is_terminal))
    return CliRunner().invoke(main, ["features", *options], env={"COLUMNS": "80", "TERM": "dumb"})


PRESENT = Interface("a", "peer", [made_up("good", 2), made_up("bad", 32), made_up("fair", 8)])
ABSENT = Interface("b", "other", [made_up("good", 1)], lambda: "install other")


def test_table_has_the_worst_ratio_first_and_the_mean_last(monkeypatch):
    result = run_command(monkeypatch, [ABSENT, PRESENT], is_terminal=True)
    assert [line.split() for line in result.stdout.splitlines() if line.startswith("a-")] == [
        ["a-bad", "peer", "320", "10.00", "32.0", "3.2"],
        ["a-fair", "peer", "80.00", "10.00", "8.0", "0.8"],
        ["a-good", "peer", "20.00", "10.00", "2.0", "0.2"],
    ]
    assert result.stdout.endswith("the geometric mean of the ratios is 8.0.\n")
    assert "skipped the b cases: install other" in result.stderr
    assert "case 1 of 3: a-good" in result.stderr


def test_json_has_the_runs_of_the_selected_cases(monkeypatch):
    output = run_command(monkeypatch, [PRESENT], "--json", "--only", "good", "--only", "a-fair").stdout
    _, *rows, mean = map(json.loads, output.splitlines())
    assert [row["operation"] for row in rows] == ["a-fair"] * 6 + ["a-good"] * 6
    assert (rows[5]["shape"], rows[5]["runs"][features.CPU]) == ({"size": 10}, [8.0] * 3)
    assert mean[features.CPU] == 4.0


def test_size_replaces_the_large_input(monkeypatch):
    output = run_command(monkeypatch, [PRESENT], "--json", "--only", "good", "--size", "500").stdout
    assert [json.loads(line)["shape"]["size"] for line in output.splitlines()[1:-1]] == [50] * 3 + [500] * 3


def test_section_has_the_cases_of_the_installed_peers(monkeypatch):
    monkeypatch.setattr(features, "INTERFACES", [ABSENT, PRESENT])
    (rows,) = features.SECTION.full_run(1, lambda text: None)
    assert [row["operation"] for row in rows] == ["a-bad"] * 6 + ["a-fair"] * 6 + ["a-good"] * 6


@pytest.mark.parametrize(("only", "exit_code"), [("nothing", 2), ("b-", 1)])
def test_selection_without_a_case_to_run_is_an_error(monkeypatch, only, exit_code):
    result = run_command(monkeypatch, [ABSENT, PRESENT], "--only", only)
    assert (result.exit_code, result.stderr.splitlines()[-1][:6]) == (exit_code, "Error:")


@pytest.mark.parametrize("results", [("one", "other"), ([], [])])
def test_different_or_empty_results_fail_the_run(monkeypatch, results):
    result = run_command(monkeypatch, [Interface("a", "peer", [made_up("wrong", 1, results)])])
    assert result.exit_code == 1
    assert "a-wrong: Argosy gave" in result.stderr


def test_interrupt_ends_the_servers_and_lists_the_finished_cases(monkeypatch):
    ended = []

    @contextmanager
    def start():
        try:
            yield Server(), Server()
        finally:
            ended.append(True)

    cases = [made_up("good", 2), Case("slow", 1, lambda _: signal.raise_signal(signal.SIGINT))]
    result = run_command(monkeypatch, [Interface("a", "peer", cases, start=start)], is_terminal=True)
    assert (result.exit_code, ended) == (130, [True])
    assert "a-good" in result.stdout


@pytest.mark.long
@pytest.mark.parametrize("name", ["postgres", "etcd"])
def test_ctrl_c_leaves_no_server_running(name):
    if reason := features.select([f"{name}-"])[0].missing():
        pytest.skip(reason)
    command = [sys.executable, "-m", "argosy.bench", "features", "--only", f"{name}-", "--runs", "1000"]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as process:
        next(line for line in process.stderr if "case 1 of" in line)
        servers = child_pids(process.pid)
        process.send_signal(signal.SIGINT)
        assert process.communicate()[1] == ""
    assert (process.returncode, len(servers)) == (130, 2)
    assert not any(os.path.exists(f"/proc/{pid}") for pid in servers)
