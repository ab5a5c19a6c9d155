"""Tests of `advance` and the replica: the order of the stages, admin requests, wait tokens and background tasks."""

from argosy.node.protocol.messages import Busy, Done, NotLeader, Refused
from argosy.node.protocol.state_machine import ApplyResult, Wait
from argosy.node.raft.messages import (
    Append,
    AppendReject,
    AppendReply,
    Compact,
    Configuration,
    Entry,
    EntryId,
    EntryKind,
    HeartbeatReply,
    Member,
    SnapshotApplied,
    SnapshotOffer,
    TimeoutNow,
    VoteReply,
    VoteRequest,
)
from tests.node.replica.advance_support import WITHOUT_REPLICA_1, append_committed, configuration_entry, entry
from tests.node.support.replica_harness import (
    GROUP,
    INITIAL_ENTRY_ID,
    ReplicaHarness,
    Signal,
    get,
    put,
    record_run,
    wait_for_signal,
)

NO_LEADER = NotLeader(GROUP, 0, "")


def call_names(harness: ReplicaHarness) -> list[str]:
    return [each[0] for each in harness.calls]


# -- admin requests --------------------------------------------------------------------------------------------------


def test_admin_request_is_redirected_unless_leader_is_serving():
    for harness in (ReplicaHarness(3), ReplicaHarness(3).elect()):
        harness.change_members(1, (11,))
        assert harness.replies == {1: NO_LEADER}
        assert harness.raft.configuration == harness.replica.configuration
    harness = ReplicaHarness(3)
    harness.transfer(1, 12)
    assert harness.replies == {1: NO_LEADER}


def test_membership_change_is_answered_when_applied():
    harness = ReplicaHarness().serve()
    harness.change_members(1, (11,), (12,))
    assert harness.request_queues == {1: "config_changes"}
    assert not harness.calls_of("add_timeout"), "a timeout must never complete the change"
    harness.run_until_idle()
    assert not harness.replies
    assert harness.replica.configuration.version == 1, "the new configuration is in effect, but not applied"
    harness.sync()
    assert harness.replies == {1: Done()}
    assert harness.replica.configuration == harness.machine.configuration == harness.raft.configuration
    assert harness.replica.configuration.version == 2


def test_joint_change_is_answered_after_leaving_joint_configuration():
    harness = ReplicaHarness(3).serve()
    harness.change_members(1, (11,))
    harness.run_until_idle()
    harness.sync()
    harness.receive(2, AppendReply(2, 3))
    assert harness.replica.configuration.outgoing, "only the joint configuration is applied"
    assert not harness.replies
    harness.sync()
    assert not harness.replica.configuration.outgoing
    assert harness.replies == {1: Done()}


def test_invalid_membership_change_is_refused_without_effect():
    harness = ReplicaHarness().serve()
    harness.change_members(1, ())
    harness.run_until_idle()
    assert harness.replies == {1: Refused("group 7: a group needs at least one voter")}
    assert (harness.request_queues, harness.raft.last_entry_id.index) == ({}, 2)


def test_refusal_goes_only_to_the_refused_request():
    harness = ReplicaHarness(3).serve()
    harness.change_members(1, (11, 12, 13), (14,))
    harness.change_members(2, (11, 12))
    assert harness.replies == {2: Refused("group 7: an earlier membership change is not committed yet")}
    harness.transfer(3, 12)
    harness.transfer(4, 13)
    assert harness.replies[3] == Done()
    assert harness.replies[4] == Refused("group 7: a leadership transfer is in progress")
    harness.run_until_idle()
    assert harness.request_queues == {1: "config_changes"}


def test_applying_earlier_change_does_not_answer_later_one():
    harness = ReplicaHarness(3, apply_later_bytes=0).serve()
    harness.change_members(1, (11, 12, 13), (14,))
    harness.run_until_idle()
    harness.sync()
    harness.acknowledge(3)
    assert (harness.raft.commit, harness.raft.applied) == (3, 2), "committed, and not applied yet"
    harness.change_members(2, (11, 12, 13))
    harness.run_until_idle()
    harness.replica.apply_committed()
    assert harness.replies == {1: Done()}
    assert harness.request_queues == {2: "config_changes"}


