"""Keys, tails and timestamps: how floor 2 writes them down.

Owns the spaces, the order-keeping escape that turns a range key into a head, the tails of a key's rows,
and the arithmetic of ticks and sub-steps. Does not own what the rows hold (ranges/state/mvcc.py).
How keys look to a person stands here, too. A range key is one space byte and the user's key. Read next: ranges/state/mvcc.py.
"""

from struct import Struct
from typing import Final

from argosy.node.base.terminal import escape_control_chars
from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.ranges.base.timestamp import TIMESTAMP_MAX

SYSTEM_SPACE: Final = b"\x01"
USER_SPACE: Final = b"\x10"
SQL_SPACE: Final = b"\x20"
COORDINATION_SPACE: Final = b"\x30"
# for people
SPACE_NAMES: Final = {
    SYSTEM_SPACE[0]: "system",
    USER_SPACE[0]: "",
    SQL_SPACE[0]: "sql",
    COORDINATION_SPACE[0]: "coordination",
}
MIN_KEY: Final = b"\x01"  # the ranges together cover [FIRST_KEY, LAST_KEY)
MAX_KEY: Final = b"\xff"

KEY_TERMINATOR: Final = b"\x00\x01"
ESCAPED_ZERO: Final = b"\x00\xff"

# A tail is a kind, and what sorts within it. The order is the order of one walk: what stands in a write's
# way comes first, then the versions, newest first.
INTENT_KIND: Final = 1
RECORD_KIND: Final = 2
VERSION_KIND: Final = 3
INTENT_SUFFIX: Final = b"\x01"
TXN_RECORD_SUFFIX: Final = b"\x02\x01"  # + id
ROLLBACK_SUFFIX: Final = b"\x02\x02"  # + id
VERSION_SUFFIX: Final = b"\x03"  # + the timestamp, inverted

SHORT_KEY_BYTES_MAX: Final = KEY_BYTES_MAX // 2  # so short a key is within the limit, whatever its bytes

_VERSION_SUFFIX_FORMAT: Final = Struct(">BQ")


def encode_key(key: bytes) -> bytes:
    """The head of a range key's rows: keeps the order of keys, and none is a prefix of another."""
    return key.replace(b"\x00", ESCAPED_ZERO) + KEY_TERMINATOR


def decode_key(prefix: bytes) -> bytes:
    """The range key of a head."""
    assert prefix.endswith(KEY_TERMINATOR), f"{prefix!r} is not a head: the end mark is missing"
    return prefix[:-2].replace(ESCAPED_ZERO, b"\x00")


def encoded_key_end(prefix: bytes) -> bytes:
    """The least bytes above every row of this head, and at or below every later head."""
    return prefix[:-1] + b"\x02"


def is_valid_key(key: bytes) -> bool:
    """Is this a range key within the limit of `KEY_BYTES_MAX` (escaped, without its space byte)?"""
    return 0 < len(key) <= KEY_BYTES_MAX + 1 and len(key) + key.count(0) <= KEY_BYTES_MAX + 1


def is_valid_bound(bound: bytes) -> bool:
    """Is this a start or an end of a span: a range key, or what comes right after one?"""
    return is_valid_key(bound) or (bound[-1:] == b"\x00" and is_valid_key(bound[:-1]))


def version_suffix(commit_ts: int) -> bytes:
    """The tail of the version at `commit`; newer ones sort first."""
    return _VERSION_SUFFIX_FORMAT.pack(VERSION_KIND, TIMESTAMP_MAX - commit_ts)


def version_commit_ts(suffix: bytes) -> int:
    """The timestamp in a version's tail."""
    return TIMESTAMP_MAX - int.from_bytes(suffix[1:], "big")


def format_key(key: bytes) -> str:
    """A user key as text if it is UTF-8, else as 0x…"""
    try:
        return escape_control_chars(key.decode("utf-8"))
    except UnicodeDecodeError:
        return f"0x{key.hex()}"


def format_range_key(key: bytes) -> str:
    """A range key (space byte and user key): user keys as they are, other spaces by name."""
    space = SPACE_NAMES.get(key[0], f"0x{key[0]:02x}") if key else ""
    rest = format_key(key[1:])
    return f"{space}:{rest}" if space else rest or "·"
