"""The limits of one `ClearSpan` command (rules DR1 and DR2)."""

import pytest

from argosy.ranges.base.keys import USER_SPACE, encode_key
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.mvcc import CLEARED_BYTES_MAX
from argosy.txn.protocol.replies import GcResponse
from argosy.txn.requests.clear import ClearSpan
from tests.txn.support.range_leader import TXN_1, TXN_2, execute, make_leader

A, B, C, END = (USER_SPACE + each for each in (b"a", b"b", b"c", b"d"))
SAFE_POINT = 5


def filled_range(padding=b""):
    machine = make_leader()
    for key in (A, B, C):
        for ts in range(1, SAFE_POINT + 1):
            machine.mvcc.put_version(encode_key(key), ts, TXN_2, b"%d" % ts + padding)
    machine.raise_safe_point(SAFE_POINT)
    return machine


@pytest.mark.parametrize("limit", [1, 2, 3, 7])
def test_small_pages_empty_the_span_and_never_uncover_an_old_version(limit):
    machine = filled_range()
    machine.mvcc.put_txn_record(B, TXN_1, SAFE_POINT, 0)
    start = A
    while start is not None:
        reply = execute(machine, ClearSpan(start, END, SAFE_POINT, limit))
        assert 0 < reply.removed <= limit + 1
        assert {machine.mvcc.get(encode_key(key), SAFE_POINT)[1] for key in (A, B, C)} <= {b"5", None}
        start = reply.resume_key
    assert not machine.mvcc.view.values
    assert machine.size == 0


def test_large_values_end_a_page_early():
    machine = filled_range(bytes(CLEARED_BYTES_MAX // 5))
    assert execute(machine, ClearSpan(A, END, SAFE_POINT, 100)) == GcResponse(B, 5)


def test_a_drop_above_the_safe_point_has_to_wait():
    assert execute(filled_range(), ClearSpan(A, END, SAFE_POINT + 1, 100)) == GcResponse(A, 0)


@pytest.mark.parametrize(
    "write",
    [
        lambda mvcc: mvcc.put_version(encode_key(B), 6, TXN_1, None),
        lambda mvcc: mvcc.put_txn_record(B, TXN_1, 6, 7),
        lambda mvcc: mvcc.put_rollback_record(B, TXN_1, 6),
        lambda mvcc: mvcc.put_span_record(B, TXN_1, 6, ()),
        lambda mvcc: mvcc.put_intent(Intent(B, TXN_1, 6, 6, 6, B, (B, END), True), None),
    ],
)
def test_clearing_stops_at_a_row_that_may_decide_a_transaction(write):
    machine = filled_range()
    write(machine.mvcc)
    assert execute(machine, ClearSpan(A, END, SAFE_POINT, 100)) == GcResponse(B, 5)
    assert execute(machine, ClearSpan(B, END, SAFE_POINT, 100)) == GcResponse(B, 0)
