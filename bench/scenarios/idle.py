"""`bench idle`: what many ranges cost while nobody asks for anything, and whether they all still answer.

Owns the measurement: split to so many ranges, wait until they sleep, watch CPU and memory of each node, then wake one
range, then a hundred, with a write each that is read back. Read next: bench/harness/cluster.py.
"""

import time

import argosy
from argosy.bench.harness.cluster import RULES, ProcessCluster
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
    """The JSON line."""
    with ProcessCluster() as cluster:
        progress(f"{NODES} nodes start")
        cluster.start(NODES, RULES)
        time.sleep(SETTLE_SECONDS)
        empty = _memory_usage(cluster)
        keys = split_keys(ranges)
        started = time.monotonic()
        cluster.split_at(keys, SPLIT_SECONDS_MAX, lambda done: progress(f"idle: {done:,} of {len(keys):,} splits"))
        split_seconds = time.monotonic() - started
        cluster.wait_healthy(NODES, HEALTHY_SECONDS_MAX)
        time.sleep(SETTLE_SECONDS)
        full = _memory_usage(cluster)
        progress(f"idle: nothing happens for {seconds:g} s")
        before = [cpu_seconds(process.pid) for process in cluster.processes]
        time.sleep(seconds)
        after = [cpu_seconds(process.pid) for process in cluster.processes]
        with argosy.connect(cluster.address()) as db:
            first, woken = _measure_wakeup(db, keys)
    growth = [
        [round((new - old) / ranges) for new, old in zip(*pair, strict=True)] for pair in zip(full, empty, strict=True)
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
            "first_write_ms": round(first * 1e3, 1),
            "ranges_woken": min(RANGES_WOKEN, len(keys)),
            "woken_seconds": round(woken, 2),
        }
    ]


def _memory_usage(cluster: ProcessCluster) -> tuple[list[int], list[int]]:
    """What each node's process holds: in all, and of its own, without pages of its files."""
    processes = [process.pid for process in cluster.processes]
    return [resident_bytes(each) for each in processes], [anonymous_bytes(each) for each in processes]


def _measure_wakeup(db: argosy.Database, keys: list[bytes]) -> tuple[float, float]:
    """Seconds of the first write of all, and of one write and one read in each of so many ranges after it.

    Raises BenchFailed if a read does not give what was written.
    """
    step = max(1, len(keys) // RANGES_WOKEN)
    chosen = keys[step // 2 :: step][:RANGES_WOKEN]
    db.get(keys[0])
    started = time.monotonic()
    db.put(keys[-1], b"awake")
    first = time.monotonic() - started
    started = time.monotonic()
    for key in chosen:
        db.put(key, b"awake " + key)
    for key in chosen:
        if db.get(key) != b"awake " + key:
            raise BenchFailed(f"{key!r} was written in a range that slept, and reads as {db.get(key)!r}")
    return first, time.monotonic() - started
