"""The leases that the writes of a transaction name (rule E10), and the ids of window leases (rule E11)."""

from collections.abc import Iterable
from typing import Final

from argosy.node.base.spans import after_prefix
from argosy.ranges.base.keys import ATTACHMENT_PREFIX, LEASE_RECORD_PREFIX
from argosy.ranges.state.version_rows import LEASE_ID_BYTES
lazy from argosy.ranges.state.observer import KeyWrite

# Writes name no lease unless one of them lies between ATTACHMENT_PREFIX and this key.
LEASE_ROWS_END: Final = after_prefix(LEASE_RECORD_PREFIX)
# The third byte of a window lease's id, which follows the number of its user, is 7F.
WINDOW_MARK: Final = 0x7F << 40
_MARK_MASK: Final = 0xFF << 40


def is_window(lease_id: int) -> bool:
    """Return whether an id is that of a lease which keys with a TTL share."""
    return lease_id & _MARK_MASK == WINDOW_MARK


def as_window(lease_id: int) -> int:
    """Return an id with the mark of a window lease."""
    return lease_id & ~_MARK_MASK | WINDOW_MARK


def leases_named_by(writes: Iterable[KeyWrite]) -> dict[bytes, int]:
    """Return the lease of each written attachment row, of the key that it holds, and of each deleted record."""
    lease_by_key: dict[bytes, int] = {}
    for write in writes:
        key, value = write[:2]
        prefix = LEASE_RECORD_PREFIX if value is None else ATTACHMENT_PREFIX
        if key.startswith(prefix) and (lease_id := int.from_bytes(key[len(prefix) :][:LEASE_ID_BYTES], "big")):
            lease_by_key[key] = lease_id
            if value is not None:
                lease_by_key[value] = lease_id
    return lease_by_key
