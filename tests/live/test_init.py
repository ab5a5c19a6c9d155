"""`argosy init` creates one cluster for nodes that all have the same options, and never a second one."""

import os
import shutil
import subprocess
import sys
from itertools import chain, repeat
from unittest.mock import Mock

import pytest
from click.testing import CliRunner

import argosy
from argosy.bench.harness.cluster import wait_for
from argosy.bench.harness.processes import free_ports
from argosy.cli import main
from argosy.ranges.placement.protocol.admin import ListNodes
from argosy.runtime import remote


class Nodes:
    def __init__(self, directory):
        self.directory, self.processes = directory, {}
        self.addresses = [f"127.0.0.1:{port}" for port in free_ports(2)]

    def start(self, number):
        variables = {
            "ARGOSY_DATA": str(self.directory / str(number)),
            "ARGOSY_LISTEN": self.addresses[number],
            "ARGOSY_JOIN": ",".join(self.addresses),
            "ARGOSY_LABEL": f"zone={number}, region=",
        }
        with (self.directory / f"{number}.log").open("w") as log:
            command = [sys.executable, "-m", "argosy", "start"]
            self.processes[number] = subprocess.Popen(command, env=os.environ | variables, stderr=log)

    def wait_for_log(self, number, text):
        wait_for(text, lambda: text in (self.directory / f"{number}.log").read_text())

    def init(self, number, *options):
        return CliRunner().invoke(main, ["init", *options], env={"ARGOSY_DATA": str(self.directory / str(number))})

    def kill(self, number):
        self.processes[number].kill()
        self.processes.pop(number).wait()

    def members(self):
        with remote.admin_client(",".join(self.addresses)) as admin:
            return [(each.address, dict(each.labels)) for each in admin(ListNodes()).nodes]


@pytest.fixture
def nodes(tmp_path):
    nodes = Nodes(tmp_path)
    yield nodes
    for number in list(nodes.processes):
        nodes.kill(number)


def create_cluster(nodes):
    for number in (0, 1):
        nodes.start(number)
    assert nodes.init(1).output.startswith("created cluster ")
    nodes.wait_for_log(0, "joined the cluster")
    return nodes.members()


def test_cluster_is_created_once(nodes):
    assert create_cluster(nodes) == [(nodes.addresses[number], {"zone": str(number)}) for number in (1, 0)]
    assert "already belongs to cluster" in nodes.init(0).output


@pytest.mark.long
def test_wiped_node_waits_for_its_cluster_and_rejoins(nodes):
    expected = create_cluster(nodes)
    with argosy.connect(nodes.addresses[1]) as db:
        db["key"] = b"value"

    for number in (0, 1):
        nodes.kill(number)
    shutil.rmtree(nodes.directory / "0")
    nodes.start(0)
    nodes.wait_for_log(0, "waiting to join")
    wait_for(
        "the refusal", lambda: f"no node answers at {nodes.addresses[1]} (" in nodes.init(0, "--timeout=1.5").output
    )
    assert not (nodes.directory / "0" / "init").exists()

    nodes.start(1)
    nodes.wait_for_log(0, "run `argosy decommission 2`")
    assert nodes.members() == [*expected, expected[1]]
    with argosy.connect(nodes.addresses[0]) as db:
        assert db["key"] == b"value"


def test_init_without_a_node_creates_nothing(nodes):
    result = nodes.init(0, "--timeout=0.1")
    assert result.exit_code == 1 and "--join ...` is running" in result.output
    assert not list(nodes.directory.iterdir())


def test_init_reports_a_directory_that_has_become_unreadable(tmp_path, monkeypatch):
    """A node of a later release raises the format when it creates the cluster."""
    answers = chain([None], repeat(argosy.DirectoryError("the directory has format version 99")))
    monkeypatch.setattr("argosy.cli.init.stored_identity", Mock(side_effect=answers))
    result = CliRunner().invoke(main, ["init", f"--data={tmp_path}", "--timeout=0.1"])
    assert result.exit_code == 1
    assert "format version 99" in result.output
    assert "no cluster was created" not in result.output
