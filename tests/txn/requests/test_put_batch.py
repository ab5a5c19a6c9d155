"""Puts that share a log entry are applied independently and in order, and each gets its own reply."""

from typing import Any

from argosy.node.protocol.state_machine import Proposal, Request
from argosy.node.replica.proposal_batch import BATCH_BYTES_MAX, BATCH_REQUESTS_MAX, build_entries
from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.messages import EpochNotMatch, Intent
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.protocol import replies
from argosy.txn.requests.put import Put, batch_puts
from tests.txn.support.range_leader import (
    KEY,
    NOW_TS,
    OTHER_KEY,
    TXN_1,
    TXN_2,
    TXN_3,
    TXN_4,
    apply_admitted,
    make_leader,
    make_request,
)


def admitted(machine: RangeStateMachine, *puts: Put) -> list[Any]:
    requests = [make_request(machine, put, NOW_TS + TIMESTAMP_STEP * index) for index, put in enumerate(puts)]
    return [(machine.admit(request, 0.0), request) for request in requests]


def test_batched_puts_are_applied_independently() -> None:
    machine = make_leader()
    mvcc = machine.mvcc
    intent = Intent(OTHER_KEY, TXN_3, NOW_TS, NOW_TS, NOW_TS + 1, OTHER_KEY, (OTHER_KEY,), True)
    puts = [
        Put(TXN_1, 1, KEY, b"a"),
        Put(TXN_2, 1, OTHER_KEY, b"b"),
        Put(TXN_3, 1, KEY, None),
        Put(TXN_4, NOW_TS + 1, KEY, b"d"),
    ]
    proposals = admitted(machine, *puts)
    assert len(build_entries(proposals)) == 1
    assert sorted(machine.active_leader_state.in_flight) == sorted({KEY, OTHER_KEY})
    mvcc.put_intent(intent, b"")
    results = apply_admitted(machine, proposals)
    assert [each.reply for each in results] == [
        replies.Committed(NOW_TS),
        replies.Locked(intent),
        replies.Committed(NOW_TS + 2 * TIMESTAMP_STEP),
        replies.Committed(NOW_TS + 3 * TIMESTAMP_STEP),
    ]
    assert [each.wait is not None for each in results] == [False, True, False, False]
    assert mvcc.get(encode_key(KEY), NOW_TS + TIMESTAMP_STEP) == (None, b"a")
    assert mvcc.get(encode_key(KEY), NOW_TS + 2 * TIMESTAMP_STEP) == (None, None)
    assert not machine.active_leader_state.in_flight, "each in-flight write is released at its own commit_ts"


def test_duplicate_put_in_a_batch_is_applied_once() -> None:
    machine = make_leader()
    results = apply_admitted(machine, admitted(machine, Put(TXN_1, 1, KEY, b"a"), Put(TXN_1, 1, KEY, b"a")))
    assert [each.reply for each in results] == [replies.Committed(NOW_TS)] * 2
    assert len(machine.mvcc.view.values) == 1


def test_retried_put_is_recognized_when_batched_with_a_newer_put() -> None:
    """The shared lookup of the key's versions must start at the lowest created_ts in the batch."""
    machine = make_leader()
    apply_admitted(machine, admitted(machine, Put(TXN_1, 1, KEY, b"a")))
    results = apply_admitted(
        machine, admitted(machine, Put(TXN_2, NOW_TS + TIMESTAMP_STEP, KEY, b"b"), Put(TXN_1, 1, KEY, b"a"))
    )
    assert results[1].reply == replies.Committed(NOW_TS)
    assert len(machine.mvcc.view.values) == 2


def test_batched_puts_to_one_key_iterate_its_versions_once() -> None:
    """With many clients on one key, the created_ts of each put predates many recent versions."""
    machine, count = make_leader(), 50
    puts = [Put(b"%16d" % number, 1, KEY, b"") for number in range(2 * count)]
    proposals = admitted(machine, *puts, puts[7])
    apply_admitted(machine, proposals[:count])
    view = machine.mvcc.view
    view.rows_iterated = 0
    results = apply_admitted(machine, proposals[count:])
    assert view.rows_iterated < 5 * count
    commits = [NOW_TS + TIMESTAMP_STEP * number for number in (*range(count, 2 * count), 7)]
    assert [each.reply for each in results] == [replies.Committed(commit) for commit in commits]


def test_batch_admitted_before_a_split_is_rejected_after_it() -> None:
    machine = make_leader()
    proposals = admitted(machine, Put(TXN_1, 1, KEY, b"a"), Put(TXN_2, 1, OTHER_KEY, b"b"))
    machine.split(OTHER_KEY, 9)
    assert [type(each.reply) for each in apply_admitted(machine, proposals)] == [EpochNotMatch, EpochNotMatch]
    assert not machine.active_leader_state.in_flight


def proposed(put: Put, range_version: int = 1, build_batch: Any = batch_puts) -> tuple[Proposal, Request]:
    request = make_request(make_leader(), put)
    request.range_version = range_version
    return Proposal(NOW_TS.to_bytes(8, "big"), build_batch), request


def test_only_consecutive_puts_with_one_range_version_are_batched() -> None:
    put = Put(TXN_1, 1, KEY, b"a")
    rows = [
        proposed(put),
        proposed(put),
        proposed(put, build_batch=None),
        proposed(put),
        proposed(put, 2),
        proposed(put, 2),
    ]
    entries = build_entries(rows)
    assert [len(request.batch) for _, request in entries] == [2, 0, 0, 2]
    flat = [each for _, request in entries for each in request.batch or (request,)]
    assert flat == [request for _, request in rows]


def test_batch_is_limited_by_count_and_bytes() -> None:
    small, large = Put(TXN_1, 1, KEY, b"a"), Put(TXN_1, 1, KEY, b"a" * (BATCH_BYTES_MAX // 2))
    assert [len(request.batch) for _, request in build_entries([proposed(small)] * (BATCH_REQUESTS_MAX + 1))] == [
        BATCH_REQUESTS_MAX,
        0,
    ]
    assert [len(request.batch) for _, request in build_entries([proposed(large)] * 3)] == [0, 0, 0]
