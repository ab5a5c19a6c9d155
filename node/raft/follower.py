"""What a replica does with its leader's messages, and with silence.

Owns Append, Heartbeat, SnapshotOffer and Restored, and the election timer of who does not lead.
Does not own votes (node/raft/candidate.py) or promises (node/raft/lease.py). Read next: node/raft/candidate.py.
"""

from collections.abc import Sequence
from math import inf
from typing import TYPE_CHECKING

from argosy.node.raft.config import SMALL_COMMAND_BYTES
from argosy.node.raft.lease import FortifiedLeader, current_support_epoch
from argosy.node.raft.membership import decode_configuration, node_of
from argosy.node.raft.messages import (
    COMMAND,
    Append,
    AppendReject,
    AppendReply,
    Entry,
    EntryKind,
    Heartbeat,
    HeartbeatReply,
    SnapshotApplied,
    SnapshotOffer,
    SnapshotRejected,
)

if TYPE_CHECKING:
    from argosy.node.raft.core import Raft


def on_leader_contact(raft: "Raft", source: int) -> None:
    """This term's leader has been heard: a candidate follows it (paper 5.2), the timer begins anew."""
    assert raft.leader_state is None, "two leaders in one term"
    raft.votes = None
    if raft.term > raft.stepped_down_term:  # after its stop for this term it is never followed again (Z1)
        raft.leader, fortified = source, raft.fortified_leader
        if fortified is None or fortified.term != raft.term or not fortified.node:
            raft.fortified_leader = FortifiedLeader(source, node_of(raft.configuration, source), raft.term)
    raft.quiesced = False
    raft.deadline = raft.now + raft.election_timeout


def on_append(raft: "Raft", source: int, message: Append) -> None:
    """AppendEntries (paper 5.3): refuse what does not fit on, keep what is equal, take what is new."""
    on_leader_contact(raft, source)
    if raft.pending_snapshot is not None:
        return  # the log is about to be replaced; the leader asks again with its heartbeats
    log = raft.log
    prev, entries = message.prev, message.entries
    if prev.index < log.offset:  # what is compacted here is committed, so it is equal
        entries = entries[log.offset - prev.index :]
        prev = log.base
    first_new = log.maybe_append(prev, entries)
    if first_new is None:
        hint = log.find_conflict_by_term(prev.index, prev.term)
        raft.send_after_append(source, AppendReject(raft.term, prev.index, hint, current_support_epoch(raft)))
        return
    if first_new:
        assert first_new > raft.commit, "a committed entry is never overwritten"
        if raft.configuration_index >= first_new:
            raft.roll_back_configurations(first_new)
        for entry in entries:
            if entry.kind != COMMAND:
                adopt_configurations(raft, first_new, entries[first_new - prev.index - 1 :])
                break
    matched = prev.index + len(entries)
    if message.commit > raft.commit and not _should_defer_commit(raft, message):
        commit_to(raft, min(message.commit, matched))
    # What is neither new nor durable is acknowledged by the promise that was made when it was new.
    raft.send_after_append(
        source, AppendReply(raft.term, matched if first_new else min(matched, log.stable), current_support_epoch(raft))
    )


def _should_defer_commit(raft: "Raft", message: Append) -> bool:
    """Whether to pass over an Append's commit index: small commands that come one by one are applied several at once.

    That is as safe as a leader who names an older one. The next Append or heartbeat names it again, and a reader who
    waits for it asks (node/replica/follower_reads.py). Never with a configuration: merges count on that (ranges/state/merge.py, 4).
    """
    settings, entries = raft.settings, message.entries
    if message.commit - raft.commit >= settings.apply_batch_entries_max or len(entries) != 1:
        return False
    if message.commit > message.prev.index or raft.now - raft.commit_advanced_at >= settings.heartbeat_seconds:
        return False  # it is catching up, or has waited for long enough
    return entries[0].kind == COMMAND and len(entries[0].body) <= SMALL_COMMAND_BYTES


def adopt_configurations(raft: "Raft", first_index: int, entries: Sequence[Entry]) -> None:
    """Take configurations among new entries in use at once, committed or not (paper section 6)."""
    for offset, entry in enumerate(entries):
        if entry[1] == EntryKind.CONFIGURATION:
            raft.push_configuration(first_index + offset, decode_configuration(entry[2]))


def commit_to(raft: "Raft", commit: int) -> None:
    """The commit index never goes backwards (traps 2)."""
    if commit > raft.commit:
        raft.commit, raft.commit_advanced_at = commit, raft.now


def on_heartbeat(raft: "Raft", source: int, message: Heartbeat) -> None:
    """The leader is there; it names no more than what is known to be equal here."""
    on_leader_contact(raft, source)
    commit_to(raft, min(message.commit, raft.log.last_index))
    raft.send(source, HeartbeatReply(raft.term, message.round, current_support_epoch(raft)))


def on_snapshot_offer(raft: "Raft", source: int, message: SnapshotOffer) -> None:
    """InstallSnapshot (paper section 7). The host steps this only when it holds all the rows that belong to it."""
    on_leader_contact(raft, source)
    base = message.base
    if raft.pending_snapshot is not None:
        return  # one at a time (traps 10)
    if base.index <= raft.commit or raft.log.term(base.index) == base.term:
        commit_to(raft, base.index)
        raft.send_after_append(
            source, AppendReply(raft.term, min(base.index, raft.log.stable), current_support_epoch(raft))
        )
        return
    raft.pending_snapshot = message
    raft.uncommon_ready().snapshot = message


def on_restored(raft: "Raft", event: SnapshotApplied) -> None:
    """The machine is the snapshot's now: log and configuration begin anew there (traps 7)."""
    base = event.base
    assert base.index > raft.applied, "a snapshot leads forward"
    raft.pending_snapshot = None
    raft.log.restore(base)
    raft.commit = max(raft.commit, base.index)
    raft.applied = raft.applying = base.index
    raft.prior_configurations = ()
    raft.set_configuration(base.index, event.configuration)
    raft.uncommon_ready().base = base
    if raft.leader:
        raft.send_after_append(raft.leader, AppendReply(raft.term, base.index, current_support_epoch(raft)))


def on_not_restored(raft: "Raft", _: SnapshotRejected) -> None:
    """The log stays as it is; it refuses the next Append, so the leader offers a snapshot again."""
    raft.pending_snapshot = None


def check_may_campaign(raft: "Raft") -> bool:
    """The election timer has run out: whether this replica may campaign at all; else it goes on waiting."""
    if raft.quiesced or not raft.may_campaign:
        raft.deadline = inf
        return False
    if raft.now < raft.grace_until:
        raft.deadline = raft.grace_until + raft.election_timeout - raft.settings.election_seconds_min
        return False
    return True
