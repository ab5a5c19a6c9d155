"""The checks that stop `argosy bench scaling` on a saturated machine, where it would be slow and show nothing."""

import os
import time

from argosy.bench.harness.processes import system_busy_seconds
from argosy.bench.results.errors import BenchFailed

PROBE_SECONDS = 0.5
PROBES = 6  # A short burst of another program does not stop the benchmark.
LOAD_CORES = 0.3  # the least that the load and the CPU cap need beside the nodes
OTHERS_FRACTION = 0.2  # From this share of the cores on, other programs are the cause of a saturation.
KEEP_GOING = "or pass --keep-going to measure anyway"


def require_free_cores(share: float, nodes: int) -> None:
    """Raise BenchFailed unless the machine has room for the largest cluster. Call this before anything is started."""
    cores = len(os.sched_getaffinity(0))
    needed = min(share * nodes + LOAD_CORES, cores)
    if share * nodes > cores:
        raise BenchFailed(
            f"{nodes} nodes with {share:g} of a core each would saturate this machine's {cores} cores; lower --share, "
            + KEEP_GOING
        )
    for _ in range(PROBES):
        if (others := _busy_cores()) <= max(cores - needed, OTHERS_FRACTION * cores):
            return
    raise saturated(others, f"the benchmark needs {needed:.1f}")


def saturated(others: float, consequence: str) -> BenchFailed:
    """Return the error for a machine on which other programs use `others` cores."""
    return BenchFailed(
        f"stopped because this machine is saturated: other programs use {others:.1f} of its "
        f"{len(os.sched_getaffinity(0))} cores, and {consequence}; stop them, lower --share, {KEEP_GOING}"
    )


def _busy_cores() -> float:
    started, before = time.monotonic(), system_busy_seconds()
    time.sleep(PROBE_SECONDS)
    return (system_busy_seconds() - before) / (time.monotonic() - started)
