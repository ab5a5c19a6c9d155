"""The ranks by which requests wait for a key (rule Q7). A rank is a timestamp, and need not be unique.

The newest timestamp that a client has seen can be old, so it cannot show when a request arrived. A request without an
earlier wait therefore asks for the end of the queue, by a logical part that no priority has.
"""

from typing import Final

from argosy.ranges.base.timestamp import LOGICAL_MAX

HOLDER_RANK: Final = -1  # It takes the place of the rank while a waiter's transaction holds the key.
PASSING_RANK: Final = -2  # of a request that may not wait, and so passes all waiters


def newcomer_rank(seen_ts: int) -> int:
    """Return the rank of a request that goes behind all present waiters."""
    return seen_ts | LOGICAL_MAX


def is_newcomer(rank: int) -> bool:
    """Return whether a rank is a `newcomer_rank`."""
    return rank & LOGICAL_MAX == LOGICAL_MAX


def kept_rank(rank: int) -> int:
    """Return the rank for the further keys of a statement that has waited with `rank`."""
    return rank - 1 if is_newcomer(rank) else rank
