"""One node with numbered rows, which can be restarted and dropped from the page cache."""

import os
import shutil
import signal
import time
from dataclasses import dataclass
from pathlib import Path
from random import Random

import argosy
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.bench.harness.processes import CpuMeter
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.node.storage.state.writer_process import COMMIT_DUE_SECONDS
from argosy.ranges.placement.protocol.admin import GetClusterStatus

KEY_FORMAT = b"row/%012d"
KEY_BYTES = len(KEY_FORMAT % 0)
SHAPE_FILE = "bench-large"  # It describes the rows, and is written when all are loaded.
POOL_BYTES = 16 << 20  # Values are slices of random bytes, so they are cheap to make and do not compress.
PAGE_BYTES = 4096
ROW_OVERHEAD_BYTES = 48
SPARE_BYTES = 2 << 30  # for the log, a partial backup and the SQL tables
TIMEOUT_SECONDS = 300.0
BACKGROUND_DELAY_SECONDS = 7.0  # A node begins its first pass this soon after a start.
QUIET_CORES = 0.05
QUIET_SECONDS_MAX = 120.0


@dataclass(frozen=True, slots=True)
class Shape:
    """The number of rows, and the size of each value."""

    rows: int
    value_bytes: int

    def __str__(self) -> str:
        return f"{self.rows:,} rows with values of {self.value_bytes:,} bytes"

    @property
    def row_bytes(self) -> int:
        """The size of a key and its value."""
        return KEY_BYTES + self.value_bytes

    def disk_bytes(self) -> int:
        """Estimate the space that the rows need. One of more than half a page takes whole pages."""
        stored = self.row_bytes + ROW_OVERHEAD_BYTES
        pages = -(-stored // PAGE_BYTES) if 2 * stored > PAGE_BYTES else 1 / max(1, PAGE_BYTES // stored - 1)
        return int(1.1 * self.rows * pages * PAGE_BYTES)


class LargeStore(ProcessCluster):
    """A single node. Each measurement on it lasts about `seconds`."""

    def __init__(self, shape: Shape, seconds: float, progress: ProgressFn) -> None:
        super().__init__()
        self.shape = shape
        self.seconds = seconds
        self.progress = progress
        self._pool = Random(1).randbytes(POOL_BYTES + shape.value_bytes)
        self.data = self.directory / "n1"
        self._started_at = 0.0

    def row(self, number: int) -> tuple[bytes, bytes]:
        """Return the key and the value of a row."""
        offset = number * (self.shape.value_bytes + 1) % POOL_BYTES
        return KEY_FORMAT % number, self._pool[offset : offset + self.shape.value_bytes]

    def open(self, kept: Path | None = None, has_peer: bool = False) -> float | None:
        """Start the node and load the rows. Returns the seconds for that, or None if the directory `kept` has them.

        With `has_peer`, another database will need room for the same rows in `directory`.
        """
        is_loaded = kept is not None and self._use_directory(kept)
        places = [self.directory.parent] if has_peer else []
        if not is_loaded:
            places.append(kept or self.directory.parent)
        self._check_space(places)
        self.add_node()
        self._wait_until_serving()
        if is_loaded:
            return None
        started = time.monotonic()
        with argosy.connect(self.address(), timeout=TIMEOUT_SECONDS) as db:
            db.batch(map(self.row, range(self.shape.rows)), self._report_load)
        (self.data / SHAPE_FILE).write_text(str(self.shape))
        return time.monotonic() - started

    def _use_directory(self, kept: Path) -> bool:
        """Make a directory the node's own, and return whether it has the rows. Any other data is left untouched."""
        try:
            kept.mkdir(mode=0o700, parents=True, exist_ok=True)
            is_used = any(kept.iterdir())
            found = (kept / SHAPE_FILE).read_text() if (kept / SHAPE_FILE).exists() else "no finished load"
        except OSError as error:
            raise BenchFailed(f"cannot use the directory {kept}: {error.strerror}") from error
        if is_used and found != str(self.shape):
            raise BenchFailed(f"{kept} holds {found}, and this run needs {self.shape}; use an empty directory")
        self.data.symlink_to(kept.absolute())
        return is_used

    def _check_space(self, places: list[Path]) -> None:
        """Raise `BenchFailed` unless there is room for a copy of the rows in each place. Places may share a disk."""
        disks = [each.stat().st_dev for each in places]
        for place, disk in zip(places, disks, strict=True):
            free = shutil.disk_usage(place).free
            needed = disks.count(disk) * self.shape.disk_bytes() + SPARE_BYTES
            if free < needed:
                raise BenchFailed(
                    f"the benchmark needs about {needed >> 20:,} MiB, but {place} has {free >> 20:,} MiB free; "
                    "lower --mib, or put --data or $ARGOSY_BENCH_DIR on another disk"
                )

    def _report_load(self, rows: int) -> None:
        size = self.shape.row_bytes
        self.progress(f"loaded {rows * size >> 20:,} of {self.shape.rows * size >> 20:,} MiB")

    def _wait_until_serving(self) -> None:
        wait_for("the node to respond", lambda: self.request(GetClusterStatus()), TIMEOUT_SECONDS)
        with argosy.connect(self.address(), timeout=TIMEOUT_SECONDS) as db:
            db.get(KEY_FORMAT % 0)
        self._started_at = time.monotonic()

    def reopen(self, *options: str, is_cold: bool = False, is_crash: bool = False) -> float:
        """Restart the node with options of `argosy start`, and return the seconds from its start to a first read."""
        self.progress("restarting the node")
        self.processes[0].send_signal(signal.SIGKILL if is_crash else signal.SIGTERM)
        self.processes[0].wait()
        if is_cold:
            self.evict()
        started = time.monotonic()
        self.restart(1, *options)
        self._wait_until_serving()
        return time.monotonic() - started

    def evict(self) -> None:
        """Drop the rows from the page cache, except those that the running node has mapped."""
        with open(self.data / "state" / "data.mdb", "rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def file_bytes(self) -> int:
        """Return the size of the file that has the rows."""
        return (self.data / "state" / "data.mdb").stat().st_size

    def cores_used(self, seconds: float) -> float:
        """Wait, and return the CPU use of the node and its children meanwhile."""
        meter = CpuMeter(self.pids)
        time.sleep(seconds)
        usage = meter.usage()
        return usage.servers[0] / usage.seconds

    def wait_until_quiet(self) -> bool:
        """Wait for background work to end, and return whether it did so within QUIET_SECONDS_MAX."""
        self.progress("waiting for the node's background work")
        time.sleep(max(0.0, self._started_at + BACKGROUND_DELAY_SECONDS - time.monotonic()))
        deadline = time.monotonic() + QUIET_SECONDS_MAX
        while (cores := self.cores_used(min(self.seconds, COMMIT_DUE_SECONDS + 1))) > QUIET_CORES:
            self.progress(f"waiting for the node's background work, which uses {cores:.0%} of a core")
            if time.monotonic() > deadline:
                return False
        return True
