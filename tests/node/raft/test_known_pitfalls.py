"""Tests of a single replica against bugs that other Raft implementations have shipped."""

from math import inf

import pytest

from argosy.node.raft import messages as m
from argosy.node.raft.core import Raft
from argosy.node.raft.membership import EMPTY_CONFIGURATION
from argosy.node.raft.messages import Configuration, Entry, EntryId, Member, Role
from tests.node.raft.single_replica import (
    THREE_VOTERS,
    Ready,
    apply,
    deliver,
    elect,
    make_leader,
    make_raft,
    messages_of_type,
    persist,
    receive,
    take_ready,
    take_work,
)

SOLE_VOTER = Configuration(1, 2, (Member(1, 1),))
EPSILON = 0.001  # An offset that puts a tick just after a heartbeat deadline.


def entry(term: int, body: bytes = b"new") -> Entry:
    return Entry(term, m.EntryKind.COMMAND, body)


# -- the local disk ----------------------------------------------------------------------------------------------


def test_sole_voter_elects_itself_and_commits_after_sync() -> None:
    raft = make_raft(configuration=SOLE_VOTER)
    raft.step(m.Tick(0.0))
    assert raft.role is Role.LEADER
    ready = take_ready(raft)
    assert ready.hard_state is not None and len(ready.entries) == 1 and raft.commit == 0
    raft.persisted_to(1, 1)
    assert raft.commit == 1 and raft.deadline == inf, "a sole voter needs no timer"
    assert raft.lease_until == inf, "no other replica could become leader"


def test_sole_voter_sends_nothing_until_term_is_durable() -> None:
    raft = make_raft(configuration=Configuration(1, 3, (Member(1, 1),), (), (Member(2, 2),)))
    raft.step(m.Tick(0.0))
    assert not take_ready(raft).messages
    raft.step(m.Tick(0.2))
    assert not take_ready(raft).messages, "heartbeats must wait too"
    raft.persisted_to(1, 1)
    assert [type(each) for _, each in take_ready(raft).messages] == [m.Append]


def test_committed_entries_are_applied_only_when_locally_durable() -> None:
    raft = make_raft()
    ready = deliver(raft, 2, m.Append(1, EntryId(0, 0), [entry(1)], 1))
    assert raft.commit == 1 and not ready.committed
    raft.persisted_to(1, 1)
    ready = take_ready(raft)
    assert (ready.first_committed_index, list(ready.committed)) == (1, [entry(1)])
    assert take_work(raft) is None, "each entry is handed out exactly once"


def test_entry_is_acknowledged_only_after_its_disk_write() -> None:
    raft = make_raft()
    append = m.Append(1, EntryId(0, 0), [entry(1)], 0)
    assert deliver(raft, 2, append).messages_after_append == [(2, m.AppendReply(1, 1))], (
        "the reply waits for the disk write"
    )
    assert deliver(raft, 2, append).messages_after_append == [(2, m.AppendReply(1, 0))], (
        "the duplicate has no disk write to wait for, so its reply covers only durable entries"
    )


def test_restart_replays_committed_unapplied_entries() -> None:
    raft = make_raft((1, 1, 1))
    deliver(raft, 2, m.Heartbeat(1, 2, 0))
    assert raft.commit == 2
    hard_state = m.HardState(1, 0, 2)
    restarted = Raft(1, THREE_VOTERS, hard_state, EntryId(0, 0), raft.log.entries, 1, raft.settings, lambda: 0.5, 0.0)
    ready = take_ready(restarted)
    assert ready.first_committed_index == 2 and [each.body for each in ready.committed] == [b"2"]


@pytest.mark.parametrize("heartbeat_stretch", [1, 3])
def test_leader_with_stalled_disk_steps_down(heartbeat_stretch: int) -> None:
    raft = make_leader(disk_stall_seconds=0.5)
    raft.support.heartbeat_stretch = heartbeat_stretch
    raft.step(m.Propose([b"x"]))
    for tick in range(1, 20):
        raft.step(m.Tick(tick / 10 + EPSILON))
        for each in (2, 3):
            receive(raft, each, m.HeartbeatReply(1, 0))
        ready = take_ready(raft)
        if raft.role is not Role.LEADER:
            break
    assert raft.role is Role.FOLLOWER and 0.5 <= tick / 10 <= 0.8
    assert messages_of_type(ready, m.SteppedDown) == [(2, m.SteppedDown(1)), (3, m.SteppedDown(1))]


# -- heartbeats, votes -------------------------------------------------------------------------------------------


