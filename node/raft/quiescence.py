"""The per-group side of quiescence: ending a group's timers, waking it, and probing a silent leader.

A steady group has no timers, and a quiesced group also sends no messages. The rules (Z1 to Z7 and Z10 to Z12) are in
docs/internals/replication.md#leader-leases.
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
    schedule_campaign,
)
from argosy.node.raft.messages import (
    COMPLETE,
    STEADY,
    TIMED,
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


def maybe_become_steady(raft: "Raft", leader: "LeaderState") -> bool:
    """End the timer of a leader that serves under a lease and only replicates (rule Z10). Returns whether it did."""
    if not (raft.support.allows_steady and raft.can_serve and raft.lease_until > raft.now):
        return False
    if raft.configuration_index > raft.applied or _has_other_work(raft, leader):
        return False
    raft.steady = True
    raft.deadline = inf
    for progress in leader.followers:
        progress.steady_commit = 0
        progress.unanswered_passes = 0
    return True


def maybe_quiesce(raft: "Raft", leader: "LeaderState") -> bool:
    """Quiesce the group if it is idle and all live followers are caught up (rule Z1). Returns whether it did."""
    if raft.now - leader.last_active_at < raft.settings.idle_seconds or not _is_idle(raft, leader):
        return False
    live = [each for each in leader.followers if raft.support.is_live(each.member.node, raft.now)]
    if raft.lease_until <= raft.now or any(not _is_caught_up(raft, each) for each in live):
        return False
    if not raft.steady:
        for progress in live:
            raft.send(progress.member.replica_id, Quiesce(raft.term, raft.commit))
    elif not all(has_confirmed_log(raft, each) for each in live):  # No timer would tell a follower of a lost message.
        return False
    raft.quiesced = True
    raft.deadline = inf
    return True


def activity_of(raft: "Raft", leader: "LeaderState") -> int:
    """Return what a leader's heartbeats say of its group. No follower quiesces while another needs entries (Z8)."""
    if not raft.steady:
        return TIMED
    last_index = raft.log.last_index
    lagging = [each.member.node for each in leader.followers if each.match < last_index]
    has_live_laggard = any(raft.support.is_live(node, raft.now) for node in lagging)
    return STEADY if has_live_laggard or raft.applied < last_index else COMPLETE


def _is_idle(raft: "Raft", leader: "LeaderState") -> bool:
    """Return whether the whole log is applied and no joint configuration, transfer or read is pending."""
    idle = raft.applied == raft.log.last_index and raft.applied >= leader.term_start_index
    return idle and not _has_other_work(raft, leader)


def _has_other_work(raft: "Raft", leader: "LeaderState") -> bool:
    return bool(raft.configuration.outgoing or leader.transferee or leader.reads.pending_tokens())


def has_confirmed_log(raft: "Raft", progress: "Progress") -> bool:
    """Return whether a steady follower is caught up, and has reported that it knows the whole log to be committed."""
    return progress.steady_commit == raft.log.last_index and _is_caught_up(raft, progress)


def _is_caught_up(raft: "Raft", progress: "Progress") -> bool:
    """Return whether a follower holds the whole log and has acknowledged in its node's current support epoch."""
    grant = raft.support.supported_by.get(progress.member.node)
    return progress.match == raft.log.last_index and grant is not None and grant[0] == progress.support_epoch


def on_support_granted(raft: "Raft", event: SupportGranted) -> None:
    """Handle a new grant from a node.

    A leader contacts only its followers on that node that have not acknowledged in the new epoch, or without which a
    steady group has quiesced (rules P2 and Z7). A replica without a leader schedules a campaign if a quorum is
    reachable.
    """
    leader = raft.leader_state
    if leader is not None:
        for progress in leader.followers:
            if progress.member.node != event.node:
                continue
            was_left_behind = raft.steady and raft.quiesced and not has_confirmed_log(raft, progress)
            if was_left_behind or progress.support_epoch != event.support_epoch:
                contact_follower(raft, leader, progress)
    elif not raft.leader and not raft.quiesced and raft.fortified_leader is None and has_quorum_support(raft):
        schedule_campaign(raft, group_count=raft.support.active_groups)


