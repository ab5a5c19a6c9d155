"""Request dispatch: services, admin requests, command batching, timestamps, and groups without a local replica."""

import pytest

from argosy.node.base.config import BATCH_WAIT_SECONDS, REQUEST_TIMEOUT_SECONDS
from argosy.node.protocol.messages import (
    OVERLOADED,
    Busy,
    ChangeMembers,
    Done,
    GetProgress,
    GroupNotFound,
    NotLeader,
    ProgressResponse,
    Refused,
    TransferLeader,
)
from argosy.node.protocol.state_machine import Request
from argosy.node.raft.messages import Member
from argosy.node.raftstore import batcher
from argosy.node.raftstore.timestamps import NO_ORACLE
from argosy.node.replica.proposal_batch import BatchWindow
from tests.node.raftstore.dispatcher_support import TS_STEP, DispatcherStore, FakeReplica, FakeServiceRequest, request
from tests.node.support.replica_harness import FakeMessage, ReplicaHarness, put

VOTERS = (11, 12, 13)


def command(request_id: int, group: int = 5, needs_timestamp: bool = False) -> Request:
    return request(request_id, group, FakeMessage("command", needs_timestamp))


def timestamped_query(request_id: int, group: int = 5, ts: int = 0) -> Request:
    return request(request_id, group, FakeMessage("query", True), ts)


# -- services --------------------------------------------------------------------------------------------------------


def test_service_result_is_the_reply():
    store = DispatcherStore()
    store.is_busy = True
    store.submit(request(1, group=9, message=FakeServiceRequest()))
    assert not store.replies, "a service runs even without a local replica and with a busy log store"
    store.set_signal(store.service_signal, "run")
    assert store.replies == {1: "run"}


def test_request_for_unknown_service_is_refused():
    store = DispatcherStore()
    store.submit(request(1, message=FakeMessage("service")))
    assert store.replies == {1: Refused("node 2 has no handler for FakeMessage requests")}


def test_exception_of_a_service_that_calls_raft_propagates_without_a_reply(monkeypatch):
    monkeypatch.setattr(FakeServiceRequest, "on_error", "stop")
    store = DispatcherStore()
    store.submit(request(1, message=FakeServiceRequest()))
    with pytest.raises(ZeroDivisionError):
        store.set_signal(store.service_signal, ZeroDivisionError("injected failure"))
    assert not store.replies


# -- admin requests --------------------------------------------------------------------------------------------------


def test_admin_requests_bypass_a_busy_log_store():
    store = DispatcherStore()
    store.is_busy = True
    for group_id in (5, 6):
        store.by_group[group_id] = ReplicaHarness(3).serve().replica
    store.submit(request(1, message=ChangeMembers(VOTERS, (14,), VOTERS)), request(2, 6, TransferLeader(12)))
    assert store.replies == {2: Done()}, "the membership change is answered only when it is applied"
    assert store.by_group[5].raft.configuration.learners == (Member(4, 14),)
    assert list(store.ready_queue) == [store.by_group[5], store.by_group[6]]


def test_only_serving_leader_reports_progress():
    store = DispatcherStore()
    for request_id, harness in enumerate((ReplicaHarness(3), ReplicaHarness(3).elect(), ReplicaHarness(3).serve()), 1):
        store.by_group[5] = harness.replica
        store.submit(request(request_id, message=GetProgress()))
    harness.submit_and_run(put(9))
    store.submit(request(4, message=GetProgress()))
    no_leader = NotLeader(7, 0, "")
    assert store.replies == {
        1: no_leader,
        2: no_leader,
        3: ProgressResponse(2, ((12, 2), (13, 0))),
        4: ProgressResponse(3, ((12, 2), (13, 0))),
    }


