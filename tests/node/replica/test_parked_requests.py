"""Requests that wait on a leader: reads for a ReadIndex round, and requests parked on a token.

A retried request goes through all checks again (rule L4).
"""

import pytest

from argosy.node.base.config import BATCH_WAIT_SECONDS, REQUEST_TIMEOUT_SECONDS
from argosy.node.protocol.messages import OVERLOADED, NotLeader
from argosy.node.protocol.state_machine import Answer, Wait
from argosy.node.raft.messages import Append, Heartbeat, HeartbeatReply, RareWork, Role, TransferLeadership
from argosy.node.replica import replica
from argosy.node.replica.proposal_batch import BatchWindow
from tests.node.raft.single_replica import receive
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

REDIRECT = NotLeader(GROUP, 13, "n13")  # Replica 3 is the leader.
NO_LEADER = NotLeader(GROUP, 0, "")


# -- reads -----------------------------------------------------------------------------------------------------------


def test_read_under_lease_is_answered_without_messages():
    harness = ReplicaHarness(3).serve(SUPPORT_EPOCH)
    harness.submit(get(1))
    assert harness.replies == {1: "read"}, "the reply does not wait for the end of the step"
    harness.run_until_idle()
    assert not harness.sent_messages


def test_lease_is_invalid_at_its_expiry_time():
    harness = ReplicaHarness(3).serve(SUPPORT_EPOCH)
    harness.store.now = LEASE_END
    harness.submit(get(1))
    assert harness.request_queues == {1: "queued_reads"}


def test_reads_without_lease_share_a_later_read_index_round():
    harness = ReplicaHarness(3).serve()
    harness.submit(get(1), get(2))
    assert harness.request_queues == {1: "queued_reads", 2: "queued_reads"}
    harness.run_until_idle()
    assert harness.request_queues == {1: "reads_by_round", 2: "reads_by_round"}
    assert harness.sent_messages == [(2, Heartbeat(2, 2, 1)), (3, Heartbeat(2, 0, 1))]
    harness.submit_and_run(get(3))
    harness.receive(2, HeartbeatReply(2, 0))
    assert not harness.replies, "the heartbeat reply belongs to no round"
    harness.receive(2, HeartbeatReply(2, 1))
    assert harness.replies == {1: "read", 2: "read"}
    assert harness.request_queues == {3: "reads_by_round"}, "the third read needs the next round"
    harness.receive(3, HeartbeatReply(2, 1))
    assert 3 not in harness.replies
    harness.receive(3, HeartbeatReply(2, 2))
    assert harness.replies[3] == "read"
    assert harness.request_queues == {}


@pytest.mark.parametrize("voters", [1, 3])
def test_l4_unparked_read_needs_a_new_read_index_round(voters):
    harness = ReplicaHarness(voters).serve()
    harness.machine.outcomes[1] = [Wait("token")]
    harness.submit_and_run(get(1))
    harness.receive(2, HeartbeatReply(2, 1))
    assert harness.request_queues == {1: "parked"}
    harness.replica.unpark("token")
    harness.run_until_idle()
    assert harness.request_queues == ({} if voters == 1 else {1: "reads_by_round"})
    harness.receive(2, HeartbeatReply(2, 2))
    assert harness.replies == {1: "read"}


def test_reads_of_a_dropped_round_are_redirected():
    harness = ReplicaHarness(3).serve()
    harness.submit_and_run(get(1))
    (token,) = harness.replica.pending().reads_by_round
    harness.replica.handle_rare_work(RareWork(dropped_reads=[token]))
    assert (harness.request_queues, harness.replies) == ({}, {1: NO_LEADER})


# -- tokens ----------------------------------------------------------------------------------------------------------


def test_one_task_runs_per_token_and_unparks_its_waiters():
    harness, signal = ReplicaHarness().serve(), Signal()
    for request_id in (1, 2):
        harness.machine.outcomes[request_id] = [Wait("token", wait_for_signal(signal))]
    harness.submit_and_run(put(1), put(2))
    assert harness.request_queues == {1: "parked", 2: "parked"}
    assert len(harness.calls_of("start_task")) == 1
    harness.store.set_signal(signal)
    harness.run_until_idle()
    assert [request_id for _, request_id in harness.calls_of("admit")] == [1, 2, 1, 2]
    assert harness.request_queues == {1: "proposed", 2: "proposed"}
    harness.machine.outcomes[3] = [Wait("token", wait_for_signal(Signal()))]
    harness.submit_and_run(put(3))
    assert len(harness.calls_of("start_task")) == 2, "the first task has finished, so another starts"


def test_task_that_finishes_immediately_unparks_immediately():
    harness, ran = ReplicaHarness().serve(), []
    harness.machine.outcomes[1] = [Wait("token", record_run(ran, 1)), Wait("token", record_run(ran, 2))]
    harness.submit(put(1))
    assert ran == [1, 2]
    assert harness.request_queues == {1: "unproposed"}


def test_each_token_has_its_own_task_and_timeout():
    harness, signal = ReplicaHarness().serve(), Signal()
    harness.machine.outcomes.update(
        {1: [Wait("one", wait_for_signal(signal), 3.0)], 2: [Wait("two", wait_for_signal(Signal()))]}
    )
    harness.submit_and_run(put(1), put(2))
    assert len(harness.calls_of("start_task")) == 2
    assert harness.calls_of("add_timeout") == [("add_timeout", "one", 3.0), ("add_timeout", "two", 10.0)]
    harness.store.set_signal(signal)
    harness.run_until_idle()
    assert harness.request_queues == {1: "proposed", 2: "parked"}


