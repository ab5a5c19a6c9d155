"""The markers of dropped SQL storage, as far as garbage collection and backups must understand them.

ranges/base/sql_layout.py defines the keys. A marker's value is the key prefix that was dropped.
"""

from typing import Final

from argosy.node.base.spans import Span
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.base.sql_layout import (
    CATALOG_END,
    COUNTER_INDEX_ID,
    CatalogPart,
    encode_ids,
    id_end,
    part_key,
)

DROP_MARKER_PREFIX: Final = part_key(CatalogPart.DROP_MARKERS)
PREFIX_END: Final = b"\xff"


def prefix_span(prefix: bytes) -> Span:
    """Return the span of range keys for a prefix in the SQL key space."""
    return SQL_SPACE + prefix, SQL_SPACE + prefix + PREFIX_END


DROP_MARKERS: Final = prefix_span(DROP_MARKER_PREFIX)


def is_storage(prefix: bytes) -> bool:
    """Return whether a dropped prefix is that of a table or an index, and not a part of the catalog."""
    return prefix >= CATALOG_END


def counter_key(prefix: bytes) -> bytes | None:
    """Return the key of the counter with which a table's storage begins, or None for the prefix of an index."""
    assert is_storage(prefix), "only storage has a counter"
    return prefix + encode_ids(COUNTER_INDEX_ID) if id_end(prefix) == len(prefix) else None
