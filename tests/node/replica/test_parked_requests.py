"""Requests that wait on a leader: reads for a lease or a round, and whoever waits for a token (L4)."""

import pytest

from argosy.node.base.config import BATCH_WAIT_SECONDS, REQUEST_TIMEOUT_SECONDS
from argosy.node.protocol.messages import OVERLOADED, NotLeader
from argosy.node.protocol.state_machine import Answer, Wait
from argosy.node.raft.messages import Append, Heartbeat, HeartbeatReply, Ready, Role, TransferLeadership
from argosy.node.replica import replica as group_module
from tests.node.support.replica_harness import (
    GROUP,
    INITIAL_ENTRY_ID,
    LEASE_END,
    SUPPORT_EPOCH,
    ReplicaHarness,
    Signal,
    get,
    put,
    record_run,
    wait_for_signal,
)

ELSEWHERE = NotLeader(GROUP, 13, "n13")  # replica 3 leads
NOBODY_KNOWN = NotLeader(GROUP, 0, "")


# -- reads -----------------------------------------------------------------------------------------------------------


def test_a_read_under_a_lease_is_answered_at_once_and_sends_nothing():
    stage = ReplicaHarness(3, support=True).serve(SUPPORT_EPOCH)
    stage.submit(get(1))
    assert stage.replies == {1: "read"}, "before the group has cycled"
    stage.run_until_idle()
    assert not stage.sent_messages


def test_a_lease_that_ends_now_is_none():
    stage = ReplicaHarness(3, support=True).serve(SUPPORT_EPOCH)
    stage.store.now = LEASE_END
    stage.submit(get(1))
    assert stage.request_queues == {1: "reading"}


def test_reads_without_a_lease_share_a_round_that_begins_after_them():
    stage = ReplicaHarness(3).serve()
    stage.submit(get(1), get(2))
    assert stage.request_queues == {1: "reading", 2: "reading"}
    stage.run_until_idle()
    assert stage.request_queues == {1: "rounds", 2: "rounds"}
    assert stage.sent_messages == [(2, Heartbeat(2, 2, 1)), (3, Heartbeat(2, 0, 1))]
    stage.submit_and_run(get(3))
    stage.receive(2, HeartbeatReply(2, 0))
    assert not stage.replies, "an answer to no round"
    stage.receive(2, HeartbeatReply(2, 1))
    assert stage.replies == {1: "read", 2: "read"}
    assert stage.request_queues == {3: "rounds"}, "its round begins only now"
    stage.receive(3, HeartbeatReply(2, 1))
    assert 3 not in stage.replies
    stage.receive(3, HeartbeatReply(2, 2))
    assert stage.replies[3] == "read"
    assert stage.request_queues == {}


@pytest.mark.parametrize("voters", [1, 3])
def test_l4_a_read_that_must_wait_begins_again_with_a_lease_or_a_round_of_its_own(voters):
    stage = ReplicaHarness(voters).serve()
    stage.machine.split_results[1] = [Wait("token")]
    stage.submit_and_run(get(1))
    stage.receive(2, HeartbeatReply(2, 1))
    assert stage.request_queues == {1: "parked"}
    stage.replica.unpark("token")
    stage.run_until_idle()
    assert stage.request_queues == ({} if voters == 1 else {1: "rounds"})
    stage.receive(2, HeartbeatReply(2, 2))
    assert stage.replies == {1: "read"}


def test_reads_of_a_round_that_will_never_be_are_told_so():
    stage = ReplicaHarness(3).serve()
    stage.submit_and_run(get(1))
    (token,) = stage.replica.pending().reads_by_round
    ready = Ready()
    ready.dropped_reads, ready.has_uncommon = [token], True
    stage.replica._process_ready(ready, stage.replica.pending())
    assert (stage.request_queues, stage.replies) == ({}, {1: NOBODY_KNOWN})


# -- tokens ----------------------------------------------------------------------------------------------------------


def test_one_flow_runs_for_a_token_and_who_waits_begins_again_when_it_ends():
    stage, signal = ReplicaHarness().serve(), Signal()
    for copy in (1, 2):
        stage.machine.split_results[copy] = [Wait("token", wait_for_signal(signal))]
    stage.submit_and_run(put(1), put(2))
    assert stage.request_queues == {1: "parked", 2: "parked"}
    assert len(stage.calls_of("start")) == 1
    stage.store.set_signal(signal)
    stage.run_until_idle()
    assert [copy for _, copy in stage.calls_of("admit")] == [1, 2, 1, 2]
    assert stage.request_queues == {1: "waiting", 2: "waiting"}
    stage.machine.split_results[3] = [Wait("token", wait_for_signal(Signal()))]
    stage.submit_and_run(put(3))
    assert len(stage.calls_of("start")) == 2, "the first one has ended"


def test_a_flow_that_ends_at_once_lets_its_request_begin_again_at_once():
    stage, ran = ReplicaHarness().serve(), []
    stage.machine.split_results[1] = [Wait("token", record_run(ran, 1)), Wait("token", record_run(ran, 2))]
    stage.submit(put(1))
    assert ran == [1, 2]
    assert stage.request_queues == {1: "proposals"}


def test_tokens_have_flows_and_alarms_of_their_own():
    stage, signal = ReplicaHarness().serve(), Signal()
    stage.machine.split_results.update(
        {1: [Wait("one", wait_for_signal(signal), 3.0)], 2: [Wait("two", wait_for_signal(Signal()))]}
    )
    stage.submit_and_run(put(1), put(2))
    assert len(stage.calls_of("start")) == 2
    assert stage.calls_of("alarm") == [("alarm", "one", 3.0), ("alarm", "two", 10.0)]
    stage.store.set_signal(signal)
    stage.run_until_idle()
    assert stage.request_queues == {1: "waiting", 2: "parked"}


