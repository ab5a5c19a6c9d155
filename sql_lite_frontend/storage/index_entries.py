"""Entries: what a row leaves in an index, and its key in the table.

    table id, index id, the index's columns                          unique, and none of these is NULL
    table id, index id, the index's columns, the rest of the primary key    else, as several rows may have these values

An entry's value is a row (sql_lite_frontend/storage/row_encoding.py) of the columns that its key is of, in either case with the rest
of the primary key: so a reader needs no key taken apart, and NUMERICs and the like come back as they were.
Owns both, and the limit of a key. Read next: sql_lite_frontend/executor/write.py.
"""

from collections.abc import Callable, Sequence
from operator import itemgetter
from typing import Any

from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.sql.base.errors import SqlError
from argosy.sql.expression.nodes import Field
from argosy.sql.storage.catalog import Index, Table
from argosy.sql.storage.key_encoding import encode_tuple, index_prefix
from argosy.sql.storage.row_decoder import compile_decoder
from argosy.sql.storage.row_encoding import RowLayout, row_layout

Row = tuple[Any, ...]
SHOWN_CHARS_MAX = 40  # characters of a value that an error names


def is_key_too_long(key: bytes) -> bool:
    """Is there no room for this key? Zero bytes count twice."""
    return len(key) + key.count(0) > KEY_BYTES_MAX


def tuple_getter(positions: Sequence[int]) -> Callable[[Row], Row]:
    """What takes the values in these places out of a row."""
    if len(positions) == 1:
        (only,) = positions
        return lambda row: (row[only],)
    return itemgetter(*positions)


def entry_layout(table: Table, index: Index) -> RowLayout:
    """How an index's entries are stored."""
    return row_layout(tuple(table.columns[position].type for position in table.stored_columns(index)))


def format_key(table: Table, columns: Sequence[int], values: Row) -> str:
    """The columns of a key and their values, for people: `(a, b) = (1, 'x')`."""
    texts = [repr(each) if isinstance(each, str | bytes) else str(each) for each in values]
    shown = (each if len(each) <= SHOWN_CHARS_MAX else f"{each[:SHOWN_CHARS_MAX]}…" for each in texts)
    return f"({table.column_names(columns)}) = ({', '.join(shown)})"


def format_stored_key(table: Table, index: Index, stored: bytes) -> str:
    """The same of an entry as it is stored."""
    stored_columns = table.stored_columns(index)
    fields = [Field("", table.columns[each].type, False, position=stored_columns.index(each)) for each in index.columns]
    (values,) = compile_decoder(entry_layout(table, index), fields, None)([(b"", stored)], ())
    return format_key(table, index.columns, values)


class IndexEncoder:
    """The entries of one index, from the values of its columns and the rest of the primary key."""

    def __init__(self, table: Table, index: Index) -> None:
        self.index = index
        self._width = len(index.columns)
        self.prefix = index_prefix(table.id, index.id)
        self._layout = entry_layout(table, index)

    def key(self, values: Row) -> bytes:
        """Where the entry stands. Raises 54000."""
        indexed = values[: self._width]
        key = self.prefix + encode_tuple(indexed if self.index.unique and None not in indexed else values)
        if is_key_too_long(key):
            message = f"an entry of index {self.index.name} has a key of at most {KEY_BYTES_MAX} bytes"
            raise SqlError("54000", message, hint="zero bytes count twice")
        return key

    def value(self, values: Row) -> bytes:
        """What stands there."""
        return self._layout.encode(values)
