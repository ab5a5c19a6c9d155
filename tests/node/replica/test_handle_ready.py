"""What a replica does in a cycle: persist, send, apply, seal; orders; duties; tokens that applying wakes."""

from argosy.node.protocol.messages import Busy, Done, NotLeader, Refused
from argosy.node.protocol.state_machine import ApplyResult, Wait
from argosy.node.raft.membership import encode_configuration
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

NOBODY_KNOWN = NotLeader(GROUP, 0, "")
OTHERS = Configuration(2, 4, (Member(2, 12), Member(3, 13)))


def entry(body: bytes, term: int = 3) -> Entry:
    return Entry(term, EntryKind.COMMAND, body)


def configures(configuration: Configuration) -> Entry:
    return Entry(3, EntryKind.CONFIGURATION, encode_configuration(configuration))


def follow(stage: ReplicaHarness, *entries: Entry) -> None:
    """Entries of replica 3, all of them committed, follow on the first; they are durable at once."""
    stage.receive(3, Append(3, INITIAL_ENTRY_ID, entries, 1 + len(entries)))
    stage.sync()


def names(stage: ReplicaHarness) -> list[str]:
    return [each[0] for each in stage.calls]


# -- orders ----------------------------------------------------------------------------------------------------------


def test_an_order_to_who_does_not_lead_or_not_yet_serve_is_told_so():
    for stage in (ReplicaHarness(3), ReplicaHarness(3).elect()):
        stage.change_members(1, (11,))
        assert stage.replies == {1: NOBODY_KNOWN}
        assert stage.raft.configuration == stage.replica.configuration
    stage = ReplicaHarness(3)
    stage.transfer(1, 12)
    assert stage.replies == {1: NOBODY_KNOWN}


def test_a_change_of_members_is_done_when_it_is_applied():
    stage = ReplicaHarness().serve()
    stage.change_members(1, (11,), (12,))
    assert stage.request_queues == {1: "ordered"}
    assert not stage.calls_of("alarm"), "it is never told done because time has passed"
    stage.run_until_idle()
    assert not stage.replies
    assert stage.replica.configuration.version == 1, "in use, and not applied"
    stage.sync()
    assert stage.replies == {1: Done()}
    assert stage.replica.configuration == stage.machine.configuration == stage.raft.configuration
    assert stage.replica.configuration.version == 2


def test_a_change_through_a_joint_configuration_is_done_when_that_is_left():
    stage = ReplicaHarness(3).serve()
    stage.change_members(1, (11,))
    stage.run_until_idle()
    stage.sync()
    stage.receive(2, AppendReply(2, 3))
    assert stage.replica.configuration.outgoing, "half of what was ordered is applied"
    assert not stage.replies
    stage.sync()
    assert not stage.replica.configuration.outgoing
    assert stage.replies == {1: Done()}


def test_a_change_that_the_core_does_not_take_is_refused_and_nothing_changes():
    stage = ReplicaHarness().serve()
    stage.change_members(1, ())
    stage.run_until_idle()
    assert stage.replies == {1: Refused("group 7: a group needs a voter")}
    assert (stage.request_queues, stage.raft.last_entry_id.index) == ({}, 2)


def test_a_refusal_answers_the_order_that_was_refused_and_no_other():
    stage = ReplicaHarness(3).serve()
    stage.change_members(1, (11, 12, 13), (14,))
    stage.change_members(2, (11, 12))
    assert stage.replies == {2: Refused("group 7: an earlier change is not committed yet")}
    stage.transfer(3, 12)
    stage.transfer(4, 13)
    assert stage.replies[3] == Done()
    assert stage.replies[4] == Refused("group 7: leadership is being handed over")
    stage.run_until_idle()
    assert stage.request_queues == {1: "ordered"}


