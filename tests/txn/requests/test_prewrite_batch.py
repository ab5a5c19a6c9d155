"""Prewrites that share a log entry: each by itself, in order, with its own reply."""

from typing import Any

import pytest

from argosy.node.base.codec import decode, encode
from argosy.node.base.errors import Malformed
from argosy.node.protocol.messages import Done
from argosy.node.replica.proposal_batch import build_entries
from argosy.ranges.base.messages import EpochNotMatch, Intent
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.protocol import replies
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

BOTH = (KEY, OTHER_KEY)


def prewrite(name: bytes, *keys: bytes, start: int = NOW_TS) -> Prewrite:
    return Prewrite(name, start, start, start, tuple((key, name, False) for key in keys), keys[0], keys, True)


def admitted(machine: RangeStateMachine, *messages: Prewrite) -> list[Any]:
    requests = [make_request(machine, message) for message in messages]
    return [(machine.admit(request, 0.0), request) for request in requests]


def test_prewrites_of_one_step_share_an_entry_and_nothing_else() -> None:
    machine = make_leader()
    made = admitted(machine, prewrite(TXN_1, *BOTH), prewrite(TXN_2, OTHER_KEY), prewrite(TXN_3, KEY + b"x"))
    assert [len(request.batch) for _, request in build_entries(made)] == [3]
    assert sorted(machine.active_leader_state.in_flight) == [KEY, KEY + b"x", OTHER_KEY]
    outcome = apply_admitted(machine, made)
    standing = Intent(OTHER_KEY, TXN_1, NOW_TS, NOW_TS, NOW_TS, KEY, (), False)
    assert [one.reply for one in outcome] == [
        replies.PrewriteResponse((NOW_TS, NOW_TS)),
        replies.Locked(standing),
        replies.PrewriteResponse((NOW_TS,)),
    ]
    assert [one.wait is not None for one in outcome] == [False, True, False]
    assert machine.mvcc.get_intent(KEY) == Intent(KEY, TXN_1, NOW_TS, NOW_TS, NOW_TS, KEY, BOTH, True)
    assert not machine.active_leader_state.in_flight, "each is released at its own C_k"


def test_a_copy_within_the_same_entry_is_told_what_the_first_one_was() -> None:
    machine = make_leader()
    outcome = apply_admitted(machine, admitted(machine, prewrite(TXN_1, *BOTH), prewrite(TXN_1, *BOTH)))
    assert [one.reply for one in outcome] == [replies.PrewriteResponse((NOW_TS, NOW_TS))] * 2
    assert len(machine.mvcc.view.values) == 2
    assert not machine.active_leader_state.in_flight


def test_prewrites_that_were_admitted_before_a_split_are_all_refused_after_it() -> None:
    machine = make_leader()
    made = admitted(machine, prewrite(TXN_1, KEY), prewrite(TXN_2, OTHER_KEY))
    machine.split(OTHER_KEY, 9)
    assert [type(one.reply) for one in apply_admitted(machine, made)] == [EpochNotMatch, EpochNotMatch]
    assert not machine.active_leader_state.in_flight
    assert not machine.mvcc.view.values


def test_what_is_in_the_log_comes_back_as_it_was() -> None:
    some = prewrite(TXN_1, *BOTH), Prewrite(TXN_2, 1, 2, 3, ((OTHER_KEY, None, True),), KEY, (), False)
    joint = PrewriteBatch((5, 6, 7), some)
    assert decode(encode(joint)) == joint


@pytest.mark.parametrize("fields", [(), ((5,), (Done(),)), ((5,), (b"\xff",)), ((5,), 7)])
def test_an_entry_of_another_form_is_malformed(fields: Any) -> None:
    with pytest.raises(Malformed):
        decode(encode((class_tag(PrewriteBatch), *fields)))
