"""Sections on faults and cluster changes."""

from argosy.bench.results.console import ProgressFn
from argosy.bench.scenarios.resilience import events, failover
from argosy.bench.suite.section import LATENCY_COLUMNS, RUNS, RowBatches, Section


def _run_events(seed: int, progress: ProgressFn) -> RowBatches:
    yield events.run(events.EventsParams(seed=seed), progress)


def _run_failover(seed: int, progress: ProgressFn) -> RowBatches:
    yield failover.run(RUNS, progress)


SECTIONS = (
    Section(
        "events",
        "Latency while the cluster changes",
        (
            "Four nodes hold ranges with three replicas each. Requests arrive at a fixed 300 per second, "
            "half reads and half updates. They do not wait for earlier requests, so every request that is "
            "due during an outage counts with its full delay. Meanwhile, a range is split, a replica is "
            "moved, the node with the most leaders is killed with SIGKILL, and a new node joins and takes "
            "over its replicas. Every value read is verified.",
            "Each row gives the duration of an event and the latencies from its start to the start of the "
            "next event. In the plot, each 100 ms interval has 30 requests, so its p99 equals its maximum.",
        ),
        {
            "operation": "event",
            "seconds": "duration, s",
            "count": "requests",
            **LATENCY_COLUMNS,
            "max_us": "max µs",
        },
        45.0,
        _run_events,
        "events",
    ),
    Section(
        "failover",
        "Failover after a leader is killed",
        (
            "In a three-node cluster, the leader of the only user range is killed with SIGKILL. A trial "
            "measures the time until the next acknowledged write. The node is restarted before the next "
            "trial.",
        ),
        {
            "operation": "operation",
            "trials": "trials",
            "seconds_median": "seconds, median",
            "seconds_min": "min",
            "seconds_max": "max",
        },
        25.0,
        _run_failover,
    ),
)
