"""The stored form of etcd's keys, and the conversions of revisions and spans (rules G1, G2 and G5)."""

from typing import Final

from argosy.node.base.spans import after_prefix
from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.ranges.base.timestamp import LOGICAL_BITS
from argosy.txn.etcd.model import KeyValue
from argosy.txn.evaluation.etcd import ENVELOPE, ENVELOPE_BYTES, INT64_MAX, unpack_fields

# The revision of a request's own writes until it has committed. They sort as the newest.
PENDING: Final = INT64_MAX
COMPACTION_KEY: Final = b""  # It holds the compacted revision. etcd has no empty key, and no span includes it.
NEVER_COMPACTED: Final = -1

Span = tuple[bytes, bytes | None]  # An end of None is unbounded.


def revision_of(timestamp: int) -> int:
    """Return the newest revision that a read at `timestamp` sees."""
    return timestamp >> LOGICAL_BITS


def read_timestamp(revision: int) -> int:
    """Return the timestamp at which to read a revision. A read at the revision's own one would not hold it off (C1)."""
    return (revision << LOGICAL_BITS) + 1


def unpack(key: bytes, row: bytes, commit_ts: int) -> KeyValue:
    """Decode the stored value that was committed at `commit_ts`."""
    version, create_revision, mod_revision, value, lease = unpack_fields(row, commit_ts)
    return KeyValue(key, create_revision, mod_revision, version, value, lease)


def pack(kv: KeyValue, replaced_revision: int) -> bytes:
    """Encode a key that is about to be committed."""
    create_revision = 0 if kv.create_revision == PENDING else kv.create_revision
    return ENVELOPE.pack(create_revision, kv.version, kv.lease, replaced_revision) + kv.value


def replaced_revision(row: bytes) -> int:
    """Return the revision of the value that a stored value has replaced, or 0."""
    return int(ENVELOPE.unpack_from(row)[3]) if len(row) >= ENVELOPE_BYTES else 0


def restored_row(row: bytes, commit_ts: int, lease: int = 0) -> bytes:
    """Return a form of a stored value that keeps its create revision when it is committed again (rule G7)."""
    kv = unpack(b"", row, commit_ts)
    kv.lease = lease
    return pack(kv, 0)


def pack_compaction(revision: int) -> bytes:
    """Encode the value of COMPACTION_KEY."""
    return revision.to_bytes(8, "big")


def unpack_compaction(row: bytes | None) -> int:
    """Decode the value of COMPACTION_KEY."""
    return NEVER_COMPACTED if row is None else min(int.from_bytes(row[:8], "big"), INT64_MAX)


def is_storable(key: bytes) -> bool:
    """Return whether a key is within the size limit."""
    return len(key) <= KEY_BYTES_MAX


def prefix_end(prefix: bytes) -> bytes:
    """Return the `range_end` of the keys that start with `prefix`."""
    return after_prefix(prefix) or b"\x00"


def span_of(key: bytes, range_end: bytes) -> Span:
    """Return the span for etcd's bounds, which may be longer than any key. It is empty if the end is not above."""
    if range_end == b"\x00":
        return _bound(key), None
    return _bound(key), _bound(range_end or key + b"\x00")


def _bound(bound: bytes) -> bytes:
    """Return a valid bound that has the same storable keys below it."""
    return bound if is_storable(bound) else bound[:KEY_BYTES_MAX] + b"\x00"
