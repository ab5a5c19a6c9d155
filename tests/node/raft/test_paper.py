"""One test for each claim of the Raft paper and thesis, by section."""

import pytest

from argosy.node.raft import messages as m
from argosy.node.raft.membership import encode_configuration
from argosy.node.raft.messages import Configuration, Entry, EntryId, Member, Role
from tests.node.raft.single_replica import (
    apply,
    deliver,
    elect,
    give_support,
    make_leader,
    make_raft,
    messages_of_type,
    persist,
    take_ready,
    withdraw_support,
)


def entry(term: int, body: bytes = b"new") -> Entry:
    return Entry(term, m.EntryKind.COMMAND, body)


# -- 5.1 terms ---------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("role", [Role.FOLLOWER, Role.CANDIDATE, Role.LEADER])
def test_5_1_newer_term_makes_any_role_a_follower(role: Role) -> None:
    raft = make_raft(term=1)
    if role is Role.LEADER:
        elect(raft)
    elif role is Role.CANDIDATE:
        raft.step(m.Tick(5.0))
    assert raft.role is role
    ready = deliver(raft, 2, m.Append(9, EntryId(0, 0), [], 0))
    assert (raft.role, raft.term, raft.leader) == (Role.FOLLOWER, 9, 2)
    assert ready.hard_state is not None and ready.hard_state.term == 9


def test_5_1_stale_message_is_rejected_with_current_term() -> None:
    raft = make_raft((1, 2), term=3)
    ready = deliver(raft, 2, m.Append(2, EntryId(0, 0), [entry(2)], 2))
    assert ready.messages == [(2, m.HeartbeatReply(3, 0))]
    assert raft.last_entry_id == EntryId(2, 2) and raft.commit == 0
    assert deliver(raft, 2, m.VoteRequest(2, EntryId(9, 9))).messages == [(2, m.VoteReply(3, False))]


# -- 5.2 elections -----------------------------------------------------------------------------------------------


def test_5_2_follower_votes_for_first_candidate_of_term() -> None:
    raft = make_raft(term=1)
    assert messages_of_type(deliver(raft, 2, m.VoteRequest(2, EntryId(0, 0))), m.VoteReply) == [
        (2, m.VoteReply(2, True))
    ]
    assert messages_of_type(deliver(raft, 3, m.VoteRequest(2, EntryId(0, 0))), m.VoteReply) == [
        (3, m.VoteReply(2, False))
    ]


def test_5_2_vote_survives_restart() -> None:
    raft = make_raft(term=2, vote=2)
    assert messages_of_type(deliver(raft, 3, m.VoteRequest(2, EntryId(9, 9))), m.VoteReply) == [
        (3, m.VoteReply(2, False))
    ]
    assert messages_of_type(deliver(raft, 2, m.VoteRequest(2, EntryId(9, 9))), m.VoteReply) == [
        (2, m.VoteReply(2, True))
    ]


def test_5_2_vote_and_term_are_written_before_every_grant() -> None:
    raft = make_raft(term=1)
    for _ in range(2):
        ready = deliver(raft, 2, m.VoteRequest(2, EntryId(0, 0)))
        assert ready.hard_state is not None and ready.hard_state[:2] == (2, 2)
        assert ready.messages_after_append and not ready.messages


def test_5_2_own_vote_is_durable_before_vote_requests() -> None:
    raft = make_raft(term=1, pre_vote=False)
    raft.step(m.Tick(5.0))
    ready = take_ready(raft)
    assert ready.hard_state is not None and ready.hard_state[:2] == (2, 1)
    assert [target for target, _ in ready.messages_after_append] == [2, 3] and not ready.messages


def test_5_2_candidate_follows_leader_of_same_term() -> None:
    raft = make_raft(term=1, pre_vote=False)
    raft.step(m.Tick(5.0))
    assert raft.role is Role.CANDIDATE
    deliver(raft, 3, m.Heartbeat(raft.term, 0, 0))
    assert (raft.role, raft.leader) == (Role.FOLLOWER, 3)


def test_5_2_leader_contact_restarts_randomized_election_timer() -> None:
    raft = make_raft(term=1)
    assert raft.deadline == pytest.approx(0.6 * 1.5)
    raft.step(m.Tick(0.5))
    deliver(raft, 2, m.Heartbeat(1, 0, 0))
    assert raft.deadline == pytest.approx(0.5 + 0.6 * 1.5)


def test_5_2_leader_sends_heartbeats_to_all_followers() -> None:
    raft = make_leader()
    raft.step(m.Tick(0.1))
    assert [target for target, _ in messages_of_type(take_ready(raft), m.Heartbeat)] == [2, 3]


# -- 5.3 replication ---------------------------------------------------------------------------------------------


