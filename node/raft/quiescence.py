"""Sleep of idle groups (rules Z1 to Z7 of node/liveness/support.py), as far as it lives in one group.

Owns when a group goes to sleep, what wakes it, and the questions that keep both sides of one mind.
Does not own promises (node/raft/lease.py). Read next: node/raft/follower.py.
"""

from math import inf
from typing import TYPE_CHECKING

from argosy.node.raft.follower import commit_to, on_leader_contact
from argosy.node.raft.lease import (
    campaign_interval,
    current_support_epoch,
    forget_leader,
    has_quorum_support,
    is_fortifying,
    lease_until,
    schedule_campaign,
)
from argosy.node.raft.messages import (
    Heartbeat,
    HeartbeatReply,
    ProbeLeader,
    Quiesce,
    SteppedDown,
    SupportGranted,
    Unquiesce,
)

if TYPE_CHECKING:
    from argosy.node.raft.core import Raft
    from argosy.node.raft.progress import LeaderState, Progress


def maybe_quiesce(raft: "Raft", leader: "LeaderState") -> bool:
    """Put the group to sleep if there is nothing to do and nobody lags (Z1); whether it sleeps now."""
    if (
        not raft.settings.support
        or raft.now - leader.last_active_at < raft.settings.idle_seconds
        or not _is_idle(raft, leader)
    ):
        return False
    live = [each for each in leader.followers if raft.support.is_supported_by(each.member.node, raft.now)]
    if lease_until(raft) <= raft.now or any(not _is_caught_up(raft, each) for each in live):
        return False
    for progress in live:
        raft.send(progress.member.replica_id, Quiesce(raft.term, raft.commit))
    raft.quiesced = True
    raft.deadline = inf
    return True


def _is_idle(raft: "Raft", leader: "LeaderState") -> bool:
    """Whether all that was begun is done: everything applied, no joint configuration, no transfer, no read."""
    idle = raft.applied == raft.log.last_index and raft.applied >= leader.term_start_index
    return idle and not raft.configuration.outgoing and not leader.transferee and not leader.reads.pending_tokens()


def _is_caught_up(raft: "Raft", progress: "Progress") -> bool:
    """Whether a follower holds everything and has acknowledged in the stretch of its node's promise."""
    grant = raft.support.supported_by.get(progress.member.node)
    return progress.match == raft.log.last_index and grant is not None and grant[0] == progress.support_epoch


def on_support_granted(raft: "Raft", event: SupportGranted) -> None:
    """A grant has come. Who has not acknowledged in its stretch is to be heard again, and nobody else (P2, Z7)."""
    leader = raft.leader_state
    if leader is not None:
        for progress in leader.followers:
            if progress.member.node == event.node and progress.support_epoch != event.support_epoch:
                send_heartbeat(raft, leader, progress)
    elif not raft.leader and not raft.quiesced and raft.fortified_leader is None and has_quorum_support(raft):
        schedule_campaign(raft, group_count=raft.support.active_groups)  # a quorum is in reach


def send_heartbeat(raft: "Raft", leader: "LeaderState", progress: "Progress") -> None:
    """Let one follower hear its leader: it sleeps on if the group sleeps and it lacks nothing."""
    target = progress.member.replica_id
    if raft.quiesced and progress.match == raft.log.last_index:
        raft.send(target, Quiesce(raft.term, raft.commit))
    elif raft.quiesced:
        unquiesce(raft, leader)
    elif raft.log.stable >= leader.term_start_index:
        raft.send(target, Heartbeat(raft.term, min(raft.applied, progress.match), leader.reads.round))


def unquiesce(raft: "Raft", leader: "LeaderState", sends_appends: bool = False) -> None:
    """A leader has something to do: heartbeats go again; the first at once, unless Appends wake the followers."""
    leader.last_active_at = raft.now
    if raft.quiesced:
        raft.quiesced = False
        raft.deadline = raft.settings.next_heartbeat(raft.now) if sends_appends else raft.now


def on_unquiesce(raft: "Raft", _: Unquiesce) -> None:
    """A request has come (Z4): a leader goes on, a bound follower asks its leader, an unbound one campaigns in turn.

    An election that has begun is left alone: if each request began another, none would ever end where many come.
    """
    if raft.leader_state is not None:
        unquiesce(raft, raft.leader_state)
    elif raft.quiesced or not raft.leader:
        was_quiesced, raft.quiesced = raft.quiesced, False
        if is_fortifying(raft, raft.replica_id):
            probe_leader(raft)
        elif was_quiesced or raft.campaign_scheduled:
            schedule_campaign(raft)


def probe_leader(raft: "Raft") -> None:
    """Ask the silent leader to which a promise binds (Z4)."""
    assert raft.fortified_leader is not None, "a bound follower follows somebody"
    raft.send(raft.fortified_leader.replica_id, ProbeLeader(raft.fortified_leader.term))
    raft.deadline = raft.now + max(raft.settings.leader_probe_seconds, campaign_interval(raft))


def on_probe_leader(raft: "Raft", source: int, message: ProbeLeader) -> None:
    """Do you lead in that term? Yes is a heartbeat (or the sleep that goes on); no is final for the term."""
    leader = raft.leader_state
    if leader is not None and raft.term == message.term:
        progress = leader.progress_of(source)
        if progress is not None:
            send_heartbeat(raft, leader, progress)
    elif raft.term >= message.term:
        raft.send(source, SteppedDown(message.term))


def on_stepped_down(raft: "Raft", source: int, message: SteppedDown) -> None:
    """A leader has stopped (Z2): final for its term, and it releases only who follows it at or below that term."""
    raft.stepped_down_term = max(raft.stepped_down_term, message.term)
    if (
        raft.fortified_leader is not None
        and raft.fortified_leader.replica_id == source
        and raft.fortified_leader.term <= message.term
    ):
        forget_leader(raft)


def on_quiesce(raft: "Raft", source: int, message: Quiesce) -> None:
    """The leader sleeps. Sleep too if nothing is missing here, it is followed, and a lapse will wake us (Z1)."""
    on_leader_contact(raft, source)
    epoch = current_support_epoch(raft)
    if raft.pending_snapshot is None and raft.log.last_index == message.commit:
        commit_to(raft, message.commit)
        if epoch:
            raft.quiesced = True
            raft.deadline = inf
    raft.send(source, HeartbeatReply(raft.term, 0, epoch))
