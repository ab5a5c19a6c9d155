"""`argosy bench failover`: the time for which a range accepts no writes after its leader is killed.

A trial writes once, kills the leader with SIGKILL, and retries another write until it is acknowledged.
"""

import time
from statistics import median

import argosy
from argosy.bench.harness.cluster import CLUSTER_SETTINGS, ProcessCluster, wait_for
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import ListRanges

NODES = 3
SETTLE_SECONDS = 1.0  # The pause between trials, in which support and leases are established again.


def leader_slot(cluster: ProcessCluster) -> int:
    """Return the slot of the process that leads the user range."""

    def find_slot() -> int:
        leader = cluster.request(ListRanges(USER_SPACE, 1)).ranges[0].leader
        return cluster.slot_of(leader) if leader else 0

    return wait_for("a known leader", find_slot)


def run_trial(cluster: ProcessCluster, db: argosy.Database, number: int) -> float:
    """Kill the leader, return the seconds until a write succeeds, and restart the node."""
    slot = leader_slot(cluster)
    db.put(b"before", b"%d" % number)
    cluster.kill(slot)
    killed = time.monotonic()
    while True:
        try:
            db.put(b"after", b"%d" % number)
            break
        except (argosy.Unavailable, argosy.OutcomeUnknown):
            continue
    elapsed = time.monotonic() - killed
    cluster.restart(slot)
    cluster.wait_healthy(NODES)
    time.sleep(SETTLE_SECONDS)
    return elapsed


def run(trials: int, progress: ProgressFn) -> list[ResultRow]:
    """Run the trials and return their result row."""
    with ProcessCluster() as cluster:
        progress(f"starting {NODES} nodes")
        cluster.start(NODES, CLUSTER_SETTINGS)
        with argosy.connect(cluster.address()) as db:
            durations = []
            for number in range(trials):
                progress(f"failover: trial {number + 1} of {trials}")
                durations.append(run_trial(cluster, db, number))
    return [
        {
            "peer": "argosy",
            "operation": "failover",
            "shape": {"nodes": NODES},
            "trials": trials,
            "seconds_median": round(median(durations), 2),
            "seconds_min": round(min(durations), 2),
            "seconds_max": round(max(durations), 2),
            "runs": {"seconds": [round(each, 3) for each in durations]},
        }
    ]