def test_term_of_pre_vote_rejection_is_adopted() -> None:
    raft = make_raft(term=1)
    raft.step(m.Tick(5.0))
    deliver(raft, 2, m.VoteReply(6, False, pre_vote=True))
    assert (raft.role, raft.term) == (Role.FOLLOWER, 6)


def test_pre_vote_rejection_under_live_leader_carries_own_term() -> None:
    raft = make_raft(term=3)
    deliver(raft, 2, m.Heartbeat(3, 0, 0))
    ready = deliver(raft, 3, m.VoteRequest(3, EntryId(0, 0), pre_vote=True))
    assert ready.messages == [(3, m.VoteReply(3, False, pre_vote=True))]


def test_heartbeats_of_all_groups_are_aligned() -> None:
    raft, other = make_raft(), make_raft()
    for each, now in ((raft, 5.03), (other, 5.07)):
        each.step(m.Tick(now))
        elect(each)
    assert raft.deadline == other.deadline and 5.07 < raft.deadline < 5.1 + EPSILON
    for heartbeat in range(1, 40):
        now = raft.deadline
        for each in (raft, other):
            each.step(m.Tick(now))
            receive(each, 2, m.HeartbeatReply(each.term, 0))
        assert raft.deadline == other.deadline and abs(raft.deadline - now - 0.1) < EPSILON, (
            f"after heartbeat {heartbeat}"
        )


def test_voting_does_not_prolong_wait_for_split() -> None:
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


def test_next_stays_above_match_after_wrong_hint() -> None:
    raft = make_leader()
    raft.step(m.Propose([b"x", b"y"]))
    take_ready(raft)
    ready = deliver(raft, 2, m.AppendReject(1, 3, EntryId(0, 0)))
    assert raft.status().progress[0].next == 2
    assert messages_of_type(ready, m.Append)[0][1].prev == EntryId(1, 1)
    assert not deliver(raft, 2, m.AppendReject(1, 1, EntryId(0, 0))).messages, "a rejection at or below match is stale"


def test_lost_append_is_detected_by_heartbeats_and_resent() -> None:
    raft = make_leader()
    raft.step(m.Propose([b"x"]))
    take_ready(raft)
    deliver(raft, 2, m.HeartbeatReply(1, 0))
    ready = deliver(raft, 2, m.HeartbeatReply(1, 0))
    assert messages_of_type(ready, m.Append) == [(2, m.Append(1, EntryId(2, 1), (), 1))]
    ready = deliver(raft, 2, m.AppendReject(1, 2, EntryId(1, 1)))
    assert [each.body for each in messages_of_type(ready, m.Append)[0][1].entries] == [b"x"]


def test_in_flight_appends_are_limited_by_count() -> None:
    raft = make_leader(in_flight_appends_max=2, entries_per_append_max=1)
    raft.step(m.Propose([b"a", b"b", b"c", b"d"]))
    assert len([each for each in take_ready(raft).messages if each[0] == 2]) == 2
    deliver(raft, 2, m.AppendReply(1, 2))
    assert raft.status().progress[0].in_flight == 2 and raft.status().progress[0].next == 5


def test_in_flight_appends_are_limited_by_bytes() -> None:
    """Many groups share a connection. With 64 large Appends in flight for each, a returning node would get nothing
    else.
    """
    raft = make_leader(in_flight_bytes_max=2000, append_bytes_max=1000)
    raft.step(m.Propose([b"x" * 1000] * 10))
    assert len([each for each in take_ready(raft).messages if each[0] == 2]) == 3, (
        "the first Append takes one slot whatever its size"
    )
    for index, in_flight in ((2, 2), (3, 2), (4, 2), (11, 0)):
        deliver(raft, 2, m.AppendReply(1, index))
        assert raft.status().progress[0].in_flight == in_flight


def test_probe_leaves_out_a_large_entry() -> None:
    """Each heartbeat reply repeats a probe, and an entry of 16 MiB may take longer than that to send."""
    raft = make_leader(append_bytes_max=1000)
    raft.step(m.Propose([b"x" * 1001]))
    take_ready(raft)
    probe = deliver(raft, 2, m.AppendReject(1, 2, EntryId(1, 1))).messages
    assert [(target, each.prev.index, len(each.entries)) for target, each in probe] == [(2, 1, 0)]
    assert [len(each.entries) for _, each in deliver(raft, 2, m.AppendReply(1, 1)).messages] == [1]


def make_leader_with_lagging_follower() -> tuple[Raft, Ready]:
    """Return a leader that has compacted entries that replica 2 lacks, and its Ready after replica 2's rejection."""
    raft = make_leader()
    raft.step(m.Propose([b"x", b"y"]))
    persist(raft)
    deliver(raft, 3, m.AppendReply(1, 3))
    apply(raft, 3)
    raft.step(m.Compact(3))
    return raft, deliver(raft, 2, m.AppendReject(1, 3, EntryId(1, 1)))