def test_node_that_has_not_caught_up_cannot_become_voter():
    store = DispatcherStore()
    store.by_group[5] = ReplicaHarness(3).serve().replica
    store.submit(request(1, message=ChangeMembers((11, 12, 14), (), VOTERS)))
    assert store.replies == {1: Refused("group 7: node 14 has not caught up; add it as a learner first")}
    store.submit(request(2, message=ChangeMembers((11, 12, 13), (14,), VOTERS)))
    assert store.by_group[5].raft.configuration.learners == (Member(4, 14),)
    store.submit(request(3, message=ChangeMembers((11, 12, 14), (), VOTERS)))
    assert "has not caught up" in store.replies[3].reason, "the learner has acknowledged nothing"


@pytest.mark.parametrize("before", [(11, 12), (11, 12, 13, 14), (11, 12, 15)])
def test_change_planned_against_other_voters_is_refused(before):
    store = DispatcherStore()
    store.by_group[5] = replica = ReplicaHarness(3).serve().replica
    store.submit(request(1, message=ChangeMembers((11,), (), before)))
    assert "are on nodes [11, 12, 13], but the change expected" in store.replies[1].reason
    assert replica.raft.configuration.version == 1


def test_membership_change_is_refused_during_merge():
    store = DispatcherStore()
    store.by_group[5] = replica = ReplicaHarness(3).serve().replica
    replica.machine.membership_locked = True
    store.submit(request(1, message=ChangeMembers((11, 12), (), VOTERS)))
    assert store.replies == {1: Refused("group 7: its members cannot change while it is being merged")}


def test_message_that_is_not_a_request_is_refused():
    store = DispatcherStore()
    store.submit(request(1, message=Done()))
    assert store.replies == {1: Refused("Done is not a request")}
    assert not store.delivered


# -- batching of commands while the log store is busy ----------------------------------------------------------------


def test_batched_commands_are_released_in_order_after_sync():
    store = DispatcherStore()
    store.is_busy = True
    store.submit(command(1), command(2, group=6), request(3), command(4))
    assert store.delivered == [("handle_request", 5, 3, 0)], "a query does not wait for the disk"
    assert not store.batcher.release()
    store.log_batcher.last_sync_step = store.steps
    assert store.batcher.release()
    assert [request_id for _, _, request_id, _ in store.delivered] == [3, 1, 4, 2], (
        "the order is kept within each group"
    )
    assert list(store.ready_queue) == [store.by_group[5], store.by_group[6]]
    store.batcher.release()
    assert len(store.delivered) == 4, "each command is released once"


def test_command_is_dispatched_immediately_when_log_store_is_idle():
    store = DispatcherStore()
    store.submit(command(1))
    assert store.delivered == [("handle_request", 5, 1, 0)]


def test_any_log_sync_releases_batched_commands():
    store = DispatcherStore()
    store.is_busy = True
    store.submit(command(1))
    store.log_batcher.last_sync_step = store.steps
    store.batcher.release()
    assert store.delivered == [("handle_request", 5, 1, 0)], (
        "the command joins the next record, even if another is in flight"
    )


def test_l4_batched_command_is_checked_only_on_release():
    store = DispatcherStore()
    store.is_busy = True
    store.submit(command(1, needs_timestamp=True), command(2), command(3, group=9))
    store.timestamps.assign()
    assert (store.timestamp_requests, store.replies) == ([], {}), (
        "an early timestamp or reply could be stale on release"
    )
    del store.by_group[5]
    store.by_group[9] = FakeReplica(9, store.delivered)
    store.log_batcher.last_sync_step = store.steps
    store.batcher.release()
    assert store.replies == {1: GroupNotFound(5), 2: GroupNotFound(5)}
    assert store.delivered == [("handle_request", 9, 3, 0)]