def test_5_3_append_with_mismatched_previous_entry_is_rejected() -> None:
    raft = make_raft((1, 1), term=2)
    ready = deliver(raft, 2, m.Append(2, EntryId(2, 2), [entry(2)], 0))
    assert messages_of_type(ready, m.AppendReject) == [(2, m.AppendReject(2, 2, EntryId(2, 1)))]
    assert raft.last_entry_id == EntryId(2, 1)


def test_5_3_conflicting_entry_and_successors_are_truncated() -> None:
    raft = make_raft((1, 1, 1), term=2)
    ready = deliver(raft, 2, m.Append(2, EntryId(1, 1), [entry(2)], 0))
    assert (ready.first_index, list(ready.entries)) == (2, [entry(2)])
    assert raft.last_entry_id == EntryId(2, 2)


def test_5_3_delayed_short_append_does_not_truncate() -> None:
    raft = make_raft((1, 1, 1))
    ready = deliver(raft, 2, m.Append(1, EntryId(0, 0), [Entry(1, 0, b"1")], 0))
    assert raft.last_entry_id == EntryId(3, 1) and not ready.entries


def test_5_3_majority_commits_and_heartbeats_spread_commit_index() -> None:
    raft = make_leader()
    raft.step(m.Propose([b"x"]))
    persist(raft)
    assert raft.commit == 1
    deliver(raft, 3, m.AppendReply(1, 2))
    assert raft.commit == 2
    apply(raft, 2)
    raft.step(m.Tick(0.1))
    assert not messages_of_type(take_ready(raft), m.Heartbeat), (
        "an Append raised the followers' commit index recently, so this heartbeat is skipped"
    )
    raft.step(m.Tick(0.2))
    assert messages_of_type(take_ready(raft), m.Heartbeat) == [(2, m.Heartbeat(1, 1, 0)), (3, m.Heartbeat(1, 2, 0))]


def test_5_3_follower_commits_only_matching_prefix() -> None:
    raft = make_raft((1, 1, 1))
    deliver(raft, 2, m.Append(1, EntryId(1, 1), [], 3))
    assert raft.commit == 1


# -- 5.4 safety --------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("last", "granted"),
    [((2, 2), True), ((3, 2), True), ((1, 2), False), ((9, 1), False), ((1, 3), True)],
)
def test_5_4_1_vote_requires_up_to_date_log(last: tuple[int, int], granted: bool) -> None:
    raft = make_raft((1, 2), term=3)
    assert messages_of_type(deliver(raft, 2, m.VoteRequest(4, EntryId(*last))), m.VoteReply)[0][1].granted is granted


def test_5_4_2_older_term_entry_is_not_committed_by_counting() -> None:
    raft = elect(make_raft((1, 1), term=3))
    deliver(raft, 2, m.AppendReply(4, 2))
    assert raft.commit == 0, "a majority holds the entry, but it is from term 1 (figure 8)"
    deliver(raft, 2, m.AppendReply(4, 3))
    assert raft.commit == 3, "an entry of the current term commits all earlier entries"


# -- 6 and thesis 4: membership ----------------------------------------------------------------------------------


def test_6_joint_configuration_needs_both_majorities() -> None:
    joint = Configuration(2, 6, (Member(1, 1), Member(4, 4), Member(5, 5)), (Member(1, 1), Member(2, 2), Member(3, 3)))
    raft = make_raft(term=1, configuration=joint, pre_vote=False)
    raft.step(m.Tick(5.0))
    deliver(raft, 4, m.VoteReply(2, True))
    deliver(raft, 5, m.VoteReply(2, True))
    assert raft.role is Role.CANDIDATE, "the incoming voters alone cannot elect a leader"
    deliver(raft, 2, m.VoteReply(2, True))
    assert raft.role is Role.LEADER
    persist(raft)
    deliver(raft, 2, m.AppendReply(2, 1))
    deliver(raft, 3, m.AppendReply(2, 1))
    assert raft.commit == 0, "the outgoing voters alone cannot commit"
    deliver(raft, 4, m.AppendReply(2, 1))
    assert raft.commit == 1


def test_6_configuration_activates_on_append_and_reverts_on_truncation() -> None:
    raft = make_raft((1,), term=1)
    wider = Configuration(2, 5, (*raft.configuration.voters, Member(4, 4)))
    kind = m.EntryKind.CONFIGURATION
    deliver(raft, 2, m.Append(1, EntryId(1, 1), [Entry(1, kind, encode_configuration(wider))], 0))
    assert raft.configuration == wider
    deliver(raft, 3, m.Append(2, EntryId(1, 1), [entry(2)], 0))
    assert raft.configuration.version == 1


