"""The keys of secondary index entries whose values are too long for a key.

Such an entry is stored under the *head* of its full key, followed by a digest of the full key. Its value still holds
all indexed values, so the full key can be computed again. An entry whose full key fits is stored under that key.

The entries whose full keys have the same head form a *bucket*. Buckets are in the right order, but the entries within
one are not. A scan therefore reads whole buckets, and sorts each of them by full key.
"""

from hashlib import blake2b

from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.sql.storage.key_encoding import prefix_end

DIGEST_BYTES = 16  # It is stored in hexadecimal, so that it has no zero bytes.
HEAD_SIZE = KEY_BYTES_MAX - 2 * DIGEST_BYTES - 4
# A key that is shorter than this is in no bucket, even if it consists of zero bytes.
BUCKET_KEY_LENGTH_MIN = HEAD_SIZE // 2


def key_size(key: bytes) -> int:
    """Return the size of a key as its limit measures it: zero bytes count twice."""
    return len(key) + key.count(0)


def head_of(key: bytes) -> bytes | None:
    """Return the shortest prefix of `key` that has a size of HEAD_SIZE or more, or None if the key is smaller."""
    if key_size(key) < HEAD_SIZE:
        return None
    length = max(HEAD_SIZE - key.count(0, 0, HEAD_SIZE), BUCKET_KEY_LENGTH_MIN)
    while length + key.count(0, 0, length) < HEAD_SIZE:
        length += 1
    return key[:length]


def stored_key(key: bytes) -> bytes:
    """Return the key under which the entry with this full key is stored."""
    if len(key) + key.count(0) <= KEY_BYTES_MAX:
        return key
    return (head_of(key) or b"") + blake2b(key, digest_size=DIGEST_BYTES).hexdigest().encode()


def successor(prefix: bytes) -> bytes:
    """Return the lowest key above all keys that start with `prefix`."""
    kept = prefix.rstrip(b"\xff")
    return kept[:-1] + bytes((kept[-1] + 1,))


def widen_to_buckets(start: bytes, end: bytes) -> tuple[bytes, bytes]:
    """Return the smallest span of whole buckets that holds the entries whose full keys are in [start, end)."""
    end_head = head_of(end)
    return head_of(start) or start, end if end_head is None else successor(end_head)


def prefix_span(prefix: bytes) -> tuple[bytes, bytes]:
    """Return the span of the entries whose full keys start with `prefix`. For a long prefix, that is its bucket."""
    head = head_of(prefix)
    return (prefix, prefix_end(prefix)) if head is None else (head, successor(head))
