"""The effects of the queues on contended keys on the commits of a range (rules Q3 and Q4), and of pauses (G4).

Each of `writes` is a tuple that starts with the key. Callers skip these functions while a range has no queue or pause.
"""

from collections.abc import Sequence
from typing import Any, Final

from argosy.node.protocol.state_machine import Wait
from argosy.ranges.state.observer import WriteGate
from argosy.ranges.state.timestamp_cache import RangeLeaderState

PAUSE_SECONDS_MAX: Final = 0.5  # of a pause, and of the delay of one request. It is below the timeout of a request.


def wait_for_turns(gates: dict[bytes, WriteGate], writes: Sequence[Any], priority: int, waited: float) -> Wait | None:
    """Return the wait of a commit that would overtake a protected turn, or None. It arrived `waited` seconds ago."""
    for write in writes:
        gate = gates.get(write[0])
        wait = None if gate is None else gate.delay_write(priority, waited)
        if wait is not None:
            return wait
    return None


def end_turns(gates: dict[bytes, WriteGate], writes: Sequence[Any], priority: int) -> None:
    """End a transaction's turns on the keys that it has just written."""
    for write in writes:
        gate = gates.get(write[0])
        if gate is not None:
            gate.on_written(priority)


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
