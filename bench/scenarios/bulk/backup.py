"""`argosy bench backup`: backup, restore and compaction, each as a ratio to a baseline from the same run.

The values are random, so compression gains nothing. The times of a backup and a restore include their syncs, and that
of a restore its verification.
"""

import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random
from statistics import median
from tempfile import TemporaryDirectory

import trio

import argosy
from argosy.bench.harness.cluster import ProcessCluster
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow
from argosy.node.base.child_process import child_environment

NODES = 3
KEY_FORMAT = b"k%015d"
VALUE_BYTES = 400
ROW_BYTES = len(KEY_FORMAT % 0) + VALUE_BYTES
POOL_BYTES = 16 << 20  # Values are slices of a pool, which costs the baseline less than generating each one.
PUT_TASKS = 64
# It prints as soon as it copies rows, and starts the next full backup whenever one ends.
BACKUP_LOOP = """
import argosy, shutil, sys
with argosy.connect(sys.argv[1]) as db:
    started = []
    while True:
        db.backup(sys.argv[2], progress=lambda *_: started or started.append(print(flush=True)))
        shutil.rmtree(sys.argv[2])
"""


def _rows(count: int, pool: bytes) -> Iterator[tuple[bytes, bytes]]:
    for number in range(count):
        offset = number * VALUE_BYTES % (POOL_BYTES - VALUE_BYTES)
        yield KEY_FORMAT % number, pool[offset : offset + VALUE_BYTES]


def _timed(what: str, rows: int, operation: Callable[[], int]) -> float:
    """Return the MiB per second of an operation, which must report exactly `rows` rows."""
    started = time.monotonic()
    if (count := operation()) != rows:
        raise BenchFailed(f"the {what} handled {count} rows instead of {rows}")
    return rows * ROW_BYTES / (1 << 20) / (time.monotonic() - started)


async def _puts_per_second(address: str, rows: int, seconds: float) -> float:
    """Overwrite random rows from many tasks."""
    rng, done = Random(1), 0

    async def put_forever(db: argosy.AsyncDatabase) -> None:
        nonlocal done
        while True:
            await db.put(KEY_FORMAT % rng.randrange(rows), rng.randbytes(VALUE_BYTES))
            done += 1

    async with argosy.connect(address) as db:
        with trio.move_on_after(seconds):
            async with trio.open_nursery() as nursery:
                for _ in range(PUT_TASKS):
                    nursery.start_soon(put_forever, db)
    return done / seconds


@contextmanager
def _running_backup(address: str, directory: Path) -> Iterator[None]:
    command = [sys.executable, "-c", BACKUP_LOOP, address, str(directory)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, env=child_environment()) as process:
        try:
            if process.stdout is None or not process.stdout.readline():
                raise BenchFailed("the backup did not start")
            yield
            if process.poll() is not None:
                raise BenchFailed("the backup failed during the puts")
        finally:
            process.kill()
    shutil.rmtree(directory, ignore_errors=True)


def _ratio_row(operation: str, unit: str, pairs: list[tuple[float, float]]) -> ResultRow:
    """Return the medians of (ours, baseline) pairs and of their ratios."""
    ours, baseline = zip(*pairs, strict=True)
    ratios = [round(first / second, 2) for first, second in pairs]
    figures = {
        unit: round(median(ours), 1),
        f"baseline_{unit}": round(median(baseline), 1),
        "of_baseline": median(ratios),
    }
    return {"peer": "argosy", "operation": operation, **figures, "runs": {"of_baseline": ratios}}


def _measure_backups(address: str, rows: int, directory: Path, runs: int, progress: ProgressFn) -> ResultRow:
    pairs = []
    with argosy.connect(address) as db:
        for number in range(runs):
            progress(f"scan and backup {number + 1} of {runs}")
            shutil.rmtree(directory, ignore_errors=True)
            scan = _timed("scan", rows, lambda: sum(1 for _ in db.scan()))
            pairs.append((_timed("backup", rows, lambda: db.backup(directory).rows), scan))
    return _ratio_row("backup against scan", "mib_per_second", pairs)


def _measure_puts(cluster: ProcessCluster, rows: int, seconds: float, runs: int, progress: ProgressFn) -> ResultRow:
    address, pairs = cluster.address(), []
    for number in range(runs):
        progress(f"puts without and with a backup, {number + 1} of {runs}")
        alone = trio.run(_puts_per_second, address, rows, seconds)
        with _running_backup(address, cluster.directory / "backups"):
            pairs.append((trio.run(_puts_per_second, address, rows, seconds), alone))
    return _ratio_row("puts during a backup against puts alone", "per_second", pairs)


def _measure_compaction(cluster: ProcessCluster, rows: int) -> ResultRow:
    cluster.wait_healthy(NODES)
    cluster.processes[0].terminate()
    cluster.processes[0].wait()
    started = time.monotonic()
    info = argosy.compact(cluster.directory / "n1")
    return {
        "peer": "argosy",
        "operation": "directory size against live keys and values",
        "before_compact": round(info.size_before / (rows * ROW_BYTES), 2),
        "after_compact": round(info.size_after / (rows * ROW_BYTES), 2),
        "seconds": round(time.monotonic() - started, 1),
    }


def run(mib: int, seconds: float, runs: int, progress: ProgressFn) -> list[ResultRow]:
    """Load one cluster, back it up, restore it into another, and compact a node of that one."""
    rows, pool = (mib << 20) // ROW_BYTES, Random(1).randbytes(POOL_BYTES)
    with ProcessCluster() as target, TemporaryDirectory(dir=target.directory) as backups:
        with ProcessCluster() as source:
            source.start(NODES)
            progress(f"loading {rows:,} rows")
            with argosy.connect(source.address()) as db:
                batch = _timed("load", rows, lambda: db.batch(_rows(rows, pool)))
            source.wait_healthy(NODES)
            results = [_measure_backups(source.address(), rows, Path(backups), runs, progress)]
            results.append(_measure_puts(source, rows, seconds, runs, progress))
        target.start(NODES)
        progress(f"restoring {rows:,} rows")
        with argosy.connect(target.address()) as db:
            restore = _timed("restore", rows, lambda: db.restore(backups).rows)
        results.append(_ratio_row("restore against batch", "mib_per_second", [(restore, batch)]))
        progress("compacting")
        results.append(_measure_compaction(target, rows))
    return [each | {"shape": {"nodes": NODES, "mib": mib}} for each in results]
