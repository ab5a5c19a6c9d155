"""The parts of an upgrade run that need no cluster: the list of commands, the detection of stalls, and the stacks."""

import subprocess
from unittest.mock import Mock

import click
import pytest

from tests.chaos.history import Record
from tests.production.cluster import THIS_TREE
from tests.production.monitor import RunFailed
from tests.upgrade import load
from tests.upgrade.commands import EXEMPT, SCRIPTS
from tests.upgrade.releases import command_names, install
from tests.upgrade.stacks import save_stacks, with_stacks

WAITING_PROGRAM = """
def wait_for_a_reply():
    yield

request = wait_for_a_reply()
next(request)
print(flush=True)
while True:
    pass
"""


@pytest.mark.long
def test_every_command_has_a_script_or_a_reason():
    assert command_names(THIS_TREE) == set(EXEMPT).union(*SCRIPTS.values()), "update tests/upgrade/commands.py"


def test_an_unknown_commit_is_refused(tmp_path):
    with pytest.raises(click.UsageError, match="has no commit no-such-release"):
        install("no-such-release", tmp_path)


def test_one_probe_without_a_success_is_a_stall(tmp_path, monkeypatch):
    clock = Mock(return_value=0.0)
    monkeypatch.setattr(load, "time", Mock(monotonic=clock))
    cluster = Mock(logs=tmp_path, slots=[1], checks=[], checklist=Mock(addresses={1: Mock()}))
    load.Load(cluster).start_gateway_clients(THIS_TREE)
    outcomes = {"psql": "unknown", "psycopg": "ok", "etcd": "ok"}
    lines = [Record(1, 0, 0.1, 0.2, "ok", "psql").line()]
    lines += [Record(1, 1, 4.0, 5.0, outcome, probe).line() for probe, outcome in outcomes.items()]
    (tmp_path / "clients-of-node1.jsonl").write_bytes(b"".join(lines))
    (check,) = cluster.checks
    check()
    clock.return_value = load.STALL_SECONDS + 1
    with pytest.raises(RunFailed, match=r"s: psql in clients-of-node1$"):
        check()


def test_the_stacks_include_suspended_generators(tmp_path):
    folder = tmp_path / "stacks"
    release = with_stacks(THIS_TREE, folder)
    with subprocess.Popen(
        release.command("-c", WAITING_PROGRAM), env=release.environment, stdout=subprocess.PIPE
    ) as process:
        try:
            process.stdout.readline()
            save_stacks([process.pid], folder)
        finally:
            process.kill()
    assert "in wait_for_a_reply" in (folder / f"{process.pid}.txt").read_text()
