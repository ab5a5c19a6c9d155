"""Tests of fortification, leases and quiescence in a single replica.

There is one test for each clause of the rules P1 to P7 and Z1 to Z7 (docs/internals/replication.md) that the Raft
core implements.
"""

from math import inf

import pytest

from argosy.node.raft import messages as m
from argosy.node.raft.core import Raft
from argosy.node.raft.lease import SupportTable
from argosy.node.raft.messages import EntryId, Role
from tests.node.raft.single_replica import (
    THREE_VOTERS,
    deliver,
    elect,
    give_support,
    make_raft,
    messages_of_type,
    persist,
    receive,
    receive_support,
    take_ready,
    take_work,
    withdraw_support,
)
from tests.node.raft.support_rules_support import make_fortifying_follower, make_quiesced_leader, make_supported_leader

# -- P1, P2, P3 --------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("pre_vote", [True, False])
def test_p1_fortifying_follower_ignores_other_candidates(pre_vote: bool) -> None:
    raft = make_fortifying_follower()
    ready = deliver(raft, 3, m.VoteRequest(7, EntryId(9, 9), pre_vote=pre_vote))
    assert raft.term == 1 and not ready.messages and not ready.messages_after_append


def test_p3_vote_for_supported_node_is_allowed() -> None:
    raft = make_fortifying_follower()
    assert messages_of_type(deliver(raft, 2, m.VoteRequest(2, EntryId(9, 9))), m.VoteReply) == [
        (2, m.VoteReply(2, True))
    ]


def test_p1_fortifying_follower_probes_instead_of_campaigning() -> None:
    raft = make_fortifying_follower()
    raft.step(m.Tick(5.0))
    assert raft.role is Role.FOLLOWER
    assert take_ready(raft).messages == [(2, m.ProbeLeader(1))]
    assert raft.deadline == pytest.approx(5.3)


def test_p1_pre_vote_won_while_fortifying_starts_no_campaign() -> None:
    raft = make_fortifying_follower()
    raft.support.supporting.clear()
    raft.step(m.Tick(5.0))
    assert raft.pre_voting and raft.role is Role.CANDIDATE
    give_support(raft, 2, 6)
    deliver(raft, 3, m.VoteReply(2, True, pre_vote=True))
    assert raft.term == 1


def test_p2_withdrawal_ends_fortification_despite_new_epoch() -> None:
    raft = make_fortifying_follower()
    raft.step(withdraw_support(raft, 2))
    give_support(raft, 2, 6)
    assert (raft.leader, raft.fortified_leader) == (0, None)
    assert messages_of_type(deliver(raft, 3, m.VoteRequest(7, EntryId(9, 9))), m.VoteReply) == [
        (3, m.VoteReply(7, True))
    ]


def test_p2_acknowledgements_carry_epoch_only_while_supporting() -> None:
    raft = make_fortifying_follower()
    assert deliver(raft, 2, m.Heartbeat(1, 0, 3)).messages == [(2, m.HeartbeatReply(1, 3, 5))]
    assert deliver(raft, 2, m.Append(1, EntryId(1, 1), [], 0)).messages_after_append == [(2, m.AppendReply(1, 1, 5))]
    assert deliver(raft, 2, m.Append(1, EntryId(9, 1), [], 0)).messages_after_append == [
        (2, m.AppendReject(1, 9, EntryId(1, 1), 5))
    ]
    raft.step(withdraw_support(raft, 2))
    assert deliver(raft, 2, m.Heartbeat(1, 0, 4)).messages == [(2, m.HeartbeatReply(1, 4, 0))]


def test_p3_fortification_survives_term_change() -> None:
    raft = make_fortifying_follower()
    ready = deliver(raft, 3, m.VoteRequest(2, EntryId(0, 0), forced=True))
    assert raft.term == 2 and not messages_of_type(ready, m.VoteReply)[0][1].granted, "the candidate's log is too short"
    deliver(raft, 3, m.VoteRequest(3, EntryId(9, 9)))
    assert raft.term == 2, "the replica still fortifies replica 2"


def test_p3_fortifying_follower_ignores_term_of_rejection() -> None:
    raft = make_fortifying_follower()
    deliver(raft, 3, m.VoteReply(9, False))
    assert (raft.term, raft.leader) == (1, 2)


def test_p3_forced_vote_ends_fortification() -> None:
    raft = make_fortifying_follower()
    assert messages_of_type(deliver(raft, 3, m.VoteRequest(2, EntryId(9, 9), forced=True)), m.VoteReply)[0][1].granted
    assert raft.fortified_leader is None


