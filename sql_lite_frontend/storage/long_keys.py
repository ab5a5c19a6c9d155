"""The keys of secondary index entries whose values are too long for a key.

Such an entry is stored under the *head* of its full key, followed by a digest of the full key. Its value still holds
all indexed values, so the full key can be computed again. An entry whose full key fits is stored under that key.

The entries whose full keys have the same head form a *group*. Groups are in the right order, but the entries within
one are not. A scan therefore reads whole groups, and sorts each of them by full key.

An entry fits if it is within the key limit of cluster versions below 6, because stored entries keep their form. Rows
are never shortened: a primary key may have the full size of a key.
"""

from hashlib import blake2b

from argosy.node.base.spans import after_prefix
from argosy.ranges.base.config import KEY_BYTES_MAX, LEGACY_KEY_BYTES_MAX
from argosy.sql.storage.key_encoding import PRIMARY_INDEX_ID, encode_value, prefix_end, storage_prefix_of
lazy from argosy.sql.storage.buckets import Buckets

DIGEST_BYTES = 16  # It is stored in hexadecimal, so that it has no zero bytes.
HEAD_SIZE = LEGACY_KEY_BYTES_MAX - 2 * DIGEST_BYTES - 4
# A key that is shorter than this is in no group, even if it consists of zero bytes.
LONG_KEY_LENGTH_MIN = HEAD_SIZE // 2
_PRIMARY_INDEX = encode_value(PRIMARY_INDEX_ID)


def key_size(key: bytes) -> int:
    """Return the size of a key as the limit of an entry measures it: zero bytes count twice."""
    return len(key) + key.count(0)


def head_of(key: bytes) -> bytes | None:
    """Return the shortest prefix of `key` that has a size of HEAD_SIZE or more, or None if the key is smaller."""
    if key_size(key) < HEAD_SIZE:
        return None
    length = max(HEAD_SIZE - key.count(0, 0, HEAD_SIZE), LONG_KEY_LENGTH_MIN)
    while length + key.count(0, 0, length) < HEAD_SIZE:
        length += 1
    return key[:length]


def _is_row_key(key: bytes) -> bool:
    return key.startswith(_PRIMARY_INDEX, len(storage_prefix_of(key)))


def stored_key(key: bytes, buckets: Buckets | None) -> bytes:
    """Return the key under which the entry or row with this full key is stored, given the buckets of its index.

    A row key that is too long gives a key that no row has, because no row key is a prefix of another.
    """
    if buckets is not None:
        return buckets.stored_key(stored_key(key, None))[:KEY_BYTES_MAX]
    if len(key) + key.count(0) <= LEGACY_KEY_BYTES_MAX:
        return key
    if _is_row_key(key):
        return key[:KEY_BYTES_MAX]
    return (head_of(key) or b"") + blake2b(key, digest_size=DIGEST_BYTES).hexdigest().encode()


def widen_to_groups(start: bytes, end: bytes) -> tuple[bytes, bytes]:
    """Return the smallest valid span of whole groups that holds the entries or rows with full keys in [start, end)."""
    if _is_row_key(start):
        return start[:KEY_BYTES_MAX], end if len(end) <= KEY_BYTES_MAX else end[:KEY_BYTES_MAX] + b"\x00"
    end_head = head_of(end)
    return head_of(start) or start, end if end_head is None else after_prefix(end_head)


def prefix_span(prefix: bytes) -> tuple[bytes, bytes]:
    """Return the logical span of the full keys that start with `prefix`, widened to a group if that is long."""
    head = head_of(prefix)
    if head is None:
        return prefix, prefix_end(prefix)
    return widen_to_groups(prefix, prefix_end(prefix)) if _is_row_key(prefix) else (head, after_prefix(head))


def stored_spans(prefix: bytes, buckets: Buckets | None) -> list[tuple[bytes, bytes]]:
    """Return the spans that hold the keys of `prefix_span`, for a reader that needs no order."""
    spans = [prefix_span(prefix)]
    return spans if buckets is None else buckets.stored_spans(spans)
