"""The layout of a 64-bit timestamp.

The upper 48 bits come from the timestamp oracle. The lower 16 bits are the logical part, which is zero in allocated
timestamps. A range's leader increments it to order a write after a read without calling the oracle.
"""

from typing import Final

LOGICAL_BITS: Final = 16
TIMESTAMP_STEP: Final = 1 << LOGICAL_BITS  # the distance between consecutive timestamps from the oracle
LOGICAL_MAX: Final = TIMESTAMP_STEP - 1
TIMESTAMP_MAX: Final = (1 << 64) - 1


def next_timestamp(timestamp: int) -> int:
    """Increment the logical part, or return 0 if it is exhausted.

    The result is below every timestamp that the oracle allocates later.
    """
    return 0 if timestamp & LOGICAL_MAX == LOGICAL_MAX else timestamp + 1
