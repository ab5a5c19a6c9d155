"""The keys and values of secondary index entries.

    storage id, index id, indexed columns                        in a unique index, unless NULLs make them distinct
    storage id, index id, indexed columns, rest of primary key   otherwise, since rows can share the values

In both cases the value is a row (sql_lite_frontend/storage/row_encoding.py) of the indexed columns and the rest of the
primary key. Readers therefore never decode keys, and values such as NUMERICs come back exactly as they were written.
A key that would be too long is shortened (sql_lite_frontend/storage/long_keys.py).

A GIN index has an entry for each term of a row (sql_lite_frontend/storage/terms.py). Its value is the encoded primary
key, as the row's logical key has it.

    storage id, index id, term, primary key
"""

from collections.abc import Callable, Iterator, Sequence
from itertools import chain
from operator import itemgetter

from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.sql.base.datatypes.keys import END, INTEGER_ZERO
from argosy.sql.base.datatypes.user_types import map_fields
from argosy.sql.base.memory import estimate_row_bytes
from argosy.sql.base.rows import Row, Rows, Value
from argosy.sql.expression.nodes import Field
from argosy.sql.storage.catalog import Index, Table
from argosy.sql.storage.descriptors import FIRST_EXPRESSION
from argosy.sql.storage.key_encoding import encode_tuple
from argosy.sql.storage.long_keys import LONG_KEY_LENGTH_MIN, stored_key
from argosy.sql.storage.padding import padded_positions
from argosy.sql.storage.row_decoder import KeyValues, RowDecoder, compile_decoder
from argosy.sql.storage.row_encoding import RowLayout, row_layout
from argosy.sql.storage.wide_numerics import wide_columns
lazy from argosy.sql.parser.stored import as_written_key

SHOWN_CHARS_MAX = 40  # characters of a value that an error message shows

TERM_BATCH_BYTES = 128 << 10


def is_key_too_long(key: bytes) -> bool:
    """Return whether `key` exceeds the maximum key size."""
    return len(key) > KEY_BYTES_MAX


def tuple_getter(positions: Sequence[int]) -> Callable[[Row], Row]:
    """Return a function that extracts the values at `positions` from a row, always as a tuple."""
    if len(positions) == 1:
        (only,) = positions
        return itemgetter(slice(only, only + 1))
    return itemgetter(*positions)


def entry_layout(table: Table, index: Index) -> RowLayout:
    """Return the storage layout of an index's entry values."""
    if index.is_primary:
        return table.layout
    columns = [table.key_column(index, position) for position in table.stored_columns(index)]
    return row_layout(tuple([each.type for each in columns]), (), padded_positions(columns), wide_columns(columns))


def row_keys_of(table: Table, index: Index, entries: KeyValues) -> list[bytes]:
    """Return the keys of the rows that stored entries refer to."""
    if index.term_classes:
        return list(dict.fromkeys(stored_key(table.prefix + value, table.row_buckets) for _, value in entries))
    positions = index.entry_columns
    fields = [Field("", table.columns[each].type, True, position=positions.index(each)) for each in table.primary_key]
    primary_keys = compile_decoder(entry_layout(table, index), fields, None)(entries, ())
    return list(map(table.row_key, primary_keys))


def format_key(table: Table, columns: Sequence[int], values: Row, postgres: bool = False) -> str:
    """Format key columns and their values for a message, as in `(a, b) = (1, 'x')`, or PostgreSQL's `(a, b)=(1, x)`."""
    return format_values(table.column_names(columns), values, postgres)


def format_values(names: str, values: Row, postgres: bool) -> str:
    """Format values like `format_key`, given the names of their columns or expressions."""
    values = tuple(each[1] if isinstance(each, tuple) else each for each in values)  # A tuple has the type ANY.
    texts = [repr(each) if isinstance(each, (str, bytes)) else str(each) for each in values]
    texts = list(map(_postgres_text, values)) if postgres else texts
    truncated = (each if len(each) <= SHOWN_CHARS_MAX else f"{each[:SHOWN_CHARS_MAX]}…" for each in texts)
    return f"({names}){'=' if postgres else ' = '}({', '.join(truncated)})"


def _postgres_text(value: Value) -> str:
    if value is None or isinstance(value, bool):
        return {None: "null", True: "t", False: "f"}[value]
    return f"\\x{value.hex()}" if isinstance(value, bytes) else str(value)


def shown_key_column(table: Table, index: Index, position: int) -> str:
    """Return the name of one of `index.entry_columns` for a message. An expression is shown as it was written."""
    name = table.key_column(index, position).name
    return name if position < FIRST_EXPRESSION else as_written_key(name)


def shown_key_names(table: Table, index: Index) -> str:
    """Return the indexed columns and expressions for a message, separated by commas."""
    return ", ".join(shown_key_column(table, index, each) for each in index.columns)


