"""Sections on faults and cluster changes."""

from functools import partial

from argosy.bench.results.console import ProgressFn
from argosy.bench.scenarios.local import takeover
from argosy.bench.scenarios.resilience import events, failover, many_ranges, overload
from argosy.bench.suite.section import LATENCY_COLUMNS, RUNS, RowBatches, Section

FULL_TRIALS = 10
OVERLOAD_SECONDS = 4.0
OUTAGE_COLUMNS = {
    "operation": "operation",
    "trials": "trials",
    "seconds_median": "seconds, median",
    "seconds_min": "min",
    "seconds_max": "max",
}

RANGE_COUNTS = (100, 10_000)
LOAD_SECONDS = 10.0


def _run_events(seed: int, progress: ProgressFn) -> RowBatches:
    yield events.run(events.EventsParams(seed=seed), progress)


def _run_failover(trials: int, seed: int, progress: ProgressFn) -> RowBatches:
    yield failover.run(trials, progress)


def _run_overload(seed: int, progress: ProgressFn) -> RowBatches:
    for operation in ("put", "get"):
        yield overload.run(3, operation, OVERLOAD_SECONDS, RUNS, progress)


def _run_takeover(seed: int, progress: ProgressFn) -> RowBatches:
    yield takeover.run(FULL_TRIALS, progress)


def _run_many_ranges(seed: int, progress: ProgressFn) -> RowBatches:
    for count in RANGE_COUNTS:
        yield list(many_ranges.run(count, LOAD_SECONDS, progress))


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
        OUTAGE_COLUMNS,
        25.0,
        partial(_run_failover, RUNS),
        full_run=partial(_run_failover, FULL_TRIALS),
    ),
    Section(
        "overload",
        "Goodput under overload",
        (
            "Three nodes get 1, 2 and 10 times the load that they can sustain, in an open loop. Goodput counts the "
            "requests that succeed within one second of being due. The peak is the best goodput of the same round.",
        ),
        {
            "operation": "operation",
            "multiple": "times the sustainable load",
            "per_second": "goodput per second",
            "share_of_peak": "share of the peak",
            "p99_us": "p99 µs",
        },
        150.0,
        _run_overload,
        full_only=True,
    ),
    Section(
        "takeover",
        "Takeover of a shared directory",
        (
            "Two processes share a nearly empty data directory, and the one that owns it is killed with SIGKILL. A "
            "trial measures the time until the other's next write is acknowledged.",
        ),
        OUTAGE_COLUMNS,
        20.0,
        _run_takeover,
        full_only=True,
    ),
    Section(
        "many-ranges",
        "Three nodes with many ranges",
        (
            "Each range holds one key, and 256 clients write and read them all. The kill lasts until every range has "
            "answered a read. The restart lasts until the node has nine tenths of its share of the leaders, and the "
            "join until a fourth node has as much of its share of the replicas.",
        ),
        {"operation": "step", "ranges": "ranges", "seconds": "seconds", "per_second": "puts per second"},
        300.0,
        _run_many_ranges,
        full_only=True,
    ),
)
