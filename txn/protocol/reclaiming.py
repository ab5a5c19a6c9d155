"""Classifies the writes that a full disk must still accept, because they lead to free space."""

from collections.abc import Sequence
from typing import Any, Final

from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.base.sql_layout import (
    CATALOG_TABLE_ID,
    encode_ids,
)

# The SQL catalog is table 0 of the SQL key space. DROP TABLE and DROP INDEX update it along with their deletes.
SQL_CATALOG_PREFIX: Final = SQL_SPACE + encode_ids(CATALOG_TABLE_ID)


def only_deletes(writes: Sequence[Sequence[Any]], complete: bool) -> bool:
    """Return whether writes of the form (key, value or None, ...) store nothing but changes to the SQL catalog.

    `complete` means that they are the whole write set. At least one of them must then be a delete, which excludes
    CREATE TABLE.
    """
    stored = [write[0] for write in writes if write[1] is not None]
    return all(key.startswith(SQL_CATALOG_PREFIX) for key in stored) and not (complete and len(stored) == len(writes))
