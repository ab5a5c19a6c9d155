"""The leader's bounds on the stored values that applying one log entry reads.

A command's own size says nothing about those, and a replica cannot stop in the middle of an entry.
"""

from collections.abc import Iterable
from typing import Final

from argosy.node.protocol.messages import Refused
from argosy.node.protocol.state_machine import Wait
from argosy.node.protocol.versions import DIVIDED_COMMANDS_VERSION
from argosy.ranges.base.keys import encode_key
from argosy.ranges.state.mvcc import MvccStorage
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.ranges.state.timestamp_cache import ComparedValues

APPLIED_BYTES_MAX: Final = 4 << 20  # of the stored values that an entry reads, unless it reads only one
SHARED_VALUE_BYTES_MAX: Final = 32 << 10  # Any number of commands that read no more than this may share an entry.
# The sender of a command with this reply sends each half of its keys in turn.
TOO_MANY_BYTES: Final = Refused("the values of these keys are too large for one command")


def rewritten_bytes(mvcc: MvccStorage, rows: Iterable[tuple[bytes, bytes]]) -> int:
    """Return the size of the rows with these keys and suffixes. The count stops beyond APPLIED_BYTES_MAX."""
    size = 0
    for key, suffix in rows:
        size += mvcc.view.value_size(encode_key(key), suffix)
        if size > APPLIED_BYTES_MAX:
            break
    return size


def must_divide(machine: RangeStateMachine, key_count: int, size: int) -> bool:
    """Return whether to answer TOO_MANY_BYTES to a command that copies `size` bytes."""
    return size > APPLIED_BYTES_MAX and key_count > 1 and machine.cluster_version >= DIVIDED_COMMANDS_VERSION


def wait_to_compare(machine: RangeStateMachine) -> Wait | None:
    """Hold back a conditional write of a large value while others in flight read too much.

    A refusal returns the value, and one step can apply hundreds of them. The write's own size does not count, or
    smaller ones would keep overtaking it.
    """
    leader_state = machine.active_leader_state
    latest = leader_state.compared_values
    if latest is None or latest.commit_ts not in leader_state.in_flight.get(latest.key, ()):
        leader_state.compared_values = None
        return None
    return machine.wait_for_write(latest.key) if latest.size >= APPLIED_BYTES_MAX else None


def note_compared(machine: RangeStateMachine, key: bytes, commit_ts: int, size: int) -> None:
    """Count a conditional write that `wait_to_compare` has just let pass."""
    leader_state = machine.active_leader_state
    earlier = 0 if leader_state.compared_values is None else leader_state.compared_values.size
    leader_state.compared_values = ComparedValues(key, commit_ts, earlier + size)
