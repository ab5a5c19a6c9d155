"""Real nodes log cluster events as text and as JSON, and do not repeat them after a crash."""

import json

import pytest

from argosy.bench.harness.cluster import START_SECONDS_MAX, ProcessCluster, wait_for


@pytest.mark.long
def test_events_are_logged_as_text_and_json(tmp_path):
    with ProcessCluster(str(tmp_path)) as cluster:
        path = cluster.directory / "n1.log"
        cluster.start(1)
        cluster.split_at([b"old\n\x1b[2J"])
        wait_for("the split in the log", lambda: "range split" in path.read_text())
        text = path.read_text()
        assert "became placement driver leader" in text and "new_range=2 range=1" in text
        assert "\x1b" not in text and "old" not in text

        cluster.kill(1)
        path.write_text("")
        cluster.restart(1, "--log-json")
        cluster.wait_healthy(1)
        cluster.add_node()
        wait_for("the join in the log", lambda: "node joined" in path.read_text())
        wait_for("the new node's log", lambda: "joined the cluster" in (cluster.directory / "n2.log").read_text())
        cluster.split_at([b"new"])
        cluster.processes[0].terminate()  # The split is logged even if the node stops before the next flush.
        assert cluster.processes[0].wait(START_SECONDS_MAX) == 0

        lines = [json.loads(line) for line in path.read_text().splitlines()]
        assert [(each["range"], each["new_range"]) for each in lines if each["event"] == "range split"] == [(1, 3)]
        joined = [(each["node"], each["address"]) for each in lines if each["event"] == "node joined"]
        assert joined == [(2, cluster.addresses[1])]
        assert lines[-1]["event"] == "stopped"
