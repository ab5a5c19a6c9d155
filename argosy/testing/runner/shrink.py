"""The few faults of a schedule that a failure needs, found by leaving others out and running again.

Owns the search (delta debugging: Zeller and Hildebrandt, "Simplifying and isolating failure-inducing input", 2002).
Does not own runs, nor which failures count as the same. Read next: argosy/testing/faults/schedule.py.
"""

from collections.abc import Callable, Sequence
from itertools import pairwise


def shrink(
    indexes: Sequence[int], fails: Callable[[tuple[int, ...]], bool], out_of_time: Callable[[], bool]
) -> tuple[int, ...]:
    """The least part of `places` found with which it still fails; all of them if none is less.

    `fails` is one run with this part only. Once `over` says so, the least part found so far stands. Unless it did,
    no single place of the result can be left out.
    """
    remaining = tuple(indexes)
    if remaining and not out_of_time() and fails(()):
        return ()
    chunks = 2
    while len(remaining) > 1 and not out_of_time():
        smaller = _try_removing_chunk(remaining, chunks, fails, out_of_time)
        if smaller is not None:
            chunks = max(2, min(chunks - 1, len(smaller)))
            remaining = smaller
        elif chunks >= len(remaining):
            break
        else:
            chunks = min(2 * chunks, len(remaining))
    return remaining


def _try_removing_chunk(
    remaining: tuple[int, ...], chunks: int, fails: Callable[[tuple[int, ...]], bool], out_of_time: Callable[[], bool]
) -> tuple[int, ...] | None:
    """What is left without one of so many pieces, if it still fails; late faults are left out first."""
    boundaries = [len(remaining) * number // chunks for number in range(chunks + 1)]
    for start, end in reversed(list(pairwise(boundaries))):
        rest = remaining[:start] + remaining[end:]
        if out_of_time():
            return None
        if fails(rest):
            return rest
    return None
