"""The effects of the queues on contended keys on the commits of a range (rules Q3 and Q4).

Each of `writes` is a tuple that starts with the key. Callers skip these functions while a range has no queue.
"""

from collections.abc import Sequence
from typing import Any

from argosy.node.protocol.state_machine import Wait
from argosy.ranges.state.observer import WriteGate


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