def contact_follower(raft: "Raft", leader: "LeaderState", progress: "Progress") -> None:
    """Contact one follower. A quiesced group stays quiesced unless the follower is missing entries."""
    target = progress.member.replica_id
    if raft.steady:
        if min(progress.match, progress.steady_commit) < raft.log.last_index:
            raft.quiesced = False  # The passes repeat the heartbeat until the follower confirms the log.
        commit = min(raft.applied, progress.match)
        raft.send(target, Heartbeat(raft.term, commit, leader.reads.round, activity_of(raft, leader)))
    elif raft.quiesced and progress.match == raft.log.last_index:
        raft.send(target, Quiesce(raft.term, raft.commit))
    elif raft.quiesced:
        unquiesce(raft, leader)
    elif raft.log.stable >= leader.term_start_index:
        raft.send(target, Heartbeat(raft.term, min(raft.applied, progress.match), leader.reads.round))


def on_new_entries(raft: "Raft", leader: "LeaderState") -> None:
    """Record that a leader has entries to send. A steady group stays so, and the Appends wake any other."""
    leader.last_active_at = raft.now
    if raft.quiesced:
        raft.quiesced = False
        if not raft.steady:
            raft.deadline = raft.settings.next_heartbeat(raft.now, raft.support.heartbeat_stretch)


def unquiesce(raft: "Raft", leader: "LeaderState") -> None:
    """Record activity on a leader that needs its timer. If it has none, a heartbeat is due at once."""
    leader.last_active_at = raft.now
    if raft.steady or raft.quiesced:
        raft.steady = raft.quiesced = False
        raft.deadline = raft.now


def on_unquiesce(raft: "Raft", _: Unquiesce) -> None:
    """Wake the replica for a request (rule Z4).

    A leader resumes its heartbeats, a fortifying follower probes its leader, and any other follower schedules a
    campaign. A running election is left alone, because under load it would never finish if each request restarted it.
    """
    if raft.leader_state is not None:
        unquiesce(raft, raft.leader_state)
    elif raft.steady or raft.quiesced or not raft.leader:
        was_quiesced = raft.steady or raft.quiesced
        raft.steady = raft.quiesced = False
        if is_fortifying(raft, raft.replica_id):
            probe_leader(raft)
        elif was_quiesced or raft.campaign_scheduled:
            schedule_campaign(raft)


def probe_leader(raft: "Raft") -> None:
    """Ask the silent fortified leader whether it still leads (rule Z4)."""
    assert raft.fortified_leader is not None, "no fortified leader to probe"
    raft.send(raft.fortified_leader.replica_id, ProbeLeader(raft.fortified_leader.term))
    raft.deadline = raft.now + max(raft.settings.leader_probe_seconds, campaign_interval(raft))


def on_probe_leader(raft: "Raft", source: int, message: ProbeLeader) -> None:
    """Answer a probe with Heartbeat or Quiesce if this replica leads in that term, and otherwise with SteppedDown."""
    leader = raft.leader_state
    if leader is not None and raft.term == message.term:
        progress = leader.progress_of(source)
        if progress is not None:
            contact_follower(raft, leader, progress)
    elif raft.term >= message.term:
        raft.send(source, SteppedDown(message.term))


def on_stepped_down(raft: "Raft", source: int, message: SteppedDown) -> None:
    """Record that a leader stepped down, and release it if it is fortified at or below that term (rule Z2)."""
    raft.stepped_down_term = max(raft.stepped_down_term, message.term)
    if (
        raft.fortified_leader is not None
        and raft.fortified_leader.replica_id == source
        and raft.fortified_leader.term <= message.term
    ):
        forget_leader(raft)


def on_quiesce(raft: "Raft", source: int, message: Quiesce) -> None:
    """Quiesce if the log is complete and the leader is fortified, so that a withdrawal wakes this replica (rule Z1)."""
    on_leader_contact(raft, source)
    epoch = current_support_epoch(raft)
    if raft.pending_snapshot is None and raft.log.last_index == message.commit:
        commit_to(raft, message.commit)
        if epoch:
            raft.quiesced = True
            raft.deadline = inf
    raft.send(source, HeartbeatReply(raft.term, 0, epoch))
