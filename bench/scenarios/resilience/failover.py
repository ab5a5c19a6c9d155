"""`argosy bench failover`: the time for which a range accepts no writes after its leader is killed.

A trial writes once, kills the leader with SIGKILL, and retries another write until it is acknowledged.
"""

import time

import argosy
from argosy.bench.harness.cluster import CLUSTER_SETTINGS, ProcessCluster
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow, outage_row

NODES = 3
SETTLE_SECONDS = 1.0  # The pause between trials, in which support and leases are established again.


def run_trial(cluster: ProcessCluster, db: argosy.Database, number: int) -> float:
    """Kill the leader, return the seconds until a write succeeds, and restart the node."""
    slot = cluster.slot_of(cluster.busiest_leader())
    db.put(b"before", b"%d" % number)
    cluster.kill(slot)
    killed = time.monotonic()
    while True:
        try:
            db.put(b"after", b"%d" % number)
            break
        except argosy.Unavailable, argosy.OutcomeUnknown:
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
    return [outage_row("failover", {"nodes": NODES}, durations)]
