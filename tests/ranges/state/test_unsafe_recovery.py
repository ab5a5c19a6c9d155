"""Tests of `UnsafeRecoverRange`, and of the search for the largest timestamp in a range."""

import pytest

from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.state_machine import Answer
from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.messages import EpochNotMatch, Intent, RangeNotReady
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.state.mvcc import MvccStorage
from argosy.ranges.state.unsafe_recovery import UnsafeRecoverRange
from tests.ranges.state.merge_support import MERGE_ID, Pair, ReplicatedRange
from tests.ranges.state.state_machine_support import TXN_ID, PointWrite, key
from tests.ranges.support.fakes import FakeView


def recover(side: ReplicatedRange, command: UnsafeRecoverRange) -> object:
    request = side.request(command)
    return side.apply(side.leader.propose(request), request).reply


def test_recovery_raises_the_version_truncates_and_ends_the_merge() -> None:
    pair = Pair()
    frozen = pair.freeze()
    assert recover(pair.right, UnsafeRecoverRange(1_000, key("p"), 40)) == Done()
    machine = pair.right.leader
    assert (machine.range_version, machine.start, machine.end) == (1_000, key("m"), key("p"))
    assert (machine.frozen_merge_id, machine.merge_target, machine.finished_merge_id) == (0, 0, 40)
    assert type(pair.right.send(PointWrite(key("n")))) is not RangeNotReady  # The range serves again.
    assert type(pair.right.send(PointWrite(key("q")))) is EpochNotMatch  # A newer range owns this key.
    assert type(pair.right.send(PointWrite(key("n")), frozen.right.range_version)) is EpochNotMatch
    assert recover(pair.left, UnsafeRecoverRange(1_000, key("m"), 40)) == Done()
    assert type(pair.left.send(pair.commit_merge(frozen))) is Refused  # The merge has ended.
    assert pair.left.leader.finished_merge_id == 40 > MERGE_ID


@pytest.mark.parametrize("command", [UnsafeRecoverRange(1_000, key("zz"), 1), UnsafeRecoverRange(1_000, key("m"), 1)])
def test_recovery_never_extends_or_empties_a_range(command: UnsafeRecoverRange) -> None:
    right = Pair().right
    assert type(recover(right, command)) is EpochNotMatch
    assert right.leader.range_version == 2


def test_recovery_command_cannot_be_proposed() -> None:
    right = Pair().right
    outcome = right.leader.admit(right.request(UnsafeRecoverRange(1_000, key("p"), 1)), 0.0)
    assert type(outcome) is Answer and type(outcome.reply) is Refused


def test_max_timestamp_covers_rows_of_every_kind() -> None:
    mvcc = MvccStorage(FakeView())

    def max_ts() -> int:
        return mvcc.max_timestamp(encode_key(key("a")), encode_key(key("z")))

    assert max_ts() == 0
    mvcc.put_version(encode_key(key("b")), 7 * TIMESTAMP_STEP, TXN_ID, b"")
    mvcc.put_version(encode_key(key("b")), 5 * TIMESTAMP_STEP, TXN_ID, b"")
    mvcc.put_version(encode_key(key("z")), 99 * TIMESTAMP_STEP, TXN_ID, b"")  # belongs to the next range
    assert max_ts() == 7 * TIMESTAMP_STEP
    mvcc.put_intent(Intent(key("c"), TXN_ID, 8 * TIMESTAMP_STEP, 1, 8 * TIMESTAMP_STEP + 3, key("c"), (), True), b"")
    assert max_ts() == 8 * TIMESTAMP_STEP + 3
    mvcc.put_txn_record(key("d"), TXN_ID, 9 * TIMESTAMP_STEP, 9 * TIMESTAMP_STEP + 1)
    assert max_ts() == 9 * TIMESTAMP_STEP + 1
    mvcc.put_txn_record(key("e"), TXN_ID, 10 * TIMESTAMP_STEP, 0)
    assert max_ts() == 10 * TIMESTAMP_STEP
    mvcc.put_rollback_record(key("f"), TXN_ID, 11 * TIMESTAMP_STEP)
    assert max_ts() == 11 * TIMESTAMP_STEP
