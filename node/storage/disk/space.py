"""Monitoring of free disk space, and the decision whether a write that hit a full disk can be retried.

A node that is out of space refuses writes (node/admission/disk.py) and transfers its leaderships
(node/replica/leader_drain.py). Its log store and writer process wait until they can write again.

Retrying a failed LMDB commit is safe under one condition. LMDB first writes a transaction's pages to places that the
last durable tree does not use, then syncs, and then writes the meta page that commits them. A failure before the sync
changes nothing durable, and the transaction is rolled back. The condition is that no sync has failed. Linux 4.13 and
later report a write-back error once to every open descriptor of the file (see fsync(2)). If a descriptor that was
opened beforehand syncs without an error, everything that was ever synced is therefore intact. If that sync fails, or
the system gives no such guarantee, the error is fatal, because the kernel may have dropped dirty pages.
"""

import errno
import fcntl
import os
import sys
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from struct import calcsize, unpack
from typing import Any, NamedTuple, Protocol
from zlib import crc32

from argosy.node.base.clock import Clock, ClockPort, boot_name
from argosy.node.base.config import DISK_SPACE_POLL_SECONDS, FREE_BYTES_MIN, NO_SNAPSHOT_ROOM_TEXT
from argosy.node.base.files import preallocate, sync_data
from argosy.node.base.pinned_path import DataPath
from argosy.node.storage.disk.ballast import Ballast
lazy from argosy.node.protocol.requests import CommandRequest

SMALL_DISK_RESERVE_DIVISOR = 8  # On a small disk, the reserve is this fraction of its size.
LOG_RESERVE_DIVISOR = 4  # The log store needs less, because it keeps only entries that are not flushed yet.
RESUME_DIVISOR = 8  # Writes resume only when this fraction of the reserve is available on top of it.
BALLAST_BYTES_MIN = 1 << 20
BALLAST_FILE_DIVISOR = 4  # A ballast grows to this fraction of the node's largest LMDB file, up to a limit.
UNLIMITED_BYTES = 1 << 60
PAGE_BYTES = 4096
REUSE_LAG_COMMITS = 5  # A freed page is reusable after this many commits, allowing for the node's own reader.
PROBE_BYTES = 1 << 20
SMALL_SNAPSHOT_BYTES = 64 << 10  # Always restored, because it may free much more than it needs.
SHORTAGE_REPORT_SECONDS = 60.0  # A rejected snapshot is reported for this long, unless it is offered again.
DISK_FULL_ERRNOS = frozenset((errno.ENOSPC, errno.EDQUOT, errno.EFBIG))
DISK_FULL_ADVICE = (
    "free space on that disk, or delete data and wait for the retention period (--retention-seconds, one "
    "hour by default); writes then resume automatically"
)
_BTRFS_IOC_FS_INFO = 0x8400_941F  # from linux/btrfs.h
_FS_INFO_LAYOUT = "16x16s992x"  # It skips all fields but the UUID.

MeasureDisk = Callable[[], tuple[int, int]]  # Returns the free and the total bytes.


class LmdbUsage(NamedTuple):
    """The use of one LMDB file as of its last commit. Sizes are in bytes."""

    transaction_id: int = 0  # LMDB's transaction number.
    high_water: int = 0  # The end of the last page that was ever allocated.
    reusable: int = 0  # The part of the file that holds no data.
    uncommitted: int = 0  # An upper estimate of the space that the next commits need.


class LmdbOwner(Protocol):
    """The store that owns an LMDB file, as `DiskSpaceMonitor` uses it."""

    def usage(self) -> LmdbUsage:
        """Return the current use of the file."""
        ...

    def commit_soon(self) -> None:
        """Commit pending rows without waiting for more."""
        ...


