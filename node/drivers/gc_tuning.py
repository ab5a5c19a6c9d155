"""When Python's garbage collector may stop the loop, and for how long it did (traps 29); which memory is given back.

Owns the thresholds of a node's process. Not for a process that belongs to somebody else: an embedded node leaves
the collector as it is.
"""

import ctypes
import gc
from contextlib import suppress
from dataclasses import dataclass

from argosy.node.base.clock import ClockPort

GEN0_THRESHOLD = 50_000  # allocations more than releases before a young collection
GEN1_THRESHOLD = 50
GEN2_THRESHOLD = 100
MMAP_THRESHOLD_BYTES = 128 << 10  # a block of so many goes back to the system when it is released
TRIM_THRESHOLD_BYTES = 1 << 20  # what may stay free at the heap's end
BULK_MMAP_THRESHOLD_BYTES = 32 << 20  # while large frames flow, blocks up to this size are reused; glibc's maximum
BULK_TRIM_THRESHOLD_BYTES = 64 << 20
BULK_SECONDS = 1.0  # after the last large frame, the heap is given back
_TRIM_THRESHOLD, _MMAP_THRESHOLD = -1, -3  # of glibc's mallopt(3)


@dataclass(slots=True)
class GcPauses:
    """Collections since the start: how many, and the longest, in seconds."""

    count: int = 0
    longest_seconds: float = 0.0


class GcTuner:
    """Freezes what a started node holds, so that a full collection does not walk it, and counts the pauses."""

    def __init__(self, clock: ClockPort) -> None:
        self.pauses = GcPauses()
        self._clock = clock
        self._pause_started_at = 0.0
        self._saved_thresholds: tuple[int, int, int] | None = None

    def install(self) -> None:
        """After the start: what is there now stays for good. Interrupted, it leaves nothing to release."""
        assert self._saved_thresholds is None, "settled twice"
        gc.collect()
        gc.freeze()
        gc.callbacks.append(self._on_collection)
        self._saved_thresholds = gc.get_threshold()
        gc.set_threshold(GEN0_THRESHOLD, GEN1_THRESHOLD, GEN2_THRESHOLD)
        _reset_thresholds()

    def uninstall(self) -> None:
        """Put everything back as it was, but for what malloc gives back, which nobody can be asked for."""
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


class MallocTuner:
    """Lets malloc reuse large blocks while large frames flow, and gives the memory back afterwards.

    A large value is copied several times on its way. If each copy gets fresh pages from the system, the page faults
    cost several times as much as all other work.
    """

    def __init__(self) -> None:
        self._reusing = False

    def adapt(self, seconds_since_large_frame: float) -> None:
        """Switch malloc's thresholds if the traffic has changed."""
        reusing = seconds_since_large_frame < BULK_SECONDS
        if reusing == self._reusing:
            return
        self._reusing = reusing
        if reusing:
            _set_thresholds(BULK_MMAP_THRESHOLD_BYTES, BULK_TRIM_THRESHOLD_BYTES)
        else:
            _reset_thresholds()
            with suppress(AttributeError, OSError):  # another C library
                ctypes.CDLL(None).malloc_trim(0)


def _reset_thresholds() -> None:
    """glibc begins like this, and then keeps the room of ever larger blocks: what a burst took, for ever."""
    _set_thresholds(MMAP_THRESHOLD_BYTES, TRIM_THRESHOLD_BYTES)


def _set_thresholds(mmap_bytes: int, trim_bytes: int) -> None:
    with suppress(AttributeError, OSError):  # another C library
        mallopt = ctypes.CDLL(None).mallopt
        mallopt(_MMAP_THRESHOLD, mmap_bytes)
        mallopt(_TRIM_THRESHOLD, trim_bytes)