def test_p3_late_vote_request_from_leader_keeps_fortification() -> None:
    """The leader won without this vote, and its lease counts on the acknowledgements that it has received since."""
    raft = make_fortifying_follower()
    assert deliver(raft, 2, m.Heartbeat(2, 0, 0)).messages == [(2, m.HeartbeatReply(2, 0, 5))]
    assert messages_of_type(deliver(raft, 2, m.VoteRequest(2, raft.log.last)), m.VoteReply) == [
        (2, m.VoteReply(2, False))
    ]
    ready = deliver(raft, 3, m.VoteRequest(3, raft.log.last))
    assert raft.term == 2 and not ready.messages_after_append, "the replica still fortifies replica 2"


# -- P4, P5, P6 --------------------------------------------------------------------------------------------------


def test_p4_lease_needs_quorum_of_matching_acknowledgements() -> None:
    assert make_supported_leader((2, 3)).lease_until == 100.0
    assert make_supported_leader((2,)).lease_until == 100.0, "the leader always counts itself"
    assert make_supported_leader(()).lease_until == -inf


def test_p4_lease_lasts_as_long_as_best_quorum() -> None:
    raft = make_supported_leader()
    raft.step(receive_support(raft, 3, 1, 200.0))
    assert raft.lease_until == 200.0
    raft.step(receive_support(raft, 3, 1, 150.0))
    assert raft.lease_until == 200.0, "a late grant must not shorten the lease"
    raft.step(receive_support(raft, 3, 2, 300.0))
    assert raft.lease_until == 100.0, "a new epoch counts only after an acknowledgement in it"
    deliver(raft, 3, m.HeartbeatReply(1, 0, 2))
    assert raft.lease_until == 300.0
    deliver(raft, 3, m.HeartbeatReply(1, 0, 1))
    assert raft.lease_until == 300.0, "a late acknowledgement must not shorten the lease"


def test_p4_lease_needs_committed_entry_of_current_term() -> None:
    raft = make_raft((1,), term=1, has_started=False)
    raft.step(m.Tick(1.0))
    raft.step(receive_support(raft, 2, 1, 100.0))
    elect(raft)
    deliver(raft, 2, m.HeartbeatReply(2, 0, 1))
    assert raft.lease_until == -inf
    deliver(raft, 2, m.AppendReply(2, 2, 1))
    assert raft.lease_until == 100.0


def test_p5_lease_ends_when_timeout_now_is_sent() -> None:
    raft = make_supported_leader()
    raft.step(m.Propose([b"x"]))
    persist(raft)
    raft.step(m.TransferLeadership(2))
    assert raft.lease_until == 100.0
    assert messages_of_type(deliver(raft, 2, m.AppendReply(1, 2, 1)), m.TimeoutNow)
    assert raft.lease_until == -inf


def test_p5_timeout_now_from_older_term_is_ignored() -> None:
    raft = make_fortifying_follower()
    deliver(raft, 3, m.Heartbeat(2, 0, 0))
    deliver(raft, 2, m.TimeoutNow(1))
    assert (raft.term, raft.role) == (2, Role.FOLLOWER)


def test_p5_retried_election_is_not_forced() -> None:
    raft = make_fortifying_follower()
    assert messages_of_type(deliver(raft, 2, m.TimeoutNow(1)), m.VoteRequest)[0][1].forced
    raft.step(m.Tick(9.0))
    assert not messages_of_type(take_ready(raft), m.VoteRequest)[0][1].forced


def test_p6_no_vote_or_campaign_during_restart_grace_period() -> None:
    raft = make_raft((1,), term=1, has_started=False)
    raft.step(receive_support(raft, 2, 1, 100.0))
    for message in (m.VoteRequest(5, EntryId(9, 9)), m.VoteRequest(5, EntryId(9, 9), pre_vote=True), m.TimeoutNow(5)):
        assert not deliver(raft, 2, message).messages_after_append and raft.term == 1
    raft.deadline = 0.0
    raft.step(m.Tick(0.5))
    assert raft.role is Role.FOLLOWER and raft.deadline > 0.7
    raft.step(m.Tick(2.0))
    assert raft.role is Role.CANDIDATE


# -- Z1 to Z7 ----------------------------------------------------------------------------------------------------


def test_z1_leader_quiesces_only_after_live_followers_acknowledge() -> None:
    raft = make_supported_leader(acknowledged=(2,))
    raft.step(m.Tick(0.45))
    assert not raft.quiesced
    deliver(raft, 3, m.HeartbeatReply(1, 0, 1))
    raft.step(m.Tick(0.6))
    assert raft.quiesced


def test_z1_follower_on_dead_node_does_not_block_quiescence() -> None:
    raft = make_supported_leader(acknowledged=(2,))
    raft.support.supported_by[3] = (1, 0.2)
    raft.step(m.Tick(0.45))
    assert raft.quiesced and take_ready(raft).messages == [(2, m.Quiesce(1, 1))]


