"""What a leader checks of itself, at each heartbeat and at each tick while it sleeps.

Owns check-quorum, the stalled disk, the transfer that does not end, the loss of support.
Does not own what is sent (node/raft/leader.py). Read next: node/raft/quiescence.py.
"""

from math import inf
from typing import TYPE_CHECKING

from argosy.node.raft.candidate import campaign
from argosy.node.raft.leader import broadcast_heartbeat, step_down
from argosy.node.raft.lease import has_quorum_support, lease_until
from argosy.node.raft.progress import LeaderState
from argosy.node.raft.quiescence import maybe_quiesce
from argosy.node.raft.quorum import quorum_value

if TYPE_CHECKING:
    from argosy.node.raft.core import Raft


def on_leader_tick(raft: "Raft", leader: LeaderState) -> None:
    """Go on leading, or stop; then the heartbeat that is due, or sleep."""
    if raft.settings.support and _lost_support(raft, leader):
        step_down(raft)
    elif raft.now < raft.deadline:
        return
    elif raft.quiesced:
        raft.deadline = inf  # its support was in doubt, and is there
    elif _transfer_timed_out(raft, leader):
        step_down(raft, has_successor=True)
        campaign(raft)  # in a term of its own choosing it may have a lease again (P5)
    elif not leader.followers:
        raft.deadline = inf
    elif _lost_quorum(raft, leader) or _is_disk_stalled(raft, leader):
        step_down(raft)
    elif not maybe_quiesce(raft, leader):
        broadcast_heartbeat(raft, leader)
        raft.deadline = raft.settings.next_heartbeat(raft.now)


def _lost_quorum(raft: "Raft", leader: LeaderState) -> bool:
    """Check-quorum, in beats and not in seconds: a pause of this node is not the silence of others."""
    settings = raft.settings
    if settings.support or not settings.check_quorum:
        return False
    limit = -settings.missed_heartbeats_max
    return any(quorum_value([-each.missed_heartbeats for each in half]) <= limit for half in leader.voter_sets)


def _is_disk_stalled(raft: "Raft", leader: LeaderState) -> bool:
    """Whether the own journal stands still while others could lead (traps 11)."""
    log = raft.log
    progressing = log.stable == log.last_index or log.stable > leader.stable_at_heartbeat
    leader.stalled_heartbeats = 0 if progressing else leader.stalled_heartbeats + 1
    leader.stable_at_heartbeat = log.stable
    return leader.stalled_heartbeats > raft.settings.stalled_heartbeats_max and not leader.is_sole_voter()


def _transfer_timed_out(raft: "Raft", leader: LeaderState) -> bool:
    """A transfer's time is up: True if the lease was given up for it, else go on as before (P5)."""
    if not leader.transferee or raft.now < leader.transfer_deadline:
        return False
    leader.transferee, timeout_now_sent = 0, leader.timeout_now_sent
    return timeout_now_sent and raft.settings.support and raft.may_campaign


def _lost_support(raft: "Raft", leader: LeaderState) -> bool:
    """Z6: a leader, asleep too, that lacks a quorum's support for long enough must stop. Who has a lease has it.

    Who sleeps sleeps on until then: a grant is all that it waits for, and that is asked for by the node.
    """
    if lease_until(raft) > raft.now or has_quorum_support(raft):
        leader.unsupported_since = None
        return False
    if leader.unsupported_since is None:
        leader.unsupported_since = raft.now
    until = leader.unsupported_since + raft.settings.unsupported_seconds_max
    if raft.quiesced:
        raft.deadline = until
    return raft.now >= until
