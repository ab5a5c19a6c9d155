"""Proposal batching: which requests share a log entry, their order, their replies, and the batch window."""

from collections.abc import Iterable, Sequence
from typing import Any

from argosy.node.base.config import BATCH_WAIT_FRACTION, BATCH_WAIT_SECONDS
from argosy.node.protocol.messages import NotLeader
from argosy.node.protocol.state_machine import ApplyResult, Proposal, Request, Wait
from argosy.node.replica.proposal_batch import (
    BATCH_BYTES_MAX,
    BATCH_REQUESTS_MAX,
    BatchWindow,
    build_entries,
    split_outcomes,
)
from tests.node.support.replica_harness import GROUP, ReplicaHarness, put


class FakeBatch:
    """A batched command whose apply result is the list of its requests' replies."""

    expects_followup = True

    def split_results(self, applied: ApplyResult, batch: Sequence[Request]) -> Iterable[ApplyResult]:
        for position, reply in enumerate(applied.reply):
            yield ApplyResult(reply, wait=(applied.batch_waits or {}).get(position))


def combine(rows: Sequence[tuple[Proposal, Request]]) -> tuple[bytes, Any]:
    return b",".join(proposal.header + request.body for proposal, request in rows), FakeBatch()


def other_combine(rows: Sequence[tuple[Proposal, Request]]) -> tuple[bytes, Any]:
    return combine(rows)


def admitted(
    request_id: int, combiner: Any = combine, body: bytes = b"x", range_version: int = 1
) -> tuple[Proposal, Request]:
    request = put(request_id, body)
    request.range_version = range_version
    return Proposal(b"+", combiner), request


def entry_request_ids(rows: Sequence[tuple[Proposal, Request]]) -> list[list[int]]:
    """Return the request ids of each entry that `build_entries` makes."""
    return [[each.request_id for each in request.batch or (request,)] for _, request in build_entries(rows)]


def leader_with_batch(*request_ids: int) -> ReplicaHarness:
    """Return the leader of three voters after it has proposed these requests in one entry, at index 3."""
    harness = ReplicaHarness(3).serve()
    harness.machine.outcomes.update({request_id: [Proposal(b"+", combine)] for request_id in request_ids})
    harness.submit_and_run(*(put(request_id) for request_id in request_ids))
    assert harness.raft.last_entry_id.index == 3
    return harness


# -- building entries ------------------------------------------------------------------------------------------------


def test_adjacent_compatible_requests_share_an_entry_in_order():
    rows = [admitted(1), admitted(2), admitted(3, None), admitted(4), admitted(5, other_combine), admitted(6)]
    assert entry_request_ids(rows) == [[1, 2], [3], [4], [5], [6]]
    assert [body for body, _ in build_entries(rows)] == [b"+x,+x", b"+x", b"+x", b"+x", b"+x"]
    assert build_entries([]) == []


def test_m1_different_range_versions_are_not_batched():
    rows = [admitted(1), admitted(2, range_version=2), admitted(3, range_version=2)]
    assert entry_request_ids(rows) == [[1], [2, 3]]
    assert [request.range_version for _, request in build_entries(rows)] == [1, 2]