@pytest.mark.parametrize(("commit", "quiesces"), [(1, True), (2, False)])
def test_z1_follower_quiesces_only_with_complete_log(commit: int, quiesces: bool) -> None:
    raft = make_fortifying_follower()
    assert deliver(raft, 2, m.Quiesce(1, commit)).messages == [(2, m.HeartbeatReply(1, 0, 5))]
    assert raft.quiesced is quiesces


def test_z1_follower_without_support_does_not_quiesce() -> None:
    """No withdrawal of support would ever wake this follower."""
    raft = make_fortifying_follower()
    raft.step(withdraw_support(raft, 2))
    deliver(raft, 2, m.Quiesce(1, 1))
    assert not raft.quiesced and raft.leader == 2


def test_z1_stepped_down_leader_is_not_followed_in_same_term() -> None:
    raft = make_fortifying_follower()
    deliver(raft, 2, m.SteppedDown(1))
    assert (raft.leader, raft.fortified_leader) == (0, None)
    deliver(raft, 2, m.Heartbeat(1, 0, 0))
    deliver(raft, 2, m.Quiesce(1, 1))
    assert (raft.leader, raft.fortified_leader, raft.quiesced) == (0, None, False)
    deliver(raft, 2, m.Heartbeat(2, 0, 0))
    assert raft.leader == 2


def test_z2_stepped_down_releases_only_matching_leader_and_term() -> None:
    raft = make_fortifying_follower()
    deliver(raft, 2, m.Heartbeat(3, 0, 0))
    deliver(raft, 2, m.SteppedDown(2))
    assert raft.leader == 2
    deliver(raft, 3, m.SteppedDown(3))
    assert raft.leader == 2, "only the fortified leader's SteppedDown counts"


def test_z4_only_leader_of_probed_term_confirms() -> None:
    raft = make_supported_leader()
    assert messages_of_type(deliver(raft, 2, m.ProbeLeader(1)), m.Heartbeat)
    assert deliver(raft, 2, m.ProbeLeader(0)).messages == [(2, m.SteppedDown(0))]
    assert not deliver(raft, 2, m.ProbeLeader(7)).messages, "the replica knows nothing about a later term"
    follower = make_fortifying_follower()
    assert deliver(follower, 3, m.ProbeLeader(1)).messages == [(3, m.SteppedDown(1))]


def test_z4_request_makes_quiesced_follower_probe_leader() -> None:
    raft = make_fortifying_follower()
    deliver(raft, 2, m.Quiesce(1, 1))
    raft.step(m.Unquiesce())
    assert not raft.quiesced and take_ready(raft).messages == [(2, m.ProbeLeader(1))]


def test_z5_elections_after_withdrawal_are_spread_by_rank() -> None:
    raft = make_fortifying_follower()
    deliver(raft, 2, m.Quiesce(1, 1))
    raft.step(withdraw_support(raft, 2))
    assert not raft.quiesced and raft.deadline == pytest.approx(1.0 + 0.3 * (0 + 0.5) / 2), (
        "the replica ranks first among the remaining voters"
    )


def test_z5_campaigns_of_many_groups_are_rate_limited() -> None:
    """3,000 groups lose their leader. At 1,000 campaigns a second, each rank gets a slot of three seconds."""
    raft = make_fortifying_follower()
    raft.step(withdraw_support(raft, 2, group_count=3000))
    assert raft.deadline == pytest.approx(1.0 + 6.0 * (0 + 0.5) / 2)


def test_z5_request_moves_scheduled_campaign_forward() -> None:
    raft = make_fortifying_follower()
    raft.step(withdraw_support(raft, 2, group_count=3000))
    raft.step(m.Unquiesce())
    assert raft.deadline <= 1.0 + 0.3


def test_z5_placement_driver_group_is_not_rate_limited() -> None:
    raft = make_fortifying_follower(election_spread_seconds=0.1, campaigns_per_second_max=inf)
    raft.step(withdraw_support(raft, 2, group_count=3000))
    assert raft.deadline <= 1.1


def test_z5_request_does_not_restart_running_election() -> None:
    """Under load, each restart would abort the last election, so terms would keep rising without a winner."""
    raft = make_fortifying_follower()
    raft.step(withdraw_support(raft, 2))
    raft.step(m.Tick(raft.deadline))
    assert raft.role is Role.CANDIDATE
    until = raft.deadline
    raft.step(m.Unquiesce())
    assert raft.deadline == until, "the replica is already a candidate"
    deliver(raft, 3, m.VoteRequest(2, raft.log.last))
    until = raft.deadline
    raft.step(m.Unquiesce())
    assert raft.vote == 3 and raft.deadline == until, "the replica has just voted"


def test_z5_no_campaign_without_reachable_quorum() -> None:
    raft = make_fortifying_follower()
    raft.step(withdraw_support(raft, 2))
    raft.support.supported_by.clear()
    raft.step(m.Tick(2.0))
    assert raft.role is Role.FOLLOWER and raft.deadline > 2.0


