"""Tests of the runner, with small steps in a repository of their own."""

import re
import signal
from pathlib import Path

import pytest
from click.testing import CliRunner

from tests.release import __main__ as runner
from tests.release.journal import PASSED, Result, elapsed_seconds
from tests.release.steps import Step, checks


def commit():
    runner.git("add", ".")
    runner.git("-c", "user.name=test", "-c", "user.email=", "commit", "--allow-empty", "--no-gpg-sign", "-m", "Change")
    return runner.head()


@pytest.fixture
def run(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    runner.git("init", "--quiet")
    Path(".gitignore").write_text("release-report\n*.ignored\n")
    commit()

    def run(steps, *options):
        monkeypatch.setitem(runner.LISTS, "check", lambda: steps)
        return CliRunner().invoke(runner.main, ["check", *options], catch_exceptions=False)

    handler = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield run
    signal.signal(signal.SIGINT, handler)


def test_only_failed_steps_are_repeated_and_each_result_keeps_its_commit(run, monkeypatch):
    steps = [Step("broken", "test -e fix"), Step("sound", 'echo "ran$ONLY" >> runs.ignored')]
    first = runner.head()
    result = run(steps)
    assert result.exit_code == 1
    assert f"| broken | FAILED with status 1 | {first} |" in result.stdout

    Path("fix").touch()
    assert "commit these changes first" in run(steps).stderr
    second = commit()
    result = run(steps)
    assert result.exit_code == 0
    assert f"| broken | passed | {second} |" in result.stdout
    assert f"| sound | passed | {first} |" in result.stdout

    monkeypatch.setenv("ONLY", "sound")
    assert first not in run(steps, "--only", "sound").stdout
    assert Path("runs.ignored").read_text() == "ran\nran\n"
    assert run(steps, "--only", "misspelt").exit_code == 2


def test_interrupted_step_loses_its_earlier_result_and_is_resumed(run, monkeypatch):
    def interrupt(step, directory, cancelled):
        raise KeyboardInterrupt

    steps = [Step("one", "true"), Step("two", "true")]
    assert run(steps).exit_code == 0
    with monkeypatch.context() as patch:
        patch.setattr(runner, "execute", interrupt)
        result = run(steps, "--only", "one,two")
    assert result.exit_code == 130
    assert "| one | not run |" in result.stdout
    assert "| two | not run |" in result.stdout
    assert "one: passed" in run(steps).stderr


def test_steps_write_bytecode_files(run, monkeypatch):
    monkeypatch.setenv("PYTHONDONTWRITEBYTECODE", "1")
    assert run([Step("one", "python -c 'import sys; sys.exit(sys.dont_write_bytecode)'")]).exit_code == 0


def test_step_that_hangs_or_changes_the_source_does_not_pass(run):
    result = run([Step("hangs", "exec sleep 600", minutes_max=0.002), Step("edits", "touch source")])
    assert "| hangs | TIMED OUT |" in result.stdout
    assert "| edits | INVALID" in result.stdout


def test_step_that_leaves_something_out_does_not_pass(run):
    steps = [Step("some", "echo SKIPPED a", omission="^SKIPPED .*"), Step("all", "echo 0 SKIPPED", omission="^SKIP")]
    result = run(steps)
    assert "| some | INCOMPLETE: SKIPPED a |" in result.stdout
    assert "| all | passed |" in result.stdout


def test_only_the_chosen_steps_need_their_programs_and_decide_the_exit_code(run):
    steps = [
        Step("sound", "true", programs=("git",)),
        Step("broken", "false"),
        Step("needy", "true", programs=("absent",)),
    ]
    assert "PATH first: absent" in run(steps).stderr
    assert run(steps, "--only", "sound,broken").exit_code == 1
    assert run(steps, "--only", "sound").exit_code == 0


def test_step_of_the_full_list_runs_only_by_name(run, monkeypatch):
    steps = [Step("short", "true")]
    monkeypatch.setitem(runner.LISTS, "full", lambda: [*steps, Step("longest", "true")])
    assert "longest" not in run(steps).stdout
    assert "| longest | passed |" in run(steps, "--only", "longest").stdout
    assert "choose from longest, short" in run(steps, "--only", "misspelt").stderr


def test_both_lists_can_share_their_results():
    steps = {*checks(), *checks(is_full=True)}
    assert len(steps) == len({step.name for step in steps})


def test_manual_lists_exactly_the_checks():
    page = (Path(__file__).parents[2] / "docs/internals/testing.md").read_text()
    section = page.split("## The long checks")[1].split("\n#")[0]
    listed = re.findall(r"`([\w-]+)`", " ".join(re.findall(r"^\| (.*?) \|", section, re.MULTILINE)))
    assert sorted(listed) == sorted({step.name for step in (*checks(), *checks(is_full=True))})


def test_result_counts_only_for_the_product_code_that_it_ran_on(run):
    steps = [Step("one", "true"), Step("two", "true")]
    first = runner.head()
    assert run(steps).exit_code == 0
    Path("txn").touch()
    commit()
    result = run(steps, "--only", "one")
    assert result.exit_code == 0
    assert f"| two | passed | {first} (other product code) |" in result.stdout
    result = run(steps)
    assert result.exit_code == 0
    assert "two is running, and last took" in result.stderr
    assert "one is running" not in result.stderr


def test_two_steps_of_one_core_run_together_and_any_other_alone(run):
    steps = [
        Step("first", "mkfifo pipe.ignored"),
        Step("writes", "test -p pipe.ignored && echo met > pipe.ignored", minutes_max=1, cores=1),
        Step("reads", "cat pipe.ignored > copy.ignored", minutes_max=1, cores=1),
        Step("last", "grep met copy.ignored"),
    ]
    assert run(steps).exit_code == 0


def test_elapsed_time_counts_overlaps_once_and_leaves_out_pauses():
    results = [Result(PASSED, "", seconds, started_at) for started_at, seconds in ((100, 5), (0, 10), (2, 3), (8, 4))]
    assert elapsed_seconds(results) == 17
