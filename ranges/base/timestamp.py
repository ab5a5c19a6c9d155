"""Split from ranges/base/keys.py: LOGICAL_BITS, LOGICAL_MAX, TIMESTAMP_MAX, TIMESTAMP_STEP, next_timestamp."""

from typing import Final

LOGICAL_BITS: Final = 16
TIMESTAMP_STEP: Final = 1 << LOGICAL_BITS  # from one tick to the next
LOGICAL_MAX: Final = TIMESTAMP_STEP - 1
TIMESTAMP_MAX: Final = (1 << 64) - 1


def next_timestamp(timestamp: int) -> int:
    """One sub-step above, which is below every tick handed out later; 0 where the sub-steps are used up."""
    return 0 if timestamp & LOGICAL_MAX == LOGICAL_MAX else timestamp + 1