def test_a_change_is_not_done_when_an_earlier_one_is_applied():
    stage = ReplicaHarness(3, apply_later_bytes=0).serve()
    stage.change_members(1, (11, 12, 13), (14,))
    stage.run_until_idle()
    stage.sync()
    stage.acknowledge(3)
    assert (stage.raft.commit, stage.raft.applied) == (3, 2), "committed, and not applied yet"
    stage.change_members(2, (11, 12, 13))
    stage.run_until_idle()
    stage.replica.apply_committed()
    assert stage.replies == {1: Done()}
    assert stage.request_queues == {2: "ordered"}


def test_leadership_is_handed_to_the_voter_on_a_node():
    stage = ReplicaHarness(3).serve()
    stage.transfer(1, 12)
    assert stage.replies == {1: Done()}
    stage.run_until_idle()
    assert stage.sent_messages == [(2, TimeoutNow(2))]


def test_leadership_is_handed_to_no_node_without_a_voter():
    stage = ReplicaHarness(3).serve()
    for copy, node in enumerate((14, 2)):
        stage.transfer(copy, node)
        assert stage.replies[copy] == Refused(f"node {node} has no voter of group 7")
    stage.run_until_idle()
    assert stage.raft.accepts_proposals


def test_leadership_is_not_handed_to_who_has_it_and_nothing_else_is_disturbed():
    stage = ReplicaHarness().serve()
    stage.change_members(1, (11,), (12,))
    stage.transfer(2, 11)
    stage.run_until_idle()
    assert stage.replies == {2: Done()}
    assert stage.raft.accepts_proposals
    stage.sync()
    assert stage.replies[1] == Done()


def test_what_was_admitted_is_proposed_before_leadership_is_handed_over():
    stage = ReplicaHarness(3).serve()
    stage.submit(put(1))
    stage.transfer(2, 12)
    assert stage.request_queues == {1: "waiting"}
    stage.submit_and_run(put(3))
    assert stage.replies == {2: Done(), 3: Busy()}
    stage.sync()
    assert not [each for each in stage.sent_messages if type(each[1]) is TimeoutNow], "the target lacks an entry"
    stage.acknowledge(3)
    assert stage.sent_messages[-1] == (2, TimeoutNow(2))
    assert stage.replies[1] == b"+x"


# -- the order of a cycle --------------------------------------------------------------------------------------------


def test_what_is_to_be_durable_is_handed_over_before_messages_leave_and_these_before_entries_are_applied():
    stage = ReplicaHarness(3).serve()
    stage.submit_and_run(put(1))
    stage.sync()
    stage.calls.clear()
    stage.submit(put(2))
    stage.receive(2, AppendReply(2, 3))
    assert names(stage) == ["admit", "persist", "send", "apply", "reply", "seal"]
    change = stage.calls[1][1]
    assert (change.first_index, len(change.entries), tuple(change.hard_state)) == (4, 1, (2, 1, 3))


def test_promises_go_with_what_they_wait_for():
    stage = ReplicaHarness(3)
    stage.receive(3, Append(3, INITIAL_ENTRY_ID, (entry(b"a"),), 1))
    assert not stage.sent_messages, "the acknowledgement leaves when the disk has answered"
    stage.sync()
    assert stage.sent_messages == [(3, AppendReply(3, 2))]
    stage.calls.clear()
    stage.receive(3, Append(3, INITIAL_ENTRY_ID, (entry(b"a"),), 1))
    assert stage.calls == [("promise", [(3, AppendReply(3, 2))])], "nothing is new: the holder knows what is on its way"


def test_a_vote_alone_is_persisted_before_it_is_told():
    stage = ReplicaHarness(3)
    stage.receive(2, VoteRequest(2, INITIAL_ENTRY_ID))
    (change,) = [each[1] for each in stage.calls_of("persist")]
    assert (tuple(change.hard_state), change.entries) == ((2, 2, 1), ())
    assert not stage.sent_messages
    stage.sync()
    assert stage.sent_messages == [(2, VoteReply(2, True))]


