"""One core alone, and what it says: for tests of a single claim. Read next: tests/node/raft/test_paper.py."""

from typing import Any

from argosy.node.raft import messages as m
from argosy.node.raft.config import RaftSettings
from argosy.node.raft.core import Raft
from argosy.node.raft.messages import Configuration, Entry, EntryId, HardState, Member, Ready, Role

THREE_VOTERS = Configuration(1, 4, (Member(1, 1), Member(2, 2), Member(3, 3)))


def make_raft(
    terms: tuple[int, ...] = (),
    term: int = 0,
    vote: int = 0,
    configuration: Configuration = THREE_VOTERS,
    replica_id: int = 1,
    **settings: Any,
) -> Raft:
    """A replica whose durable log has entries of these terms. Its chance is 0.5, its clock 0."""
    entries = [Entry(each, m.EntryKind.COMMAND, b"%d" % place) for place, each in enumerate(terms, 1)]
    hard_state = HardState(term or max(terms, default=0), vote, 0)
    return Raft(
        replica_id, configuration, hard_state, EntryId(0, 0), entries, 0, RaftSettings(**settings), lambda: 0.5, 0.0
    )


def take_ready(raft: Raft) -> Ready:
    """What it wants now; an empty Ready if nothing."""
    return raft.ready() or Ready()


def give_support(raft: Raft, node: int, epoch: int) -> None:
    """Its node supports another one from now on."""
    raft.support.supporting[node] = epoch


def withdraw_support(raft: Raft, node: int, group_count: int = 0) -> m.SupportWithdrawn:
    """Its node supports another one no more; what it is then told."""
    raft.support.supporting.pop(node, None)
    return m.SupportWithdrawn(node, group_count)


def receive_support(raft: Raft, node: int, epoch: int, until: float) -> m.SupportGranted:
    """Another node supports its own until then; what it is then told."""
    raft.support.record_grant(node, epoch, until)
    return m.SupportGranted(node, epoch)


def deliver(raft: Raft, source: int, message: Any) -> Ready:
    """Let it take one message, and tell what it wants."""
    raft.receive(source, message)
    return take_ready(raft)


def persist(raft: Raft) -> Ready:
    """Its disk has written everything; what it wants then."""
    take_ready(raft)
    raft.persisted_to(raft.last_entry_id.term, raft.last_entry_id.index)
    return take_ready(raft)


def apply(raft: Raft, index: int) -> None:
    """Its machine has applied up to there."""
    take_ready(raft)
    raft.applied_to(index)


def elect(raft: Raft, voters: tuple[int, ...] = (2,)) -> Raft:
    """Make it the leader of the next term, its first entry durable here but nowhere else; everything taken."""
    raft.deadline = raft.now
    raft.step(m.Tick(raft.now))
    for voter in voters:
        raft.receive(voter, m.VoteReply(raft.term + 1, True, pre_vote=True))
    for voter in voters:
        raft.receive(voter, m.VoteReply(raft.term, True))
    assert raft.role is Role.LEADER, "elected"
    persist(raft)
    return raft


def make_leader(**options: Any) -> Raft:
    """A leader whose log is everywhere, all of it applied."""
    raft = elect(make_raft(**options))
    for each in (2, 3):
        raft.receive(each, m.AppendReply(raft.term, raft.last_entry_id.index))
    apply(raft, raft.commit)
    take_ready(raft)
    return raft


def messages_of_type(ready: Ready, kind: type) -> list[tuple[int, Any]]:
    """The messages and promises of one kind, with their targets."""
    return [each for each in ready.messages + ready.messages_after_append if type(each[1]) is kind]
