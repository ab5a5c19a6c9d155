"""What a leader does with replies, and how its commit index rises.

Owns taking and leaving office, counting (paper 5.3, 5.4.2), the followers' answers. Does not own what it sends
(node/raft/sending.py), orders (node/raft/orders.py), or its own checks (node/raft/leader_tick.py). Read next: sending.py.
"""

from math import inf
from typing import TYPE_CHECKING

from argosy.node.raft.lease import record_support_epoch
from argosy.node.raft.membership import encode_configuration, is_voter, leave_joint, node_of
from argosy.node.raft.messages import (
    AppendReject,
    AppendReply,
    Configuration,
    Entry,
    EntryKind,
    HeartbeatReply,
    Member,
    SnapshotOffer,
    SnapshotSent,
    SteppedDown,
    TimeoutNow,
)
from argosy.node.raft.progress import REPLICATE, LeaderState, Progress, ProgressState
from argosy.node.raft.quorum import quorum_value
from argosy.node.raft.sending import resume_replication, send_heartbeats

if TYPE_CHECKING:
    from argosy.node.raft.core import Raft


def become_leader(raft: "Raft") -> None:
    """The election is won: an entry of the own term at once (thesis 6.4), probes to everyone."""
    assert raft.votes is not None and not raft.pre_voting, "only candidates win elections"
    first_index = raft.log.last_index + 1
    leader = LeaderState(Member(raft.replica_id, node_of(raft.configuration, raft.replica_id)), first_index, raft.now)
    raft.leader, raft.votes, raft.fortified_leader = raft.replica_id, None, None
    raft.leader_state = leader
    leader.set_configuration(raft.configuration, first_index)
    leader.own_progress.match = raft.log.stable
    raft.log.extend((Entry(raft.term, int(EntryKind.NOOP), b""),))
    raft.deadline = raft.settings.next_heartbeat(raft.now) if leader.followers else inf


def step_down(raft: "Raft", has_successor: bool = False) -> None:
    """Leadership is over. Reads that wait are dropped; without a successor everyone is told (Z2)."""
    leader = raft.leader_state
    assert leader is not None, "only leaders leave office"
    ready = raft.uncommon_ready()
    ready.dropped_reads = [*ready.dropped_reads, *leader.reads.pending_tokens()]
    if not has_successor:
        for progress in leader.followers:
            raft.send(progress.member.replica_id, SteppedDown(raft.term))
    raft.leader_state, raft.leader = None, 0
    raft.become_follower()


def on_persisted(raft: "Raft", leader: LeaderState) -> None:
    """The own journal has moved: the leader counts itself as far as its log is durable (traps 3)."""
    stable = raft.log.stable
    if stable > leader.own_progress.match:
        if leader.own_progress.match < leader.term_start_index <= stable:
            leader.needs_broadcast = True
        leader.own_progress.match = stable
        maybe_commit(raft, leader)


def maybe_commit(raft: "Raft", leader: LeaderState) -> None:
    """Commit what a majority of each half holds durably, if it is of the own term (paper 5.4.2, figure 8)."""
    index = raft.log.last_index
    for half in leader.voter_sets:
        matches = []
        for each in half:
            matches.append(each.match)
        quorum_index = quorum_value(matches)
        if quorum_index < index:
            index = quorum_index
    if index <= raft.commit or index < leader.term_start_index:
        return
    raft.commit = index
    if raft.configuration.outgoing and raft.configuration_index <= index:
        append_configuration(raft, leader, leave_joint(raft.configuration))


def append_configuration(raft: "Raft", leader: LeaderState, configuration: Configuration) -> None:
    """Append a configuration entry; it is in use at once (paper section 6)."""
    raft.log.extend((Entry(raft.term, int(EntryKind.CONFIGURATION), encode_configuration(configuration)),))
    raft.push_configuration(raft.log.last_index, configuration)
    leader.last_active_at = raft.now
    if leader.followers:
        raft.deadline = min(raft.deadline, raft.settings.next_heartbeat(raft.now))


def on_applied(raft: "Raft", leader: LeaderState) -> None:
    """A leader that the applied configuration leaves out tells what it may, and goes (paper section 6)."""
    if raft.configuration_index <= raft.applied and not is_voter(raft.configuration, raft.replica_id):
        send_heartbeats(raft, leader, leader.followers)
        step_down(raft)


