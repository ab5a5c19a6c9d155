"""What others shipped: each test fails when its line is broken. One replica alone."""

from math import inf

import pytest

from argosy.node.raft import messages as m
from argosy.node.raft.core import Raft
from argosy.node.raft.membership import EMPTY_CONFIGURATION
from argosy.node.raft.messages import Configuration, Entry, EntryId, Member, Ready, Role
from tests.node.raft.single_replica import (
    THREE_VOTERS,
    apply,
    deliver,
    elect,
    make_leader,
    make_raft,
    messages_of_type,
    persist,
    take_ready,
)

ALONE = Configuration(1, 2, (Member(1, 1),))
MOMENT = 0.001  # past a point of the grid of heartbeats


def entry(term: int, body: bytes = b"new") -> Entry:
    return Entry(term, m.EntryKind.COMMAND, body)


# -- the own disk ------------------------------------------------------------------------------------------------


def test_a_single_voter_elects_itself_at_its_first_tick_and_commits_after_its_own_disk_write() -> None:
    raft = make_raft(configuration=ALONE)
    raft.step(m.Tick(0.0))
    assert raft.role is Role.LEADER
    said = take_ready(raft)
    assert said.hard_state is not None and len(said.entries) == 1 and raft.commit == 0
    raft.persisted_to(1, 1)
    assert raft.commit == 1 and raft.deadline == inf, "and nothing is to be waited for"
    assert raft.lease_until == inf, "nobody else could lead"


def test_a_single_voter_shows_nobody_a_term_that_its_disk_may_forget() -> None:
    raft = make_raft(configuration=Configuration(1, 3, (Member(1, 1),), (), (Member(2, 2),)))
    raft.step(m.Tick(0.0))
    assert not take_ready(raft).messages
    raft.step(m.Tick(0.2))
    assert not take_ready(raft).messages, "no heartbeat either"
    raft.persisted_to(1, 1)
    assert [type(each) for _, each in take_ready(raft).messages] == [m.Append]


def test_committed_entries_are_handed_out_when_they_are_durable_here() -> None:
    raft = make_raft()
    said = deliver(raft, 2, m.Append(1, EntryId(0, 0), [entry(1)], 1))
    assert raft.commit == 1 and not said.committed
    raft.persisted_to(1, 1)
    said = take_ready(raft)
    assert (said.first_committed_index, list(said.committed)) == (1, [entry(1)])
    assert raft.ready() is None, "each exactly once"


def test_an_entry_on_its_way_to_disk_is_acknowledged_once_it_is_there() -> None:
    raft = make_raft()
    append = m.Append(1, EntryId(0, 0), [entry(1)], 0)
    assert deliver(raft, 2, append).messages_after_append == [(2, m.AppendReply(1, 1))], "behind its disk write"
    assert deliver(raft, 2, append).messages_after_append == [(2, m.AppendReply(1, 0))], "with nothing to wait for"


def test_a_restart_hands_out_what_is_committed_and_not_applied() -> None:
    raft = make_raft((1, 1, 1))
    deliver(raft, 2, m.Heartbeat(1, 2, 0))
    assert raft.commit == 2
    hard = m.HardState(1, 0, 2)
    again = Raft(1, THREE_VOTERS, hard, EntryId(0, 0), raft.log.entries, 1, raft.settings, lambda: 0.5, 0.0)
    said = take_ready(again)
    assert said.first_committed_index == 2 and [each.body for each in said.committed] == [b"2"]


def test_a_leader_whose_disk_stalls_stops() -> None:
    raft = make_leader(disk_stall_seconds=0.5)
    raft.step(m.Propose([b"x"]))
    for tick in range(1, 20):
        raft.step(m.Tick(tick / 10 + MOMENT))
        for each in (2, 3):
            raft.receive(each, m.HeartbeatReply(1, 0))
        said = take_ready(raft)
        if raft.role is not Role.LEADER:
            break
    assert raft.role is Role.FOLLOWER and 0.5 <= tick / 10 <= 0.8
    assert messages_of_type(said, m.SteppedDown) == [(2, m.SteppedDown(1)), (3, m.SteppedDown(1))]


# -- check-quorum, rounds, votes ---------------------------------------------------------------------------------


def test_a_leader_that_no_quorum_answers_stops_but_a_pause_of_its_own_is_not_silence() -> None:
    raft = make_leader()
    raft.step(m.Tick(60.0))
    assert raft.role is Role.LEADER
    for tick in range(1, 8):
        raft.step(m.Tick(60.0 + tick / 10 + MOMENT))
    assert raft.role is Role.FOLLOWER


