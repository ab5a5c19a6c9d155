"""The keys that a table's rows and index entries have under another storage id."""

from collections.abc import Sequence
from dataclasses import replace

from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.sql.base.errors import SqlError
from argosy.sql.storage.descriptors import Table
from argosy.sql.storage.index_entries import entry_encoder
from argosy.sql.storage.key_encoding import index_prefix_of, table_prefix
from argosy.sql.storage.long_keys import LONG_KEY_LENGTH_MIN, stored_key
from argosy.txn.client.transaction import Row


def relocated(table: Table, storage_id: int, rows: Sequence[Row]) -> dict[bytes, bytes | None]:
    """Return keys of the table's storage, with their values, as the storage `storage_id` must hold them. Raises 54000.

    The shortened key of an entry depends on its prefix, so it is computed again (rule RC2).
    """
    old_length = len(table_prefix(table.storage_id))
    prefix = table_prefix(storage_id)
    moved: dict[bytes, bytes | None] = {prefix + key[old_length:]: value for key, value in rows}
    long_keys = [key for key in moved if len(key) >= LONG_KEY_LENGTH_MIN]
    if not long_keys:
        return moved
    copy = replace(table, storage_id=storage_id)
    encoders = {copy.index_prefix(each): entry_encoder(copy, each) for each in copy.indexes if not each.is_inert}
    for key in long_keys:
        if (encoder := encoders.get(index_prefix_of(key))) is not None:
            value = moved.pop(key) or b""
            (full_key,) = encoder.full_keys([(key, value)])
            moved[stored_key(full_key, encoder.buckets)] = value
        elif len(key) > KEY_BYTES_MAX:
            raise SqlError(
                "54000", f"a primary key of table {table.name} would exceed {KEY_BYTES_MAX} bytes in the copy"
            )
    return moved