def _record_response(raft: "Raft", source: int, epoch: int) -> Progress | None:
    """The follower that has answered, in this stretch of its node's promise (P2); None if this replica leads it not."""
    leader = raft.leader_state
    for progress in () if leader is None else leader.followers:
        if progress.member.replica_id == source:
            progress.missed_heartbeats = 0
            if epoch > progress.support_epoch:
                record_support_epoch(raft, progress, epoch)
            return progress
    return None


def on_append_reply(raft: "Raft", source: int, message: AppendReply) -> None:
    """A follower durably holds the log up to here."""
    leader, progress = raft.leader_state, _record_response(raft, source, message.support_epoch)
    if leader is None or progress is None:
        return
    assert message.matched <= raft.log.last_index, "nobody holds more of the leader's log than the leader"
    if message.matched < raft.log.offset and progress.state is ProgressState.SNAPSHOT:
        return  # an older answer: the snapshot is still needed
    advanced = message.matched > progress.match
    progress.update_match(message.matched)
    if advanced and message.matched > raft.commit and progress.is_voter:
        maybe_commit(raft, leader)
    if progress.next <= raft.log.last_index:
        leader.needs_broadcast = True
    elif leader.transferee == source:
        send_timeout_now(raft, leader)


def on_append_reject(raft: "Raft", source: int, message: AppendReject) -> None:
    """The logs do not meet there: probe where they may still agree, never at or below what is known to match."""
    leader, progress = raft.leader_state, _record_response(raft, source, message.support_epoch)
    if leader is None or progress is None:
        return
    replicating = progress.state is REPLICATE
    stale = message.rejected_index <= progress.match or (
        not replicating and message.rejected_index != progress.next - 1
    )
    if stale or progress.state is ProgressState.SNAPSHOT:
        return
    hint = message.hint
    next_index = (
        raft.log.find_conflict_by_term(hint.index, hint.term).index + 1 if hint.index >= raft.log.offset else hint.index
    )
    progress.become_probe(min(message.rejected_index, next_index))
    resume_replication(raft, leader, progress)


def on_heartbeat_reply(raft: "Raft", source: int, message: HeartbeatReply) -> None:
    """A follower is there: it confirms a round, and shows whether an Append was lost."""
    leader, progress = raft.leader_state, _record_response(raft, source, message.support_epoch)
    if leader is None or progress is None:
        return
    if message.round > progress.read_round:
        progress.read_round = message.round
        maybe_confirm_reads(leader)
    if progress.state is ProgressState.PROBE:
        progress.paused = False
        if progress.next <= raft.log.last_index or progress.match < progress.next - 1:
            resume_replication(raft, leader, progress)
    elif progress.in_flight and progress.match_at_heartbeat == progress.match:
        # Nothing has moved since its last heartbeat: it refuses an empty Append if one before it was lost.
        resume_replication(raft, leader, progress, empty=progress.next > raft.log.offset)
    progress.match_at_heartbeat = progress.match


def maybe_confirm_reads(leader: LeaderState) -> None:
    """A round is done when a majority of each half has answered it, or one after it (thesis 6.4)."""
    reads = leader.reads
    if reads.in_flight:
        leader.own_progress.read_round = reads.round
        if all(quorum_value([each.read_round for each in half]) >= reads.round for half in leader.voter_sets):
            reads.confirm_round()


def on_snapshot_sent(raft: "Raft", event: SnapshotSent) -> None:
    """The rows are under way, or failed. Either way the next heartbeat's answer lets the log be tried again."""
    leader = raft.leader_state
    progress = leader.progress_of(event.follower) if leader is not None else None
    if progress is None or progress.state is not ProgressState.SNAPSHOT:
        return
    progress.become_probe(0 if event.base is None else event.base.index + 1)
    progress.paused = True
    if event.base is not None:
        configuration = raft.configuration_at(event.base.index)
        raft.send(event.follower, SnapshotOffer(raft.term, event.base, configuration))


def send_timeout_now(raft: "Raft", leader: LeaderState) -> None:
    """The target holds everything: the lease is given up first, then it is told to campaign (P5)."""
    progress = leader.progress_of(leader.transferee)
    assert progress is not None, "leadership is handed to a member"
    if progress.match == raft.log.last_index and not leader.timeout_now_sent:
        leader.lease_revoked = leader.timeout_now_sent = True
        raft.send(leader.transferee, TimeoutNow(raft.term))
