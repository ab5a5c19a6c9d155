"""What a host asks of a leader: to append, to change the members, to hand over, to confirm its leadership.

Owns the conditions under which each is taken. Does not own what follows from it. Read next: node/raft/leader_tick.py.
"""

from typing import TYPE_CHECKING, Any, Final

from argosy.node.raft.leader import append_configuration, maybe_confirm_reads, send_timeout_now
from argosy.node.raft.membership import next_configuration
from argosy.node.raft.messages import (
    CHECKPOINT,
    COMMAND,
    ChangeMembership,
    Checkpoint,
    Entry,
    EntryKind,
    Member,
    Propose,
    ReadIndex,
    TransferLeadership,
)
from argosy.node.raft.progress import LeaderState
from argosy.node.raft.quiescence import unquiesce
from argosy.node.raft.quorum import has_quorum
from argosy.node.raft.sending import send_heartbeats

if TYPE_CHECKING:
    from argosy.node.raft.core import Raft

_new_entry: Final[Any] = tuple.__new__  # makes an Entry in half the time that its own constructor takes


def on_propose(raft: "Raft", event: Propose) -> None:
    """Append commands to the leader's log; they leave, all together, with the next `ready()`."""
    leader = raft.leader_state
    assert leader is not None and not leader.transferee, "only a leader that accepts proposals is proposed to"
    entries = []
    for body in event.bodies:
        entries.append(_new_entry(Entry, (raft.term, COMMAND, body)))
    raft.log.extend(entries)
    leader.needs_broadcast = True
    unquiesce(raft, leader, sends_appends=True)


def on_checkpoint(raft: "Raft", _: Checkpoint) -> None:
    """Append a checkpoint entry. It is a no-op for the state machine."""
    leader = raft.leader_state
    assert leader is not None and not leader.transferee, "only a leader that accepts proposals is proposed to"
    raft.log.extend((Entry(raft.term, int(EntryKind.NOOP), CHECKPOINT),))
    leader.needs_broadcast = True
    unquiesce(raft, leader, sends_appends=True)


def on_change_membership(raft: "Raft", event: ChangeMembership) -> str | None:
    """Change the members, one change at a time, after an entry of the own term is committed (thesis 4.1, erratum)."""
    leader = raft.leader_state
    if leader is None:
        return "this replica does not lead"
    if leader.transferee:
        return "leadership is being handed over"
    if raft.commit < leader.term_start_index:
        return "no entry of the leader's own term is committed yet"
    if raft.configuration_index > raft.commit:
        return "an earlier change is not committed yet"
    proposed = next_configuration(raft.configuration, event.voters, event.learners)
    if isinstance(proposed, str):
        return proposed
    if not has_quorum(proposed, lambda each: _is_reachable(raft, leader, each)):
        return "too few of the voters wanted are heard: the change might never come to its end"
    append_configuration(raft, leader, proposed)
    unquiesce(raft, leader)
    return None


def _is_reachable(raft: "Raft", leader: LeaderState, member: Member) -> bool:
    """Whether a member is heard, or new. Who orders a change may not know yet who has died."""
    progress = leader.progress_of(member.replica_id)
    if progress is None:
        return True
    if raft.settings.support:
        return raft.support.is_supported_by(member.node, raft.now)
    return progress.missed_heartbeats <= raft.settings.missed_heartbeats_max


def on_transfer(raft: "Raft", event: TransferLeadership) -> str | None:
    """Hand leadership to a voter: proposals wait, it catches up, and it is told (thesis 3.10, P5)."""
    leader = raft.leader_state
    target = leader.progress_of(event.target) if leader is not None else None
    if leader is None:
        return "this replica does not lead"
    if leader.transferee:
        return "leadership is being handed over"
    if target is None or not target.is_voter:
        return f"replica {event.target} is no other voter"
    if raft.settings.support and not raft.support.is_supported_by(target.member.node, raft.now):
        return f"replica {event.target} is not heard, or has just started and may not lead yet"  # P6
    unquiesce(raft, leader)
    leader.transferee, leader.timeout_now_sent = event.target, False
    leader.transfer_deadline = raft.now + raft.settings.transfer_seconds
    send_timeout_now(raft, leader)
    return None


def on_read_index(raft: "Raft", event: ReadIndex) -> None:
    """A token waits for a round that begins after it; who does not lead drops it at once."""
    leader = raft.leader_state
    if leader is None:
        out = raft.uncommon_ready()
        out.dropped_reads = [*out.dropped_reads, event.token]
    else:
        leader.reads.waiting += (event.token,)


def start_read_round(raft: "Raft", leader: LeaderState) -> None:
    """Start a round for all tokens that wait, if an own entry is committed (thesis 6.4) and none is under way."""
    if leader.reads.in_flight or raft.commit < leader.term_start_index:
        return
    unquiesce(raft, leader)
    leader.reads.start_round(raft.commit)
    maybe_confirm_reads(leader)
    if leader.reads.in_flight:
        send_heartbeats(raft, leader, [each for each in leader.followers if each.is_voter])
