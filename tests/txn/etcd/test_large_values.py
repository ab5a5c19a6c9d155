"""Conditions on values that a range reads cut."""

from types import SimpleNamespace

import pytest

from argosy.node.protocol.state_machine import CUT_BYTES, DeferredReply
from argosy.ranges.base.keys import ETCD_SPACE, encode_key
from argosy.txn.evaluation.etcd import ENVELOPE_BYTES, VALUE_TARGET, apply_etcd_write
from argosy.txn.protocol.replies import Committed, ConditionFailed
from tests.ranges.support.fakes import standalone_range

KEY = ETCD_SPACE + b"key"
SIZES = [*range(CUT_BYTES - 60, CUT_BYTES - 45), 2 * CUT_BYTES]


@pytest.mark.parametrize("lease_id", [0, 7])
def test_a_comparison_and_its_refusal_see_the_whole_value(lease_id):
    for size in SIZES:
        for operand_size in SIZES:
            machine = standalone_range()
            stored = bytes(ENVELOPE_BYTES + size)
            machine.mvcc.put_version(encode_key(KEY), 5, b"a" * 16, stored)
            if lease_id:
                machine.mvcc.name_version(encode_key(KEY), 5, lease_id)
            is_equal = (VALUE_TARGET, 0, 0, bytes(operand_size))
            command = SimpleNamespace(key=KEY, value=b"new", conditions=[is_equal], txn_id=b"b" * 16, created_ts=6)
            reply = apply_etcd_write(machine, command, 9, 9, None).reply
            reply = reply.read() if isinstance(reply, DeferredReply) else reply
            assert reply == (Committed(9) if size == operand_size else ConditionFailed(9, stored, 5))