def test_6_votes_of_non_members_do_not_count() -> None:
    raft = make_raft(term=1, pre_vote=False)
    raft.step(m.Tick(5.0))
    deliver(raft, 9, m.VoteReply(2, True))
    assert raft.role is Role.CANDIDATE


def test_thesis_4_1_change_needs_committed_entry_of_current_term() -> None:
    raft = elect(make_raft())
    assert "has not committed an entry of its term" in str(raft.step(m.ChangeMembership((1, 2))))
    assert raft.configuration.version == 1


def test_thesis_4_1_one_change_at_a_time() -> None:
    raft = make_leader()
    raft.step(m.ChangeMembership((1, 2)))
    assert raft.configuration.version == 2
    assert "not committed yet" in str(raft.step(m.ChangeMembership((1,))))


def test_thesis_4_2_2_removed_replica_can_finish_uncommitted_change() -> None:
    raft = make_raft((1,), term=1, pre_vote=False)
    without = Configuration(2, 4, (Member(2, 2), Member(3, 3)))
    configuration_entry = Entry(1, m.EntryKind.CONFIGURATION, encode_configuration(without))
    deliver(raft, 2, m.Append(1, EntryId(1, 1), [configuration_entry], 0))
    persist(raft)
    raft.step(m.Tick(5.0))
    assert raft.role is Role.CANDIDATE
    deliver(raft, 2, m.VoteReply(2, True))
    assert raft.role is Role.CANDIDATE, "the replica must not count its own vote"
    deliver(raft, 3, m.VoteReply(2, True))
    assert raft.role is Role.LEADER
    persist(raft)
    deliver(raft, 2, m.AppendReply(2, 3))
    assert raft.commit == 0, "the replica must not count its own log"
    deliver(raft, 3, m.AppendReply(2, 3))
    assert raft.commit == 3
    apply(raft, 3)
    assert raft.role is Role.FOLLOWER, "the leader steps down when its removal is applied"
    raft.step(m.Tick(50.0))
    assert raft.role is Role.FOLLOWER and raft.deadline == float("inf")


def test_thesis_4_2_3_follower_with_live_leader_ignores_vote_request() -> None:
    raft = make_raft(term=1)
    give_support(raft, 2, 1)
    deliver(raft, 2, m.Heartbeat(1, 0, 0))
    ready = deliver(raft, 3, m.VoteRequest(7, EntryId(9, 9)))
    assert raft.term == 1 and not ready.messages_after_append and not ready.messages
    raft.step(withdraw_support(raft, 2))
    assert messages_of_type(deliver(raft, 3, m.VoteRequest(7, EntryId(9, 9))), m.VoteReply) == [
        (3, m.VoteReply(7, True))
    ]


def test_thesis_4_2_3_leader_with_quorum_ignores_vote_request() -> None:
    raft = make_leader()
    deliver(raft, 3, m.VoteRequest(7, EntryId(9, 9)))
    assert (raft.role, raft.term) == (Role.LEADER, 1)


# -- thesis 3.10, 6.4, 9.6, 10.2.1 -------------------------------------------------------------------------------


def test_thesis_3_10_transfer_waits_for_target_to_catch_up() -> None:
    raft = make_leader()
    raft.step(m.Propose([b"x"]))
    persist(raft)
    raft.step(m.TransferLeadership(2))
    assert not messages_of_type(take_ready(raft), m.TimeoutNow) and not raft.accepts_proposals
    assert messages_of_type(deliver(raft, 2, m.AppendReply(1, 2)), m.TimeoutNow) == [(2, m.TimeoutNow(1))]


def test_thesis_3_10_unfinished_transfer_is_aborted() -> None:
    raft = make_leader()
    raft.step(m.Propose([b"x"]))  # The target does not catch up in time.
    persist(raft)
    raft.step(m.TransferLeadership(2))
    for tick in range(1, 12):
        raft.step(m.Tick(tick / 10))
        deliver(raft, 3, m.HeartbeatReply(1, 0))
    assert raft.role is Role.LEADER and raft.accepts_proposals
    deliver(raft, 2, m.AppendReply(1, 2))
    raft.step(m.TransferLeadership(2))
    assert messages_of_type(take_ready(raft), m.TimeoutNow) == [(2, m.TimeoutNow(1))], "the transfer can be retried"


def test_thesis_3_10_timeout_now_forces_election_despite_live_leader() -> None:
    raft = make_raft(term=1)
    deliver(raft, 2, m.Heartbeat(1, 0, 0))
    requests = messages_of_type(deliver(raft, 2, m.TimeoutNow(1)), m.VoteRequest)
    assert requests == [(each, m.VoteRequest(2, EntryId(0, 0), forced=True)) for each in (2, 3)]
    other = make_raft(term=1, replica_id=3)
    deliver(other, 2, m.Heartbeat(1, 0, 0))
    assert messages_of_type(deliver(other, 1, requests[1][1]), m.VoteReply) == [(1, m.VoteReply(2, True))]


