"""The stored form of a version: its kind, the id of its transaction, for two kinds a lease id, and the value."""

from typing import Final

from argosy.ranges.base.config import TXN_ID_BYTES

PLAIN: Final = 0
TOMBSTONE: Final = 1
ATTACHED: Final = 2  # The version was written together with an attachment row (rule E10).
KEPT: Final = 3  # The version has taken the lease of the one before it (rule E11).

LEASE_ID_BYTES: Final = 8
VERSION_TXN_ID: Final = slice(1, 1 + TXN_ID_BYTES)
VERSION_VALUE: Final = slice(VERSION_TXN_ID.stop, None)  # of a PLAIN version
VERSION_LEASE: Final = slice(VERSION_TXN_ID.stop, VERSION_TXN_ID.stop + LEASE_ID_BYTES)
_NAMED_VALUE: Final = slice(VERSION_LEASE.stop, None)
VALUE_BY_KIND: Final[tuple[slice, ...]] = (VERSION_VALUE, VERSION_VALUE, _NAMED_VALUE, _NAMED_VALUE)


def version_value(row: bytes) -> bytes | None:
    """Return the value of a version, or None for a tombstone. Point reads and scans inline this."""
    return None if row[0] == TOMBSTONE else row[VALUE_BY_KIND[row[0]]]


def version_lease(row: bytes) -> int:
    """Return the lease that a version names, or 0."""
    return int.from_bytes(row[VERSION_LEASE], "big") if row[0] >= ATTACHED else 0


def with_lease(row: bytes, kind: int, lease_id: int) -> bytes:
    """Return a PLAIN version as one that names a lease."""
    return bytes((kind,)) + row[VERSION_TXN_ID] + lease_id.to_bytes(LEASE_ID_BYTES, "big") + row[VERSION_VALUE]


def without_lease(row: bytes) -> bytes:
    """Return a version as it would be without the name of a lease."""
    return bytes((PLAIN,)) + row[VERSION_TXN_ID] + row[_NAMED_VALUE] if row[0] >= ATTACHED else row