def test_lagging_follower_gets_one_snapshot_at_a_time() -> None:
    raft, ready = make_leader_with_lagging_follower()
    assert ready.snapshot_targets == [2]
    for stale_message in (m.AppendReply(1, 1), m.AppendReject(1, 3, EntryId(0, 0)), m.HeartbeatReply(1, 0)):
        assert not deliver(raft, 2, stale_message).snapshot_targets


def test_replication_resumes_after_snapshot_is_acknowledged() -> None:
    raft, _ = make_leader_with_lagging_follower()
    raft.step(m.SnapshotSent(2, EntryId(3, 1)))
    assert take_ready(raft).messages == [(2, m.SnapshotOffer(1, EntryId(3, 1), THREE_VOTERS))]
    raft.step(m.Propose([b"z"]))
    assert [target for target, _ in take_ready(raft).messages] == [3]
    ready = deliver(raft, 2, m.AppendReply(1, 3))
    assert messages_of_type(ready, m.Append)[0][1].prev == EntryId(3, 1)


def test_failed_snapshot_is_retried_after_next_heartbeat() -> None:
    raft, _ = make_leader_with_lagging_follower()
    raft.step(m.SnapshotSent(2, None))
    assert not take_ready(raft).snapshot_targets
    assert deliver(raft, 2, m.HeartbeatReply(1, 0)).snapshot_targets == [2]


def test_stalled_follower_gets_snapshot_after_compaction() -> None:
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


SNAPSHOT_CONFIGURATION = Configuration(7, 9, (Member(1, 1), Member(2, 2), Member(8, 8)))


def make_follower_with_pending_snapshot() -> Raft:
    raft = make_raft((1, 1), term=1)
    deliver(raft, 2, m.Heartbeat(1, 1, 0))
    raft.applied_to(1)
    ready = deliver(raft, 2, m.SnapshotOffer(3, EntryId(9, 2), SNAPSHOT_CONFIGURATION))
    assert ready.snapshot is not None and ready.snapshot.base == EntryId(9, 2)
    return raft


def test_pending_snapshot_blocks_appends_applies_and_other_snapshots() -> None:
    raft = make_follower_with_pending_snapshot()
    assert deliver(raft, 2, m.SnapshotOffer(3, EntryId(12, 3), SNAPSHOT_CONFIGURATION)).snapshot is None
    ready = deliver(raft, 2, m.Heartbeat(3, 2, 5))
    assert ready.messages == [(2, m.HeartbeatReply(3, 5))] and not ready.committed
    assert not deliver(raft, 2, m.Append(3, EntryId(2, 1), [entry(3)], 3)).messages_after_append


def test_rejected_snapshot_can_be_offered_again() -> None:
    raft = make_follower_with_pending_snapshot()
    raft.step(m.SnapshotRejected())
    ready = deliver(raft, 2, m.Append(3, EntryId(9, 2), [], 9))
    assert [type(message) for _, message in ready.messages_after_append] == [m.AppendReject], (
        "the rejection makes the leader send another snapshot"
    )
    assert deliver(raft, 2, m.SnapshotOffer(3, EntryId(12, 3), SNAPSHOT_CONFIGURATION)).snapshot is not None


def test_snapshot_replaces_log_and_configuration() -> None:
    raft = make_follower_with_pending_snapshot()
    raft.step(m.SnapshotApplied(EntryId(9, 2), SNAPSHOT_CONFIGURATION))
    ready = take_ready(raft)
    assert ready.base == EntryId(9, 2) and ready.hard_state is not None
    assert ready.messages_after_append == [(2, m.AppendReply(3, 9))]
    assert (raft.configuration, raft.applied, raft.commit, raft.last_entry_id) == (
        SNAPSHOT_CONFIGURATION,
        9,
        9,
        EntryId(9, 2),
    )
    assert (raft.configuration_index, raft.prior_configurations) == (9, ()), "no older configuration may be restored"
    deliver(raft, 2, m.Append(3, EntryId(9, 2), [entry(3)], 10))
    ready = persist(raft)
    assert ready.first_committed_index == 10


def test_snapshot_covered_by_log_is_only_acknowledged() -> None:
    raft = make_raft((1, 1, 1))
    ready = deliver(raft, 2, m.SnapshotOffer(1, EntryId(2, 1), SNAPSHOT_CONFIGURATION))
    assert ready.snapshot is None and ready.messages_after_append == [(2, m.AppendReply(1, 2))]
    assert raft.commit == 2 and raft.last_entry_id == EntryId(3, 1)


