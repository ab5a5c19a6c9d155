"""The leader's bounds on the stored values that applying one log entry reads.

A command's own size says nothing about those, and a replica cannot stop in the middle of an entry.
"""

from collections.abc import Iterable
from typing import Final

from argosy.node.protocol.messages import Refused
from argosy.node.protocol.state_machine import CUT_BYTES, DeferredReply
from argosy.ranges.base.keys import encode_key
from argosy.ranges.state.mvcc import MvccStorage
from argosy.ranges.state.version_rows import VERSION_LEASE
from argosy.txn.protocol.replies import ConditionFailed

APPLIED_BYTES_MAX: Final = 4 << 20  # of the stored values that an entry reads, unless it reads only one
SHARED_VALUE_BYTES_MAX: Final = 32 << 10  # Any number of commands that read no more than this may share an entry.
CUT_VALUE_BYTES_MIN: Final = CUT_BYTES - VERSION_LEASE.stop  # A shorter value of a cut version is whole.
# The sender of a command with this reply sends each half of its keys in turn.
TOO_MANY_BYTES: Final = Refused("the values of these keys are too large for one command")


def rewritten_bytes(mvcc: MvccStorage, rows: Iterable[tuple[bytes, bytes]]) -> int:
    """Return the size of the rows with these keys and suffixes. The count stops beyond APPLIED_BYTES_MAX."""
    size = 0
    for key, suffix in rows:
        size += mvcc.view.value_size(encode_key(key), suffix)
        if size > APPLIED_BYTES_MAX:
            break
    return size


def must_divide(key_count: int, size: int) -> bool:
    """Return whether to answer TOO_MANY_BYTES to a command that copies `size` bytes."""
    return size > APPLIED_BYTES_MAX and key_count > 1


def condition_failed(
    mvcc: MvccStorage, prefix: bytes, read_ts: int, cut_value: bytes | None, version: int
) -> ConditionFailed | DeferredReply:
    """Return the refusal of a conditional write. Hundreds can share an entry, so a large value is not read yet."""
    if cut_value is None or len(cut_value) < CUT_VALUE_BYTES_MIN:
        return ConditionFailed(read_ts, cut_value, version)
    return DeferredReply(lambda: ConditionFailed(read_ts, *mvcc.get_versioned(prefix, version)))
