"""`argosy bench failover`: the time for which a range accepts no writes after its leader is killed.

A trial writes once, kills the leader with SIGKILL, and retries another write until it is acknowledged.
"""

import time
from functools import partial

import click

import argosy
from argosy.bench.command.options import (
    json_option,
)
from argosy.bench.command.output import run_and_print
from argosy.bench.command.section import (
    RUNS,
    RowBatches,
    Section,
)
from argosy.bench.harness.cluster import CLUSTER_SETTINGS, ProcessCluster
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow, outage_row

NODES = 3
SETTLE_SECONDS = 1.0  # The pause between trials, in which support and leases are established again.
FULL_TRIALS = 10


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


@click.command("failover", short_help="Measure the write outage after a leader is killed.")
@click.option("--trials", default=10, type=click.IntRange(1, 100), help="Kill the leader this many times.")
@json_option
def failover_command(trials: int, as_json: bool) -> None:
    """Measure the time from the SIGKILL of a range's leader to the next acknowledged write."""
    run_and_print(as_json, lambda progress: run(trials, progress))


def _run_section(trials: int, seed: int, progress: ProgressFn) -> RowBatches:
    yield run(trials, progress)


SECTION = Section(
    "failover",
    "Failover after a leader is killed",
    (
        "In a three-node cluster, the leader of the only user range is killed with SIGKILL. A trial "
        "measures the time until the next acknowledged write. The node is restarted before the next "
        "trial.",
    ),
    {"trials": "trials", "seconds_median": "seconds, median", "seconds_min": "min", "seconds_max": "max"},
    25.0,
    partial(_run_section, RUNS),
    full_run=partial(_run_section, FULL_TRIALS),
)
