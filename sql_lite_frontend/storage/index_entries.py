"""The keys and values of secondary index entries.

    storage id, index id, indexed columns                        in a unique index, if no indexed column is NULL
    storage id, index id, indexed columns, rest of primary key   otherwise, since rows can share the values

In both cases the value is a row (sql_lite_frontend/storage/row_encoding.py) of the indexed columns and the rest of the
primary key. Readers therefore never decode keys, and values such as NUMERICs come back exactly as they were written.
"""

from collections.abc import Callable, Sequence
from operator import itemgetter
from typing import Any

from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.sql.base.errors import SqlError
from argosy.sql.expression.nodes import Field
from argosy.sql.storage.catalog import Index, Table
from argosy.sql.storage.key_encoding import encode_tuple
from argosy.sql.storage.row_decoder import compile_decoder
from argosy.sql.storage.row_encoding import RowLayout, row_layout

Row = tuple[Any, ...]
SHOWN_CHARS_MAX = 40  # characters of a value that an error message shows


def is_key_too_long(key: bytes) -> bool:
    """Return whether `key` exceeds the maximum key size, in which zero bytes count twice."""
    return len(key) + key.count(0) > KEY_BYTES_MAX


def tuple_getter(positions: Sequence[int]) -> Callable[[Row], Row]:
    """Return a function that extracts the values at `positions` from a row, always as a tuple."""
    if len(positions) == 1:
        (only,) = positions
        return lambda row: (row[only],)
    return itemgetter(*positions)


def entry_layout(table: Table, index: Index) -> RowLayout:
    """Return the storage layout of an index's entry values."""
    if index.is_primary:
        return table.layout
    return row_layout(tuple(table.columns[position].type for position in table.stored_columns(index)))


def format_key(table: Table, columns: Sequence[int], values: Row) -> str:
    """Format key columns and their values for a message, as in `(a, b) = (1, 'x')`."""
    texts = [repr(each) if isinstance(each, str | bytes) else str(each) for each in values]
    truncated = (each if len(each) <= SHOWN_CHARS_MAX else f"{each[:SHOWN_CHARS_MAX]}…" for each in texts)
    return f"({table.column_names(columns)}) = ({', '.join(truncated)})"


def format_stored_key(table: Table, index: Index, stored: bytes) -> str:
    """Format the key columns of a stored row or index entry, as `format_key` does."""
    stored_columns = table.stored_columns(index)
    fields = [Field("", table.columns[each].type, False, position=stored_columns.index(each)) for each in index.columns]
    (values,) = compile_decoder(entry_layout(table, index), fields, None)([(b"", stored)], ())
    return format_key(table, index.columns, values)


class IndexEncoder:
    """An encoder for the entries of one index. Its methods take the values of `index.entry_columns`."""

    def __init__(self, table: Table, index: Index) -> None:
        self.index = index
        self._width = len(index.columns)
        self.prefix = table.index_prefix(index)
        self._layout = entry_layout(table, index)

    def key(self, values: Row) -> bytes:
        """Return the entry's key. Raises 54000 if it is too long."""
        indexed = values[: self._width]
        key = self.prefix + encode_tuple(indexed if self.index.unique and None not in indexed else values)
        if is_key_too_long(key):
            message = f"key of index {self.index.name} exceeds the limit of {KEY_BYTES_MAX} bytes"
            raise SqlError("54000", message, hint="each zero byte counts as two bytes")
        return key

    def value(self, values: Row) -> bytes:
        """Return the entry's value."""
        return self._layout.encode(values)
