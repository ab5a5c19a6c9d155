"""Tests of the benchmark of the two planes."""

import pytest

from argosy.bench.harness.cluster import ProcessCluster
from argosy.bench.scenarios.planes import outages


def test_longest_pause_includes_both_ends_of_the_phase():
    assert outages.longest_pause([0, 5, 6, 20], 4, 9) == 3
    assert outages.longest_pause([], 4, 9) == 5


@pytest.mark.long
def test_node_counts_only_the_requests_for_the_placement_driver():
    def requests(database):
        for _ in range(30):
            yield from database.router.get_timestamps()
        for _ in range(100):
            yield from database.get(b"key")

    with ProcessCluster() as cluster:
        cluster.start(1)
        cluster.metrics()
        cluster.run(requests)
        (metrics,) = cluster.metrics()
    assert 30 <= metrics.values["placement_requests"] < 100


@pytest.mark.long
def test_only_gets_and_snapshots_are_served_without_a_quorum():
    served = set()
    for row in outages.run(3.0, lambda text: None):
        events = row["timeline"]["events"]
        if any(events["quorum lost"] + 1 < at < events["member restarted"] for at in row["timeline"]["successes"]):
            served.add(row["shape"]["probe"])
    assert served == {"get", "scan in an open snapshot", "scan in a new stale snapshot"}