def test_thesis_6_4_read_waits_for_commit_in_current_term() -> None:
    raft = elect(make_raft((1, 1)))
    raft.step(m.ReadIndex(7))
    deliver(raft, 2, m.HeartbeatReply(2, 5))
    assert not messages_of_type(take_ready(raft), m.Heartbeat)
    deliver(raft, 2, m.AppendReply(2, 3))
    apply(raft, 3)
    assert deliver(raft, 2, m.HeartbeatReply(2, 1)).read_states == [(7, 3)]


def test_thesis_6_4_read_needs_quorum_for_its_round() -> None:
    raft = make_leader()
    raft.step(m.ReadIndex(7))
    raft.step(m.ReadIndex(8))
    assert messages_of_type(take_ready(raft), m.Heartbeat) == [(each, m.Heartbeat(1, 1, 1)) for each in (2, 3)]
    raft.step(m.ReadIndex(9))
    assert not take_ready(raft).messages, "only one round is in flight at a time"
    assert not deliver(raft, 2, m.HeartbeatReply(1, 0)).read_states, "a reply to an older round must not count"
    ready = deliver(raft, 2, m.HeartbeatReply(1, 1))
    assert ready.read_states == [(7, 1), (8, 1)]
    assert messages_of_type(ready, m.Heartbeat) == [(each, m.Heartbeat(1, 1, 2)) for each in (2, 3)]
    assert not deliver(raft, 3, m.HeartbeatReply(1, 1)).read_states
    assert deliver(raft, 3, m.HeartbeatReply(1, 2)).read_states == [(9, 1)]


def test_thesis_6_4_read_is_released_when_index_is_applied() -> None:
    raft = make_leader()
    raft.step(m.Propose([b"x"]))
    persist(raft)
    deliver(raft, 2, m.AppendReply(1, 2))
    raft.step(m.ReadIndex(7))
    take_ready(raft)
    assert not deliver(raft, 2, m.HeartbeatReply(1, 1)).read_states
    raft.applied_to(2)
    assert take_ready(raft).read_states == [(7, 2)]


def test_thesis_6_4_deposed_leader_drops_reads() -> None:
    raft = make_leader()
    raft.step(m.ReadIndex(7))
    take_ready(raft)
    raft.step(m.ReadIndex(8))
    assert deliver(raft, 2, m.Append(5, EntryId(0, 0), [], 0)).dropped_reads == [7, 8]
    raft.step(m.ReadIndex(9))
    assert take_ready(raft).dropped_reads == [9]


def test_thesis_9_6_pre_vote_changes_no_state() -> None:
    raft = make_raft((1,), term=1)
    ready = deliver(raft, 2, m.VoteRequest(2, EntryId(1, 1), pre_vote=True))
    assert ready.messages == [(2, m.VoteReply(2, True, pre_vote=True))]
    assert (raft.term, raft.vote, ready.hard_state) == (1, 0, None)


def test_thesis_9_6_lost_pre_vote_does_not_raise_term() -> None:
    raft = make_raft((1,), term=1)
    raft.step(m.Tick(5.0))
    assert (raft.role, raft.term) == (Role.CANDIDATE, 1)
    deliver(raft, 2, m.VoteReply(1, False, pre_vote=True))
    deliver(raft, 3, m.VoteReply(1, False, pre_vote=True))
    assert (raft.role, raft.term) == (Role.FOLLOWER, 1)


def test_thesis_10_2_1_appends_are_sent_before_leader_syncs() -> None:
    raft = make_leader()
    raft.step(m.Propose([b"x", b"y"]))
    ready = take_ready(raft)
    assert [target for target, _ in ready.messages] == [2, 3] and ready.first_index == 2 and len(ready.entries) == 2
    assert ready.messages[0][1] == ready.messages[1][1], "both followers get the same entries"
    deliver(raft, 2, m.AppendReply(1, 3))
    assert raft.commit == 1, "the leader counts itself only after its own sync"
    persist(raft)
    assert raft.commit == 3


def test_thesis_10_2_1_rejection_skips_whole_terms() -> None:
    raft = elect(make_raft((1, 1, 1, 5, 5, 5), term=6))
    deliver(raft, 2, m.AppendReject(7, 6, EntryId(5, 2)))
    ready = deliver(raft, 3, m.AppendReject(7, 6, EntryId(2, 1)))
    assert [raft.status().progress[position].next for position in (0, 1)] == [4, 3]
    assert [(target, each.prev) for target, each in messages_of_type(ready, m.Append)] == [(3, EntryId(2, 1))]