class DiskSpaceMonitor:
    """The disk space that is available to the log store or to the state store.

    An LMDB file never shrinks, so its reusable pages count as available. A *reserve* of that space is closed to new
    data, so that deletes and garbage collection can still commit.

    The state store may take every free block for that, and the pages that it frees are of no use to the log store. The
    log store therefore holds its own reserve in its ballast, which counts as available. That ballast grows with the
    state store's file, so the log has room again when deletes have made room in the state store.

    1. `write_stall_reason` measures the disk at most once every DISK_SPACE_POLL_SECONDS.
    2. `write_error` describes the last write if it hit a full disk. While it is set, the disk counts as full regardless
       of the measurements.
    3. `free`, `write_headroom`, `delete_headroom` and `uncommitted` are the results of the last `refresh`, as in
       `DiskReport`. So are `high_water`, as in `LmdbUsage`, and `used` and `capacity`.
    4. New data is also refused when `used` and the reserve reach `capacity_max`. Other writes ignore that limit.
    """

    def __init__(
        self,
        path: DataPath,
        clock: ClockPort | None = None,
        measure: MeasureDisk | None = None,
        owner: LmdbOwner | None = None,
        is_log: bool = False,
        has_ballast: bool = True,
    ) -> None:
        """Monitor the disk that holds `path`. Without an `owner`, there are neither reusable pages nor a ballast."""
        self._path = path
        self._clock = clock or Clock()
        self._measure = measure
        self._owner = owner
        self._is_log = is_log
        self._reserve_divisor = LOG_RESERVE_DIVISOR if is_log else 1
        self._ballast = Ballast(path) if owner is not None and has_ballast else None
        self._fragments = FragmentationEstimator()
        self._next_check_at = float("-inf")
        self._low_space_reason = ""
        self.reserve = self._available = 0
        self.free = self.write_headroom = self.delete_headroom = self.uncommitted = self.high_water = 0
        self.used = 0
        self.capacity = self.capacity_max = UNLIMITED_BYTES
        self._file_system = 0
        self.node = 0
        self.full_nodes: set[int] = set()  # The nodes that are known to reject writes.
        self.snapshot_room: dict[int, int] = {}  # The largest snapshot that fits, for the nodes that are low on space.
        self.write_error = ""
        self._rejected_bytes = 0  # The size of the last snapshot that did not fit.
        self._rejected_at = float("-inf")

    def now(self) -> float:
        """Return the time in seconds on the clock that schedules retries."""
        return self._clock.now()

    def write_stall_reason(self) -> str:
        """Return why the node rejects commands and what to do about it, or an empty string if there is enough space."""
        if self._clock.now() >= self._next_check_at:
            self.refresh()
        reason = self.write_error or self._low_space_reason
        return f"node {self.node} takes no writes: {reason}" if reason else ""

    def refresh(self) -> None:
        """Measure the disk and the LMDB file."""
        self._next_check_at = self._clock.now() + DISK_SPACE_POLL_SECONDS
        self.free, total = _free_and_total(self._path, self._measure)
        usage = LmdbUsage() if self._owner is None else self._owner.usage()
        self.reserve = reserve = _reserve_bytes(total) // self._reserve_divisor
        self._available = self.free + usage.reusable
        self.uncommitted, self.high_water = usage.uncommitted, usage.high_water
        ballast = 0 if self._ballast is None else self._ballast.size()
        usable = self._available - self._fragments.estimate_unusable(usage, self.free, reserve)
        if self._is_log:
            usable += ballast
        needed = reserve + (reserve // RESUME_DIVISOR if self._low_space_reason else 0)
        self.write_headroom = usable - reserve
        self._low_space_reason = (
            f"{_almost_full_message(self._path, usable, needed)}; {DISK_FULL_ADVICE}" if usable < needed else ""
        )
        self.used = max(0, usage.high_water - usage.reusable)
        self.capacity = min(total, self.capacity_max)
        self._apply_capacity_max(was_full=needed > reserve)
        kept_for_garbage_collection = ballast_bytes(usage.high_water, reserve // 2) // 2
        self.delete_headroom = self._available + ballast - kept_for_garbage_collection

    def _apply_capacity_max(self, was_full: bool) -> None:
        reserve = _reserve_bytes(self.capacity_max)
        headroom = self.capacity_max - reserve - self.used
        self.write_headroom = min(self.write_headroom, headroom)
        if headroom < (reserve // RESUME_DIVISOR if was_full else 0) and not self._low_space_reason:
            self._low_space_reason = (
                f"its data has almost reached its --max-disk of {_format_mib(self.capacity_max)} MiB; raise the limit, "
                "add nodes, or delete data and wait for the retention period"
            )

    def file_system(self) -> int:
        """Return a number that is the same for all stores on this file system, also in other containers."""
        if not self._file_system:
            name = str(self._path).encode(errors="replace")
            if self._measure is None:
                with suppress(OSError):
                    device = btrfs_uuid(self._path) or os.stat(self._path).st_dev
                    name = repr((boot_name() or os.uname(), device)).encode()
            self._file_system = 1 + crc32(name)
        return self._file_system

    def commit_soon(self) -> None:
        """Have the store commit its pending rows."""
        if self._owner is not None:
            self._owner.commit_soon()

    def adjust_ballast(self, largest_file: int) -> None:
        """Release the ballast if the next commit may need its space, or grow it if the disk has space to spare.

        It is kept for as long as possible, because the program that has filled the disk may take that space too.
        `largest_file` is the highest `high_water` among the node's monitors.
        """
        spare = self.free - self.uncommitted - 2 * self.reserve * self._reserve_divisor
        if self.uncommitted > self._available:
            self.release_ballast()
        elif self._ballast is not None:
            limit = self.reserve // 2 + (self.reserve if self._is_log else 0)
            missing = ballast_bytes(largest_file, limit) - self._ballast.size()
            if 0 < missing <= spare:
                self._ballast.grow(missing)

    def release_ballast(self, count: int | None = None) -> bool:
        """Release `count` bytes of the ballast or all of it, from any thread. Returns False if there was none."""
        return self._ballast is not None and self._ballast.release(count)

    def has_room_for_snapshot(self, size: int) -> bool:
        """Return whether one commit can add `size` bytes of rows, in pages that may be half empty.

        The pages of the rows that a snapshot replaces do not count, because only later commits can reuse them.
        """
        if size <= SMALL_SNAPSHOT_BYTES:
            return True
        self.refresh()
        if size <= snapshot_room(self.delete_headroom, self.uncommitted):
            return True
        self._rejected_bytes = size
        self._rejected_at = self._clock.now()
        return False

    def snapshot_shortage(self) -> str:
        """Return why a replica stays behind if a recent snapshot still does not fit, or else an empty string."""
        missing = self._rejected_bytes - snapshot_room(self.delete_headroom, self.uncommitted)
        if missing <= 0 or self._clock.now() > self._rejected_at + SHORTAGE_REPORT_SECONDS:
            self._rejected_bytes = 0
            return ""
        return (
            f"node {self.node} cannot catch up: the disk of {self._path} {NO_SNAPSHOT_ROOM_TEXT} of "
            f"{_format_mib(self._rejected_bytes)} MiB; free twice that much on the disk"
        )

    def can_spare(self, count: int) -> bool:
        """Return whether `count` bytes are a small part of the free space above the reserve. Safe in any thread."""
        free, total = _free_and_total(self._path, self._measure)
        return count <= (free - _reserve_bytes(total)) // 16


class FragmentationEstimator:
    """An estimate of the free pages of an LMDB file that new data cannot use.

    A large value needs consecutive pages, and LMDB extends the file if its free pages are scattered. So when the file
    grows into the reserve although free pages were reusable, those pages stop counting. They count again when much more
    has been freed, which joins the gaps.
    """

    def __init__(self) -> None:
        self._recent: deque[LmdbUsage] = deque(maxlen=REUSE_LAG_COMMITS)
        self._unusable = 0

    def estimate_unusable(self, usage: LmdbUsage, free: int, reserve: int) -> int:
        """Take a new measurement into account, and return the estimate in bytes."""
        recent = self._recent
        if free >= reserve or usage.reusable > self._unusable + reserve:
            self._unusable = 0
        if not recent or recent[-1].transaction_id != usage.transaction_id:
            if free < reserve and len(recent) == REUSE_LAG_COMMITS and usage.high_water > recent[-1].high_water:
                self._unusable = min([each.reusable for each in recent])
            recent.append(usage)
        self._unusable = min(self._unusable, usage.reusable)
        return self._unusable


def unwritten_disk(path: DataPath) -> DiskSpaceMonitor:
    """Return the monitor of a read-only store, which has no ballast and is never full."""
    return DiskSpaceMonitor(path, measure=lambda: (UNLIMITED_BYTES, UNLIMITED_BYTES))


def snapshot_room(delete_headroom: int, uncommitted: int) -> int:
    """Return the bytes of the largest snapshot that a disk accepts."""
    return max(SMALL_SNAPSHOT_BYTES, (delete_headroom - uncommitted) // 2)


def low_space_reason(path: DataPath) -> str:
    """Return the error text for a disk with too little space for a new node, or an empty string."""
    free, total = _free_and_total(path, None)
    return _almost_full_message(path, free, _reserve_bytes(total)) if free < _reserve_bytes(total) else ""


def no_room_reason(path: DataPath, needed: int) -> str:
    """Return the error text for a disk with fewer than `needed` free bytes, or an empty string."""
    free, _ = _free_and_total(path, None)
    return _almost_full_message(path, free, needed) if free < needed else ""


def _reserve_bytes(total: int) -> int:
    return min(FREE_BYTES_MIN, total // SMALL_DISK_RESERVE_DIVISOR)


def ballast_bytes(file_bytes: int, limit: int) -> int:
    """Return the size of the ballast for an LMDB file."""
    return min(limit, max(BALLAST_BYTES_MIN, file_bytes // BALLAST_FILE_DIVISOR))


def _almost_full_message(path: DataPath, available: int, needed: int) -> str:
    available_mib, needed_mib = _format_mib(available), _format_mib(needed)
    return f"the disk of {path} is almost full ({available_mib} MiB left, at least {needed_mib} MiB are needed)"


def _free_and_total(path: DataPath, measure: MeasureDisk | None) -> tuple[int, int]:
    """Return the free and the total bytes of a disk. A disk that reports no size is not full until a write fails."""
    try:
        free, total = measure() if measure else _measure_disk(path)
    except OSError:
        return UNLIMITED_BYTES, UNLIMITED_BYTES
    return (free, total) if total else (UNLIMITED_BYTES, UNLIMITED_BYTES)


def _format_mib(count: int) -> str:
    return f"{count / (1 << 20):.1f}"


def _measure_disk(path: DataPath) -> tuple[int, int]:
    stats = os.statvfs(path)
    return stats.f_bavail * stats.f_frsize, stats.f_blocks * stats.f_frsize


def btrfs_uuid(path: DataPath) -> bytes | None:
    """Return the UUID of the btrfs that holds `path`, or None. Unlike `st_dev`, it is the same in all subvolumes."""
    if sys.platform != "linux":
        return None
    try:
        descriptor = os.open(path, os.O_RDONLY)
        try:
            info = fcntl.ioctl(descriptor, _BTRFS_IOC_FS_INFO, bytes(calcsize(_FS_INFO_LAYOUT)))
        finally:
            os.close(descriptor)
    except OSError:
        return None
    return bytes(unpack(_FS_INFO_LAYOUT, info)[0])


def disk_monitor_of(component: object) -> DiskSpaceMonitor | None:
    """Return the monitor of a log store or state store, or None if the store has no real disk."""
    return getattr(component, "space", None)


def command_rejection_reason(state: object, group_id: int, message: "CommandRequest") -> str:
    """Return why a leader rejects a command for lack of disk space, or an empty string.

    Three kinds of command are exempt. Those of the placement driver are small, and everything else depends on them. A
    command that is `allowed_when_disk_full` adds almost no data and unblocks other requests, including reads. A command
    that `only_deletes` eventually frees space.
    """
    monitor = disk_monitor_of(state)
    reason = monitor.write_stall_reason() if monitor is not None and group_id else ""
    return "" if not reason or message.allowed_when_disk_full or message.only_deletes else reason


class DiskFullGuard:
    """A descriptor of an LMDB file, opened before the first write so that it sees every write-back error."""

    def __init__(self, file: DataPath, read_only: bool = False) -> None:
        """Open the file. Raises `OSError`."""
        self._fd = os.open(file, (os.O_RDONLY if read_only else os.O_RDWR) | os.O_CLOEXEC)

    def is_retryable(self, error: Exception) -> bool:
        """Return whether a transaction failed on a full disk without damaging anything, so that it can be retried."""
        code = getattr(error, "code", None) or getattr(error, "errno", None)
        # LMDB reports a partial write as EIO, and the first write to a full disk is usually partial.
        is_disk_full = code in DISK_FULL_ERRNOS or (code == errno.EIO and self._cannot_grow())
        return is_disk_full and self._synced_data_is_intact()

    def _cannot_grow(self) -> bool:
        try:
            preallocate(self._fd, PROBE_BYTES)
        except OSError as error:
            return error.errno in DISK_FULL_ERRNOS
        return False

    def _synced_data_is_intact(self) -> bool:
        if sys.platform != "linux":
            return False
        try:
            sync_data(self._fd)
        except OSError:
            return False
        return True

    def close(self) -> None:
        """Close the descriptor."""
        os.close(self._fd)


def disk_full_message(component: str, path: str | DataPath, error: Any) -> str:
    """Return the error text for a write that waits for free space."""
    return (
        f"the disk of the {component} {path} is full ({error}); free space on that disk, and writes resume "
        "automatically"
    )
