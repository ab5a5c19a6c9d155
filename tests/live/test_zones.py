"""Real processes in the zones a, a, b and c: the spread, the status, leader preferences and the loss of a zone."""

import json

import pytest
from click.testing import CliRunner

import argosy
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.cli import main

ZONES = "aabc"


def run(cluster: ProcessCluster, *command: str):
    return CliRunner().invoke(main, [*command, "--connect", ",".join(cluster.live_addresses())])


def status(cluster: ProcessCluster) -> dict:
    return json.loads(run(cluster, "status", "--json").stdout or "{}")


@pytest.mark.long
def test_cluster_spreads_over_zones_and_survives_the_loss_of_the_preferred_one():
    with ProcessCluster() as cluster:
        for count, zone in enumerate(ZONES, 1):
            cluster.add_node("--label", f"zone={zone}")
            wait_for("the node to join", lambda count=count: len(cluster.nodes()) == count)
        cluster.split_at([b"g", b"n"])
        assert "no node has the labels zone=d" in run(cluster, "rules", "--prefer-leaders", "zone=d").output
        rules = run(cluster, "rules", "--json", "--prefer-leaders", "zone=a", "--prefer-leaders", "zone=c")
        assert json.loads(rules.stdout)["prefer_leaders"] == ["zone=a", "zone=c"]
        assert json.loads(run(cluster, "rules", "--json", "--split-load", "0").stdout) == json.loads(rules.stdout)

        def is_placed() -> bool:
            found = status(cluster)
            return found.get("survives") == "zone" and not found["unpreferred_leaders"] and not found["moving"]

        wait_for("the spread and the leaders", lambda: is_placed() and set(cluster.leaders()) <= {1, 2}, 120.0)
        assert "survives the loss of any one zone; to survive the loss of a region" in run(cluster, "status").output
        assert "survives the loss of any one node" in run(cluster, "decommission", "4", "--plan").output
        with argosy.connect(cluster.addresses, timeout=60.0, reads="nearest", locality="zone=a") as db:
            db.batch([(key, "before") for key in "ahz"])
            cluster.kill(1)
            cluster.kill(2)
            for key in "ahz":
                assert db[key] == b"before"
                db[key] = "after"
        wait_for("the leaders to reach the second preference", lambda: set(cluster.leaders()) == {4}, 120.0)
        assert status(cluster)["survives"] == "nothing"
        assert (
            json.loads(run(cluster, "rules", "--json", "--prefer-leaders", "anywhere").stdout)["prefer_leaders"] == []
        )


def test_embedded_node_takes_its_labels_from_the_locality(tmp_path):
    with argosy.open(tmp_path, shared=True, locality="region=east,zone=a"):
        (node,) = json.loads(CliRunner().invoke(main, ["nodes", "--json", "--data", str(tmp_path)]).stdout)
    assert node["labels"] == {"region": "east", "zone": "a"}


def test_bad_locality_is_refused_at_once(tmp_path):
    with pytest.raises(ValueError, match="'east' is not a locality"):
        argosy.open(tmp_path, locality="east")
    for values, error in ((["east"], "is not a locality"), (["zone=a"] * 9, "at most 8 leader preferences")):
        result = CliRunner().invoke(
            main, ["rules", "--data", str(tmp_path), *[f"--prefer-leaders={each}" for each in values]]
        )
        assert result.exit_code == 2 and error in result.output
