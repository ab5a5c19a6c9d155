"""Gets after a restart, gets of rows that are not in memory, and cached gets beside a scan of such rows."""

import subprocess
import sys
import time
from random import Random
from typing import NamedTuple

import trio

import argosy
from argosy.bench.harness.processes import CpuMeter
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow, percentile
from argosy.node.base.child_process import child_environment
from tests.perf.large.store import KEY_FORMAT, TIMEOUT_SECONDS, LargeStore, Shape

CLIENTS = 64
SMALL_STORE_BYTES = 32 << 20
CACHED_ROWS = 1000
# It prints a line when it begins, and the rows per second when the time or the rows have run out.
SCAN_SCRIPT = """
import argosy, itertools, sys, time
with argosy.connect(sys.argv[1], timeout=300) as db:
    print(flush=True)
    started = time.monotonic()
    end = started + float(sys.argv[3])
    rows = sum(1 for _ in itertools.takewhile(lambda _: time.monotonic() < end, db.scan(sys.argv[2])))
    print(rows / (time.monotonic() - started))
"""


class Gets(NamedTuple):
    """The figures of a run of random gets. The CPU time includes the node's children."""

    per_second: int
    cpu_us_per_request: float
    p99_ms: float


async def _gets(store: LargeStore, rows: int, beside: "subprocess.Popen[bytes] | None" = None) -> Gets:
    """Get random ones of the first `rows` rows, until the time is up or the process `beside` has ended."""
    latencies: list[float] = []
    wrong_keys: list[bytes] = []
    rng = Random()  # A repeated sequence would find its rows in memory.

    async def get_while_running(db: argosy.AsyncDatabase) -> None:
        while is_running or not latencies:
            key, value = store.row(rng.randrange(rows))
            started = time.perf_counter()
            if await db.get(key) != value:
                wrong_keys.append(key)
            latencies.append(time.perf_counter() - started)

    store.progress(f"getting random ones of {rows:,} rows")
    is_running = True
    async with argosy.connect(store.address(), timeout=TIMEOUT_SECONDS) as db:
        meter = CpuMeter(store.pids)
        async with trio.open_nursery() as nursery:
            for _ in range(CLIENTS):
                nursery.start_soon(get_while_running, db)
            while is_running:
                await trio.sleep(0.02)
                is_running = time.perf_counter() < meter.started + store.seconds and (
                    beside is None or beside.poll() is None
                )
        usage = meter.usage()
    if wrong_keys:
        raise BenchFailed(f"the key {wrong_keys[0]!r} has a wrong value")
    return Gets(
        per_second=round(len(latencies) / usage.seconds),
        cpu_us_per_request=round(usage.per_request(len(latencies))[0], 1),
        p99_ms=round(percentile(sorted(latencies), 0.99) * 1000, 2),
    )


def restart(store: LargeStore) -> ResultRow:
    """Compare the gets just after a restart and a crash with those of a small store. The page cache is left alone."""
    shape = Shape(min(store.shape.rows, SMALL_STORE_BYTES // store.shape.row_bytes), store.shape.value_bytes)
    store.wait_until_quiet()
    with LargeStore(shape, store.seconds, store.progress) as small_store:
        small_store.open()
        small_store.reopen()
        small = trio.run(_gets, small_store, shape.rows)
    start_seconds = store.reopen()
    large = trio.run(_gets, store, store.shape.rows)
    store.reopen(is_crash=True)
    crashed = trio.run(_gets, store, store.shape.rows)
    store.wait_until_quiet()
    return large._asdict() | {
        "crashed_cpu_us_per_request": crashed.cpu_us_per_request,
        "start_seconds": round(start_seconds, 1),
        "small_cpu_us_per_request": small.cpu_us_per_request,
        "cpu_of_small": round(large.cpu_us_per_request / max(small.cpu_us_per_request, 1), 2),
    }


def cold_gets(store: LargeStore) -> ResultRow:
    """Measure gets with an empty page cache: just after a start, and again once the background work has ended."""
    start_seconds = store.reopen(is_cold=True)
    started = time.monotonic()
    first = trio.run(_gets, store, store.shape.rows)
    is_quiet = store.wait_until_quiet()
    quiet_seconds = round(time.monotonic() - started)
    store.evict()
    later = trio.run(_gets, store, store.shape.rows)
    figures = {"start_seconds": round(start_seconds, 1), "quiet_after_seconds": quiet_seconds if is_quiet else None}
    return first._asdict() | figures | {f"later_{name}": value for name, value in later._asdict().items()}


def cold_scan(store: LargeStore) -> ResultRow:
    """Compare the p99 of cached gets beside a scan of evicted rows with their p99 alone."""
    rows = min(CACHED_ROWS, store.shape.rows // 10 + 1)
    store.reopen()  # Pages that the node has mapped cannot be evicted.
    store.wait_until_quiet()
    store.evict()
    with argosy.connect(store.address(), timeout=TIMEOUT_SECONDS) as db:
        for number in range(rows):
            db.get(KEY_FORMAT % number)
    alone = trio.run(_gets, store, rows)
    command = [sys.executable, "-c", SCAN_SCRIPT, store.address(), (KEY_FORMAT % rows).decode(), str(store.seconds)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, env=child_environment(), process_group=0) as scan:
        try:
            assert scan.stdout is not None, "the output is piped"
            scan.stdout.readline()
            beside = trio.run(_gets, store, rows, scan)
            rate = scan.stdout.read()
        finally:
            scan.kill()
    if not rate:
        raise BenchFailed("the scan failed")
    return {
        "scan_mib_per_second": round(float(rate) * store.shape.row_bytes / (1 << 20), 1),
        "p99_ms": beside.p99_ms,
        "alone_p99_ms": alone.p99_ms,
        "p99_of_alone": round(beside.p99_ms / alone.p99_ms, 2),
    }
