"""The limits of a message's fields: one from outside that breaks them is refused, so that no log ever holds it.

Owns the checks. Does not own the limits (ranges/base/config.py, txn/protocol/config.py), nor the types of fields, which the codec
checks where bytes come from outside (node/base/codec.py). Read next: txn/requests/write.py.
"""

from typing import Any

from argosy.ranges.base.config import TXN_ID_BYTES, VALUE_BYTES_MAX
from argosy.ranges.base.keys import SHORT_KEY_BYTES_MAX, is_valid_bound, is_valid_key
from argosy.txn.protocol.config import SPANS_MAX, TRANSACTION_KEYS_MAX


def is_valid_txn_id(txn_id: bytes) -> bool:
    """Can this be the name of an attempt?"""
    return len(txn_id) == TXN_ID_BYTES


def are_non_negative(*values: int) -> bool:
    """Can these be timestamps, or counts?"""
    return min(values) >= 0


def are_valid_keys(keys: Any, ascending: bool = False) -> bool:
    """Are these range keys, not too many, and in strict order if that is asked for?"""
    previous = b""
    for key in keys:
        if not (0 < len(key) <= SHORT_KEY_BYTES_MAX or is_valid_key(key)) or (ascending and key <= previous):
            return False
        previous = key
    return len(keys) <= TRANSACTION_KEYS_MAX


def are_valid_writes(writes: Any) -> bool:
    """Are these rows of (key, its value or None for a deletion, …), not too many, in strict order of their keys?"""
    for row in writes:
        if row[1] is not None and len(row[1]) > VALUE_BYTES_MAX:
            return False
    return are_valid_keys([row[0] for row in writes], ascending=True)


def are_valid_spans(spans: Any) -> bool:
    """Are these starts and ends of spans, and not too many?"""
    for start, end in spans:
        if not (is_valid_bound(start) and is_valid_bound(end)):
            return False
    return len(spans) <= SPANS_MAX


def require(condition: bool, message: str) -> None:
    """Refuse a message that nobody should send; the codec makes `Malformed` of it."""
    if not condition:
        raise ValueError(message)
