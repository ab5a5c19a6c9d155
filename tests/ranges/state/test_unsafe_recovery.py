"""A range that begins again: newer than all routes to it, in no merge, and ordered by nobody."""

import pytest

from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.state_machine import Answer
from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.messages import EpochNotMatch, Intent, RangeNotReady
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.state.mvcc import MvccStorage
from argosy.ranges.state.unsafe_recovery import UnsafeRecoverRange
from tests.ranges.state.test_merge import MERGE, Pair, Side
from tests.ranges.state.test_state_machine import NAME, Touch, key
from tests.ranges.support.fakes import FakeView


def renew(side: Side, order: UnsafeRecoverRange) -> object:
    request = side.request(order)
    return side.apply(side.leader.propose(request), request).reply


def test_it_is_newer_shorter_and_in_no_merge() -> None:
    pair = Pair()
    frozen = pair.freeze()
    assert renew(pair.right, UnsafeRecoverRange(1_000, key("p"), 40)) == Done()
    machine = pair.right.leader
    assert (machine.range_version, machine.start, machine.end) == (1_000, key("m"), key("p"))
    assert (machine.frozen_merge_id, machine.merge_target, machine.finished_merge_id) == (0, 0, 40)
    assert type(pair.right.ask(Touch(key("n")))) is not RangeNotReady  # it serves
    assert type(pair.right.ask(Touch(key("q")))) is EpochNotMatch  # a newer range's key
    assert type(pair.right.ask(Touch(key("n")), frozen.right.range_version)) is EpochNotMatch
    assert renew(pair.left, UnsafeRecoverRange(1_000, key("m"), 40)) == Done()
    assert type(pair.left.ask(pair.absorb(frozen))) is Refused  # the merge is over
    assert pair.left.leader.finished_merge_id == 40 > MERGE


@pytest.mark.parametrize("order", [UnsafeRecoverRange(1_000, key("zz"), 1), UnsafeRecoverRange(1_000, key("m"), 1)])
def test_it_never_becomes_longer_or_empty(order: UnsafeRecoverRange) -> None:
    right = Pair().right
    assert type(renew(right, order)) is EpochNotMatch
    assert right.leader.range_version == 2


def test_nobody_may_order_it() -> None:
    right = Pair().right
    outcome = right.leader.admit(right.request(UnsafeRecoverRange(1_000, key("p"), 1)), 0.0)
    assert type(outcome) is Answer and type(outcome.reply) is Refused


def test_the_newest_timestamp_is_found_in_rows_of_every_kind() -> None:
    rows = MvccStorage(FakeView())

    def newest() -> int:
        return rows.max_timestamp(encode_key(key("a")), encode_key(key("z")))

    assert newest() == 0
    rows.put_version(encode_key(key("b")), 7 * TIMESTAMP_STEP, NAME, b"")
    rows.put_version(encode_key(key("b")), 5 * TIMESTAMP_STEP, NAME, b"")
    rows.put_version(encode_key(key("z")), 99 * TIMESTAMP_STEP, NAME, b"")  # a neighbour's
    assert newest() == 7 * TIMESTAMP_STEP
    rows.put_intent(Intent(key("c"), NAME, 8 * TIMESTAMP_STEP, 1, 8 * TIMESTAMP_STEP + 3, key("c"), (), True), b"")
    assert newest() == 8 * TIMESTAMP_STEP + 3
    rows.put_txn_record(key("d"), NAME, 9 * TIMESTAMP_STEP, 9 * TIMESTAMP_STEP + 1)
    assert newest() == 9 * TIMESTAMP_STEP + 1
    rows.put_txn_record(key("e"), NAME, 10 * TIMESTAMP_STEP, 0)
    assert newest() == 10 * TIMESTAMP_STEP
    rows.put_rollback_record(key("f"), NAME, 11 * TIMESTAMP_STEP)
    assert newest() == 11 * TIMESTAMP_STEP