def test_leadership_transfer_targets_the_voter_on_a_node():
    harness = ReplicaHarness(3).serve()
    harness.transfer(1, 12)
    assert harness.replies == {1: Done()}
    harness.run_until_idle()
    assert harness.sent_messages == [(2, TimeoutNow(2))]


def test_transfer_to_node_without_voter_is_refused():
    harness = ReplicaHarness(3).serve()
    for request_id, node in enumerate((14, 2)):
        harness.transfer(request_id, node)
        assert harness.replies[request_id] == Refused(f"node {node} has no voter of group 7")
    harness.run_until_idle()
    assert harness.raft.accepts_proposals


def test_transfer_to_current_leader_has_no_effect():
    harness = ReplicaHarness().serve()
    harness.change_members(1, (11,), (12,))
    harness.transfer(2, 11)
    harness.run_until_idle()
    assert harness.replies == {2: Done()}
    assert harness.raft.accepts_proposals
    harness.sync()
    assert harness.replies[1] == Done()


def test_admitted_command_commits_before_timeout_now_is_sent():
    harness = ReplicaHarness(3).serve()
    harness.submit(put(1))
    harness.transfer(2, 12)
    assert harness.request_queues == {1: "proposed"}
    harness.submit_and_run(put(3))
    assert harness.replies == {2: Done(), 3: Busy()}
    harness.sync()
    assert not [each for each in harness.sent_messages if type(each[1]) is TimeoutNow], "the target lacks an entry"
    harness.acknowledge(3)
    assert harness.sent_messages[-1] == (2, TimeoutNow(2))
    assert harness.replies[1] == b"+x"


# -- the order of persisting, sending and applying -------------------------------------------------------------------


def test_ready_is_persisted_then_sent_then_applied():
    harness = ReplicaHarness(3).serve()
    harness.submit_and_run(put(1))
    harness.sync()
    harness.calls.clear()
    harness.submit(put(2))
    harness.receive(2, AppendReply(2, 3))
    assert call_names(harness) == ["admit", "persist", "send", "apply", "reply", "commit_batch"]
    change = harness.calls[1][1]
    assert (change.first_index, len(change.entries), tuple(change.hard_state)) == (4, 1, (2, 1, 3))


def test_append_reply_waits_for_log_sync():
    harness = ReplicaHarness(3)
    harness.receive(3, Append(3, INITIAL_ENTRY_ID, (entry(b"a"),), 1))
    assert not harness.sent_messages, "the acknowledgement must wait for the sync"
    harness.sync()
    assert harness.sent_messages == [(3, AppendReply(3, 2))]
    harness.calls.clear()
    harness.receive(3, Append(3, INITIAL_ENTRY_ID, (entry(b"a"),), 1))
    assert harness.calls == [("send_after_sync", [(3, AppendReply(3, 2))])], (
        "a duplicate needs no write, and the log batcher knows which writes are in flight"
    )


def test_vote_is_persisted_before_it_is_sent():
    harness = ReplicaHarness(3)
    harness.receive(2, VoteRequest(2, INITIAL_ENTRY_ID))
    (change,) = [each[1] for each in harness.calls_of("persist")]
    assert (tuple(change.hard_state), change.entries) == ((2, 2, 1), ())
    assert not harness.sent_messages
    harness.sync()
    assert harness.sent_messages == [(2, VoteReply(2, True))]