def test_requests_take_distinct_local_timestamps_without_a_request():
    store = DispatcherStore()
    store.local_ts = 7 * TS_STEP
    store.submit(command(1, needs_timestamp=True))
    store.timestamps.assign()
    assert (store.delivered, store.timestamp_requests) == ([("handle_request", 5, 1, 7 * TS_STEP)], [])
    store.submit(command(2, needs_timestamp=True), command(3, needs_timestamp=True))
    store.timestamps.assign()
    assert [each[3] for each in store.delivered] == [7 * TS_STEP, 8 * TS_STEP, 9 * TS_STEP]
    assert store.local_ts == 10 * TS_STEP, "one local timestamp cannot serve two requests"
    assert not store.timestamp_requests


def test_batched_command_gets_its_timestamp_on_release():
    store = DispatcherStore()
    store.is_busy = True
    store.submit(command(1, needs_timestamp=True))
    store.log_batcher.last_sync_step = store.steps
    store.batcher.release()
    store.timestamps.assign()
    store.answer_timestamps(3 * TS_STEP)
    assert store.delivered == [("handle_request", 5, 1, 3 * TS_STEP)]


# -- timestamps ------------------------------------------------------------------------------------------------------


def test_one_oracle_call_gives_each_request_its_own_timestamp():
    store = DispatcherStore()
    store.submit(
        timestamped_query(1),
        timestamped_query(2, group=6),
        request(3),
        timestamped_query(4),
        command(5, needs_timestamp=True),
    )
    assert store.delivered == [("handle_request", 5, 3, 0)]
    store.timestamps.assign()
    assert [count for count, _ in store.timestamp_requests] == [4]
    store.ready_queue.clear()
    store.answer_timestamps(9 * TS_STEP)
    expected = [
        ("handle_request", 5, 1, 9 * TS_STEP),
        ("handle_request", 6, 2, 10 * TS_STEP),
        ("handle_request", 5, 4, 11 * TS_STEP),
        ("handle_request", 5, 5, 12 * TS_STEP),
    ]
    assert store.delivered[1:] == expected
    assert list(store.ready_queue) == [store.by_group[5], store.by_group[6]], "both replicas are scheduled in this step"


def test_o3_late_request_waits_for_next_oracle_call():
    store = DispatcherStore()
    store.submit(timestamped_query(1))
    store.timestamps.assign()
    store.submit(timestamped_query(2))
    store.answer_timestamps(9 * TS_STEP)
    assert store.delivered == [("handle_request", 5, 1, 9 * TS_STEP)]
    store.timestamps.assign()
    assert [count for count, _ in store.timestamp_requests] == [1, 1]
    store.answer_timestamps(20 * TS_STEP)
    assert store.delivered[1:] == [("handle_request", 5, 2, 20 * TS_STEP)]


def test_oracle_is_not_called_when_no_timestamp_is_needed():
    store = DispatcherStore()
    store.submit(request(1), command(2), timestamped_query(3, ts=8 * TS_STEP))
    store.timestamps.assign()
    assert not store.timestamp_requests
    assert store.delivered == [
        ("handle_request", 5, 1, 0),
        ("handle_request", 5, 2, 0),
        ("handle_request", 5, 3, 8 * TS_STEP),
    ]


def test_oracle_timeout_refuses_the_requests():
    store = DispatcherStore()
    store.submit(timestamped_query(1), timestamped_query(2))
    store.timestamps.assign()
    store.answer_timestamps("timeout")
    assert (store.delivered, store.replies) == ([], {1: NO_ORACLE, 2: NO_ORACLE})
    store.timestamps.assign()
    assert len(store.timestamp_requests) == 1, "the clients retry, so the dispatcher does not"


def test_oracle_exception_propagates():
    store = DispatcherStore()
    store.submit(timestamped_query(1))
    store.timestamps.assign()
    with pytest.raises(ZeroDivisionError):
        store.answer_timestamps(ZeroDivisionError("injected failure"))


