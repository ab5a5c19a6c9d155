"""The markers of dropped SQL storage, as far as garbage collection and backups must understand them.

sql_lite_frontend/storage/key_encoding.py defines the keys. A marker's value is the key prefix that was dropped.
"""

from typing import Final

from argosy.node.base.spans import Span
from argosy.ranges.base.keys import SQL_SPACE

DROP_MARKER_PREFIX: Final = b"\x20\x21\x03"
PREFIX_END: Final = b"\xff"
_ZERO: Final = b"\x20"  # The first byte of a positive integer exceeds this by the number of bytes that follow.
_ONE_BYTE: Final = b"\x21"


def prefix_span(prefix: bytes) -> Span:
    """Return the span of range keys for a prefix in the SQL key space."""
    return SQL_SPACE + prefix, SQL_SPACE + prefix + PREFIX_END


DROP_MARKERS: Final = prefix_span(DROP_MARKER_PREFIX)


def is_storage(prefix: bytes) -> bool:
    """Return whether a dropped prefix is that of a table or an index, and not a part of the catalog."""
    return prefix >= _ONE_BYTE


def counter_key(prefix: bytes) -> bytes | None:
    """Return the key of the counter with which a table's storage begins, or None for the prefix of an index."""
    is_one_integer = len(prefix) == 1 + prefix[0] - _ZERO[0]
    return prefix + _ZERO if is_one_integer else None
