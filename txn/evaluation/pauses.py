"""The delay of a range's commits by pauses (rule G4). Callers skip it while the range has none."""

from collections.abc import Sequence
from typing import Any, Final

from argosy.node.protocol.state_machine import Wait
from argosy.ranges.state.timestamp_cache import RangeLeaderState

PAUSE_SECONDS_MAX: Final = 0.5  # of a pause, and of the delay of one request. It is below the timeout of a request.


def wait_for_pauses(
    leader_state: RangeLeaderState, writes: Sequence[Any], priority: int, arrived_at: float, now: float
) -> Wait | None:
    """Return the wait of a commit that writes in a span that an older transaction has paused, or None."""
    pauses = [each for each in leader_state.write_pauses or () if each[3] > now]
    leader_state.write_pauses = pauses or None
    for start, end, owner_priority, expires_at in pauses:
        remaining = min(expires_at, arrived_at + PAUSE_SECONDS_MAX) - now
        if owner_priority < priority and remaining > 0 and writes[0][0] < end and start <= writes[-1][0]:
            return Wait(("pause", owner_priority), None, remaining)
    return None
