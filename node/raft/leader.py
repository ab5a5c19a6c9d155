"""What a leader does with replies, and how its commit index rises.

Owns taking and leaving office, counting (paper 5.3, 5.4.2), the followers' answers. Does not own what it sends
(node/raft/leader.py), orders (node/raft/leader.py), or its own checks (node/raft/leader_tick.py). Read next: sending.py.

What a host asks of a leader: to append, to change the members, to hand over, to confirm its leadership.

Owns the conditions under which each is taken. Does not own what follows from it. Read next: node/raft/leader_tick.py.

What a leader sends: Appends under limits, heartbeats, snapshots' beginnings.

Owns the flow of entries to followers (thesis 10.2.1). Does not own what replies mean (node/raft/leader.py).
Read next: node/raft/leader_tick.py.
"""

from collections.abc import Sequence
from math import inf
from typing import TYPE_CHECKING, Any, Final

from argosy.node.raft.lease import record_support_epoch
from argosy.node.raft.membership import encode_configuration, is_voter, leave_joint, next_configuration, node_of
from argosy.node.raft.messages import (
    CHECKPOINT,
    COMMAND,
    Append,
    AppendReject,
    AppendReply,
    ChangeMembership,
    Checkpoint,
    Configuration,
    Entry,
    EntryId,
    EntryKind,
    Heartbeat,
    HeartbeatReply,
    Member,
    Propose,
    RaftMessage,
    ReadIndex,
    SnapshotOffer,
    SnapshotSent,
    SteppedDown,
    TimeoutNow,
    TransferLeadership,
)
from argosy.node.raft.progress import REPLICATE, LeaderState, Progress, ProgressState
from argosy.node.raft.quiescence import unquiesce
from argosy.node.raft.quorum import has_quorum, quorum_value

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


_new_entry_id: Final[Any] = tuple.__new__  # three times as fast as Position(…)


def broadcast_append(raft: "Raft", leader: LeaderState) -> None:
    """Send every follower what it may be sent now. Nothing leaves before the term is durable here."""
    leader.needs_broadcast = False
    if raft.log.stable >= leader.term_start_index or not leader.is_sole_voter():
        for progress in leader.followers:
            send_append(raft, leader, progress)
        leader.cached_append = None


def resume_replication(raft: "Raft", leader: LeaderState, progress: Progress, empty: bool = False) -> None:
    """Go on with one follower at once; `empty` sends an Append without entries, which it refuses if it lacks some."""
    if empty:
        send_entries(raft, leader, progress, empty)
    else:
        send_append(raft, leader, progress)
    leader.cached_append = None


def send_append(raft: "Raft", leader: LeaderState, progress: Progress) -> None:
    """Send one follower its next entries: a pipeline, or one probe, or the wish for a snapshot."""
    last, offset = raft.log.last_index, raft.log.offset
    if progress.state is REPLICATE:
        in_flight_max = raft.settings.in_flight_appends_max
        while offset < progress.next <= last and len(progress.in_flight) < in_flight_max:
            progress.next += send_entries(raft, leader, progress)
            sent = (progress.next - 1,)
            progress.in_flight += sent * _in_flight_slots(raft, leader) if progress.in_flight else sent
        if progress.next > offset:
            return
    if progress.state is ProgressState.SNAPSHOT or progress.paused:
        return
    if progress.next <= offset:
        progress.become_probe(0)
        progress.state = ProgressState.SNAPSHOT
        ready = raft.uncommon_ready()
        ready.snapshot_targets = [*ready.snapshot_targets, progress.member.replica_id]
    else:
        send_entries(raft, leader, progress)
        progress.paused = True


def _in_flight_slots(raft: "Raft", leader: LeaderState) -> int:
    """For how many Appends in flight the last one counts: so many bytes fill the pipeline, too."""
    assert leader.cached_append is not None, "it was just sent"
    settings = raft.settings
    size = sum([len(each[2]) for each in leader.cached_append.entries])
    return 1 + size * settings.in_flight_appends_max // settings.in_flight_bytes_max


def send_entries(raft: "Raft", leader: LeaderState, progress: Progress, empty: bool = False) -> int:
    """One Append from `next` on; returns how many entries it carries.

    The commit index that it names is one that was applied here (M2). Followers that are equally far get the very
    same message: it is made once.
    """
    message = leader.cached_append
    if message is None or empty or message.prev.index != progress.next - 1:
        message = leader.cached_append = _build_append(raft, progress.next, empty)
    raft.send(progress.member.replica_id, message)
    if message.commit > progress.sent_commit:
        progress.sent_commit, progress.commit_piggybacked = message.commit, True
    return len(message.entries)


def _build_append(raft: "Raft", first_index: int, empty: bool) -> Append:
    log, settings = raft.log, raft.settings
    term = log.term(first_index - 1)
    assert term is not None, "what is before the first entry sent is held"
    entries = (
        [] if empty else log.limited_slice(first_index, settings.entries_per_append_max, settings.append_bytes_max)
    )
    return Append(raft.term, _new_entry_id(EntryId, (first_index - 1, term)), entries, raft.applied)


def broadcast_heartbeat(raft: "Raft", leader: LeaderState) -> None:
    """The heartbeat that is due, to everyone who needs it. Who is heard and has been told of newer commits by Appends
    since the last one does not: the next Append tells the rest, and if none follows, the next heartbeat does."""
    targets = []
    for progress in leader.followers:
        if (
            leader.reads.in_flight
            or progress.missed_heartbeats
            or not progress.commit_piggybacked
            or progress.state is not REPLICATE
        ):
            targets.append(progress)
        progress.missed_heartbeats += 1
        progress.commit_piggybacked = False
    if targets:
        send_heartbeats(raft, leader, targets)


def send_heartbeats(raft: "Raft", leader: LeaderState, followers: Sequence[Progress]) -> None:
    """A heartbeat to each of these; none before the term is durable here."""
    if raft.log.stable < leader.term_start_index and leader.is_sole_voter():
        return
    commit = raft.applied
    message: RaftMessage = Heartbeat(raft.term, commit, leader.reads.round)
    for progress in followers:
        if progress.match >= commit:
            progress.sent_commit = commit
            raft.send(progress.member.replica_id, message)
        else:
            raft.send(progress.member.replica_id, Heartbeat(raft.term, progress.match, leader.reads.round))