def test_one_follower_that_answers_is_a_quorum_of_three() -> None:
    raft = make_leader()
    for tick in range(1, 30):
        raft.step(m.Tick(tick / 10))
        raft.receive(3, m.HeartbeatReply(1, 0))
    assert raft.role is Role.LEADER


def test_the_term_of_a_pre_votes_rejection_is_heeded() -> None:
    raft = make_raft(term=1)
    raft.step(m.Tick(5.0))
    deliver(raft, 2, m.VoteReply(6, False, pre_vote=True))
    assert (raft.role, raft.term) == (Role.FOLLOWER, 6)


def test_a_pre_vote_is_refused_with_the_own_term_while_the_leader_lives() -> None:
    raft = make_raft(term=3)
    deliver(raft, 2, m.Heartbeat(3, 0, 0))
    said = deliver(raft, 3, m.VoteRequest(3, EntryId(0, 0), pre_vote=True))
    assert said.messages == [(3, m.VoteReply(3, False, pre_vote=True))]


def test_the_heartbeats_of_all_groups_of_a_node_leave_together() -> None:
    raft, other = make_raft(), make_raft()
    for each, moment in ((raft, 5.03), (other, 5.07)):
        each.step(m.Tick(moment))
        elect(each)
    assert raft.deadline == other.deadline and 5.07 < raft.deadline < 5.1 + MOMENT
    for beat in range(1, 40):
        moment = raft.deadline
        for each in (raft, other):
            each.step(m.Tick(moment))
            each.receive(2, m.HeartbeatReply(each.term, 0))
        assert raft.deadline == other.deadline and abs(raft.deadline - moment - 0.1) < MOMENT, f"after beat {beat}"


def test_a_newcomer_waits_once_for_its_split_however_often_it_votes() -> None:
    raft = make_raft(configuration=EMPTY_CONFIGURATION)
    until = raft.deadline
    for term in range(1, 9):
        raft.step(m.Tick(term / 10))
        assert messages_of_type(deliver(raft, 2, m.VoteRequest(term, EntryId(0, 0))), m.VoteReply) == [
            (2, m.VoteReply(term, True))
        ]
        assert not deliver(raft, 2, m.Heartbeat(term, 0, 0)).messages
    assert raft.deadline == until
    raft.step(m.Tick(until))
    assert deliver(raft, 2, m.Heartbeat(8, 0, 0)).messages == [(2, m.HeartbeatReply(8, 0))]


# -- probes, hints, snapshots ------------------------------------------------------------------------------------


def test_next_stays_above_match_after_a_wrong_hint() -> None:
    raft = make_leader()
    raft.step(m.Propose([b"x", b"y"]))
    take_ready(raft)
    said = deliver(raft, 2, m.AppendReject(1, 3, EntryId(0, 0)))
    assert raft.status().progress[0].next == 2
    assert messages_of_type(said, m.Append)[0][1].prev == EntryId(1, 1)
    assert not deliver(raft, 2, m.AppendReject(1, 1, EntryId(0, 0))).messages, "at or below match it is old"


def test_a_lost_append_is_found_by_the_heartbeats_and_sent_again() -> None:
    raft = make_leader()
    raft.step(m.Propose([b"x"]))
    take_ready(raft)
    deliver(raft, 2, m.HeartbeatReply(1, 0))
    said = deliver(raft, 2, m.HeartbeatReply(1, 0))
    assert messages_of_type(said, m.Append) == [(2, m.Append(1, EntryId(2, 1), [], 1))]
    said = deliver(raft, 2, m.AppendReject(1, 2, EntryId(1, 1)))
    assert [each.body for each in messages_of_type(said, m.Append)[0][1].entries] == [b"x"]


def test_the_pipeline_has_a_limit_and_goes_on_with_each_answer() -> None:
    raft = make_leader(in_flight_appends_max=2, entries_per_append_max=1)
    raft.step(m.Propose([b"a", b"b", b"c", b"d"]))
    assert len([each for each in take_ready(raft).messages if each[0] == 2]) == 2
    deliver(raft, 2, m.AppendReply(1, 2))
    assert raft.status().progress[0].in_flight == 2 and raft.status().progress[0].next == 5


def test_the_pipeline_has_a_limit_of_bytes_too() -> None:
    """Many groups share a link: with 64 large Appends of each in flight, a node that comes back would get no other."""
    raft = make_leader(in_flight_bytes_max=2000, append_bytes_max=1000)
    raft.step(m.Propose([b"x" * 1000] * 10))
    assert len([each for each in take_ready(raft).messages if each[0] == 2]) == 3, "the first is not weighed"
    for index, flying in ((2, 2), (3, 2), (4, 2), (11, 0)):
        deliver(raft, 2, m.AppendReply(1, index))
        assert raft.status().progress[0].in_flight == flying


