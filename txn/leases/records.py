"""The rows that store TTL leases, and their limits. All rows are in the coordination key space.

    lease/<id>              the record: state and TTL (rule E1)
    attached/<id>/<hash>    the range key of one attached key (rule E5)
    attached/<id>/          the cleanup marker, which only ever holds a tombstone (rule E7)

An id is 8 bytes, big-endian. Clients can write any key, so no reader may assume that a row is well-formed.
"""

from hashlib import blake2b
from struct import Struct
from typing import Final, NamedTuple

from argosy.node.base.clock import to_seconds
from argosy.ranges.base.keys import (
    ATTACHMENT_PREFIX,
    COORDINATION_SPACE,
    LEASE_RECORD_PREFIX,
    MAX_KEY,
    MIN_KEY,
    is_valid_key,
)
from argosy.txn.protocol.config import TTL_SECONDS_MAX, TTL_SECONDS_MIN
from argosy.txn.protocol.errors import BadInput, BadType

LEASE_ID_MAX: Final = (1 << 64) - 1
# The id of a limited user's lease is the user's number followed by this many bits. The owner of a lease thus shows in
# every key and request that names it, and a node need not look it up in another range.
LEASE_OWNER_SHIFT: Final = 48
LEASES_PER_MESSAGE_MAX: Final = 1_000
LEASES_PER_RANGE_MAX: Final = 500_000  # Each takes about 300 bytes of the leader's memory.

RECORDS_START: Final = LEASE_RECORD_PREFIX.removeprefix(COORDINATION_SPACE)
RECORDS_END: Final = b"lease0"
ATTACHMENTS_START: Final = ATTACHMENT_PREFIX.removeprefix(COORDINATION_SPACE)
ATTACHMENTS_END: Final = b"attached0"
# The deadline row of this range key says up to which attachment row all are converted (rule E13).
CONVERSION_KEY: Final = LEASE_RECORD_PREFIX
CONVERTED: Final = COORDINATION_SPACE + ATTACHMENTS_END
ID_BYTES: Final = 8
KEY_HASH_BYTES: Final = 16

_RECORD: Final = Struct(">?Q")

AttachmentRow = tuple[bytes, bytes, int]  # the row's key, the attached range key, and the row's version


class LeaseRecord(NamedTuple):
    """The value of a record. It is written live, rewritten once as expired, and then deleted."""

    expired: bool
    ttl_ms: int

    def pack(self) -> bytes:
        """Encode the record for storage."""
        return _RECORD.pack(self.expired, self.ttl_ms)


def unpack_record(value: bytes | None) -> LeaseRecord | None:
    """Decode a record. Returns None if the value is absent or malformed."""
    if value is None or len(value) != _RECORD.size:
        return None
    expired, ttl_ms = _RECORD.unpack(value)
    return LeaseRecord(expired, ttl_ms) if is_valid_ttl_ms(ttl_ms) else None


def is_live(value: bytes | None) -> bool:
    """Return whether a value is the record of a live lease."""
    record = unpack_record(value)
    return record is not None and not record.expired


def record_key(lease_id: int) -> bytes:
    """Return the key of a lease's record, within the coordination key space."""
    return RECORDS_START + lease_id.to_bytes(ID_BYTES, "big")


def record_range_key(lease_id: int) -> bytes:
    """Return the range key of a lease's record."""
    return COORDINATION_SPACE + record_key(lease_id)


def record_id(key: bytes) -> int:
    """Return the lease id in a key between RECORDS_START and RECORDS_END, or 0 if the key is malformed."""
    digits = key[len(RECORDS_START) :]
    return int.from_bytes(digits, "big") if len(digits) == ID_BYTES else 0


def attachment_span(lease_id: int) -> tuple[bytes, bytes]:
    """Return the span of a lease's attachment rows."""
    prefix = ATTACHMENTS_START + lease_id.to_bytes(ID_BYTES, "big")
    return prefix + b"/", prefix + b"0"


def attachment_lease_id(key: bytes) -> int:
    """Return the lease id in the key of an attachment row."""
    return int.from_bytes(key[len(ATTACHMENTS_START) :][:ID_BYTES], "big")


def cleanup_marker_key(lease_id: int) -> bytes:
    """Return the key that the cleanup of a lease deletes, so that attaching transactions conflict with it."""
    return attachment_span(lease_id)[0]


def attachment_key(lease_id: int, range_key: bytes) -> bytes:
    """Return the key of the row that attaches `range_key`. It holds a hash, because the key itself may not fit."""
    return attachment_span(lease_id)[0] + blake2b(range_key, digest_size=KEY_HASH_BYTES).digest()


def is_attachable(range_key: bytes) -> bool:
    """Return whether the value of an attachment row is a key that some range holds."""
    return is_valid_key(range_key) and MIN_KEY <= range_key < MAX_KEY


def is_valid_ttl_ms(ttl_ms: int) -> bool:
    """Return whether a TTL in milliseconds is within the limits."""
    return TTL_SECONDS_MIN * 1000 <= ttl_ms <= TTL_SECONDS_MAX * 1000


def check_ttl(ttl: object) -> float:
    """Return a TTL in seconds as a float. Raises BadInput."""
    ttl = to_seconds(ttl)
    if isinstance(ttl, bool) or not isinstance(ttl, (int, float)):
        raise BadType(f"ttl must be a number of seconds, not {ttl!r}")
    if not TTL_SECONDS_MIN <= ttl <= TTL_SECONDS_MAX:
        raise BadInput(f"ttl must be at least {TTL_SECONDS_MIN} second and at most ten years, not {ttl!r}")
    return float(ttl)


def check_key_ttl(ttl: object) -> float:
    """Return the TTL of a key like `check_ttl`, but round up what is left of a last second, even 0.0.

    The integer 0 is refused. `ttl(key)` never returns it, and other stores take it to mean permanent.
    """
    seconds = to_seconds(ttl)
    return check_ttl(TTL_SECONDS_MIN if isinstance(seconds, float) and 0 <= seconds < TTL_SECONDS_MIN else seconds)


def check_lease_id(lease_id: object) -> int:
    """Return a valid lease id. Raises BadInput."""
    if isinstance(lease_id, bool) or not isinstance(lease_id, int):
        raise BadType(f"expected a lease or its integer id, not {type(lease_id).__name__}")
    if not 0 < lease_id <= LEASE_ID_MAX:
        raise BadInput(f"a lease id must be between 1 and {LEASE_ID_MAX}, not {lease_id}")
    return lease_id
