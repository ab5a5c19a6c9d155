"""The modes of locks, and which of them conflict (rule N1). A holder can have several, so each mode is one bit.

The modes of keys are PostgreSQL's row locks, and those of prefixes are its table locks. A lock on a prefix covers
every key that starts with it. The remaining modes order the retries and the writes that have no lock (rule Q7).
"""

from enum import IntEnum
from typing import Final


class Mode(IntEnum):
    """One mode of a lock. The numbers are part of the wire format."""

    KEY_SHARE = 1 << 0  # keeps others from deleting the key
    SHARE = 1 << 1  # keeps others from writing the key
    NO_KEY_UPDATE = 1 << 2  # for a put: others can take only KEY_SHARE
    UPDATE = 1 << 3  # for a delete: others can take no lock

    PREFIX_ROW_SHARE = 1 << 4
    PREFIX_ROW_EXCLUSIVE = 1 << 5
    PREFIX_SHARE_UPDATE_EXCLUSIVE = 1 << 6
    PREFIX_SHARE = 1 << 7
    PREFIX_SHARE_ROW_EXCLUSIVE = 1 << 8
    PREFIX_EXCLUSIVE = 1 << 9

    TURN = 1 << 10  # the right of a retried transaction to run next on a contended key (rule Q1)
    PREFIX_BARRIER = 1 << 11  # keeps new writers out, but does not wait for open ones (rule N16)

    # No request names these modes.
    PROTECTION = 1 << 12  # keeps writers and their locks out during a turn (rule Q4)
    PUT = 1 << 13  # keeps a key free for a write that has waited for it
    DELETE = 1 << 14


# A set of modes, as the union of their bits. It is no `IntFlag`, whose operators each cost several Python calls.
type Modes = int

KEY_SHARE: Final = Mode.KEY_SHARE
SHARE: Final = Mode.SHARE
NO_KEY_UPDATE: Final = Mode.NO_KEY_UPDATE
UPDATE: Final = Mode.UPDATE
PREFIX_ROW_SHARE: Final = Mode.PREFIX_ROW_SHARE
PREFIX_ROW_EXCLUSIVE: Final = Mode.PREFIX_ROW_EXCLUSIVE
PREFIX_SHARE_UPDATE_EXCLUSIVE: Final = Mode.PREFIX_SHARE_UPDATE_EXCLUSIVE
PREFIX_SHARE: Final = Mode.PREFIX_SHARE
PREFIX_SHARE_ROW_EXCLUSIVE: Final = Mode.PREFIX_SHARE_ROW_EXCLUSIVE
PREFIX_EXCLUSIVE: Final = Mode.PREFIX_EXCLUSIVE
PREFIX_BARRIER: Final = Mode.PREFIX_BARRIER
TURN: Final = Mode.TURN
PROTECTION: Final = Mode.PROTECTION
PUT: Final = Mode.PUT
DELETE: Final = Mode.DELETE

NO_MODES: Final[Modes] = 0
EXCLUSIVE_MODES: Final = NO_KEY_UPDATE | UPDATE
KEY_MODES: Final = KEY_SHARE | SHARE | EXCLUSIVE_MODES
_TABLE_MODES: Final = (TURN - 1) & ~KEY_MODES
PREFIX_MODES: Final = _TABLE_MODES | PREFIX_BARRIER
LOCK_MODES: Final = KEY_MODES | PREFIX_MODES
WRITE_MODES: Final = PUT | DELETE
_PREFIX_WRITES: Final = EXCLUSIVE_MODES | PREFIX_ROW_EXCLUSIVE | PREFIX_SHARE_UPDATE_EXCLUSIVE

# Each mode with the modes at or below it that it conflicts with.
_CONFLICTS: Final = {
    NO_KEY_UPDATE: SHARE | NO_KEY_UPDATE,
    UPDATE: KEY_MODES,
    PREFIX_SHARE_UPDATE_EXCLUSIVE: PREFIX_SHARE_UPDATE_EXCLUSIVE,
    PREFIX_SHARE: _PREFIX_WRITES,
    PREFIX_SHARE_ROW_EXCLUSIVE: _PREFIX_WRITES | PREFIX_SHARE | PREFIX_SHARE_ROW_EXCLUSIVE,
    PREFIX_EXCLUSIVE: KEY_MODES | _TABLE_MODES,
    TURN: TURN,
    PREFIX_BARRIER: EXCLUSIVE_MODES | PREFIX_BARRIER,
    PROTECTION: SHARE | EXCLUSIVE_MODES,
    PUT: SHARE | EXCLUSIVE_MODES | PROTECTION,
    DELETE: KEY_MODES | PROTECTION,
}
# Each mode together with those that it implies. Each mode of a key implies the ones before it.
WITH_WEAKER: Final[dict[Mode, Modes]] = {mode: 2 * mode - 1 if mode & KEY_MODES else mode for mode in Mode}


def conflicts(modes: Modes) -> Modes:
    """Return the modes that conflict with any of `modes`."""
    found = NO_MODES
    for mode, lower in _CONFLICTS.items():
        found |= (lower if modes & mode else 0) | (mode if modes & lower else 0)
    return found
