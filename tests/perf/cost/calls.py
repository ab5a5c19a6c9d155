"""The count of the Python calls that a simulated client and node make in their steps."""

import gc
import sys
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from types import FrameType

# The functions through which the simulator enters each side.
SIDES = {"Client.step": "client", "Store.step": "node"}


@contextmanager
def count_calls(entry_points: Mapping[str, str] = SIDES) -> Iterator[Counter[str]]:
    """Count the calls within the context, by side. The simulator's code, and all that it calls, is left out."""
    counts: Counter[str] = Counter()
    sides: dict[FrameType | None, str] = {}  # of the running frames that belong to a side

    def on_event(frame: FrameType, event: str, _: object) -> None:
        if event == "return":
            sides.pop(frame, None)
        elif event == "call" and (side := sides.get(frame.f_back) or entry_points.get(frame.f_code.co_qualname)):
            module = frame.f_globals.get("__name__", "")
            if not module.startswith("argosy.testing."):
                sides[frame] = side
                if not module.startswith(("argosy.bench.", "tests.perf.cost.")):
                    counts[side] += 1

    # A collection would run its callbacks, and the finalizers of unrelated objects, inside the counted frames.
    was_collecting = gc.isenabled()
    gc.disable()
    previous = sys.getprofile()
    sys.setprofile(on_event)
    try:
        yield counts
    finally:
        sys.setprofile(previous)
        if was_collecting:
            gc.enable()
