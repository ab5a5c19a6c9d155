"""The keys of the recipes in the coordination keyspace, and the validation of their arguments."""

from math import isnan
from typing import Final

from argosy.node.base.clock import to_seconds
from argosy.txn.protocol.errors import BadInput, BadType

LOCK: Final = "lock"
ELECTION: Final = "election"
SEMAPHORE: Final = "semaphore"
BARRIER: Final = "barrier"
QUEUE: Final = "queue"
SERVICE: Final = "service"
KINDS: Final = (LOCK, ELECTION, SEMAPHORE, BARRIER, QUEUE, SERVICE)
ADVISORY_LOCKS: Final = "sql/advisory/"  # The prefix of the locks that SQL takes, which the right to SQL data covers.

BACKUP_LOCK: Final = "(argosy)/scheduled backup"  # Only an admin can take it.
NAME_BYTES_MAX: Final = 200
# Every waiter reads the entries of all others, so entries are small and few.
ENTRY_VALUE_BYTES_MAX: Final = 16 << 10
COUNT_MAX: Final = 1_000  # permits of a semaphore, or parties of a barrier
NAME_END: Final = b"\x00"  # No name contains this byte, so the keys of two names never interleave.


def kind_prefix(kind: str) -> bytes:
    """Return the prefix of all keys of one kind of recipe."""
    return kind.encode() + b"/"


def name_prefix(kind: str, name: object) -> bytes:
    """Return the prefix of the keys of one lock, queue or other object. Raises BadInput for an invalid name."""
    if not isinstance(name, str):
        raise BadType(f"the {kind} name must be a str, not {type(name).__name__}")
    try:
        encoded = name.encode()
    except UnicodeEncodeError:
        raise BadInput(f"the {kind} name must be valid Unicode, not {name[:40]!r}") from None
    if not 0 < len(encoded) <= NAME_BYTES_MAX:
        raise BadInput(f"the {kind} name must have 1 to {NAME_BYTES_MAX} bytes, not {len(encoded)}")
    if NAME_END in encoded:
        raise BadInput(f"the {kind} name must not contain a zero byte: {name!r}")
    return kind_prefix(kind) + encoded + NAME_END


def check_count(count: object, what: str) -> int:
    """Return a number of permits or parties. Raises BadInput unless it is from 1 to COUNT_MAX."""
    if isinstance(count, bool) or not isinstance(count, int):
        raise BadType(f"the number of {what} must be an integer, not {count!r}")
    if not 1 <= count <= COUNT_MAX:
        raise BadInput(f"the number of {what} must be from 1 to {COUNT_MAX}, not {count}")
    return count


def check_entry_value(value: bytes, what: str) -> bytes:
    """Return `value`. Raises BadInput if it is too large for an entry."""
    if len(value) > ENTRY_VALUE_BYTES_MAX:
        raise BadInput(f"{what} too large: {len(value)} bytes (the limit is {ENTRY_VALUE_BYTES_MAX})")
    return value


def check_timeout(timeout: object) -> float | None:
    """Return the timeout of a wait in seconds, or None for no limit. Raises BadInput."""
    if timeout is None:
        return None
    timeout = to_seconds(timeout)
    if isinstance(timeout, bool) or not isinstance(timeout, (int, float)):
        raise BadType(f"timeout must be a number of seconds or None, not {timeout!r}")
    if timeout < 0 or isnan(timeout):
        raise BadInput(f"timeout must be 0 or more seconds, or None for no limit, not {timeout!r}")
    return float(timeout)