def test_a_log_that_begins_anew_is_persisted():
    stage = ReplicaHarness(3)
    stage.receive(3, SnapshotOffer(3, EntryId(9, 3), OTHERS))
    assert stage.calls[-1] == ("take snapshot", SnapshotOffer(3, EntryId(9, 3), OTHERS))
    stage.store.schedule(stage.replica)
    stage.raft.step(SnapshotApplied(EntryId(9, 3), OTHERS))
    stage.run_until_idle()
    assert stage.calls_of("persist")[-1][1].base == (9, 3)


# -- applying --------------------------------------------------------------------------------------------------------


def test_few_entries_are_applied_at_once_and_many_when_the_holder_says():
    stage = ReplicaHarness(3, apply_later_bytes=2)
    follow(stage, entry(b"a"))
    assert stage.calls_of("apply", "apply soon") == [("apply", b"a", None)]
    stage.receive(3, Append(3, EntryId(2, 3), (entry(b"b"), entry(b"c")), 4))
    stage.sync()
    assert len(stage.calls_of("apply soon")) == 1
    assert [first for first, _ in stage.replica.pending().apply_queue] == [3]
    assert (stage.raft.commit, stage.raft.applied) == (4, 2)
    stage.replica.apply_committed()
    assert [body for _, body, _ in stage.calls_of("apply")] == [b"a", b"b", b"c"]
    assert (stage.replica.pending().apply_queue, stage.raft.applied) == ([], 4)
    stage.replica.apply_committed()
    assert len(stage.calls_of("apply")) == 3, "what was applied is not applied again"


def test_entries_that_came_later_are_applied_behind_those_that_wait():
    stage = ReplicaHarness(3, apply_later_bytes=2)
    follow(stage, entry(b"a"), entry(b"b"))
    assert not stage.calls_of("apply")
    stage.receive(3, Append(3, EntryId(3, 3), (entry(b"c"),), 4))
    stage.sync()
    assert [body for _, body, _ in stage.calls_of("apply")] == [b"a", b"b", b"c"]
    assert [index for _, index, _ in stage.calls_of("seal")] == [3, 4]


def test_a_read_looks_at_all_that_was_handed_out_before_it():
    stage = ReplicaHarness(3, apply_later_bytes=0).serve()
    stage.submit_and_run(get(1))
    stage.calls.clear()
    stage.submit_and_run(put(2))
    stage.sync()
    stage.receive(2, HeartbeatReply(2, 1), AppendReply(2, 3))
    assert stage.calls_of("apply soon", "apply", "read") == [("apply soon",), ("apply", b"+x", 2), ("read", 1)]


def test_a_snapshot_is_of_all_that_was_handed_out_before_it():
    stage = ReplicaHarness(3, apply_later_bytes=0).serve()
    stage.raft.step(Compact(2))
    stage.submit_and_run(put(1))
    stage.sync()
    stage.calls.clear()
    stage.receive(2, AppendReply(2, 3))
    assert not stage.calls_of("apply")
    stage.receive(3, AppendReject(2, 1, EntryId(0, 0)))
    assert stage.calls_of("apply", "send snapshot") == [("apply", b"+x", 1), ("send snapshot", 3)]


def test_a_snapshot_is_taken_behind_all_that_was_handed_out_before_it():
    stage = ReplicaHarness(3, apply_later_bytes=0)
    follow(stage, entry(b"a"))
    stage.receive(3, SnapshotOffer(3, EntryId(9, 3), OTHERS))
    assert stage.calls_of("apply", "take snapshot") == [
        ("apply", b"a", None), ("take snapshot", SnapshotOffer(3, EntryId(9, 3), OTHERS)),
    ]  # fmt: skip


def test_only_commands_are_given_to_the_machine_and_each_keeps_its_index():
    stage = ReplicaHarness(3)
    follow(stage, Entry(3, EntryKind.NOOP, b""), entry(b"a"))
    assert stage.calls_of("apply") == [("apply", b"a", None)]
    assert [index for _, index, _ in stage.calls_of("seal")] == [3]
    assert stage.raft.applied == 3


