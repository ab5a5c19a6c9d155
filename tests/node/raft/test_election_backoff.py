"""How often a group tries to find a leader: less often the longer nobody answers, and the more groups try beside it."""

from math import inf

import pytest

from argosy.node.raft import messages as m
from argosy.node.raft.messages import Role
from tests.node.raft.single_replica import (
    deliver,
    make_raft,
    messages_of_type,
    receive_support,
    take_ready,
    withdraw_support,
)
from tests.node.raft.test_support_rules import asleep, bound


def test_a_candidate_that_nobody_answers_asks_less_and_less_often() -> None:
    """Else ten thousand groups on busy nodes would ask for votes, for ever, faster than votes are given."""
    raft = make_raft(support=True)
    raft.step(receive_support(raft, 3, 1, 1000.0))
    waits = []
    for _ in range(6):
        raft.step(m.Tick(raft.deadline))
        assert messages_of_type(take_ready(raft), m.VoteRequest)
        waits.append(raft.deadline - raft.now)
    assert waits == pytest.approx([0.9, 1.8, 3.6, 4.0, 4.0, 4.0])
    raft.receive(3, m.VoteReply(0, False, pre_vote=True))
    deliver(raft, 2, m.Heartbeat(1, 0, 0))
    raft.step(withdraw_support(raft, 2))
    raft.step(m.Tick(raft.deadline))
    assert raft.role is Role.CANDIDATE and raft.deadline - raft.now == pytest.approx(0.9), "once heard, as at first"


def test_on_a_node_with_many_groups_awake_each_asks_its_leader_less_often() -> None:
    raft = bound()
    raft.support.active_groups = 5000
    raft.step(m.Tick(raft.deadline))
    assert take_ready(raft).messages == [(2, m.ProbeLeader(1))] and raft.deadline == raft.now + 5.0
    control = bound(election_spread_seconds=0.1, campaigns_per_second_max=inf)
    control.support.active_groups = 5000
    control.step(m.Tick(control.deadline))
    assert control.deadline == control.now + 0.3, "group 0 does not wait for the others"


def test_who_waits_for_a_quorum_in_reach_waits_longer_each_time_and_no_longer_than_for_the_grant() -> None:
    raft = make_raft((1,), term=1, support=True)
    for wait in (0.9, 1.8, 3.6, 4.0):
        assert raft.deadline - raft.now == pytest.approx(wait)
        raft.step(m.Tick(raft.deadline))
        assert raft.ready() is None and raft.role is Role.FOLLOWER
    raft.step(receive_support(raft, 3, 1, 1000.0))
    assert raft.deadline <= raft.now + 0.3


def test_appends_wake_the_followers_of_a_sleeping_leader_and_its_heartbeats_keep_their_time() -> None:
    raft = asleep()
    raft.step(m.Propose([b"x"]))
    assert not raft.quiesced and len(messages_of_type(take_ready(raft), m.Append)) == 2
    assert raft.now < raft.deadline <= raft.now + raft.settings.heartbeat_seconds