def test_batch_is_limited_by_request_count_and_bytes():
    assert [
        len(each) for each in entry_request_ids([admitted(request_id) for request_id in range(BATCH_REQUESTS_MAX + 1)])
    ] == [
        BATCH_REQUESTS_MAX,
        1,
    ]
    half, larger = b"h" * (BATCH_BYTES_MAX // 2), b"l" * (BATCH_BYTES_MAX + 1)
    rows = [admitted(1, body=half), admitted(2, body=half), admitted(3), admitted(4, body=larger), admitted(5)]
    assert entry_request_ids(rows) == [[1, 2], [3], [4], [5]]
    assert entry_request_ids([admitted(request_id, body=half) for request_id in range(6)]) == [[0, 1], [2, 3], [4, 5]]


def test_unbatched_request_gets_the_whole_apply_result():
    applied = ApplyResult("applied", wait=Wait("token"))
    (_, request), *_ = build_entries([admitted(1, None)])
    assert list(split_outcomes(request, applied)) == [(request, applied)]


# -- batches in a replica --------------------------------------------------------------------------------------------


def test_each_batched_request_gets_its_own_reply():
    harness = leader_with_batch(1, 2, 3)
    harness.machine.apply_results[b"+x,+x,+x"] = ApplyResult(
        ["one", "two", "three"], batch_waits={1: Wait("token")}, wake_tokens=("other",)
    )
    harness.replica.park(put(4), Wait("other"), "four")
    harness.acknowledge(3)
    harness.sync()
    assert list(harness.replies.items()) == [(1, "one"), (3, "three"), (4, "four")]
    assert harness.request_queues == {2: "parked"}
    harness.replica.unpark("token")
    assert harness.replies[2] == "two"
    assert [body for _, body, _ in harness.calls_of("apply")] == [b"+x,+x,+x"], "applied once"


def test_entry_after_a_batch_answers_its_own_request():
    harness = leader_with_batch(1, 2)
    harness.machine.apply_results[b"+x,+x"] = ApplyResult(["one", "two"])
    harness.submit_and_run(put(3, b"y"))
    harness.acknowledge(4)
    harness.sync()
    assert harness.replies == {1: "one", 2: "two", 3: b"+y"}


def test_f3_proposed_batch_is_unanswered_after_leadership_loss():
    harness = leader_with_batch(1, 2)
    harness.lose_leadership()
    assert (harness.request_queues, harness.replies) == ({}, {})


def test_f3_unproposed_batch_is_redirected_after_leadership_loss():
    harness = ReplicaHarness(3).serve()
    harness.machine.outcomes.update({request_id: [Proposal(b"+", combine)] for request_id in (1, 2)})
    harness.submit(put(1), put(2))
    harness.lose_leadership()
    assert harness.replies == dict.fromkeys((1, 2), NotLeader(GROUP, 13, "n13"))


# -- the batch window ------------------------------------------------------------------------------------------------


def batched_request(count: int, expects_followup: bool = True) -> Request:
    request = put(1)
    request.message = FakeBatch()
    request.message.expects_followup = expects_followup
    request.batch = [put(request_id) for request_id in range(count)]
    return request


def test_window_waits_for_followups_of_previous_batch():
    window = BatchWindow(1.0)
    assert window.should_wait(5, True, 1.004, 1)
    window.on_replied(batched_request(3), 1.004, 2)
    assert window.should_wait(5, False, 1.004, 2), "the replies have not been sent yet"
    assert window.deadline == 1.004, "the next step is due immediately"
    assert window.should_wait(5, False, 1.005, 3)
    assert window.should_wait(7, False, 1.005, 4)
    assert not window.should_wait(8, False, 1.005, 5)


def test_window_lasts_a_fraction_of_previous_batch_latency():
    window = BatchWindow(1.0)
    window.on_replied(batched_request(2), 1.004, 2)
    window.on_replied(put(2), 1.004, 2)  # An unbatched request expects no follow-up.
    window.on_replied(batched_request(5, expects_followup=False), 1.004, 2)
    assert window.should_wait(0, False, 1.005, 3)
    assert window.deadline == 1.005 + BATCH_WAIT_FRACTION * (1.004 - 1.0)
    assert window.should_wait(1, False, 1.0069, 4)
    assert not window.should_wait(1, False, 1.0071, 5)


def test_window_is_capped_and_ignores_old_replies():
    window = BatchWindow(1.0)
    assert not window.should_wait(1, True, 1.0 + BATCH_WAIT_SECONDS, 1)
    window.on_replied(batched_request(9), 2.0, 2)
    assert window.should_wait(1, False, 2.0, 3)
    assert window.deadline == 2.0 + BATCH_WAIT_SECONDS
    window = BatchWindow(1.0)
    window.on_replied(batched_request(9), 1.004, 2)
    assert not window.should_wait(1, False, 1.005 + BATCH_WAIT_SECONDS, 3)


def test_single_client_is_not_delayed():
    window = BatchWindow(1.0)
    window.on_replied(batched_request(1), 1.004, 2)
    assert window.should_wait(0, False, 1.005, 3), "the window waits for this client's follow-up"
    assert not window.should_wait(1, False, 1.005, 3)
    assert not window.should_wait(0, False, 1.005, 3, incoming=1), "the follow-up is not even queued"


def test_replica_expects_followups_after_answering_a_batch():
    harness = leader_with_batch(1, 2)
    harness.machine.apply_results[b"+x,+x"] = ApplyResult(["one", "two"])
    harness.sync()
    harness.store.now += 0.001
    harness.acknowledge(3)
    assert set(harness.replies) == {1, 2}
    window = harness.replica.batch_window
    assert window is not None
    assert window.should_wait(1, bool(harness.replica.pending().proposed), harness.store.now, harness.store.steps + 1)
    assert not window.should_wait(3, False, harness.store.now, harness.store.steps + 1)
