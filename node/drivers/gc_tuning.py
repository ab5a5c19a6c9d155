"""Tuning of Python's garbage collector and of malloc for a node's process.

A full collection pauses the node for a time proportional to its number of objects. An embedded node does not own its
process, and leaves these settings alone.
"""

import ctypes
import gc
import os
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import cache

from argosy.node.base.clock import ClockPort

GEN0_THRESHOLD = 50_000  # The net allocations that trigger a young collection.
GEN1_THRESHOLD = 50
GEN2_THRESHOLD = 100
YOUNG_GROWTH_BYTES = 16 << 20
FULL_GROWTH_BYTES_MIN = 32 << 20
FULL_GROWTH_DIVISOR = 4  # A large process must grow by this fraction, which bounds the total cost of full collections.
FULL_GROWTH_SECONDS = 10.0
MMAP_THRESHOLD_BYTES = 128 << 10  # Blocks of at least this size return to the system when freed.
TRIM_THRESHOLD_BYTES = 1 << 20  # The free memory that may remain at the top of the heap.
# During large transfers, blocks up to this size are reused. It is glibc's maximum.
BULK_MMAP_THRESHOLD_BYTES = 32 << 20
BULK_TRIM_THRESHOLD_BYTES = 64 << 20
BULK_SECONDS = 1.0  # The heap is trimmed this long after the last large frame.
TIGHT_MMAP_THRESHOLD_BYTES = 1 << 20
_MMAP_THRESHOLD_VARIABLE = "MALLOC_MMAP_THRESHOLD_"
_TRIM_THRESHOLD, _MMAP_THRESHOLD = -1, -3  # Parameters of glibc's mallopt(3).


@dataclass(slots=True)
class GcPauses:
    """The number of garbage collections since the start, and the longest pause."""

    count: int = 0
    longest_seconds: float = 0.0


class GcTuner:
    """A tuner that excludes the objects of a started node from garbage collection, and measures the pauses."""

    def __init__(self, clock: ClockPort) -> None:
        self.pauses = GcPauses()
        self._clock = clock
        self._pause_started_at = 0.0
        self._saved_thresholds: tuple[int, int, int] | None = None

    def install(self) -> None:
        """Freeze all existing objects and raise the thresholds. An interrupted call needs no `uninstall`."""
        assert self._saved_thresholds is None, "already installed"
        gc.collect()
        gc.freeze()
        gc.callbacks.append(self._on_collection)
        self._saved_thresholds = gc.get_threshold()
        gc.set_threshold(GEN0_THRESHOLD, GEN1_THRESHOLD, GEN2_THRESHOLD)
        _reset_thresholds()

    def uninstall(self) -> None:
        """Restore the collector's settings. Those of malloc stay, because their previous values cannot be read."""
        if self._saved_thresholds is not None:
            gc.callbacks.remove(self._on_collection)
            gc.set_threshold(*self._saved_thresholds)
            gc.unfreeze()
            self._saved_thresholds = None

    def _on_collection(self, phase: str, _: dict[str, int]) -> None:
        now = self._clock.now()
        if phase == "start":
            self._pause_started_at = now
            return
        self.pauses.count += 1
        self.pauses.longest_seconds = max(self.pauses.longest_seconds, now - self._pause_started_at)


def anonymous_bytes() -> int:
    """Return the resident memory of this process that no file backs, or 0 if the system does not report it."""
    try:
        with open("/proc/self/statm", "rb") as file:
            _, resident, shared, *_ = map(int, file.read().split())
    except OSError:
        return 0
    return (resident - shared) * os.sysconf("SC_PAGE_SIZE")


class GrowthCollector:
    """A trigger of collections by bytes. Python's own counts objects, so a few cycles can keep any amount of memory.

    Growth is measured from the lowest size since the last collection of that kind. A full collection pauses the process
    for longer, so it waits until the growth has outlasted a burst of work.
    """

    def __init__(self, clock: ClockPort, measure: Callable[[], int] = anonymous_bytes) -> None:
        self._clock = clock
        self._measure = measure
        self._lowest_since_young = self._lowest_since_full = measure()
        self._small_at = clock.now()

    def poll(self) -> None:
        """Collect if the process has grown. Call this about once a second."""
        size = self._measure()
        if size > self._lowest_since_young + YOUNG_GROWTH_BYTES:
            gc.collect(0)
            size = self._lowest_since_young = self._measure()
        allowance = max(FULL_GROWTH_BYTES_MIN, self._lowest_since_full // FULL_GROWTH_DIVISOR)
        if size <= self._lowest_since_full + allowance:
            self._small_at = self._clock.now()
        elif self._clock.now() >= self._small_at + FULL_GROWTH_SECONDS:
            gc.collect()
            size = self._lowest_since_full = self._measure()
            self._small_at = self._clock.now()
        self._lowest_since_young = min(self._lowest_since_young, size)
        self._lowest_since_full = min(self._lowest_since_full, size)


class MallocTuner:
    """A tuner that lets malloc reuse large blocks during large transfers, and returns the memory afterwards.

    A large value is copied several times on its way. If each copy gets fresh pages from the system, the page faults
    cost several times as much as all other work.

    If the environment fixes malloc's threshold, as it does under a tight memory budget, no block is reused. The tuner
    then returns the free memory before a transfer too, because the transfer cannot use it.
    """

    def __init__(self) -> None:
        self._is_transferring = False
        self._may_reuse = _MMAP_THRESHOLD_VARIABLE not in os.environ

    def adapt(self, seconds_since_large_frame: float) -> None:
        """Switch malloc's thresholds if the traffic has changed."""
        is_transferring = seconds_since_large_frame < BULK_SECONDS
        if is_transferring == self._is_transferring:
            return
        self._is_transferring = is_transferring
        if is_transferring and self._may_reuse:
            _set_thresholds(BULK_MMAP_THRESHOLD_BYTES, BULK_TRIM_THRESHOLD_BYTES)
        else:
            _reset_thresholds()
            trim_heap()


def keep_no_large_blocks() -> None:
    """Have this process and its later children return every large block to the system as soon as it is freed."""
    os.environ.setdefault(_MMAP_THRESHOLD_VARIABLE, str(TIGHT_MMAP_THRESHOLD_BYTES))


def trim_heap() -> None:
    """Return malloc's free pages to the system."""
    with suppress(AttributeError, OSError):  # The C library may not be glibc.
        _c_library().malloc_trim(0)


@cache
def _c_library() -> ctypes.CDLL:
    """Load the library once. Each handle defines a class, which only a garbage collection would free."""
    return ctypes.CDLL(None)


def _reset_thresholds() -> None:
    """Fix the thresholds near glibc's initial values. Otherwise glibc raises them and keeps the memory of a burst."""
    _set_thresholds(MMAP_THRESHOLD_BYTES, TRIM_THRESHOLD_BYTES)


def _set_thresholds(mmap_bytes: int, trim_bytes: int) -> None:
    with suppress(AttributeError, OSError):  # The C library may not be glibc.
        mallopt = _c_library().mallopt
        mallopt(_MMAP_THRESHOLD, mmap_bytes)
        mallopt(_TRIM_THRESHOLD, trim_bytes)
