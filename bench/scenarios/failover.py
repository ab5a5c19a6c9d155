"""`bench failover`: how long a range takes no writes when its leader is killed.

Owns the trial: writes go on at a steady pace; the leader gets SIGKILL; the time runs from there to the next
acknowledged write that was sent after. Read next: bench/harness/cluster.py.
"""

import time
from statistics import median

import argosy
from argosy.bench.harness.cluster import RULES, ProcessCluster, wait_for
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import ListRanges

NODES = 3
SETTLE_SECONDS = 1.0  # between trials, so that promises run and leases stand


def leader_slot(cluster: ProcessCluster) -> int:
    """The place of the process that leads the range of the user keys."""

    def known() -> int:
        leader = cluster.request(ListRanges(USER_SPACE, 1)).ranges[0].leader
        return cluster.slot_of(leader) if leader else 0

    return wait_for("a known leader", known)


def run_trial(cluster: ProcessCluster, db: argosy.Database, number: int) -> float:
    """Kill the leader once; the seconds without a write. The node is back afterwards."""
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
    """The JSON line."""
    with ProcessCluster() as cluster:
        progress(f"{NODES} nodes start")
        cluster.start(NODES, RULES)
        with argosy.connect(cluster.address()) as db:
            durations = []
            for number in range(trials):
                progress(f"failover: leader {number + 1} of {trials} is killed")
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