def test_l4_who_is_woken_begins_again_at_the_first_rule():
    stage = ReplicaHarness(3).serve()
    stage.machine.split_results[1] = [Wait("token"), Wait("token"), Answer("no")]
    stage.submit_and_run(put(1))
    stage.replica.unpark("token")
    assert stage.request_queues == {1: "parked"}, "it may have to wait again"
    stage.store.state.load_factor = 1.0
    stage.replica.unpark("token")
    assert stage.replies == {1: OVERLOADED}, "what was in order before may not be any more"
    assert len(stage.calls_of("admit")) == 2


def test_a_request_that_is_older_than_its_deadline_is_dropped_when_it_is_woken():
    stage = ReplicaHarness().serve()
    stage.store.now = REQUEST_TIMEOUT_SECONDS + 5.0
    stage.machine.split_results.update({copy: [Wait("token")] for copy in (1, 2)})
    stage.submit_and_run(put(1, since=5.0), put(2, since=4.9))
    stage.replica.park(put(3, since=0.0), Wait("token"), "applied")
    stage.replica.unpark("token")
    stage.run_until_idle()
    assert stage.request_queues == {1: "waiting"}
    assert stage.replies == {3: "applied"}, "a reply is given however old its request is"


def test_a_token_for_which_nobody_waits_stirs_nothing():
    stage = ReplicaHarness().serve()
    stage.replica.unpark("token")
    assert not stage.store.ready_queue


def test_who_is_woken_is_seen_to_before_the_step_ends():
    stage = ReplicaHarness().serve()
    stage.machine.split_results[1] = [Wait("token")]
    stage.submit_and_run(put(1))
    stage.replica.unpark("token")
    assert list(stage.store.ready_queue) == [stage.replica]


def test_a_request_that_is_woken_after_leadership_was_lost_is_told_who_leads():
    stage, signal = ReplicaHarness(3).serve(), Signal()
    stage.machine.split_results[1] = [Wait("token", wait_for_signal(signal))]
    stage.submit_and_run(put(1))
    stage.store.schedule(stage.replica)
    stage.raft.receive(3, Append(3, INITIAL_ENTRY_ID, (), 1))
    assert stage.raft.role is Role.FOLLOWER
    stage.store.set_signal(signal)
    assert stage.replies == {1: ELSEWHERE}, "though the machine does not know yet"
    assert not stage.request_queues
    stage.run_until_idle()
    assert stage.calls_of("follow")


def test_a_replica_that_goes_before_it_serves_sends_what_waits_elsewhere():
    stage = ReplicaHarness(3).elect()
    stage.submit_and_run(put(1), get(2))
    assert stage.request_queues == {1: "parked", 2: "parked"}
    stage.replica.stop()
    assert set(stage.replies) == {1, 2}
    assert not stage.request_queues
    assert not stage.calls_of("follow"), "the machine never led"


def test_a_group_lets_only_so_many_requests_wait_and_none_whose_reply_waits_is_turned_away(monkeypatch):
    monkeypatch.setattr(group_module, "PARKED_REQUESTS_MAX", 2)
    stage = ReplicaHarness().serve()
    for copy in (1, 2, 3):
        stage.replica.park(put(copy), Wait("token"))
    stage.replica.park(put(4), Wait("token"), "applied")
    assert stage.replies == {3: OVERLOADED}
    stage.replica.unpark("token")
    stage.replica.park(put(5), Wait("token"))
    assert stage.request_queues[5] == "parked"


def test_a_group_knows_since_when_its_commands_are_under_way_and_when_they_were_answered():
    stage = ReplicaHarness(3).serve()

    def is_awaited(held: int = 0) -> bool:
        company = stage.replica.batch_window
        return company is not None and company.should_wait(
            held, bool(stage.replica.pending().proposed), stage.store.now, stage.store.steps
        )

    assert not is_awaited()
    stage.submit_and_run(put(1))
    assert is_awaited()
    stage.store.now += BATCH_WAIT_SECONDS
    assert not is_awaited(), "far replicas are not waited for"
    stage.submit_and_run(put(2))
    assert is_awaited()
    stage.sync()
    stage.store.now += 0.001
    stage.acknowledge(4)
    assert set(stage.replies) == {1, 2}
    stage.store.steps += 1
    assert not is_awaited(), "they shared no entry, so nobody is expected to come again"
    stage.replica.stop()
    assert stage.replica.batch_window is None


def test_many_who_wait_for_a_token_have_one_alarm_and_begin_again_once():
    stage = ReplicaHarness().serve()
    stage.machine.split_results.update({copy: [Wait("token", None, 2.0)] * 3 for copy in range(1, 30)})
    stage.submit(*[put(copy) for copy in range(1, 30)])
    assert stage.calls_of("alarm") == [("alarm", "token", 2.0)]
    stage.store.now = 1.0
    stage.replica.on_timeout("token")
    assert len(stage.calls_of("alarm")) == 1, "an alarm of an earlier wait is none of theirs"
    stage.store.now = 2.0
    stage.replica.on_timeout("token")
    stage.replica.on_timeout("token")
    assert len(stage.calls_of("alarm")) == 2
    assert set(stage.request_queues.values()) == {"parked"}


def test_an_order_is_not_told_why_another_one_before_it_was_refused():
    stage = ReplicaHarness(3).serve()
    assert stage.raft.step(TransferLeadership(9)) == "replica 9 is no other voter"
    stage.change_members(1, (11, 12, 13), (14,))
    assert stage.request_queues == {1: "ordered"}
    assert not stage.replies
