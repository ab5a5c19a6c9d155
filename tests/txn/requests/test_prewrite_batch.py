"""Prewrites that share a log entry are applied independently and in order, and each gets its own reply."""

from typing import Any
from unittest.mock import patch

import pytest

from argosy.node.base.codec import decode, encode
from argosy.node.base.errors import Malformed
from argosy.node.protocol.messages import Done
from argosy.node.replica.proposal_batch import build_entries
from argosy.ranges.base.messages import EpochNotMatch, Intent
from argosy.ranges.state.mvcc import MvccStorage
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.evaluation.sorted_writes import SORTED_WRITES_MIN
from argosy.txn.protocol import replies
from argosy.txn.requests.resolve import ResolveIntents
from argosy.txn.requests.write import Prewrite, PrewriteBatch
from tests.txn.support.range_leader import (
    KEY,
    NOW_TS,
    OTHER_KEY,
    TXN_1,
    TXN_2,
    TXN_3,
    apply_admitted,
    class_tag,
    make_leader,
    make_request,
)

BOTH_KEYS = (KEY, OTHER_KEY)


def prewrite(txn_id: bytes, *keys: bytes, start_ts: int = NOW_TS) -> Prewrite:
    return Prewrite(
        txn_id, start_ts, start_ts, start_ts, tuple((key, txn_id, False) for key in keys), keys[0], keys, True
    )


def admitted(machine: RangeStateMachine, *messages: Prewrite) -> list[Any]:
    requests = [make_request(machine, message) for message in messages]
    return [(machine.admit(request, 0.0), request) for request in requests]


def test_batched_prewrites_are_applied_independently() -> None:
    machine = make_leader()
    proposals = admitted(machine, prewrite(TXN_1, *BOTH_KEYS), prewrite(TXN_2, OTHER_KEY), prewrite(TXN_3, KEY + b"x"))
    assert [len(request.batch) for _, request in build_entries(proposals)] == [3]
    assert sorted(machine.active_leader_state.in_flight) == [KEY, KEY + b"x", OTHER_KEY]
    results = apply_admitted(machine, proposals)
    intent = Intent(OTHER_KEY, TXN_1, NOW_TS, NOW_TS, NOW_TS, KEY, (), False)
    assert [each.reply for each in results] == [
        replies.PrewriteResponse((NOW_TS, NOW_TS)),
        replies.Locked(intent),
        replies.PrewriteResponse((NOW_TS,)),
    ]
    assert [each.wait is not None for each in results] == [False, True, False]
    assert machine.mvcc.get_intent(KEY) == Intent(KEY, TXN_1, NOW_TS, NOW_TS, NOW_TS, KEY, BOTH_KEYS, True)
    assert not machine.active_leader_state.in_flight, "each in-flight write is released at its own key_commit_ts"


def test_duplicate_prewrite_in_a_batch_gets_the_same_reply() -> None:
    machine = make_leader()
    results = apply_admitted(machine, admitted(machine, prewrite(TXN_1, *BOTH_KEYS), prewrite(TXN_1, *BOTH_KEYS)))
    assert [each.reply for each in results] == [replies.PrewriteResponse((NOW_TS, NOW_TS))] * 2
    assert len(machine.mvcc.view.values) == 2
    assert not machine.active_leader_state.in_flight


def test_batch_admitted_before_a_split_is_rejected_after_it() -> None:
    machine = make_leader()
    proposals = admitted(machine, prewrite(TXN_1, KEY), prewrite(TXN_2, OTHER_KEY))
    machine.split(OTHER_KEY, 9)
    assert [type(each.reply) for each in apply_admitted(machine, proposals)] == [EpochNotMatch, EpochNotMatch]
    assert not machine.active_leader_state.in_flight
    assert not machine.mvcc.view.values


def test_batch_round_trips_through_the_codec() -> None:
    prewrites = prewrite(TXN_1, *BOTH_KEYS), Prewrite(TXN_2, 1, 2, 3, ((OTHER_KEY, None, True),), KEY, (), False)
    batch = PrewriteBatch((5, 6, 7), prewrites)
    assert decode(encode(batch)) == batch


@pytest.mark.parametrize("fields", [(), ((5,), (Done(),)), ((5,), (b"\xff",)), ((5,), 7)])
def test_invalid_batch_encoding_is_malformed(fields: Any) -> None:
    with pytest.raises(Malformed):
        decode(encode((class_tag(PrewriteBatch), *fields)))


def leader_with_intent():
    machine = make_leader()
    machine._cluster = machine._cluster._replace(owing_leaders={})
    apply_admitted(machine, admitted(machine, prewrite(TXN_1, KEY)))
    return machine


def test_resolutions_share_the_entry_of_a_prewrite():
    machine = leader_with_intent()
    too_old = ResolveIntents((KEY,), TXN_1, (0,), 5)
    proposals = admitted(machine, too_old, prewrite(TXN_2, OTHER_KEY), ResolveIntents((KEY,), TXN_1, (NOW_TS,), NOW_TS))
    machine.raise_safe_point(5)
    assert len(build_entries(proposals)) == 1
    expected = [replies.StartTsTooOld(0), replies.PrewriteResponse((NOW_TS,)), Done()]
    assert [each.reply for each in apply_admitted(machine, proposals)] == expected
    assert machine.mvcc.find_commit_ts(KEY, TXN_1, 0) == NOW_TS
    assert not machine.active_leader_state.in_flight


def test_shared_resolution_wakes_the_waiters_of_its_intent():
    machine = leader_with_intent()
    wait = machine.wait_for_intent(machine.mvcc.get_intent(KEY))
    resolution = ResolveIntents((KEY,), TXN_1, (NOW_TS,), NOW_TS)
    ((body, _),) = build_entries(admitted(machine, resolution, resolution))
    assert wait.token in machine.apply(body, None).wake_tokens


def test_prewrite_looks_for_its_record_only_if_the_primary_may_have_one():
    machine = make_leader()
    machine.mvcc.put_txn_record(OTHER_KEY, TXN_2, NOW_TS, 0)
    proposals = admitted(machine, prewrite(TXN_1, KEY), prewrite(TXN_2, OTHER_KEY))
    with patch.object(MvccStorage, "get_txn_record", wraps=machine.mvcc.get_txn_record) as lookup:
        results = apply_admitted(machine, proposals)
    assert [each.reply for each in results] == [replies.PrewriteResponse((NOW_TS,)), replies.TxnAborted()]
    lookup.assert_called_once_with(OTHER_KEY, TXN_2)


def test_large_prewrite_lands_above_a_read_of_one_of_its_keys() -> None:
    machine = make_leader()
    keys = [KEY + b"%04d" % number for number in range(SORTED_WRITES_MIN)]
    machine.active_leader_state.record_read(keys[5], 2 * NOW_TS)
    apply_admitted(machine, admitted(machine, prewrite(TXN_1, *keys)))
    assert machine.mvcc.get_intent(keys[5]).commit_ts > 2 * NOW_TS
