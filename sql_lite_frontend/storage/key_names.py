"""The names that errors give to the keys of rows and index entries."""

from collections.abc import Iterable

from argosy.sql.storage import key_encoding as keys
from argosy.sql.storage.catalog import Table
from argosy.sql.storage.index_entries import format_key
from argosy.sql.storage.key_values import decode_values, key_columns


def describe_key(key: bytes, tables: Iterable[Table]) -> str:
    """Return a phrase such as `row (id) = (7) of table t`, or an empty string if none of `tables` has the key."""
    storage = keys.storage_prefix_of(key) if key else b""
    table = next((each for each in tables if keys.table_prefix(each.storage_id) == storage), None)
    if table is None:
        return ""
    index = next(
        (each for each in (table.primary_index, *table.indexes) if key.startswith(table.index_prefix(each))), None
    )
    if index is None or key in (table.prefix, keys.writers_key(table.prefix)):
        return f"table {table.name}"
    decoded, _ = decode_values(key.removeprefix(keys.ordered_prefix_of(key)), key_columns(table, index))
    values = tuple(each.value for each in decoded[: len(index.columns)])
    is_named = (
        not index.method and len(values) == len(index.columns) and max(index.columns) < len(table.visible_columns)
    )
    subject = f"row {format_key(table, index.columns, values)}" if is_named else "a row"
    return f"{subject} of table {table.name}"
