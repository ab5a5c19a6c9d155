"""Real nodes that reach their --max-disk, and a further node that makes room."""

import json
from random import Random

import pytest
from click.testing import CliRunner

import argosy
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.cli import main


@pytest.mark.long
def test_added_node_makes_room():
    with ProcessCluster() as cluster:

        def run(*command):
            return CliRunner().invoke(main, [*command, "--connect", cluster.addresses[0]])

        for count in (1, 2, 3):
            cluster.add_node("--max-disk", "16M")
            wait_for("the node to join", lambda count=count: len(cluster.nodes()) == count)
        cluster.wait_healthy(3)
        cluster.split_at([b"%d" % prefix for prefix in range(1, 8)])
        assert json.loads(run("rules", "--snapshot-rate", "4M", "--json").stdout)["snapshot_rate"] == 4 << 20
        with argosy.connect(cluster.addresses, timeout=60) as db:
            with pytest.raises(argosy.Unavailable, match="--max-disk of 16"):
                for number in range(1000):
                    db[f"{number % 8}/{number}"] = Random(0).randbytes(50_000)
            assert 200 < number < 340
            wait_for("an obstacle", lambda: "cannot shed" in run("ranges", "--history").output)
            cluster.add_node()
            wait_for("room on all nodes", lambda: all((each.room_bytes or 0) > 1 << 20 for each in db.nodes()), 120)
            db["more"] = Random(0).randbytes(50_000)
            assert db.count() == number + 1
        assert "make room; node" in run("ranges", "--history", "--json").stdout


@pytest.mark.parametrize(
    ("command", "message"),
    [
        ("start --max-disk 1M", "at least 16M"),
        ("start --max-disk 50%", "is not a size"),
        ("rules --snapshot-rate fast", "is not a size"),
        ("ranges --history --garbage", "only one of"),
    ],
)
def test_invalid_options_are_refused(tmp_path, command, message):
    result = CliRunner().invoke(main, [*command.split(), "--data", str(tmp_path)])
    assert result.exit_code == 2 and message in result.output
