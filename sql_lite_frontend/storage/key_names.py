"""The names that errors give to the keys of rows and index entries."""

from collections.abc import Iterable, Iterator

from argosy.sql.base.datatypes import keys as encoding
from argosy.sql.base.types import Type
from argosy.sql.storage import key_encoding as keys
from argosy.sql.storage.catalog import Table
from argosy.sql.storage.index_entries import format_key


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
    kinds = [table.key_column(index, each).type for each in index.columns]
    values = tuple(_leading_values(key.removeprefix(keys.ordered_prefix_of(key)), kinds))
    is_named = not index.method and len(values) == len(kinds) and max(index.columns) < len(table.visible_columns)
    subject = f"row {format_key(table, index.columns, values)}" if is_named else "a row"
    return f"{subject} of table {table.name}"


def _leading_values(encoded: bytes, kinds: Iterable[Type]) -> Iterator[object]:
    """Decode values up to the first that is not an integer, a text or bytes. Keys are not decoded anywhere else."""
    for kind in kinds:
        if kind is Type.INTEGER and encoded and abs(size := encoded[0] - encoding.INTEGER_ZERO) <= 8:
            yield encoding.decode_integer(encoded[: 1 + abs(size)])
            encoded = encoded[1 + abs(size) :]
        elif encoded[:1] in (encoding.TEXT, encoding.BLOB) and encoding.END in encoded:
            is_text = encoded[:1] == encoding.TEXT
            escaped, _, encoded = encoded[1:].partition(encoding.END)
            raw = escaped.replace(encoding.ESCAPED_ZERO, b"\x00").replace(encoding.ESCAPED_ONE, b"\x01")
            yield raw.decode(errors="replace") if is_text else raw if kind is Type.BLOB else raw.hex()
        else:
            return
