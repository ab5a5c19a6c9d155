"""The modes of locks, and which of them conflict (rule N1). A holder can have several, so each mode is one bit.

The modes of keys are PostgreSQL's row locks, and those of prefixes are its table locks. A lock on a prefix covers
every key that starts with it. A turn is a lock whose mode conflicts only with itself.
"""

from functools import cache
from typing import Final

KEY_SHARE: Final = 1 << 0
SHARE: Final = 1 << 1
NO_KEY_UPDATE: Final = 1 << 2
UPDATE: Final = 1 << 3

PREFIX_ROW_SHARE: Final = 1 << 4
PREFIX_ROW_EXCLUSIVE: Final = 1 << 5
PREFIX_SHARE_UPDATE_EXCLUSIVE: Final = 1 << 6
PREFIX_SHARE: Final = 1 << 7
PREFIX_SHARE_ROW_EXCLUSIVE: Final = 1 << 8
PREFIX_EXCLUSIVE: Final = 1 << 9

TURN: Final = 1 << 10

EXCLUSIVE_MODES: Final = NO_KEY_UPDATE | UPDATE
KEY_MODES: Final = KEY_SHARE | SHARE | EXCLUSIVE_MODES
PREFIX_MODES: Final = (TURN - 1) & ~KEY_MODES
_PREFIX_WRITES: Final = EXCLUSIVE_MODES | PREFIX_ROW_EXCLUSIVE | PREFIX_SHARE_UPDATE_EXCLUSIVE

# Each mode with the modes at or below it that it conflicts with.
_CONFLICTS: Final = {
    NO_KEY_UPDATE: SHARE | NO_KEY_UPDATE,
    UPDATE: KEY_MODES,
    PREFIX_SHARE_UPDATE_EXCLUSIVE: PREFIX_SHARE_UPDATE_EXCLUSIVE,
    PREFIX_SHARE: _PREFIX_WRITES,
    PREFIX_SHARE_ROW_EXCLUSIVE: _PREFIX_WRITES | PREFIX_SHARE | PREFIX_SHARE_ROW_EXCLUSIVE,
    PREFIX_EXCLUSIVE: KEY_MODES | PREFIX_MODES,
    TURN: TURN,
}


@cache
def conflicts(modes: int) -> int:
    """Return the modes that conflict with any of `modes`."""
    found = 0
    for mode, lower in _CONFLICTS.items():
        found |= (lower if modes & mode else 0) | (mode if modes & lower else 0)
    return found


def with_weaker(mode: int) -> int:
    """Return a mode together with those that it implies. Each mode of a key implies the ones before it."""
    return 2 * mode - 1 if mode & KEY_MODES else mode
