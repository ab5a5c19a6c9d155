"""Three nodes with `--memory 512M` keep their leaders and their budget under a long history of the largest value."""

import os
import signal

import click

import argosy
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.ranges.base.config import VALUE_BYTES_MAX
from tests.simulator.invariants.convergence import run_full_gc
from tests.stress.memory import Meter

NODES = 3
BUDGET_MIB = 512
TIMEOUT_SECONDS = 120.0


def total(cluster: ProcessCluster, metric: str) -> float:
    """Return the sum of a counter over the nodes."""
    return sum(each.values[metric] for each in cluster.metrics())


@click.command()
@click.option("--versions", type=click.IntRange(2), default=200, help="Write the key this many times.")
def main(versions):
    """Overwrite one key of 16 MiB, and then collect all of its old versions at once. This needs 12 GB of disk."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    meter = Meter(BUDGET_MIB << 20)
    value = os.urandom(VALUE_BYTES_MAX)
    with ProcessCluster() as cluster:
        for _ in range(NODES):
            cluster.add_node(f"--memory={BUDGET_MIB}M")
        cluster.wait_healthy(NODES)
        cluster.wait_settled(1)
        meter.pids += cluster.pids
        with argosy.connect(cluster.address(), timeout=TIMEOUT_SECONDS) as db:
            db.put("state", "")
            elections = total(cluster, "elections")
            with meter.phase(f"writing {versions} versions"):
                for _ in range(versions):
                    db.put("state", value)
            with meter.phase("collecting them"):
                db.runner.run(run_full_gc(db.router))
                wait_for(
                    "the collection", lambda: total(cluster, "gc_removed_rows") >= versions, TIMEOUT_SECONDS, pause=1.0
                )
                cluster.wait_healthy(NODES)
                assert db["state"] == value
            if changes := total(cluster, "elections") - elections:
                meter.failures.append(f"leaders changed {changes:.0f} times")
        if meter.failures:
            raise click.ClickException("; ".join(meter.failures))


if __name__ == "__main__":
    main()
