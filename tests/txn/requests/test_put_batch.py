"""Puts that share a log entry: each by itself, in order, with its own reply."""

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
    requests = [make_request(machine, put, NOW_TS + TIMESTAMP_STEP * place) for place, put in enumerate(puts)]
    return [(machine.admit(request, 0.0), request) for request in requests]


def test_puts_of_one_step_share_an_entry_and_nothing_else() -> None:
    machine = make_leader()
    rows = machine.mvcc
    standing = Intent(OTHER_KEY, TXN_3, NOW_TS, NOW_TS, NOW_TS + 1, OTHER_KEY, (OTHER_KEY,), True)
    puts = [
        Put(TXN_1, 1, KEY, b"a"),
        Put(TXN_2, 1, OTHER_KEY, b"b"),
        Put(TXN_3, 1, KEY, None),
        Put(TXN_4, NOW_TS + 1, KEY, b"d"),
    ]
    made = admitted(machine, *puts)
    assert len(build_entries(made)) == 1
    assert sorted(machine.active_leader_state.in_flight) == sorted({KEY, OTHER_KEY})
    rows.put_intent(standing, b"")
    outcome = apply_admitted(machine, made)
    assert [one.reply for one in outcome] == [
        replies.Committed(NOW_TS),
        replies.Locked(standing),
        replies.Committed(NOW_TS + 2 * TIMESTAMP_STEP),
        replies.Committed(NOW_TS + 3 * TIMESTAMP_STEP),
    ]
    assert [one.wait is not None for one in outcome] == [False, True, False, False]
    assert rows.get(encode_key(KEY), NOW_TS + TIMESTAMP_STEP) == (None, b"a")
    assert rows.get(encode_key(KEY), NOW_TS + 2 * TIMESTAMP_STEP) == (None, None)
    assert not machine.active_leader_state.in_flight, "each is released at its own C"


def test_a_copy_within_the_same_entry_is_carried_out_once() -> None:
    machine = make_leader()
    outcome = apply_admitted(machine, admitted(machine, Put(TXN_1, 1, KEY, b"a"), Put(TXN_1, 1, KEY, b"a")))
    assert [one.reply for one in outcome] == [replies.Committed(NOW_TS)] * 2
    assert len(machine.mvcc.view.values) == 1


def test_a_copy_is_known_again_beside_a_put_that_was_made_later() -> None:
    """Each was made at its own time, and what came after that is looked at for all of them."""
    machine = make_leader()
    apply_admitted(machine, admitted(machine, Put(TXN_1, 1, KEY, b"a")))
    outcome = apply_admitted(
        machine, admitted(machine, Put(TXN_2, NOW_TS + TIMESTAMP_STEP, KEY, b"b"), Put(TXN_1, 1, KEY, b"a"))
    )
    assert outcome[1].reply == replies.Committed(NOW_TS)
    assert len(machine.mvcc.view.values) == 2


def test_all_puts_of_a_key_in_one_entry_look_through_its_versions_once() -> None:
    """Of many clients that put one key each has seen nothing of the others' puts since its own last one."""
    machine, count = make_leader(), 50
    puts = [Put(b"%16d" % number, 1, KEY, b"") for number in range(2 * count)]
    made = admitted(machine, *puts, puts[7])
    apply_admitted(machine, made[:count])
    view = machine.mvcc.view
    view.stepped = 0
    outcome = apply_admitted(machine, made[count:])
    assert view.stepped < 5 * count
    commits = [NOW_TS + TIMESTAMP_STEP * number for number in (*range(count, 2 * count), 7)]
    assert [one.reply for one in outcome] == [replies.Committed(commit) for commit in commits]


def test_puts_that_were_admitted_before_a_split_are_all_refused_after_it() -> None:
    machine = make_leader()
    made = admitted(machine, Put(TXN_1, 1, KEY, b"a"), Put(TXN_2, 1, OTHER_KEY, b"b"))
    machine.split(OTHER_KEY, 9)
    assert [type(one.reply) for one in apply_admitted(machine, made)] == [EpochNotMatch, EpochNotMatch]
    assert not machine.active_leader_state.in_flight


def row(put: Put, span: int = 1, joins: Any = batch_puts) -> tuple[Proposal, Request]:
    request = make_request(make_leader(), put)
    request.range_version = span
    return Proposal(NOW_TS.to_bytes(8, "big"), joins), request


def test_an_entry_is_shared_by_neighbours_of_one_span_version_in_their_order() -> None:
    put = Put(TXN_1, 1, KEY, b"a")
    rows = [row(put), row(put), row(put, joins=None), row(put), row(put, 2), row(put, 2)]
    made = build_entries(rows)
    assert [len(request.batch) for _, request in made] == [2, 0, 0, 2]
    flat = [each for _, request in made for each in request.batch or (request,)]
    assert flat == [request for _, request in rows]


def test_a_shared_entry_has_limits() -> None:
    small, large = Put(TXN_1, 1, KEY, b"a"), Put(TXN_1, 1, KEY, b"a" * (BATCH_BYTES_MAX // 2))
    assert [len(request.batch) for _, request in build_entries([row(small)] * (BATCH_REQUESTS_MAX + 1))] == [
        BATCH_REQUESTS_MAX,
        0,
    ]
    assert [len(request.batch) for _, request in build_entries([row(large)] * 3)] == [0, 0, 0]
