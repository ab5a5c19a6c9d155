"""Helpers that drive a single Raft core, for tests of one claim at a time."""

from collections.abc import Sequence
from dataclasses import dataclass
from math import inf
from typing import Any

from argosy.node.raft import messages as m
from argosy.node.raft.config import RaftSettings
from argosy.node.raft.core import Raft
from argosy.node.raft.messages import Configuration, Entry, EntryId, HardState, Member, Role
from argosy.node.raft.rows import decode_row, encode_row

NODES_MAX = 7
THREE_VOTERS = Configuration(1, 4, (Member(1, 1), Member(2, 2), Member(3, 3)))


@dataclass(slots=True, kw_only=True)
class Ready(m.RareWork):
    """All that a core hands out at one time. Each message is decoded, and comes with its target."""

    hard_state: HardState | None
    first_index: int
    entries: Sequence[Entry]
    messages: list[tuple[int, Any]]
    messages_after_append: list[tuple[int, Any]]
    first_committed_index: int
    committed: Sequence[Entry]


def make_raft(
    terms: tuple[int, ...] = (),
    term: int = 0,
    vote: int = 0,
    configuration: Configuration = THREE_VOTERS,
    replica_id: int = 1,
    has_started: bool = True,
    **options: Any,
) -> Raft:
    """Create a replica whose durable log has entries of these terms. Its `rng` returns 0.5, and its clock is at 0.

    If its node `has_started`, the restart grace period is over and all other nodes are live. It supports none of them.
    """
    entries = [Entry(each, m.EntryKind.COMMAND, b"%d" % index) for index, each in enumerate(terms, 1)]
    hard_state = HardState(term or max(terms, default=0), vote, 0)
    settings = RaftSettings(**options)
    raft = Raft(replica_id, configuration, hard_state, EntryId(0, 0), entries, 0, settings, lambda: 0.5, 0.0)
    if has_started:
        raft.grace_until = -inf
        for node in range(1, NODES_MAX + 1):
            raft.support.record_grant(node, 1, inf)
    return raft


def take_ready(raft: Raft) -> Ready:
    """Take a core's output and its committed entries, as a node does."""
    change, rows, held_rows, rare = raft.take_output()
    hard_state, first_index, entries, base = change or (None, 0, (), None)
    rare = rare or m.RareWork()
    return Ready(
        rare.read_states,
        rare.dropped_reads,
        rare.snapshot_targets,
        rare.snapshot,
        base,
        hard_state=hard_state and HardState(*hard_state),
        first_index=first_index,
        entries=entries,
        messages=[(row[3], decode_row(row)) for row in rows],
        messages_after_append=[(row[3], decode_row(row)) for row in held_rows],
        first_committed_index=raft.applying + 1,
        committed=raft.take_committed(),
    )


def take_work(raft: Raft) -> Ready | None:
    """Take a core's Ready, or return None if that is empty."""
    ready = take_ready(raft)
    has_rare_work = ready.read_states or ready.dropped_reads or ready.snapshot_targets or ready.snapshot
    has_messages = ready.messages or ready.messages_after_append
    return ready if ready.hard_state or ready.committed or has_messages or has_rare_work else None


def receive(raft: Raft, source: int, message: Any) -> None:
    """Deliver one message as its row."""
    raft.receive(encode_row(raft.group_id, source, raft.replica_id, message))


def give_support(raft: Raft, node: int, epoch: int) -> None:
    """Make the replica's node support `node` in `epoch`."""
    raft.support.supporting[node] = epoch


def withdraw_support(raft: Raft, node: int, group_count: int = 0) -> m.SupportWithdrawn:
    """Withdraw the support for `node`, and return the input that notifies the replica."""
    raft.support.supporting.pop(node, None)
    return m.SupportWithdrawn(node, group_count)


def receive_support(raft: Raft, node: int, epoch: int, until: float) -> m.SupportGranted:
    """Record a grant from `node`, and return the input that notifies the replica."""
    raft.support.record_grant(node, epoch, until)
    return m.SupportGranted(node, epoch)


def deliver(raft: Raft, source: int, message: Any) -> Ready:
    """Deliver one message, and return the resulting Ready."""
    receive(raft, source, message)
    return take_ready(raft)


def persist(raft: Raft) -> Ready:
    """Report the whole log as durable, and return the resulting Ready."""
    take_ready(raft)
    raft.persisted_to(raft.last_entry_id.term, raft.last_entry_id.index)
    return take_ready(raft)


def apply(raft: Raft, index: int) -> None:
    """Report the log as applied up to `index`."""
    take_ready(raft)
    raft.applied_to(index)


def elect(raft: Raft, voters: tuple[int, ...] = (2,)) -> Raft:
    """Make the replica the leader of the next term. Its no-op entry is durable only locally. No Ready is pending."""
    raft.deadline = raft.now
    raft.step(m.Tick(raft.now))
    for voter in voters:
        receive(raft, voter, m.VoteReply(raft.term + 1, True, pre_vote=True))
    for voter in voters:
        receive(raft, voter, m.VoteReply(raft.term, True))
    assert raft.role is Role.LEADER, "the replica was not elected"
    persist(raft)
    return raft


def make_leader(**options: Any) -> Raft:
    """Create a leader whose whole log is replicated and applied."""
    raft = elect(make_raft(**options))
    for each in (2, 3):
        receive(raft, each, m.AppendReply(raft.term, raft.last_entry_id.index))
    apply(raft, raft.commit)
    take_ready(raft)
    return raft


def messages_of_type(ready: Ready, kind: type) -> list[tuple[int, Any]]:
    """Return the (target, message) pairs of one type, including those that wait for the disk write."""
    return [each for each in ready.messages + ready.messages_after_append if type(each[1]) is kind]