@pytest.mark.parametrize("recreated", [False, True])
def test_requests_of_replica_removed_during_oracle_call_are_dropped(recreated):
    store = DispatcherStore()
    store.submit(
        timestamped_query(1, group=6), timestamped_query(2), timestamped_query(3, group=6), timestamped_query(4)
    )
    store.timestamps.assign()
    store.by_group.pop(5).is_removed = True
    if recreated:
        store.by_group[5] = FakeReplica(5, store.delivered)
    store.ready_queue.clear()
    store.answer_timestamps(TS_STEP)
    assert store.delivered == [("handle_request", 6, 1, TS_STEP), ("handle_request", 6, 3, 3 * TS_STEP)]
    assert list(store.ready_queue) == [store.by_group[6]]
    assert not store.replies


# -- groups without a local replica ----------------------------------------------------------------------------------


def test_unknown_group_replies_group_not_found():
    store = DispatcherStore()
    store.submit(
        request(1, group=9), command(2, group=9), timestamped_query(3, group=9), request(4, 9, TransferLeader(1))
    )
    assert store.replies == dict.fromkeys((1, 2, 3, 4), GroupNotFound(9))
    store.timestamps.assign()
    assert not store.timestamp_requests


def test_pd_requests_are_redirected_round_robin():
    store = DispatcherStore()
    del store.by_group[0]
    store.submit(*(request(request_id, group=0) for request_id in range(4)))
    assert store.replies == {request_id: NotLeader(0, node, f"n{node}") for request_id, node in enumerate((1, 3, 4, 1))}
    store.members = ()
    store.submit(request(7, group=0))
    assert store.replies[7] == GroupNotFound(0)


def test_local_pd_replica_receives_its_requests():
    store = DispatcherStore()
    store.submit(request(1, group=0))
    assert (store.delivered, store.replies) == ([("handle_request", 0, 1, 0)], {})


def test_commands_wait_for_batch_window_of_their_group():
    store = DispatcherStore()
    store.by_group[5].batch_window, store.by_group[5].proposed = BatchWindow(0.0), True
    store.submit(command(1), command(2, group=6), request(3))
    assert store.delivered == [("handle_request", 6, 2, 0), ("handle_request", 5, 3, 0)], (
        "another group's command and a query do not wait"
    )
    assert (store.batcher.wake_at, store.batcher.release()) == (BATCH_WAIT_SECONDS, False)
    store.by_group[5].proposed = False
    store.submit(command(4))  # A new command queues behind the waiting ones.
    assert store.batcher.release()
    assert store.delivered[2:] == [("handle_request", 5, 1, 0), ("handle_request", 5, 4, 0)]


def test_window_of_a_single_command_opens_when_another_meets_it():
    store = DispatcherStore()
    store.by_group[5].proposed = True
    store.now = BATCH_WAIT_SECONDS / 2
    store.submit(command(1))
    assert not store.delivered
    assert store.batcher.wake_at == BATCH_WAIT_SECONDS, "the window counts from the proposal"


def test_batched_commands_are_limited_expire_and_can_be_rejected(monkeypatch):
    monkeypatch.setattr(batcher, "INBOX_REQUESTS_MAX", 2)
    store = DispatcherStore()
    store.is_busy = True
    store.submit(command(1), command(2), command(3))
    assert store.replies == {3: OVERLOADED}
    store.now = REQUEST_TIMEOUT_SECONDS + 1.0
    store.is_busy = False
    store.batcher.release()
    assert not store.delivered, "the clients have already timed out"
    store.is_busy = True
    store.submit(command(4))
    store.batcher.reject_all("the disk is full")
    assert store.replies[4] == Busy("the disk is full")
    store.batcher.release()
    assert not store.delivered


def test_follower_gets_request_without_a_timestamp():
    store = DispatcherStore()
    store.by_group[5].raft.leader_state = None
    store.submit(timestamped_query(1), timestamped_query(2, group=6))
    store.timestamps.assign()
    assert [count for count, _ in store.timestamp_requests] == [1]
    assert store.delivered == [("handle_request", 5, 1, 0)]
