"""What a leader sends: Appends under limits, heartbeats, snapshots' beginnings.

Owns the flow of entries to followers (thesis 10.2.1). Does not own what replies mean (node/raft/leader.py).
Read next: node/raft/leader_tick.py.
"""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Final

from argosy.node.raft.messages import Append, EntryId, Heartbeat, RaftMessage
from argosy.node.raft.progress import REPLICATE, LeaderState, Progress, ProgressState

if TYPE_CHECKING:
    from argosy.node.raft.core import Raft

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
