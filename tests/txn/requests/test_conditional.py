"""Conditional puts, adds and versioned reads on one range (rules K1, K2 and K4)."""

import pytest

from argosy.node.base.codec import decode, encode
from argosy.node.base.errors import Malformed
from argosy.node.replica.proposal_batch import build_entries
from argosy.ranges.base.config import VALUE_BYTES_MAX
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.txn.protocol.counters import SENT_ADDS_MAX, Addition
from argosy.txn.protocol.replies import Added, Committed, ConditionFailed, StartTsTooOld, TxnAborted
from argosy.txn.requests.conditional import Add, ConditionalPut
from argosy.txn.requests.put import Put
from argosy.txn.requests.resolve import RollbackKey
from argosy.txn.requests.write import OnePhaseCommit
from tests.txn.support.range_leader import (
    KEY,
    NOW_TS,
    TXN_1,
    TXN_2,
    TXN_3,
    apply_admitted,
    execute,
    make_leader,
    make_request,
)

CREATED_TS = NOW_TS - TIMESTAMP_STEP
COUNTER_MAX = 2**63 - 1


def admit_all(machine, *messages):
    requests = [make_request(machine, message) for message in messages]
    return [(machine.admit(request, 0.0), request) for request in requests]


def test_repeated_attempt_gets_the_first_result_after_later_writes():
    machine, create, add = (
        make_leader(),
        ConditionalPut(TXN_1, CREATED_TS, KEY, b"1", 0),
        Add(TXN_2, CREATED_TS, KEY, 2),
    )
    expected = [Committed(NOW_TS), Added(NOW_TS + 1, 3)]
    assert [execute(machine, create), execute(machine, add)] == expected
    execute(machine, Put(TXN_3, CREATED_TS, KEY, b"not a counter"))
    assert [execute(machine, create), execute(machine, add)] == expected
    assert [each.reply for each in apply_admitted(machine, admit_all(machine, create, add))] == expected


def test_refusal_reports_the_current_version_and_keeps_later_writes_above_it():
    machine = make_leader()
    assert execute(machine, ConditionalPut(TXN_1, CREATED_TS, KEY, b"v", 7)) == ConditionFailed(NOW_TS, None, 0)
    assert execute(machine, Put(TXN_2, 1, KEY, b"w"), CREATED_TS) == Committed(NOW_TS + 1)
    assert execute(machine, ConditionalPut(TXN_3, CREATED_TS, KEY, None, 0)) == ConditionFailed(
        NOW_TS + 2, b"w", NOW_TS + 1
    )


def test_batch_is_one_entry_whose_commands_see_each_other():
    machine, first = make_leader(), Add(TXN_1, CREATED_TS, KEY, 5)
    late_create = ConditionalPut(TXN_2, CREATED_TS, KEY, b"v", 0)
    admitted = admit_all(machine, first, late_create, Add(TXN_3, CREATED_TS, KEY, -7), first)
    assert len(build_entries(admitted)) == 1
    assert [each.reply for each in apply_admitted(machine, admitted)] == [
        Added(NOW_TS, 5),
        ConditionFailed(NOW_TS + 1, b"5", NOW_TS),
        Added(NOW_TS + 2, -2),
        Added(NOW_TS, 5),
    ]
    assert not machine.active_leader_state.in_flight


def test_batch_below_the_gc_bound_returns_each_request_timestamp():
    machine = make_leader()
    admitted = admit_all(machine, Add(TXN_1, CREATED_TS, KEY, 1), ConditionalPut(TXN_2, CREATED_TS, KEY, b"v", 0))
    machine.raise_min_start_ts(CREATED_TS)
    assert [each.reply for each in apply_admitted(machine, admitted)] == [StartTsTooOld(NOW_TS)] * 2


def test_rollback_record_stops_a_late_attempt():
    machine = make_leader()
    execute(machine, RollbackKey(KEY, TXN_1, CREATED_TS, False))
    assert execute(machine, ConditionalPut(TXN_1, CREATED_TS, KEY, b"v", 0)) == TxnAborted()


@pytest.mark.parametrize(
    ("value", "amount"),
    [(each, 1) for each in (b"", b"1.0", b" 1", b"1\n", b"1_0", b"9" * 5000, b"%d" % COUNTER_MAX)]
    + [(b"%d" % (COUNTER_MAX + 1), -5), (b"-2", -COUNTER_MAX)],
    ids=lambda each: repr(each)[:24],
)
def test_add_refuses_other_contents_and_overflow(value, amount):
    machine = make_leader()
    execute(machine, Put(TXN_1, CREATED_TS, KEY, value))
    assert execute(machine, Add(TXN_2, CREATED_TS, KEY, amount)) == ConditionFailed(NOW_TS + 1, value[:32], NOW_TS)


def test_add_that_reuses_the_id_of_a_put_does_not_raise():
    machine = make_leader()
    execute(machine, Put(TXN_1, CREATED_TS, KEY, b"text"))
    assert execute(machine, Add(TXN_1, CREATED_TS, KEY, 1)) == Added(NOW_TS, 0)


@pytest.mark.parametrize(
    "message",
    [
        Add(b"short", 1, KEY, 1),
        Add(TXN_1, -1, KEY, 1),
        Add(TXN_1, 1, b"", 1),
        Add(TXN_1, 1, KEY, COUNTER_MAX + 1),
        *[Add(TXN_1, 1, KEY, 1, bounds=each) for each in ((0,), (0, 1, 2), (1, 0), (0, COUNTER_MAX + 1))],
        *[
            OnePhaseCommit(TXN_1, 1, 1, 1, (), (), ((KEY, b""),), adds=each)
            for each in (
                ((SQL_SPACE + b"row", Addition(1)),),
                ((KEY, Addition(1, 0, COUNTER_MAX + 1)),),
                ((KEY, Addition(1)), (KEY, Addition(1))),
                tuple((KEY + b"%05d" % number, Addition(1)) for number in range(SENT_ADDS_MAX + 1)),
            )
        ],
        ConditionalPut(TXN_1, 1, KEY, b"", -1),
        ConditionalPut(TXN_1, 1, KEY, bytes(VALUE_BYTES_MAX + 1), 0),
    ],
)
def test_invalid_request_is_not_decoded(message):
    with pytest.raises(Malformed):
        decode(encode(message))