def test_a_replica_that_the_applied_configuration_leaves_out_is_removed():
    stage = ReplicaHarness(3)
    stage.receive(3, Append(3, INITIAL_ENTRY_ID, (configures(OTHERS),), 1))
    stage.sync()
    assert not stage.calls_of("removed"), "it is not committed yet"
    stage.receive(3, Append(3, EntryId(2, 3), (), 2))
    assert names(stage)[-2:] == ["seal", "removed"], "its rows are sealed up to there"
    assert stage.raft.applied == 2


def test_a_replica_stays_that_came_after_the_configuration_which_it_applies():
    stage = ReplicaHarness(3)
    before = Configuration(2, stage.replica.replica_id, OTHERS.voters)
    stage.receive(3, Append(3, INITIAL_ENTRY_ID, (configures(before),), 2))
    stage.sync()
    assert stage.replica.configuration == before and not stage.calls_of("removed")


def test_a_learner_and_an_outgoing_voter_stay():
    me = Member(1, 11)
    stage = ReplicaHarness(3)
    for configuration in (
        Configuration(2, 4, OTHERS.voters, (), (me,)),
        Configuration(3, 4, OTHERS.voters, (me, *OTHERS.voters)),
    ):
        last = stage.raft.last_entry_id
        stage.receive(3, Append(3, last, (configures(configuration),), last.index + 1))
        stage.sync()
        assert stage.replica.configuration == configuration
    assert not stage.calls_of("removed")


# -- what applying wakes ---------------------------------------------------------------------------------------------


def test_an_applied_entry_wakes_who_waits_for_it_after_its_own_reply():
    stage = ReplicaHarness().serve()
    stage.machine.apply_results[b"+a"] = ApplyResult("applied", wake_tokens=("one", "two"))
    stage.machine.split_results.update({2: [Wait("one")], 3: [Wait("two")], 4: [Wait("three")]})
    stage.submit_and_run(put(1, b"a"), get(2), get(3), get(4))
    stage.sync()
    assert list(stage.replies.items()) == [(1, "applied"), (2, "read"), (3, "read")]
    assert stage.request_queues == {4: "parked"}


def test_a_reply_may_wait_for_a_token_and_is_then_given_as_it_was():
    stage, signal = ReplicaHarness().serve(), Signal()
    stage.machine.apply_results[b"+x"] = ApplyResult("applied", wait=Wait("token", wait_for_signal(signal), 2.0))
    stage.submit_and_run(put(1))
    stage.sync()
    assert stage.request_queues == {1: "parked"}
    assert stage.calls_of("alarm") == [("alarm", "token", 2.0)]
    stage.store.set_signal(signal)
    assert stage.replies == {1: "applied"}
    assert len(stage.calls_of("admit")) == 1, "it does not begin again"


def test_a_follower_applies_what_its_leader_waits_for_and_answers_nobody():
    stage = ReplicaHarness(3)
    stage.machine.apply_results[b"a"] = ApplyResult("applied", wait=Wait("token"))
    follow(stage, entry(b"a"))
    assert (stage.replies, stage.request_queues) == ({}, {})


# -- duties ----------------------------------------------------------------------------------------------------------


def test_the_duties_of_a_leader_are_begun_when_it_serves_and_not_before():
    ran: list[int] = []
    stage = ReplicaHarness()
    stage.machine.tasks = [record_run(ran, 1), record_run(ran, 2)]
    stage.elect()
    assert not ran
    stage.sync()
    assert ran == [1, 2]
    stage.machine.tasks = [record_run(ran, 3)]
    stage.tick(0.1)
    assert ran == [1, 2, 3]


def test_who_does_not_lead_any_more_has_no_duties():
    stage = ReplicaHarness(3).serve()
    ran: list[int] = []
    stage.machine.tasks = [record_run(ran, 1)]
    stage.lose_leadership()
    assert not ran
    assert not stage.calls_of("start")
