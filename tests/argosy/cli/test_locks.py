"""Tests of `argosy lock`, `elect` and `services` against one node."""

import json
import signal
import subprocess
import sys
from contextlib import contextmanager

import pytest
from click.testing import CliRunner

from argosy.cli import main


@pytest.fixture
def db(served_node, monkeypatch):
    monkeypatch.setenv("ARGOSY_ADDRESS", served_node[0])
    return served_node[1]


def run(*arguments, status=0):
    result = CliRunner().invoke(main, arguments, catch_exceptions=False)
    assert result.exit_code == status, result.output
    return result


@contextmanager
def started(*arguments):
    command, pipe = [sys.executable, "-m", "argosy", *arguments], subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True, start_new_session=True) as process:
        try:
            yield process
        finally:
            process.terminate()


@pytest.mark.parametrize(("script", "status"), [('test "$ARGOSY_TOKEN" -gt 0', 0), ("exit 7", 7), ("kill $$", 143)])
def test_lock_passes_the_exit_status_on_and_releases(db, script, status):
    run("lock", "job", "--", "sh", "-c", script, status=status)
    db.lock("job").acquire(0).release()


def test_lock_that_is_held_runs_nothing(db, tmp_path):
    with db.lock("job"), db.semaphore("job", 2):
        assert "not acquired" in run("lock", "job", "--timeout", "0", "--", "touch", f"{tmp_path}/a", status=75).stderr
        run("lock", "job", "--permits", "2", "--timeout", "0", "--", "touch", f"{tmp_path}/b")
    assert [each.name for each in tmp_path.iterdir()] == ["b"]


def test_wrong_usage_and_a_missing_program_are_explained(db, tmp_path):
    for arguments in (("lock", "job"), ("elect", "e", "--", "true"), ("elect", "e", "me", "--observe")):
        run(*arguments, status=2)
    assert "cannot run" in run("lock", "job", "--", f"{tmp_path}/absent", status=127).stderr
    run("lock", "", "--data", f"{tmp_path}/data", "--", "true", status=1)
    assert not list(tmp_path.iterdir())


def test_lock_forwards_a_signal(db):
    with started("lock", "job", "--", "sh", "-c", "trap 'exit 9' TERM; echo ready; read line") as process:
        assert process.stdout.readline() == "ready\n"
        process.send_signal(signal.SIGTERM)
        assert process.wait() == 9
    db.lock("job").acquire(0).release()


def test_lost_lock_kills_a_command_that_ignores_sigterm_and_its_children(db):
    before = {lease.id for lease in db.leases()}
    with started("lock", "job", "--grace", "0.1", "--", "sh", "-c", "trap '' TERM; echo ready; cat; true") as process:
        assert process.stdout.readline() == "ready\n"
        (lease_id,) = {lease.id for lease in db.leases()} - before
        db.revoke_lease(lease_id)
        assert process.stdout.read() == ""  # The pipe ends only after `cat` has.
        assert process.wait() == 76
        assert "the command was stopped" in process.stderr.read()


def test_elect_leads_until_it_is_terminated(db):
    assert "has no leader" in run("elect", "primary", status=1).stderr
    with started("elect", "primary", "node-a", "--json") as process:
        won = json.loads(process.stdout.readline())
        assert won == {"value": "node-a", "token": db.election("primary").leader().token}
        assert run("elect", "primary").stdout == f"node-a\t{won['token']}\n"
        run("elect", "primary", "node-b", "--timeout", "0", "--", "true", status=75)
        with started("elect", "primary", "--observe", "--json") as observer:
            assert json.loads(observer.stdout.readline()) == won
            process.terminate()
            assert json.loads(observer.stdout.readline()) == {"value": None, "token": None}
        assert process.wait() == 143


def test_services_lists_instances_and_escapes_them(db):
    assert run("services").stdout == "no instances\n"
    with db.register("api", "host:1\x1b[2J", metadata={"zone": "[red]a"}) as registration:
        table = run("services").stdout
        assert "zone=[red]a" in table and "\x1b[2J" not in table
        assert json.loads(run("services", "api", "--passing", "--json").stdout) == [
            {
                "service": "api",
                "id": registration.id,
                "address": "host:1\x1b[2J",
                "status": "passing",
                "output": "",
                "metadata": {"zone": "[red]a"},
            }
        ]
