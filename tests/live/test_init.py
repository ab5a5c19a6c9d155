"""`argosy init` creates one cluster for nodes that all have the same options, and never a second one."""

import os
import shutil
from itertools import chain, repeat
from unittest.mock import Mock

import pytest
from click.testing import CliRunner

import argosy
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.bench.harness.launcher import ARGOSY
from argosy.bench.harness.processes import free_ports
from argosy.cli import main


class Nodes(ProcessCluster):
    """Two nodes that take their options from the environment."""

    def _spawn(self, slot, extra_args):
        variables = {
            "ARGOSY_DATA": str(self.directory / f"n{slot}"),
            "ARGOSY_LISTEN": self.addresses[slot - 1],
            "ARGOSY_JOIN": ",".join(self.addresses),
            "ARGOSY_LABEL": f"zone={slot}, region=",
        }
        return self.launch(f"n{slot}", *ARGOSY, "start", env=os.environ | variables)

    def init(self, slot, *options):
        return CliRunner().invoke(main, ["init", *options], env={"ARGOSY_DATA": str(self.directory / f"n{slot}")})

    def create(self):
        self.addresses = [f"127.0.0.1:{port}" for port in free_ports(2)]
        self.processes = [self._spawn(slot, []) for slot in (1, 2)]
        assert self.init(2).output.startswith("created cluster ")
        self.processes[0].expect("joined the cluster")

    def members(self):
        return [(each.address, dict(each.labels)) for each in self.nodes()]


@pytest.fixture
def nodes():
    with Nodes() as nodes:
        yield nodes


@pytest.mark.long
def test_cluster_is_created_once(nodes):
    nodes.create()
    assert nodes.members() == [(nodes.addresses[slot - 1], {"zone": str(slot)}) for slot in (2, 1)]
    assert "already belongs to cluster" in nodes.init(1).output


@pytest.mark.long
def test_wiped_node_waits_for_its_cluster_and_rejoins(nodes):
    nodes.create()
    expected = nodes.members()
    with argosy.connect(nodes.addresses[1]) as db:
        db["key"] = b"value"

    for slot in (1, 2):
        nodes.kill(slot)
    shutil.rmtree(nodes.directory / "n1")
    nodes.restart(1)
    nodes.processes[0].expect("waiting to join")
    wait_for(
        "the refusal", lambda: f"no node answers at {nodes.addresses[1]} (" in nodes.init(1, "--timeout=1.5").output
    )
    assert not (nodes.directory / "n1" / "init").exists()

    nodes.restart(2)
    nodes.processes[0].expect("run `argosy decommission 2`")
    assert nodes.members() == [*expected, expected[1]]
    with argosy.connect(nodes.addresses[0]) as db:
        assert db["key"] == b"value"


def test_init_without_a_node_creates_nothing(nodes):
    result = nodes.init(1, "--timeout=0.1")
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
