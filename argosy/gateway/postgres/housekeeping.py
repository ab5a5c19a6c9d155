"""The return of memory to the system after statements have ended."""

import gc
from collections.abc import Callable
from time import process_time
from typing import Final

import trio

from argosy.node.drivers.gc_tuning import trim_heap
from argosy.sql.base.memory import MemoryPool

INTERVAL_SECONDS: Final = 1.0
IDLE_CPU_SECONDS: Final = 0.02  # An interval with less CPU time is idle.
WORK_CPU_SECONDS: Final = 0.25  # Less work than this cannot have left much garbage.
# Both count young collections since the last older one. The trees of the longest statement cause about 55.
EARLY_COLLECTION, LATEST_COLLECTION = 20, 85


def collect_before_long_message() -> None:
    """Keep the next collection of the middle generation away from a long statement.

    It would visit a million nodes of the statement's trees without a pause, although none of them is garbage.
    """
    young, _, old = gc.get_threshold()
    gc.set_threshold(young, LATEST_COLLECTION, old)
    if gc.get_count()[1] >= EARLY_COLLECTION:
        gc.collect(1)


async def return_memory(trim_caches: Callable[[], None], pool: MemoryPool) -> None:
    """Free what earlier work has left behind, whenever the process has become idle. Runs until it is cancelled.

    The collector runs only after many allocations, and malloc keeps free pages below the top of its heap. An idle
    process would therefore stay as large as it was at its peak.
    """
    cleaned_at = checked_at = process_time()
    reserved = 0
    while True:
        await trio.sleep(INTERVAL_SECONDS)
        now, previous = process_time(), checked_at
        if now - previous < IDLE_CPU_SECONDS and (now - cleaned_at > WORK_CPU_SECONDS or pool.used < reserved // 2):
            trim_caches()
            gc.collect()
            trim_heap()
            cleaned_at, reserved = process_time(), pool.used
        checked_at = process_time()
