"""Key spaces, the storage encoding of keys, and key formatting.

A range key is one key space byte followed by the user's key. In storage, each row is addressed by a prefix and a
suffix. The prefix is the range key in an order-preserving encoding. The suffix identifies the kind of row and, for a
version, its commit timestamp. Row values are defined in `ranges/state/mvcc.py`.
"""

from collections.abc import Iterable, Sequence
from struct import Struct
from typing import Final

from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.ranges.base.sql_layout import (
    CATALOG_END,
    CATALOG_TABLE_ID,
    INTEGER_ZERO,
    CatalogPart,
    encode_ids,
    id_end,
    part_key,
)
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
lazy from argosy.node.base.terminal import escape_control_chars

SYSTEM_SPACE: Final = b"\x01"
USER_SPACE: Final = b"\x10"
SQL_SPACE: Final = b"\x20"
COORDINATION_SPACE: Final = b"\x30"
ETCD_SPACE: Final = b"\x40"
LOCK_MARKS: Final = COORDINATION_SPACE + b"mark/"  # Only deletes are written here (txn/client/locks/user_keys.py).
CODEC_RECORDS: Final = COORDINATION_SPACE + b"codec/"  # txn/client/codec_records.py
# The rows of TTL leases have these prefixes (txn/leases/records.py).
ATTACHMENT_PREFIX: Final = COORDINATION_SPACE + b"attached/"
LEASE_RECORD_PREFIX: Final = COORDINATION_SPACE + b"lease/"
NOTIFICATIONS: Final = SQL_SPACE + part_key(CatalogPart.NOTIFICATIONS)  # Each delete here is part of a NOTIFY.
POSTGRES_DEFAULTS: Final = SQL_SPACE + part_key(CatalogPart.POSTGRES_DEFAULTS)  # the setting `--postgres-defaults`
POSTGRES_DEFAULTS_ON: Final = b""  # the value of that key while the setting is on
# The keys that can be pinned (rule R5) lie in SQL's catalog, and end like the version of each of its databases.
PINNABLE_START: Final = SQL_SPACE + encode_ids(CATALOG_TABLE_ID)
PINNABLE_END: Final = SQL_SPACE + CATALOG_END
_PINNABLE_SUFFIX: Final = part_key(CatalogPart.VERSION)
# In a hash-sharded SQL index, this tag and the number of a bucket follow the ids of the storage and of the index.
BUCKET_TAG: Final = b"\x60"
BUCKET_BYTES: Final = 2
# The display names of the key spaces.
SPACE_NAMES: Final = {
    SYSTEM_SPACE[0]: "system",
    USER_SPACE[0]: "",
    SQL_SPACE[0]: "sql",
    COORDINATION_SPACE[0]: "coordination",
    ETCD_SPACE[0]: "etcd",
}
MIN_KEY: Final = b"\x01"  # the ranges together cover [MIN_KEY, MAX_KEY)
MAX_KEY: Final = b"\xff"

KEY_TERMINATOR: Final = b"\x00\x01"
ESCAPED_ZERO: Final = b"\x00\xff"

# A suffix starts with the kind of row. The kinds are ordered so that one forward scan first meets the rows that can
# block a write, and then the versions, newest first.
INTENT_KIND: Final = 1
RECORD_KIND: Final = 2
VERSION_KIND: Final = 3
INTENT_SUFFIX: Final = b"\x01"
TXN_RECORD_SUFFIX: Final = b"\x02\x01"  # followed by the transaction id
ROLLBACK_SUFFIX: Final = b"\x02\x02"  # followed by the transaction id
SPAN_RECORD_SUFFIX: Final = b"\x02\x03"  # followed by the transaction id
DEADLINE_SUFFIX: Final = b"\x02\x04"  # the checkpoint of a TTL lease, which is a record that never expires
VERSION_SUFFIX: Final = b"\x03"  # followed by the inverted commit timestamp

HEAVY_KEY_BYTES: Final = 512  # A shorter key has a `key_weight` of 1.

_VERSION_SUFFIX_FORMAT: Final = Struct(">BQ")


def encode_key(key: bytes) -> bytes:
    """Encode a range key as a row prefix. Order is preserved, and no encoded key is a prefix of another."""
    return key.replace(b"\x00", ESCAPED_ZERO) + KEY_TERMINATOR


