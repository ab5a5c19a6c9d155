"""The figures of the endurance run: one sample for each interval, and their summary by fifths."""

import time
from collections import Counter, deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from statistics import fmean
from typing import NamedTuple

import click

from argosy.bench.harness.cluster import ProcessCluster
from argosy.bench.harness.processes import anonymous_bytes, child_pids
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow, percentile
from argosy.node.base.errors import ArgosyError
from argosy.runtime import remote
from argosy.runtime.monitoring.summaries import fetch_figures
from tests.perf.endurance.maintenance import Stopped

MIB = 1 << 20
FIFTHS = 5
CLIENT_KINDS = ("update", "queue", "scan")
MESSAGES_MAX = 20  # different ones, of errors and likewise of problems
LOOP_STEPS = 50_000
SUMMARIZED = (
    "per_second",
    "loop_ms",
    "per_1000_loops",
    *(f"{each}_p99_ms" for each in CLIENT_KINDS),
    "memory_mib",
    "disk_mib",
    "garbage_mib",
)


class Operation(NamedTuple):
    """An operation that has ended. Its times are in seconds since the start of the run."""

    kind: str
    begin: float
    end: float
    succeeded: bool


class Recorder:
    """The operations of all threads. No failure ends the run, because the rest of a long run is still informative.

    `errors` counts the failures that a client must expect, by message. `problems` counts those that fail the benchmark.
    """

    def __init__(self) -> None:
        self.errors = Counter[str]()
        self.problems = Counter[str]()
        self.samples: list[ResultRow] = []
        self._started = time.monotonic()
        self._sampled_at = 0.0
        self._operations = deque[Operation]()

    def elapsed(self) -> float:
        """Return the seconds since the start of the run."""
        return time.monotonic() - self._started

    def attempt(self, kind: str, operation: Callable[[], None]) -> bool:
        """Run and record an operation, and return whether it succeeded."""
        begin = self.elapsed()
        succeeded = False
        try:
            operation()
            succeeded = True
        except Stopped:
            return False
        except Exception as error:
            counts = self.errors if isinstance(error, ArgosyError) else self.problems
            message = f"{kind}: {type(error).__name__}: {error}"
            counts[message if message in counts or len(counts) < MESSAGES_MAX else "others"] += 1
        self._operations.append(Operation(kind, begin, self.elapsed(), succeeded))
        return succeeded

    def sample(self, cluster: ProcessCluster) -> ResultRow:
        """Add and return the sample for the time since the previous one. A figure that is unknown is None."""
        now = self.elapsed()
        seconds = now - self._sampled_at
        self._sampled_at = now
        operations = [self._operations.popleft() for _ in range(len(self._operations))]
        counts = Counter(each.kind for each in operations if each.succeeded)
        sample: ResultRow = {"at": round(now, 2), "seconds": max(round(seconds, 3), 0.001)}
        sample["per_second"] = round(sum(counts[each] for each in CLIENT_KINDS) / seconds, 1)
        sample["loop_ms"] = round(1000 * _time_fixed_loop(), 2)
        sample["per_1000_loops"] = round(sample["per_second"] * sample["loop_ms"], 1)
        for kind in CLIENT_KINDS:
            latencies = sorted(each.end - each.begin for each in operations if each.kind == kind)
            sample[f"{kind}_per_second"] = round(counts[kind] / seconds, 1)
            sample[f"{kind}_p99_ms"] = round(1000 * percentile(latencies, 0.99), 1) if latencies else None
        sample["failed"] = len(operations) - counts.total()
        sample["problems"] = sum(list(self.problems.values()))
        sample["events"] = [each._asdict() for each in operations if each.kind not in CLIENT_KINDS]
        sample |= _resource_use(cluster)
        self.samples.append(sample)
        return sample


def _time_fixed_loop() -> float:
    """Return the CPU seconds of constant work. They follow the machine's speed, which can change during a run."""
    started = time.thread_time()
    cells = {}
    for step in range(LOOP_STEPS):
        cells[step % 4096] = str(step)
    return time.thread_time() - started


def _resource_use(cluster: ProcessCluster) -> ResultRow:
    """Measure the memory and disk use of all nodes, and the live and dead bytes of one replica of each range."""
    memory = [_memory_bytes(each) for each in cluster.pids]
    disk = [_disk_bytes(cluster.directory / f"n{slot}") for slot in range(1, len(memory) + 1)]
    figures: ResultRow = {
        "memory_mib": _mib(sum(memory)),
        "disk_mib": _mib(sum(disk)),
        "node_memory_mib": list(map(_mib, memory)),
        "node_disk_mib": list(map(_mib, disk)),
        "garbage_mib": None,
        "live_mib": None,
    }
    with suppress(ArgosyError, BenchFailed, OSError, click.ClickException):
        with remote.open_connection(cluster.address(), None) as (connection, driver):
            ranges = driver.run(fetch_figures(connection.client.router, cluster.ranges()))
        if all(each.dead_bytes is not None for each in ranges):  # A partial sum would look like a collection.
            figures["garbage_mib"] = _mib(sum(each.dead_bytes or 0 for each in ranges))
            figures["live_mib"] = _mib(sum(each.live_bytes or 0 for each in ranges))
    return figures


def _mib(size: int) -> float:
    return round(size / MIB, 2)


def _memory_bytes(pid: int) -> int:
    try:
        return anonymous_bytes(pid) + sum(map(_memory_bytes, child_pids(pid)))
    except OSError, StopIteration:  # The process has exited.
        return 0


def _disk_bytes(path: Path) -> int:
    try:
        return sum(map(_disk_bytes, path.iterdir())) if path.is_dir() else path.stat().st_blocks * 512
    except OSError:  # The node has just removed the file.
        return 0


def summarize_fifths(samples: Sequence[ResultRow]) -> list[ResultRow]:
    """Return the mean of each figure in each fifth of the time that the samples cover."""
    fifths: list[list[ResultRow]] = [[] for _ in range(FIFTHS)]
    for sample in samples:
        middle = sample["at"] - sample["seconds"] / 2
        fifths[int(FIFTHS * middle / samples[-1]["at"])].append(sample)
    return [{name: _mean(each, name) for name in SUMMARIZED} for each in fifths]


def _mean(samples: Sequence[ResultRow], name: str) -> float | None:
    known = [each for each in samples if each[name] is not None]
    return round(fmean([each[name] for each in known], [each["seconds"] for each in known]), 1) if known else None
