"""The measurement of the memory that only Python's collector can free."""

import gc
import sys
import tracemalloc
from gc import collect  # The servers of these tests replace the one in the module.

PAYLOAD = "x" * 400_000
SWITCH_SECONDS = sys.getswitchinterval()


def start_measuring():
    collect()
    gc.disable()
    sys.setswitchinterval(60.0)  # The thread of the log must not free a buffer during the final collection.
    tracemalloc.start()


def _large_blocks():
    return sum(each.size for each in tracemalloc.take_snapshot().traces if each.size >= len(PAYLOAD) // 4)


def stop_measuring():
    """Return the bytes of the large blocks since `start_measuring` that a collection frees."""
    before = _large_blocks()
    collect()
    freed = before - _large_blocks()
    tracemalloc.stop()
    sys.setswitchinterval(SWITCH_SECONDS)
    return freed