def test_log_reset_by_snapshot_is_persisted():
    harness = ReplicaHarness(3)
    harness.receive(3, SnapshotOffer(3, EntryId(9, 3), WITHOUT_REPLICA_1))
    assert harness.calls[-1] == ("handle_offer", SnapshotOffer(3, EntryId(9, 3), WITHOUT_REPLICA_1))
    harness.store.schedule(harness.replica)
    harness.raft.step(SnapshotApplied(EntryId(9, 3), WITHOUT_REPLICA_1))
    harness.run_until_idle()
    assert harness.calls_of("persist")[-1][1].base == (9, 3)


# -- applying --------------------------------------------------------------------------------------------------------


def test_small_batches_apply_immediately_and_large_ones_are_deferred():
    harness = ReplicaHarness(3, apply_later_bytes=2)
    append_committed(harness, entry(b"a"))
    assert harness.calls_of("apply", "schedule_apply") == [("apply", b"a", None)]
    harness.receive(3, Append(3, EntryId(2, 3), (entry(b"b"), entry(b"c")), 4))
    harness.sync()
    assert len(harness.calls_of("schedule_apply")) == 1
    assert [first for first, _ in harness.replica.pending().apply_queue] == [3]
    assert (harness.raft.commit, harness.raft.applied) == (4, 2)
    harness.replica.apply_committed()
    assert [body for _, body, _ in harness.calls_of("apply")] == [b"a", b"b", b"c"]
    assert (harness.replica.pending().apply_queue, harness.raft.applied) == ([], 4)
    harness.replica.apply_committed()
    assert len(harness.calls_of("apply")) == 3, "no entry is applied twice"


def test_later_entries_apply_after_deferred_ones():
    harness = ReplicaHarness(3, apply_later_bytes=2)
    append_committed(harness, entry(b"a"), entry(b"b"))
    assert not harness.calls_of("apply")
    harness.receive(3, Append(3, EntryId(3, 3), (entry(b"c"),), 4))
    harness.sync()
    assert [body for _, body, _ in harness.calls_of("apply")] == [b"a", b"b", b"c"]
    assert [index for _, index, _ in harness.calls_of("commit_batch")] == [3, 4]


def test_deferred_entries_are_applied_before_a_read():
    harness = ReplicaHarness(3, apply_later_bytes=0).serve()
    harness.submit_and_run(get(1))
    harness.calls.clear()
    harness.submit_and_run(put(2))
    harness.sync()
    harness.receive(2, HeartbeatReply(2, 1), AppendReply(2, 3))
    assert harness.calls_of("schedule_apply", "apply", "read") == [
        ("schedule_apply",),
        ("apply", b"+x", 2),
        ("read", 1),
    ]


def test_deferred_entries_are_applied_before_sending_a_snapshot():
    harness = ReplicaHarness(3, apply_later_bytes=0).serve()
    harness.raft.step(Compact(2))
    harness.submit_and_run(put(1))
    harness.sync()
    harness.calls.clear()
    harness.receive(2, AppendReply(2, 3))
    assert not harness.calls_of("apply")
    harness.receive(3, AppendReject(2, 1, EntryId(0, 0)))
    assert harness.calls_of("apply", "queue_snapshot") == [("apply", b"+x", 1), ("queue_snapshot", 3)]


def test_deferred_entries_are_applied_before_installing_a_snapshot():
    harness = ReplicaHarness(3, apply_later_bytes=0)
    append_committed(harness, entry(b"a"))
    harness.receive(3, SnapshotOffer(3, EntryId(9, 3), WITHOUT_REPLICA_1))
    assert harness.calls_of("apply", "handle_offer") == [
        ("apply", b"a", None), ("handle_offer", SnapshotOffer(3, EntryId(9, 3), WITHOUT_REPLICA_1)),
    ]  # fmt: skip


def test_noop_entry_advances_index_without_reaching_state_machine():
    harness = ReplicaHarness(3)
    append_committed(harness, Entry(3, EntryKind.NOOP, b""), entry(b"a"))
    assert harness.calls_of("apply") == [("apply", b"a", None)]
    assert [index for _, index, _ in harness.calls_of("commit_batch")] == [3]
    assert harness.raft.applied == 3


