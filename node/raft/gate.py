"""What a message meets before its own function: first the promise gate (P3), then the term gate (paper 5.1), once.

Owns who may be heard at all. Does not own what a message does. Read next: node/raft/follower.py.
"""

from math import inf
from typing import TYPE_CHECKING

from argosy.node.raft.leader import step_down
from argosy.node.raft.lease import is_fortifying
from argosy.node.raft.messages import (
    Append,
    AppendReject,
    AppendReply,
    Heartbeat,
    HeartbeatReply,
    ProbeLeader,
    Quiesce,
    RaftMessage,
    SnapshotOffer,
    SteppedDown,
    TimeoutNow,
    VoteReply,
    VoteRequest,
)
from argosy.node.raft.quiescence import send_heartbeat

if TYPE_CHECKING:
    from argosy.node.raft.core import Raft

_LEADER_MESSAGES = frozenset((Append, Heartbeat, SnapshotOffer, Quiesce))
_REPLICATION_MESSAGES = _LEADER_MESSAGES | {AppendReply, AppendReject, HeartbeatReply}
_TERM_EXEMPT_MESSAGES = (ProbeLeader, SteppedDown)  # they name the term that they are about, and change none


def accept_message(raft: "Raft", source: int, message: RaftMessage) -> bool:
    """Whether the message is to be acted on; afterwards its term is the replica's, pre-votes apart."""
    kind = type(message)
    if message.term == raft.term and raft.leader and kind in _REPLICATION_MESSAGES:
        return True  # most are: neither gate is there for them
    if kind in _LEADER_MESSAGES and _awaits_split(raft):
        return False
    if kind is VoteRequest or kind is VoteReply or kind is TimeoutNow:
        if not _accept_election_message(raft, source, message):
            return False
        if kind is not TimeoutNow and message.pre_vote and (kind is VoteRequest or message.granted):  # type: ignore[union-attr]
            return True  # a term that nobody has yet
    elif kind in _TERM_EXEMPT_MESSAGES:
        return True
    if message.term > raft.term:
        _advance_term(raft, message.term, kind in _LEADER_MESSAGES)
    elif message.term < raft.term:
        _reply_to_stale_term(raft, source, message)
        return False
    return True


def _accept_election_message(raft: "Raft", source: int, message: RaftMessage) -> bool:
    """The promise gate: while bound, votes for others do not exist, nor does the term of a rejection (P3, P6)."""
    if type(message) is VoteReply:
        return message.granted or not is_fortifying(raft, 0)
    if raft.now < raft.grace_until:
        return False
    if type(message) is not VoteRequest or message.forced:
        return True
    if is_fortifying(raft, source):
        leader_state = raft.leader_state
        progress = leader_state.progress_of(source) if leader_state is not None else None
        if leader_state is not None and progress is not None:
            send_heartbeat(raft, leader_state, progress)  # it has not heard who leads
        return False
    if not _has_recent_leader(raft, source):
        return True
    if message.pre_vote:  # its term must be heard (traps 8)
        raft.send(source, VoteReply(raft.term, False, pre_vote=True))
    return False


def _awaits_split(raft: "Raft") -> bool:
    """A replica that was named to its node before it knows anything is, as a rule, the right side of a split that is
    about to be applied here, which makes it whole. If it answered at once it would be sent a snapshot: so it hears
    no leader until its first timer has run out."""
    uninitialized = not raft.configuration.voters and not raft.leader
    return uninitialized and raft.settings.uninitialized_waits and raft.now < raft.deadline < inf


def _has_recent_leader(raft: "Raft", source: int) -> bool:
    """Without node support: a leader heard within the shortest election timeout is not given up (thesis 4.2.3)."""
    settings = raft.settings
    if settings.support or not settings.check_quorum or raft.leader in (0, source):
        return False
    return (
        raft.leader_state is not None
        or raft.now < raft.deadline - raft.election_timeout + settings.election_seconds_min
    )


def _advance_term(raft: "Raft", term: int, from_leader: bool) -> None:
    """A newer term: whatever this replica was, it is a follower now. A follower's timer goes on."""
    leader_state = raft.leader_state
    if leader_state is not None:
        step_down(raft, has_successor=from_leader or leader_state.timeout_now_sent)
    raft.set_term(term)
    if raft.quiesced or raft.votes is not None:
        raft.become_follower()


def _reply_to_stale_term(raft: "Raft", source: int, message: RaftMessage) -> None:
    """Let the sender of an older term know the newer one; whatever else it says is dropped."""
    if type(message) is VoteRequest:
        raft.send(source, VoteReply(raft.term, False, message.pre_vote))
    elif type(message) in _LEADER_MESSAGES:
        raft.send(source, HeartbeatReply(raft.term, 0))
