"""`argosy bench idle`: the cost of many idle ranges, and a check that they still serve requests.

The benchmark creates the ranges, waits for them to quiesce, and measures each node's CPU and memory. It then wakes one
range with a write, and a hundred ranges with a write and a read each.
"""

import time

import argosy
from argosy.bench.harness.cluster import CLUSTER_SETTINGS, ProcessCluster
from argosy.bench.harness.processes import anonymous_bytes, cpu_seconds, resident_bytes
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow
from argosy.bench.workloads.keys import split_keys

NODES = 3
SETTLE_SECONDS = 5.0
HEALTHY_SECONDS_MAX = 120.0
SPLIT_SECONDS_MAX = 900.0
RANGES_WOKEN = 100


def run(ranges: int, seconds: float, progress: ProgressFn) -> list[ResultRow]:
    """Run the benchmark and return its result row."""
    with ProcessCluster() as cluster:
        progress(f"starting {NODES} nodes")
        cluster.start(NODES, CLUSTER_SETTINGS)
        time.sleep(SETTLE_SECONDS)
        memory_before = _memory_usage(cluster)
        keys = split_keys(ranges)
        started = time.monotonic()
        cluster.split_at(keys, SPLIT_SECONDS_MAX, lambda done: progress(f"idle: {done:,} of {len(keys):,} splits"))
        split_seconds = time.monotonic() - started
        cluster.wait_healthy(NODES, HEALTHY_SECONDS_MAX)
        time.sleep(SETTLE_SECONDS)
        memory_after = _memory_usage(cluster)
        progress(f"idle: measuring the idle cluster for {seconds:g} s")
        before = [cpu_seconds(process.pid) for process in cluster.processes]
        time.sleep(seconds)
        after = [cpu_seconds(process.pid) for process in cluster.processes]
        with argosy.connect(cluster.address()) as db:
            first_write_seconds, wakeup_seconds = _measure_wakeup(db, keys)
    growth = [
        [round((new - old) / ranges) for new, old in zip(*pair, strict=True)]
        for pair in zip(memory_after, memory_before, strict=True)
    ]
    return [
        {
            "peer": "argosy",
            "operation": "idle",
            "shape": {"nodes": NODES, "ranges": ranges},
            "split_seconds": round(split_seconds, 1),
            "splits_per_second": round(len(keys) / split_seconds),
            "cpu_share_per_node": [round((end - start) / seconds, 4) for start, end in zip(before, after, strict=True)],
            "bytes_per_range": growth[0],
            "anonymous_bytes_per_range": growth[1],
            "first_write_ms": round(first_write_seconds * 1e3, 1),
            "ranges_woken": min(RANGES_WOKEN, len(keys)),
            "woken_seconds": round(wakeup_seconds, 2),
        }
    ]


def _memory_usage(cluster: ProcessCluster) -> tuple[list[int], list[int]]:
    """Return the resident memory and the anonymous memory of each node process."""
    processes = [process.pid for process in cluster.processes]
    return [resident_bytes(each) for each in processes], [anonymous_bytes(each) for each in processes]


def _measure_wakeup(db: argosy.Database, keys: list[bytes]) -> tuple[float, float]:
    """Return the seconds for the first write, and then for a write and a read in up to `RANGES_WOKEN` ranges.

    Raises BenchFailed if a read does not return the value written.
    """
    step = max(1, len(keys) // RANGES_WOKEN)
    sample_keys = keys[step // 2 :: step][:RANGES_WOKEN]
    db.get(keys[0])
    started = time.monotonic()
    db.put(keys[-1], b"awake")
    first_write_seconds = time.monotonic() - started
    started = time.monotonic()
    for key in sample_keys:
        db.put(key, b"awake " + key)
    for key in sample_keys:
        if db.get(key) != b"awake " + key:
            raise BenchFailed(f"key {key!r} was written to an idle range, but a read returned {db.get(key)!r}")
    return first_write_seconds, time.monotonic() - started