def test_uninitialized_replica_accepts_appends_and_snapshots() -> None:
    raft = make_raft(configuration=EMPTY_CONFIGURATION, replica_id=4)
    raft.step(m.Tick(50.0))
    assert raft.role is Role.FOLLOWER and raft.deadline == inf
    assert deliver(raft, 2, m.Append(3, EntryId(0, 0), [entry(1)], 0)).messages_after_append == [
        (2, m.AppendReply(3, 1))
    ]
    assert deliver(raft, 2, m.SnapshotOffer(3, EntryId(9, 2), SNAPSHOT_CONFIGURATION)).snapshot is not None


# -- admin requests ----------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("target", "reason"), [(1, "not a voting follower"), (9, "not a voting follower")])
def test_transfer_target_must_be_another_voter(target: int, reason: str) -> None:
    raft = make_leader()
    assert reason in str(raft.step(m.TransferLeadership(target)))


def test_follower_refuses_admin_requests() -> None:
    raft = make_raft()
    for request in (m.TransferLeadership(2), m.ChangeMembership((1, 2))):
        assert "is not the leader" in str(raft.step(request))


def test_leader_refuses_admin_requests_during_transfer() -> None:
    raft = make_leader()
    raft.step(m.TransferLeadership(2))
    take_ready(raft)
    for request in (m.TransferLeadership(3), m.ChangeMembership((1, 2))):
        assert "transfer is in progress" in str(raft.step(request))


def test_change_to_unreachable_quorum_is_refused() -> None:
    raft = make_leader()
    del raft.support.supported_by[3]
    assert "new voters are reachable" in str(raft.step(m.ChangeMembership((1, 3))))
    assert raft.step(m.ChangeMembership((1, 2))) is None


def test_timeout_now_is_sent_only_once() -> None:
    raft = make_leader()
    raft.step(m.TransferLeadership(2))
    assert messages_of_type(take_ready(raft), m.TimeoutNow)
    assert not messages_of_type(deliver(raft, 2, m.AppendReply(1, 1)), m.TimeoutNow)


def test_removed_leader_sends_commit_index_and_steps_down() -> None:
    raft = make_leader()
    raft.step(m.ChangeMembership((2, 3)))
    persist(raft)
    deliver(raft, 2, m.AppendReply(1, 2))
    assert raft.commit == 1, "the removed leader must not count itself"
    deliver(raft, 3, m.AppendReply(1, 2))
    assert raft.commit == 2 and raft.role is Role.LEADER
    raft.applied_to(2)
    ready = take_ready(raft)
    assert messages_of_type(ready, m.Heartbeat) == [(2, m.Heartbeat(1, 2, 0)), (3, m.Heartbeat(1, 2, 0))]
    assert messages_of_type(ready, m.SteppedDown) and raft.role is Role.FOLLOWER


def test_campaign_request_applies_only_without_leader() -> None:
    raft = make_raft(pre_vote=False)
    raft.step(m.Campaign())
    assert raft.role is Role.CANDIDATE
    follower = make_raft(term=1)
    deliver(follower, 2, m.Heartbeat(1, 0, 0))
    follower.step(m.Campaign())
    assert follower.role is Role.FOLLOWER


def test_acknowledgement_from_older_term_or_non_member_is_ignored() -> None:
    raft = elect(make_raft((1,), term=1))
    assert not deliver(raft, 9, m.AppendReply(2, 2)).committed
    assert not deliver(raft, 2, m.AppendReply(1, 2)).committed
    assert raft.commit == 0


def test_read_is_confirmed_when_leaving_a_joint_configuration_completes_its_quorum() -> None:
    raft = make_leader()
    raft.step(m.ChangeMembership((1, 4, 5)))
    persist(raft)
    raft.step(m.ReadIndex(7))
    take_ready(raft)
    assert not deliver(raft, 4, m.HeartbeatReply(1, 1)).read_states, "the outgoing voters have not answered"
    deliver(raft, 4, m.AppendReply(1, 2))
    assert deliver(raft, 2, m.AppendReply(1, 2)).read_states == [(7, 1)]
    assert not raft.configuration.outgoing


def test_read_is_confirmed_when_the_leader_becomes_the_only_voter() -> None:
    raft = make_leader()
    raft.step(m.ChangeMembership((1, 2)))
    persist(raft)
    deliver(raft, 2, m.AppendReply(1, 2))
    raft.applied_to(2)
    raft.step(m.ReadIndex(7))
    assert not take_ready(raft).read_states
    assert raft.step(m.ChangeMembership((1,))) is None
    assert take_ready(raft).read_states == [(7, 2)]