def format_stored_key(table: Table, index: Index, stored: bytes, postgres: bool = False) -> str:
    """Format the key columns of a stored row or index entry, as `format_key` does."""
    stored_columns = table.stored_columns(index)
    fields = [
        Field("", table.key_column(index, each).type, True, position=stored_columns.index(each))
        for each in index.columns
    ]
    (values,) = compile_decoder(entry_layout(table, index), fields, None)([(b"", stored)], ())
    return format_values(shown_key_names(table, index), values, postgres)


class IndexEncoder:
    """An encoder for the entries of one index. Its methods take the values of `index.entry_columns`."""

    def __init__(self, table: Table, index: Index) -> None:
        self.index = index
        self._width = len(index.columns)
        self.prefix = table.index_prefix(index)
        self.buckets = table.buckets(index)
        self._normalizers = table.normalizers(index) if index.normalized else None
        self._layout = entry_layout(table, index)
        self._decode: RowDecoder | None = None
        self._indexed = tuple_getter(range(self._width))
        self._encode_keys = table.key_encoder(index, range(len(index.key_columns)))
        self._has_distinct_nulls = index.unique and not index.nulls_not_distinct
        self._can_collide = index.unique and not set(table.primary_key) <= set(index.columns)

    def key(self, values: Row) -> bytes:
        """Return the key under which the entry is stored."""
        return stored_key(self._full_key(values), self.buckets)

    def keys(self, entries: Rows) -> list[bytes]:
        """Return the result of `key` for each entry."""
        if self._has_distinct_nulls and None in chain.from_iterable(map(self._indexed, entries)):
            return list(map(self.key, entries))
        keys = self._encode_keys(entries)
        if self.buckets is None and max(map(len, keys), default=0) < LONG_KEY_LENGTH_MIN:
            return keys
        return [stored_key(key, self.buckets) for key in keys]

    def values(self, entries: Rows) -> list[bytes]:
        """Return the result of `value` for each entry."""
        return self._layout.encode_rows(entries)

    def can_collide(self, entries: Rows) -> bool:
        """Return whether another row's entry can have one of their keys. A key that includes the primary key cannot."""
        if self._can_collide and self._has_distinct_nulls:
            return any(None not in each for each in map(self._indexed, entries))
        return self._can_collide

    def full_keys(self, entries: KeyValues) -> list[bytes]:
        """Return the logical keys that stored entries would have if keys had no size limit."""
        if self._decode is None:
            fields = [Field("", kind, True, position=position) for position, kind in enumerate(self._layout.types)]
            self._decode = compile_decoder(self._layout, fields, None)
        return list(map(self._full_key, self._decode(entries, ())))

    def _full_key(self, values: Row) -> bytes:
        indexed = values[: self._width]
        is_unique = self.index.unique and (None not in indexed or self.index.nulls_not_distinct)
        return self.prefix + self._encode(indexed if is_unique else values)

    def _encode(self, values: Row) -> bytes:
        return encode_tuple(map_fields(self._normalizers, values) if self._normalizers else values)

    def unique_values(self, entries: Sequence[Row]) -> list[bytes]:
        """Encode the indexed values of those entries that a UNIQUE constraint allows no duplicate of."""
        indexed = (each[: self._width] for each in entries)
        return [self._encode(each) for each in indexed if None not in each or self.index.nulls_not_distinct]

    def value(self, values: Row) -> bytes:
        """Return the entry's value."""
        return self._layout.encode(values)


class TermEncoder(IndexEncoder):
    """An encoder for the entries of a GIN index. Its methods take a term and an encoded primary key."""

    def key(self, values: Row) -> bytes:
        """Return the key under which the entry is stored."""
        return stored_key(self.prefix + values[0] + values[1], self.buckets)

    def keys(self, entries: Rows) -> list[bytes]:
        """Return the result of `key` for each entry."""
        return [self.key(each) for each in entries]

    def value(self, values: Row) -> bytes:
        """Return the entry's value."""
        primary_key: bytes = values[1]
        return primary_key

    def values(self, entries: Rows) -> list[bytes]:
        """Return the result of `value` for each entry."""
        return [primary_key for _, primary_key in entries]

    def full_keys(self, entries: KeyValues) -> list[bytes]:
        """Return the keys that stored entries would have without a size limit. A shortened key has its whole term."""
        keys = []
        for key, primary_key in entries:
            term_start = len(self.prefix) + 1 + key[len(self.prefix)] - INTEGER_ZERO  # The key's offset comes first.
            keys.append(key[: key.index(END, term_start)] + END + primary_key)
        return keys


def entry_encoder(table: Table, index: Index) -> IndexEncoder:
    """Return the encoder for an index of any access method."""
    return TermEncoder(table, index) if index.term_classes else IndexEncoder(table, index)


def split_by_terms(rows: Rows) -> Iterator[Rows]:
    """Split a batch into parts with few GIN entries. The size of a row stands for the number of its terms."""
    start = size = 0
    for end, row in enumerate(rows, 1):
        size += estimate_row_bytes(row)
        if size >= TERM_BATCH_BYTES or end == len(rows):
            yield rows[start:end]
            start = end
            size = 0
