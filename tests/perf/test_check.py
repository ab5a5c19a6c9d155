"""Tests of the end of a check, its scheduled actions, and its report of a violation."""

import json

import pytest
from click.testing import CliRunner

import tests.perf.check
from argosy.testing.checkers.history import Violation
from tests.perf.__main__ import main
from tests.perf.check import CheckParams, RunProgress


def test_scheduled_actions_fire_at_their_operation_count():
    seen = []
    progress = RunProgress(
        CheckParams("bank", operations=6),
        [(1 / 3, lambda: seen.append(progress.steps)), (2 / 3, lambda: seen.append(progress.steps))],
    )
    assert [progress.next_step() for _ in range(8)] == [True] * 6 + [False] * 2
    assert progress.steps == 6
    assert seen == [2, 4]


def test_scheduled_actions_fire_even_after_the_time_limit():
    seen = []
    progress = RunProgress(CheckParams("bank", seconds=1e-9), [(0.5, lambda: seen.append("kill"))])
    while progress.next_step():
        pass
    assert seen == ["kill"]


@pytest.mark.parametrize("command", sorted(main.commands))
def test_every_command_has_help(command):
    result = CliRunner().invoke(main, [command, "--help"])
    assert result.exit_code == 0
    assert len(result.output.splitlines()) > 3


def test_json_output_starts_with_the_environment(monkeypatch):
    monkeypatch.setattr(tests.perf.check, "run", lambda params: {"peer": "argosy", "seen": params.clients})
    result = CliRunner().invoke(main, ["check", "--clients", "5", "--seed", "9", "--json"])
    about, row = map(json.loads, result.stdout.splitlines())
    assert row == {"peer": "argosy", "seen": 5}
    assert about["about"]["parameters"]["seed"] == 9
    assert about["about"]["machine"]["cores"] >= 1
    assert {"python", "trio", "sqlite3", "build"} <= about["about"]["versions"].keys()


def test_ctrl_c_in_an_exception_group_exits_with_130(monkeypatch):
    def interrupted(params):
        raise BaseExceptionGroup("tasks", [KeyboardInterrupt()])

    monkeypatch.setattr(tests.perf.check, "run", interrupted)
    assert CliRunner().invoke(main, ["check"]).exit_code == 130


def test_violation_is_printed_and_exits_with_1(monkeypatch):
    def violate(params):
        raise Violation(f"G0: {params.workload} by {params.clients}")

    monkeypatch.setattr(tests.perf.check, "run", violate)
    result = CliRunner().invoke(main, ["check", "--workload", "lists", "--clients", "5"])
    assert result.exit_code == 1
    assert result.output == "Error: G0: lists by 5\n"
