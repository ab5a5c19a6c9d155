"""The helpers that test_support_rules.py shares with other tests."""

from math import inf

from argosy.node.raft import messages as m
from argosy.node.raft.core import Raft
from tests.node.raft.single_replica import (
    apply,
    deliver,
    elect,
    give_support,
    make_raft,
    receive,
    receive_support,
    take_ready,
)


def make_fortifying_follower(terms: tuple[int, ...] = (1,), **settings: float) -> Raft:
    """Create replica 1 as a follower that fortifies replica 2 in term 1. A quorum is reachable."""
    raft = make_raft(terms, term=1, has_started=False, **settings)
    raft.step(m.Tick(1.0))  # The restart grace period is over (rule P6).
    give_support(raft, 2, 5)
    raft.step(receive_support(raft, 3, 1, 100.0))
    deliver(raft, 2, m.Heartbeat(1, 0, 0))
    return raft


def make_supported_leader(acknowledged: tuple[int, ...] = (2, 3)) -> Raft:
    """Create replica 1 as the leader of term 1, with its log applied. Nodes 2 and 3 support it until 100 in epoch 1."""
    raft = make_raft(has_started=False)
    for node in (2, 3):
        raft.step(receive_support(raft, node, 1, 100.0))
    elect(raft)
    for each in (2, 3):
        receive(raft, each, m.AppendReply(1, 1, 1 if each in acknowledged else 0))
    apply(raft, 1)
    take_ready(raft)
    return raft


def make_quiesced_leader() -> Raft:
    raft = make_supported_leader()
    raft.step(m.Tick(0.1))
    raft.step(m.Tick(0.45))
    assert raft.quiesced and raft.deadline == inf
    assert take_ready(raft).messages[-2:] == [(2, m.Quiesce(1, 1)), (3, m.Quiesce(1, 1))]
    return raft