def test_z5_newer_log_takes_the_turn_of_a_candidate() -> None:
    raft = make_fortifying_follower()
    raft.step(withdraw_support(raft, 2))
    deliver(raft, 3, m.VoteRequest(2, raft.log.last, pre_vote=True))
    assert raft.deadline > raft.now, "this candidate can win"
    deliver(raft, 3, m.VoteRequest(2, EntryId(0, 0), pre_vote=True))
    assert raft.deadline <= raft.now


def test_z6_quiesced_leader_steps_down_if_support_stays_expired() -> None:
    """The leader stays quiesced while it waits, since heartbeats of 10,000 groups would delay support requests."""
    raft = make_quiesced_leader()
    raft.step(m.Tick(101.0))
    assert raft.role is Role.LEADER and raft.deadline == 101.5
    assert take_work(raft) is None, "the leader sends nothing while it waits"
    raft.step(m.Tick(101.5))
    assert raft.role is Role.FOLLOWER and messages_of_type(take_ready(raft), m.SteppedDown)


def test_z6_leader_stays_quiesced_if_support_returns() -> None:
    raft = make_quiesced_leader()
    raft.step(m.Tick(101.0))
    raft.support.record_grant(2, 1, 120.0)
    raft.step(m.Tick(101.5))
    assert raft.role is Role.LEADER and raft.quiesced and raft.deadline == inf and raft.lease_until > 101.5
    assert take_work(raft) is None, "the epoch continues, so no message is needed"


def test_z7_returning_node_is_contacted_without_waking_group() -> None:
    raft = make_quiesced_leader()
    raft.step(receive_support(raft, 3, 2, 120.0))
    assert take_ready(raft).messages == [(3, m.Quiesce(1, 1))] and raft.quiesced


def test_z7_returning_node_with_missing_entries_wakes_group() -> None:
    raft = make_supported_leader()
    raft.leader_state.progress_of(3).match = 0  # type: ignore[union-attr]
    raft.support.supported_by[3] = (1, 0.2)
    raft.step(m.Tick(0.45))
    assert raft.quiesced
    raft.step(receive_support(raft, 3, 2, 120.0))
    assert not raft.quiesced


def test_quiesced_leader_wakes_for_work() -> None:
    for work in (m.Propose([b"x"]), m.ReadIndex(7), m.Unquiesce(), m.ChangeMembership((1, 2))):
        raft = make_quiesced_leader()
        raft.step(work)
        take_ready(raft)
        assert not raft.quiesced and raft.deadline < inf, work


def test_change_to_voters_without_quorum_support_is_refused() -> None:
    raft = make_supported_leader()
    raft.support.supported_by[3] = (1, 0.2)
    raft.step(m.Tick(0.3))
    take_ready(raft)
    assert "new voters are reachable" in str(raft.step(m.ChangeMembership((1, 3))))
    assert raft.step(m.ChangeMembership((1, 2))) is None


def test_cores_of_one_node_share_support_table() -> None:
    table = SupportTable()
    settings = make_raft(has_started=False).settings
    cores = [
        Raft(1, THREE_VOTERS, m.HardState(0, 0, 0), EntryId(0, 0), [], 0, settings, lambda: 0.5, 0.0, table)
        for _ in range(2)
    ]
    for raft in cores:
        elect_supported(raft)
    cores[0].step(receive_support(cores[0], 2, 1, 100.0))
    for raft in cores:
        deliver(raft, 2, m.AppendReply(1, 1, 1))
        assert raft.lease_until == 100.0


def elect_supported(raft: Raft) -> None:
    for node in (2, 3):
        raft.support.record_grant(node, 0, 50.0)
    elect(raft)


def test_uninitialized_replica_ignores_leader_until_first_timeout() -> None:
    """A split is probably about to initialize the replica, and a reply would only cause a needless snapshot."""
    raft = make_raft(configuration=m.Configuration(0, 1, ()), has_started=False)
    append = m.Append(1, EntryId(1, 1), [], 0)
    receive(raft, 2, append)
    assert take_work(raft) is None and raft.term == 0
    raft.step(m.Tick(raft.deadline))
    assert [type(each) for _, each in deliver(raft, 2, append).messages_after_append] == [m.AppendReject]
    assert deliver(raft, 2, m.Heartbeat(1, 0, 0)).messages, "the replica keeps answering the leader"


def test_uninitialized_replica_answers_at_once_if_the_leader_has_just_added_it() -> None:
    raft = make_raft(configuration=m.Configuration(0, 1, ()), has_started=False)
    append = m.Append(2, EntryId(5, 2), [], 0)
    assert [type(each) for _, each in deliver(raft, 2, append).messages_after_append] == [m.AppendReject]