def test_l4_unparked_request_repeats_all_checks():
    harness = ReplicaHarness(3).serve()
    harness.machine.outcomes[1] = [Wait("token"), Wait("token"), Answer("no")]
    harness.submit_and_run(put(1))
    harness.replica.unpark("token")
    assert harness.request_queues == {1: "parked"}, "a request may be parked again"
    harness.store.state.load_factor = 1.0
    harness.replica.unpark("token")
    assert harness.replies == {1: OVERLOADED}, "a check that passed earlier can fail on retry"
    assert len(harness.calls_of("admit")) == 2


def test_expired_request_is_dropped_on_unpark():
    harness = ReplicaHarness().serve()
    harness.store.now = REQUEST_TIMEOUT_SECONDS + 5.0
    harness.machine.outcomes.update({request_id: [Wait("token")] for request_id in (1, 2)})
    harness.submit_and_run(put(1, since=5.0), put(2, since=4.9))
    harness.replica.park(put(3, since=0.0), Wait("token"), "applied")
    harness.replica.unpark("token")
    harness.run_until_idle()
    assert harness.request_queues == {1: "proposed"}
    assert harness.replies == {3: "applied"}, "a parked reply is sent regardless of its age"


def test_unpark_without_waiters_schedules_nothing():
    harness = ReplicaHarness().serve()
    harness.replica.unpark("token")
    assert not harness.store.ready_queue


def test_unpark_schedules_the_replica():
    harness = ReplicaHarness().serve()
    harness.machine.outcomes[1] = [Wait("token")]
    harness.submit_and_run(put(1))
    harness.replica.unpark("token")
    assert list(harness.store.ready_queue) == [harness.replica]


def test_request_unparked_after_leadership_loss_is_redirected():
    harness, signal = ReplicaHarness(3).serve(), Signal()
    harness.machine.outcomes[1] = [Wait("token", wait_for_signal(signal))]
    harness.submit_and_run(put(1))
    harness.store.schedule(harness.replica)
    receive(harness.raft, 3, Append(3, INITIAL_ENTRY_ID, (), 1))
    assert harness.raft.role is Role.FOLLOWER
    harness.store.set_signal(signal)
    assert harness.replies == {1: REDIRECT}, "the redirect precedes on_step_down"
    assert not harness.request_queues
    harness.run_until_idle()
    assert harness.calls_of("step_down")


def test_stopping_replica_before_it_serves_redirects_parked_requests():
    harness = ReplicaHarness(3).elect()
    harness.submit_and_run(put(1), get(2))
    assert harness.request_queues == {1: "parked", 2: "parked"}
    harness.replica.stop()
    assert set(harness.replies) == {1, 2}
    assert not harness.request_queues
    assert not harness.calls_of("step_down"), "the state machine never became the leader"


def test_parked_limit_rejects_requests_but_not_parked_replies(monkeypatch):
    monkeypatch.setattr(replica, "PARKED_REQUESTS_MAX", 2)
    harness = ReplicaHarness().serve()
    for request_id in (1, 2, 3):
        harness.replica.park(put(request_id), Wait("token"))
    harness.replica.park(put(4), Wait("token"), "applied")
    assert harness.replies == {3: OVERLOADED}
    harness.replica.unpark("token")
    harness.replica.park(put(5), Wait("token"))
    assert harness.request_queues[5] == "parked"


def test_batch_window_tracks_proposals_and_replies():
    harness = ReplicaHarness(3).serve()

    def should_wait(queued: int = 0) -> bool:
        window = harness.replica.batch_window or BatchWindow(harness.replica.proposed_at)
        return window.should_wait(
            queued, bool(harness.replica.pending().proposed), harness.store.now, harness.store.steps
        )

    assert not should_wait()
    harness.submit_and_run(put(1))
    assert should_wait()
    harness.store.now += BATCH_WAIT_SECONDS
    assert not should_wait(), "commands do not wait for a slow quorum"
    harness.submit_and_run(put(2))
    assert should_wait()
    harness.sync()
    harness.store.now += 0.001
    harness.acknowledge(4)
    assert set(harness.replies) == {1, 2}
    harness.store.steps += 1
    assert not should_wait(), "the commands were not batched, so no follow-up is expected"
    harness.replica.stop()
    assert harness.replica.batch_window is None


def test_waiters_share_one_timeout_and_retry_once():
    harness = ReplicaHarness().serve()
    harness.machine.outcomes.update({request_id: [Wait("token", None, 2.0)] * 3 for request_id in range(1, 30)})
    harness.submit(*[put(request_id) for request_id in range(1, 30)])
    assert harness.calls_of("add_timeout") == [("add_timeout", "token", 2.0)]
    harness.store.now = 1.0
    harness.replica.on_timeout("token")
    assert len(harness.calls_of("add_timeout")) == 1, "a timeout from an earlier wait is ignored"
    harness.store.now = 2.0
    harness.replica.on_timeout("token")
    harness.replica.on_timeout("token")
    assert len(harness.calls_of("add_timeout")) == 2
    assert set(harness.request_queues.values()) == {"parked"}


def test_earlier_refusal_does_not_affect_next_admin_request():
    harness = ReplicaHarness(3).serve()
    assert harness.raft.step(TransferLeadership(9)) == "replica 9 is not a voting follower"
    harness.change_members(1, (11, 12, 13), (14,))
    assert harness.request_queues == {1: "config_changes"}
    assert not harness.replies
