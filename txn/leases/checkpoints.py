"""Checkpoints of TTL leases, which let a deadline outlast a change of leader (rule E8).

A checkpoint is a log entry that changes no row. Every replica notes the deadline in memory, on its own clock. A replica
that loses this memory gives the lease a full TTL, which is always safe.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from argosy.ranges.state.state_machine import RangeStateMachine

# A new leader expires no lease sooner than this, so that a holder that could reach no leader has time to renew.
NEW_LEADER_GRACE_SECONDS: Final = 2.0


@dataclass(slots=True)
class Checkpoints:
    """The deadlines, by lease id, beyond which the leader of `term` promised nothing at this range version."""

    term: int
    range_version: int
    deadlines: dict[int, float] = field(default_factory=dict)


def _stored(machine: RangeStateMachine) -> Checkpoints | None:
    checkpoints = machine.ttl_checkpoints
    if isinstance(checkpoints, Checkpoints) and checkpoints.range_version == machine.range_version:
        return checkpoints
    return None


def record_checkpoints(
    machine: RangeStateMachine, term: int, lease_ids: Sequence[int], remaining_ms: Sequence[int]
) -> None:
    """Note the deadline of each lease whose remaining time is not 0. They replace those of an earlier term."""
    checkpoints, now = _stored(machine), machine.leader_observer.now()
    if checkpoints is None or checkpoints.term != term:
        machine.ttl_checkpoints = checkpoints = Checkpoints(term, machine.range_version)
    for lease_id, milliseconds in zip(lease_ids, remaining_ms, strict=True):
        if milliseconds:
            checkpoints.deadlines[lease_id] = now + milliseconds / 1000


def drop_checkpoint(machine: RangeStateMachine, lease_id: int) -> None:
    """Forget the deadline of a lease that is renewed, has ended or is granted again."""
    checkpoints = _stored(machine)
    if checkpoints is not None:
        checkpoints.deadlines.pop(lease_id, None)
    if checkpoints is None or not checkpoints.deadlines:
        machine.ttl_checkpoints = None


def take_inherited(machine: RangeStateMachine) -> dict[int, float]:
    """Remove the checkpoints of a range that this replica now leads, and return the deadlines that still hold.

    Only those of the preceding term do. A leader in between may have renewed leases without knowing of them.
    """
    checkpoints, machine.ttl_checkpoints = _stored(machine), None
    if checkpoints is None or checkpoints.term != machine.active_leader_state.previous_term:
        return {}
    return checkpoints.deadlines
