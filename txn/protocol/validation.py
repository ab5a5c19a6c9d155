"""Checks on the fields of incoming messages, so that an invalid request never reaches a Raft log.

The codec (`node/base/codec.py`) has already checked the types of the fields.
"""

from operator import ge
from typing import Any

from argosy.ranges.base.config import KEY_BYTES_MAX, TXN_ID_BYTES, VALUE_BYTES_MAX
from argosy.ranges.base.keys import is_valid_bound
from argosy.txn.protocol.config import SPANS_MAX, TRANSACTION_KEYS_MAX


def is_valid_txn_id(txn_id: bytes) -> bool:
    """Return whether `txn_id` has the length of a transaction id."""
    return len(txn_id) == TXN_ID_BYTES


def are_non_negative(*values: int) -> bool:
    """Return whether all values can be timestamps or counts."""
    return min(values) >= 0


def are_valid_keys(keys: Any, ascending: bool = False) -> bool:
    """Return whether the range keys are valid, within the count limit, and strictly ascending if required."""
    if len(keys) > 16 and min(keys) and max(map(len, keys)) <= KEY_BYTES_MAX:
        return len(keys) <= TRANSACTION_KEYS_MAX and not (ascending and any(map(ge, keys, keys[1:])))
    previous = b""
    for key in keys:
        if not (0 < len(key) <= KEY_BYTES_MAX + 1) or (ascending and key <= previous):
            return False
        previous = key
    return len(keys) <= TRANSACTION_KEYS_MAX


def are_valid_writes(writes: Any) -> bool:
    """Return whether writes of the form (key, value or None, ...) are within the limits and strictly ascending."""
    for row in writes:
        if row[1] is not None and len(row[1]) > VALUE_BYTES_MAX:
            return False
    return are_valid_keys([row[0] for row in writes], ascending=True)


def are_valid_spans(spans: Any) -> bool:
    """Return whether the spans have valid bounds and are within the count limit."""
    for start, end in spans:
        if not (is_valid_bound(start) and is_valid_bound(end)):
            return False
    return len(spans) <= SPANS_MAX


def require(condition: bool, message: str) -> None:
    """Raise ValueError unless `condition` holds. The codec converts that error to `Malformed`."""
    if not condition:
        raise ValueError(message)