def behind() -> tuple[Raft, Ready]:
    """A leader that has compacted what replica 2 lacks, and what it said when it learned of it."""
    raft = make_leader()
    raft.step(m.Propose([b"x", b"y"]))
    persist(raft)
    deliver(raft, 3, m.AppendReply(1, 3))
    apply(raft, 3)
    raft.step(m.Compact(3))
    return raft, deliver(raft, 2, m.AppendReject(1, 3, EntryId(1, 1)))


def test_a_follower_behind_the_log_gets_one_snapshot_at_a_time() -> None:
    raft, said = behind()
    assert said.snapshot_targets == [2]
    for late in (m.AppendReply(1, 1), m.AppendReject(1, 3, EntryId(0, 0)), m.HeartbeatReply(1, 0)):
        assert not deliver(raft, 2, late).snapshot_targets


def test_after_its_rows_a_follower_is_offered_the_snapshot_and_then_streamed_to() -> None:
    raft, _ = behind()
    raft.step(m.SnapshotSent(2, EntryId(3, 1)))
    assert take_ready(raft).messages == [(2, m.SnapshotOffer(1, EntryId(3, 1), THREE_VOTERS))]
    raft.step(m.Propose([b"z"]))
    assert [target for target, _ in take_ready(raft).messages] == [3]
    said = deliver(raft, 2, m.AppendReply(1, 3))
    assert messages_of_type(said, m.Append)[0][1].prev == EntryId(3, 1)


def test_a_snapshot_that_failed_is_tried_again_after_the_next_heartbeat() -> None:
    raft, _ = behind()
    raft.step(m.SnapshotSent(2, None))
    assert not take_ready(raft).snapshot_targets
    assert deliver(raft, 2, m.HeartbeatReply(1, 0)).snapshot_targets == [2]


def test_a_silent_stream_whose_next_entry_was_compacted_gets_a_snapshot() -> None:
    raft = make_leader(in_flight_appends_max=1, entries_per_append_max=1)
    raft.step(m.Propose([b"x", b"y", b"z"]))
    persist(raft)
    for index in (2, 3, 4):
        deliver(raft, 3, m.AppendReply(1, index))
    apply(raft, 4)
    raft.step(m.Compact(4))
    assert raft.status().progress[0].next == 3
    deliver(raft, 2, m.HeartbeatReply(1, 0))
    assert deliver(raft, 2, m.HeartbeatReply(1, 0)).snapshot_targets == [2]


OFFERED = Configuration(7, 9, (Member(1, 1), Member(2, 2), Member(8, 8)))


def offered() -> Raft:
    raft = make_raft((1, 1), term=1)
    deliver(raft, 2, m.Heartbeat(1, 1, 0))
    raft.applied_to(1)
    said = deliver(raft, 2, m.SnapshotOffer(3, EntryId(9, 2), OFFERED))
    assert said.snapshot is not None and said.snapshot.base == EntryId(9, 2)
    return raft


def test_while_a_snapshot_is_restored_no_second_one_begins_and_nothing_is_applied_or_appended() -> None:
    raft = offered()
    assert deliver(raft, 2, m.SnapshotOffer(3, EntryId(12, 3), OFFERED)).snapshot is None
    said = deliver(raft, 2, m.Heartbeat(3, 2, 5))
    assert said.messages == [(2, m.HeartbeatReply(3, 5))] and not said.committed
    assert not deliver(raft, 2, m.Append(3, EntryId(2, 1), [entry(3)], 3)).messages_after_append


def test_what_was_offered_and_not_taken_is_asked_for_again() -> None:
    raft = offered()
    raft.step(m.SnapshotRejected())
    said = deliver(raft, 2, m.Append(3, EntryId(9, 2), [], 9))
    assert [type(message) for _, message in said.messages_after_append] == [m.AppendReject], (
        "so the leader sends another one"
    )
    assert deliver(raft, 2, m.SnapshotOffer(3, EntryId(12, 3), OFFERED)).snapshot is not None


