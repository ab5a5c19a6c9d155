"""A search for the few faults that a failure needs, by rerunning the seed without the others.

This is delta debugging (Zeller and Hildebrandt, "Simplifying and isolating failure-inducing input", 2002).
"""

from collections.abc import Callable, Sequence
from itertools import pairwise


def shrink(
    indexes: Sequence[int], fails: Callable[[tuple[int, ...]], bool], out_of_time: Callable[[], bool]
) -> tuple[int, ...]:
    """Return the smallest subset of `indexes` that was found to reproduce the failure.

    `fails` runs the simulation with only the given faults. If `out_of_time` returns True, the best subset so far is
    returned. Otherwise the result is minimal: no single fault can be removed from it.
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
    """Return `remaining` without one of its chunks if that still fails, or None. Later chunks are tried first."""
    boundaries = [len(remaining) * number // chunks for number in range(chunks + 1)]
    for start, end in reversed(list(pairwise(boundaries))):
        rest = remaining[:start] + remaining[end:]
        if out_of_time():
            return None
        if fails(rest):
            return rest
    return None