def encode_keys(keys: Iterable[bytes]) -> list[bytes]:
    """Return the result of `encode_key` for each key."""
    return [key.replace(b"\x00", ESCAPED_ZERO) + KEY_TERMINATOR for key in keys]


def decode_key(prefix: bytes) -> bytes:
    """Decode a row prefix into its range key."""
    assert prefix.endswith(KEY_TERMINATOR), f"{prefix!r} is not an encoded key: the terminator is missing"
    return prefix[:-2].replace(ESCAPED_ZERO, b"\x00")


def decode_keys(prefixes: Iterable[bytes]) -> list[bytes]:
    """Return the result of `decode_key` for each prefix."""
    return [prefix[:-2].replace(ESCAPED_ZERO, b"\x00") for prefix in prefixes]


def encoded_key_end(prefix: bytes) -> bytes:
    """Return a bound that is above every row with this prefix, and at or below every later prefix."""
    return prefix[:-1] + b"\x02"


def is_pinnable(key: bytes) -> bool:
    """Return whether a reader may pin a range key."""
    return key.startswith(PINNABLE_START) and key.endswith(_PINNABLE_SUFFIX)


def is_valid_key(key: bytes) -> bool:
    """Return whether a range key is non-empty and, without its key space byte, within `KEY_BYTES_MAX`."""
    return 0 < len(key) <= KEY_BYTES_MAX + 1


def key_weight(key: bytes) -> int:
    """Return for how many keys a key or a prefix counts in a limit on their number, which then bounds bytes and work.

    The weights decide where a log entry stops its work, so they must not change.
    """
    return 1 + 4 * (len(key) // HEAVY_KEY_BYTES)


def total_weight(keys: Sequence[bytes]) -> int:
    """Return the sum of the `key_weight` of the keys."""
    return len(keys) if max(map(len, keys), default=0) < HEAVY_KEY_BYTES else sum(map(key_weight, keys))


def count_fitting(keys: Sequence[bytes], weight_max: int) -> int:
    """Return how many of the first keys fit into a total `key_weight`. That is at least one, if there is one."""
    if total_weight(keys) <= weight_max:
        return len(keys)
    count = 0
    for key in keys:
        weight_max -= key_weight(key)
        if weight_max < 0 and count:
            break
        count += 1
    return count


def is_valid_bound(bound: bytes) -> bool:
    """Return whether `bound` can start or end a span: it is a valid range key or the immediate successor of one."""
    return is_valid_key(bound) or (bound[-1:] == b"\x00" and is_valid_key(bound[:-1]))


def version_suffix(commit_ts: int) -> bytes:
    """Return the suffix of the version at `commit_ts`. Newer versions sort first."""
    return _VERSION_SUFFIX_FORMAT.pack(VERSION_KIND, TIMESTAMP_MAX - commit_ts)


def version_commit_ts(suffix: bytes) -> int:
    """Return the commit timestamp in a version's suffix."""
    return TIMESTAMP_MAX - int.from_bytes(suffix[1:], "big")


def format_key(key: bytes) -> str:
    """Format a user key as text if it is UTF-8, and otherwise as hexadecimal after "0x"."""
    try:
        return escape_control_chars(key.decode("utf-8"))
    except UnicodeDecodeError:
        return f"0x{key.hex()}"


def format_range_key(key: bytes) -> str:
    """Format a range key for display. Keys outside the user key space are prefixed with the name of their space."""
    space = SPACE_NAMES.get(key[0], f"0x{key[0]:02x}") if key else ""
    rest = format_key(key[1:])
    return f"{space}:{rest}" if space else rest or "·"


def bucket_start(key: bytes) -> bytes | None:
    """Return the start of the bucket that holds a range key, or None if the key is in no hash-sharded SQL index."""
    if not key.startswith(SQL_SPACE):
        return None
    position = len(SQL_SPACE)
    for _ in ("storage id", "index id"):
        if position >= len(key) or key[position] <= INTEGER_ZERO:
            return None
        position = id_end(key, position)
    return key[: position + BUCKET_BYTES] if key.startswith(BUCKET_TAG, position) else None