def test_after_a_snapshot_log_and_configuration_are_the_snapshots() -> None:
    raft = offered()
    raft.step(m.SnapshotApplied(EntryId(9, 2), OFFERED))
    said = take_ready(raft)
    assert said.base == EntryId(9, 2) and said.hard_state is not None
    assert said.messages_after_append == [(2, m.AppendReply(3, 9))]
    assert (raft.configuration, raft.applied, raft.commit, raft.last_entry_id) == (OFFERED, 9, 9, EntryId(9, 2))
    assert (raft.configuration_index, raft.prior_configurations) == (9, ()), (
        "no older entry's configuration can come back"
    )
    deliver(raft, 2, m.Append(3, EntryId(9, 2), [entry(3)], 10))
    said = persist(raft)
    assert said.first_committed_index == 10


def test_a_snapshot_of_what_is_here_already_is_only_acknowledged() -> None:
    raft = make_raft((1, 1, 1))
    said = deliver(raft, 2, m.SnapshotOffer(1, EntryId(2, 1), OFFERED))
    assert said.snapshot is None and said.messages_after_append == [(2, m.AppendReply(1, 2))]
    assert raft.commit == 2 and raft.last_entry_id == EntryId(3, 1)


def test_a_replica_that_knows_nothing_takes_what_its_leader_sends() -> None:
    raft = make_raft(configuration=EMPTY_CONFIGURATION, replica_id=4)
    raft.step(m.Tick(50.0))
    assert raft.role is Role.FOLLOWER and raft.deadline == inf
    assert deliver(raft, 2, m.Append(3, EntryId(0, 0), [entry(1)], 0)).messages_after_append == [
        (2, m.AppendReply(3, 1))
    ]
    assert deliver(raft, 2, m.SnapshotOffer(3, EntryId(9, 2), OFFERED)).snapshot is not None


# -- orders ------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("target", "why"), [(1, "no other voter"), (9, "no other voter")])
def test_leadership_is_handed_only_to_another_voter(target: int, why: str) -> None:
    raft = make_leader()
    assert why in str(raft.step(m.TransferLeadership(target)))


def test_who_does_not_lead_refuses_orders() -> None:
    raft = make_raft()
    for order in (m.TransferLeadership(2), m.ChangeMembership((1, 2))):
        assert "does not lead" in str(raft.step(order))


def test_a_leader_that_hands_over_takes_no_other_order() -> None:
    raft = make_leader()
    raft.step(m.TransferLeadership(2))
    take_ready(raft)
    for order in (m.TransferLeadership(3), m.ChangeMembership((1, 2))):
        assert "handed over" in str(raft.step(order))


def test_no_voters_are_chosen_of_whom_too_few_are_heard() -> None:
    raft = make_leader()
    for beat in range(1, raft.settings.missed_heartbeats_max + 2):
        raft.step(m.Tick(0.1 * beat))
        deliver(raft, 2, m.HeartbeatReply(1, 0))
    assert "are heard" in str(raft.step(m.ChangeMembership((1, 3))))
    assert raft.step(m.ChangeMembership((1, 2))) is None


def test_nobody_is_told_to_campaign_twice() -> None:
    raft = make_leader()
    raft.step(m.TransferLeadership(2))
    assert messages_of_type(take_ready(raft), m.TimeoutNow)
    assert not messages_of_type(deliver(raft, 2, m.AppendReply(1, 1)), m.TimeoutNow)


def test_a_removed_leader_tells_the_commit_index_and_goes() -> None:
    raft = make_leader()
    raft.step(m.ChangeMembership((2, 3)))
    persist(raft)
    deliver(raft, 2, m.AppendReply(1, 2))
    assert raft.commit == 1, "it does not count itself"
    deliver(raft, 3, m.AppendReply(1, 2))
    assert raft.commit == 2 and raft.role is Role.LEADER
    raft.applied_to(2)
    said = take_ready(raft)
    assert messages_of_type(said, m.Heartbeat) == [(2, m.Heartbeat(1, 2, 0)), (3, m.Heartbeat(1, 2, 0))]
    assert messages_of_type(said, m.SteppedDown) and raft.role is Role.FOLLOWER


def test_an_election_may_be_asked_for_where_nobody_leads() -> None:
    raft = make_raft(pre_vote=False)
    raft.step(m.Campaign())
    assert raft.role is Role.CANDIDATE
    follower = make_raft(term=1)
    deliver(follower, 2, m.Heartbeat(1, 0, 0))
    follower.step(m.Campaign())
    assert follower.role is Role.FOLLOWER


def test_a_leader_counts_nothing_of_an_older_term_or_of_a_stranger() -> None:
    raft = elect(make_raft((1,), term=1))
    assert not deliver(raft, 9, m.AppendReply(2, 2)).committed
    assert not deliver(raft, 2, m.AppendReply(1, 2)).committed
    assert raft.commit == 0