def test_replica_is_removed_when_applied_configuration_omits_it():
    harness = ReplicaHarness(3)
    harness.receive(3, Append(3, INITIAL_ENTRY_ID, (configuration_entry(WITHOUT_REPLICA_1),), 1))
    harness.sync()
    assert not harness.calls_of("removed"), "the configuration is not committed yet"
    harness.receive(3, Append(3, EntryId(2, 3), (), 2))
    assert call_names(harness)[-2:] == ["commit_batch", "removed"], "the batch is committed before the removal"
    assert harness.raft.applied == 2


def test_replica_survives_configuration_that_predates_it():
    harness = ReplicaHarness(3)
    before = Configuration(2, harness.replica.replica_id, WITHOUT_REPLICA_1.voters)
    harness.receive(3, Append(3, INITIAL_ENTRY_ID, (configuration_entry(before),), 2))
    harness.sync()
    assert harness.replica.configuration == before and not harness.calls_of("removed")


def test_learner_and_outgoing_voter_are_not_removed():
    me = Member(1, 11)
    harness = ReplicaHarness(3)
    for configuration in (
        Configuration(2, 4, WITHOUT_REPLICA_1.voters, (), (me,)),
        Configuration(3, 4, WITHOUT_REPLICA_1.voters, (me, *WITHOUT_REPLICA_1.voters)),
    ):
        last = harness.raft.last_entry_id
        harness.receive(3, Append(3, last, (configuration_entry(configuration),), last.index + 1))
        harness.sync()
        assert harness.replica.configuration == configuration
    assert not harness.calls_of("removed")


# -- wait tokens -----------------------------------------------------------------------------------------------------


def test_applied_entry_is_answered_before_its_waiters_are_woken():
    harness = ReplicaHarness().serve()
    harness.machine.apply_results[b"+a"] = ApplyResult("applied", wake_tokens=("one", "two"))
    harness.machine.outcomes.update({2: [Wait("one")], 3: [Wait("two")], 4: [Wait("three")]})
    harness.submit_and_run(put(1, b"a"), get(2), get(3), get(4))
    harness.sync()
    assert list(harness.replies.items()) == [(1, "applied"), (2, "read"), (3, "read")]
    assert harness.request_queues == {4: "parked"}


def test_parked_reply_is_sent_unchanged_when_token_wakes():
    harness, signal = ReplicaHarness().serve(), Signal()
    harness.machine.apply_results[b"+x"] = ApplyResult("applied", wait=Wait("token", wait_for_signal(signal), 2.0))
    harness.submit_and_run(put(1))
    harness.sync()
    assert harness.request_queues == {1: "parked"}
    assert harness.calls_of("add_timeout") == [("add_timeout", "token", 2.0)]
    harness.store.set_signal(signal)
    assert harness.replies == {1: "applied"}
    assert len(harness.calls_of("admit")) == 1, "the request is not admitted again"


def test_follower_neither_parks_nor_replies_when_applying():
    harness = ReplicaHarness(3)
    harness.machine.apply_results[b"a"] = ApplyResult("applied", wait=Wait("token"))
    append_committed(harness, entry(b"a"))
    assert (harness.replies, harness.request_queues) == ({}, {})


# -- background tasks ------------------------------------------------------------------------------------------------


def test_background_tasks_start_only_when_leader_serves():
    ran: list[int] = []
    harness = ReplicaHarness()
    harness.machine.tasks = [record_run(ran, 1), record_run(ran, 2)]
    harness.elect()
    assert not ran
    harness.sync()
    assert ran == [1, 2]
    harness.machine.tasks = [record_run(ran, 3)]
    harness.tick(0.1)
    assert ran == [1, 2, 3]


def test_former_leader_starts_no_background_tasks():
    harness = ReplicaHarness(3).serve()
    ran: list[int] = []
    harness.machine.tasks = [record_run(ran, 1)]
    harness.lose_leadership()
    assert not ran
    assert not harness.calls_of("start_task")
