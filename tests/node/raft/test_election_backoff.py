"""Tests of election pacing: attempts slow down while voters do not answer, and when a node has many active groups."""

from math import inf

import pytest

from argosy.node.raft import messages as m
from argosy.node.raft.messages import Role
from tests.node.raft.single_replica import (
    deliver,
    make_raft,
    messages_of_type,
    receive,
    receive_support,
    take_ready,
    take_work,
    withdraw_support,
)
from tests.node.raft.support_rules_support import make_fortifying_follower, make_quiesced_leader


def test_unanswered_candidate_backs_off_exponentially() -> None:
    """Without backoff, 10,000 groups on busy nodes would keep requesting votes faster than the nodes can answer."""
    raft = make_raft(has_started=False)
    raft.step(receive_support(raft, 3, 1, 1000.0))
    waits = []
    for _ in range(6):
        raft.step(m.Tick(raft.deadline))
        assert messages_of_type(take_ready(raft), m.VoteRequest)
        waits.append(raft.deadline - raft.now)
    assert waits == pytest.approx([0.9, 1.8, 3.6, 4.0, 4.0, 4.0])
    receive(raft, 3, m.VoteReply(0, False, pre_vote=True))
    deliver(raft, 2, m.Heartbeat(1, 0, 0))
    raft.step(withdraw_support(raft, 2))
    raft.step(m.Tick(raft.deadline))
    assert raft.role is Role.CANDIDATE and raft.deadline - raft.now == pytest.approx(0.9), (
        "contact with a leader resets the backoff"
    )


def test_leader_probes_slow_down_with_many_active_groups() -> None:
    raft = make_fortifying_follower()
    raft.support.active_groups = 5000
    raft.step(m.Tick(raft.deadline))
    assert take_ready(raft).messages == [(2, m.ProbeLeader(1))] and raft.deadline == raft.now + 5.0
    placement_driver = make_fortifying_follower(election_spread_seconds=0.1, campaigns_per_second_max=inf)
    placement_driver.support.active_groups = 5000
    placement_driver.step(m.Tick(placement_driver.deadline))
    assert placement_driver.deadline == placement_driver.now + 0.3, "the placement driver's group is not paced"


def test_follower_without_reachable_quorum_backs_off_until_grant() -> None:
    raft = make_raft((1,), term=1, has_started=False)
    for wait in (0.9, 1.8, 3.6, 4.0):
        assert raft.deadline - raft.now == pytest.approx(wait)
        raft.step(m.Tick(raft.deadline))
        assert take_work(raft) is None and raft.role is Role.FOLLOWER
    raft.step(receive_support(raft, 3, 1, 1000.0))
    assert raft.deadline <= raft.now + 0.3


def test_proposal_wakes_followers_by_append_without_early_heartbeat() -> None:
    raft = make_quiesced_leader()
    raft.step(m.Propose([b"x"]))
    assert not raft.quiesced and len(messages_of_type(take_ready(raft), m.Append)) == 2
    assert raft.now < raft.deadline <= raft.now + raft.settings.heartbeat_seconds
