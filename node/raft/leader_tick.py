"""A leader's periodic checks: loss of support, transfer timeout and disk stall."""

from math import inf

from argosy.node.raft.candidate import campaign
from argosy.node.raft.config import REPEAT_PASSES
from argosy.node.raft.leader import broadcast_heartbeat, send_deferred, send_heartbeats, step_down
from argosy.node.raft.lease import has_quorum_support
from argosy.node.raft.progress import REPLICATE, LeaderState, Progress
from argosy.node.raft.quiescence import has_confirmed_log, maybe_become_steady, maybe_quiesce
lazy from argosy.node.raft.core import Raft


def on_leader_tick(raft: "Raft", leader: LeaderState) -> None:
    """Step down if a check fails. Otherwise quiesce the group or send the heartbeat that is due."""
    if _lost_support(raft, leader):
        step_down(raft)
    elif raft.now < raft.deadline:
        return
    elif raft.steady or raft.quiesced:
        raft.deadline = inf  # The missing support has returned, so the timer is not needed.
    elif _transfer_timed_out(raft, leader):
        step_down(raft, has_successor=True)
        campaign(raft)  # The lease is revoked for this term, but a new term allows one (rule P5).
    elif not leader.followers:
        raft.deadline = inf
    elif _is_disk_stalled(raft, leader):
        step_down(raft)
    elif maybe_become_steady(raft, leader):
        _send_due(raft, leader)
    elif not maybe_quiesce(raft, leader):
        broadcast_heartbeat(raft, leader)
        raft.deadline = raft.settings.next_heartbeat(raft.now, raft.support.heartbeat_stretch)


def on_pass(raft: "Raft", leader: LeaderState) -> None:
    """Make the checks of a tick for a steady leader that is not quiesced, and send what is due (rule Z12)."""
    assert raft.steady and not raft.quiesced, "any other leader has a timer, or nothing to do"
    if _lost_support(raft, leader) or _is_disk_stalled(raft, leader):
        step_down(raft)
    elif not maybe_quiesce(raft, leader):
        _send_due(raft, leader)


def _send_due(raft: "Raft", leader: LeaderState) -> None:
    """Send the deferred entries and the heartbeats of a steady leader.

    An unanswered heartbeat is rarely repeated, because the repeats would keep an overloaded node overloaded.
    """
    send_deferred(raft, leader)
    targets = []
    for progress in leader.followers:
        if _needs_heartbeat(raft, leader, progress):
            if progress.unanswered_passes % REPEAT_PASSES == 0:
                targets.append(progress)
            progress.unanswered_passes += 1
        progress.commit_piggybacked = False
    leader.last_index_at_pass = raft.log.last_index
    if targets:
        send_heartbeats(raft, leader, targets)


def _needs_heartbeat(raft: "Raft", leader: LeaderState, progress: Progress) -> bool:
    """Return whether a follower still has timers, may have lost an Append, or has yet to learn or confirm a commit."""
    if not progress.steady_commit or progress.state is not REPLICATE or progress.match < leader.last_index_at_pass:
        return True
    if progress.commit_piggybacked:
        return False
    if progress.match == raft.applied == raft.log.last_index:
        return not has_confirmed_log(raft, progress)
    return progress.sent_commit < raft.applied


def _is_disk_stalled(raft: "Raft", leader: LeaderState) -> bool:
    """Count a heartbeat without disk progress, and return whether the stall is long enough to step down.

    A leader with a stalled disk still sends heartbeats, which would keep healthy replicas from taking over.
    """
    log = raft.log
    progressing = log.stable == log.last_index or log.stable > leader.stable_at_heartbeat
    leader.stalled_heartbeats = 0 if progressing else leader.stalled_heartbeats + raft.support.heartbeat_stretch
    leader.stable_at_heartbeat = log.stable
    return leader.stalled_heartbeats > raft.settings.stalled_heartbeats_max and not leader.is_sole_voter()


def _transfer_timed_out(raft: "Raft", leader: LeaderState) -> bool:
    """Abort an overdue leadership transfer. Returns True if it revoked the lease, so a new term is needed (rule P5)."""
    if not leader.transferee or raft.now < leader.transfer_deadline:
        return False
    leader.transferee, timeout_now_sent = 0, leader.timeout_now_sent
    return timeout_now_sent and raft.may_campaign


def _lost_support(raft: "Raft", leader: LeaderState) -> bool:
    """Return whether the leader has lacked a quorum's support for long enough to step down (rule Z6).

    A valid lease implies that support. A quiesced leader stays quiesced meanwhile, because it only needs a grant, which
    the node requests for all its groups.
    """
    if raft.lease_until > raft.now or has_quorum_support(raft):
        leader.unsupported_since = None
        return False
    if leader.unsupported_since is None:
        leader.unsupported_since = raft.now
    until = leader.unsupported_since + raft.settings.unsupported_seconds_max
    if raft.quiesced:
        raft.deadline = until
    return raft.now >= until
