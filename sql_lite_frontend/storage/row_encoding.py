"""The format of row values, designed to be unpacked with a single `struct` call.

    header       1 + the layout version, and one bit per column that is set for NULL
    fixed part   per column: the value if its type has a `struct_code`, or else the 4-byte end offset of its data
    data         the bytes of the columns without a `struct_code`, concatenated
    trailer      only if a `bpchar` without a length has trailing spaces: the `lengths_of` the row, in CBOR

A reader unpacks the columns that it needs and skips the rest, so a row without NULLs costs one call and one comparison.
Primary key columns are stored here too, and the key serves only for ordering. sql_lite_frontend/storage/row_decoder.py
generates the readers.

Adding or dropping a column starts a new layout version and leaves the stored rows as they are. Each row is read with
the layout of its own version.
"""

from collections.abc import Sequence
from functools import lru_cache
from itertools import repeat
from operator import add, is_, itemgetter
from struct import Struct, calcsize
from typing import NamedTuple

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.builtin.arrays import array_decoder, array_encoder
from argosy.sql.base.datatypes.registry import PLAIN_TYPES
from argosy.sql.base.limits import COLUMN_ROWS_MIN
from argosy.sql.base.rows import Rows, Value
from argosy.sql.base.types import Type
from argosy.sql.storage.padding import lengths_of, with_lengths
from argosy.sql.storage.wide_numerics import WideColumns, zero_restorer, zero_trimmer

FIRST_VERSION_BYTE = 1
LAYOUT_VERSIONS_MAX = 32  # A table that would need more is rewritten.
END_OFFSET_CODE = "I"
_STORED = {storage: kind for storage, kind in PLAIN_TYPES.items() if kind.filler is not None}
_ARRAYS = {storage.array: kind for storage, kind in _STORED.items() if storage.array.element is storage}
FIXED_WIDTH_CODES = {storage: kind.struct_code for storage, kind in _STORED.items() if kind.struct_code}
# The converters between values and stored forms. Types that are not listed need no conversion.
VALUE_DECODERS = {storage: kind.decode for storage, kind in _STORED.items() if kind.decode}
VALUE_DECODERS |= {storage: array_decoder(kind.struct_code, kind.decode) for storage, kind in _ARRAYS.items()}
VALUE_ENCODERS = {storage: kind.encode for storage, kind in _STORED.items() if kind.encode}
VALUE_ENCODERS |= {storage: array_encoder(kind.struct_code, kind.encode) for storage, kind in _ARRAYS.items()}
# The filler that is stored for a NULL. Readers ignore it because the column's NULL bit is set.
NULL_PLACEHOLDERS = {storage: kind.filler for storage, kind in _STORED.items()} | dict.fromkeys(_ARRAYS, Array())


class OlderRows(NamedTuple):
    """The description of the rows of an earlier layout version.

    For each current column, `sources` holds its position in those rows. If that is -1, the rows lack the column, and
    `missing` holds its value as a one-column row, which is empty for NULL.
    """

    types: tuple[Type, ...]
    sources: tuple[int, ...]
    missing: tuple[bytes, ...]


class RowLayout:
    """The storage layout for rows with given column types. `older` describes each earlier version.

    Only the columns at the `padded` positions use the trailer. `restorers` has a function for each `wide` column.
    """

    def __init__(
        self,
        types: Sequence[Type],
        older: tuple[OlderRows, ...] = (),
        padded: tuple[int, ...] = (),
        wide: WideColumns = (),
    ) -> None:
        self.types = tuple(types)
        self.older = older
        self.padded = padded
        self.restorers = {position: zero_restorer(kind) for position, kind in wide}
        self._trimmers = [(position, zero_trimmer(kind)) for position, kind in wide]
        self._version_byte = bytes((FIRST_VERSION_BYTE + len(older),))
        self.header_size = 1 + (len(self.types) + 7) // 8
        self.no_nulls_header = self._version_byte + bytes(self.header_size - 1)
        self.codes = [FIXED_WIDTH_CODES.get(kind, END_OFFSET_CODE) for kind in self.types]
        self._struct = Struct(f"<{self.header_size}s" + "".join(self.codes))
        self.data_offset = self._struct.size
        self._encoders = [
            (position, VALUE_ENCODERS[kind]) for position, kind in enumerate(self.types) if kind in VALUE_ENCODERS
        ]
        self._variable_positions = [position for position in range(len(self.types)) if self.is_variable_width(position)]

    def is_variable_width(self, position: int) -> bool:
        """Return whether the column at `position` has a variable width."""
        return self.types[position] not in FIXED_WIDTH_CODES

    def encode(self, row: Sequence[Value]) -> bytes:
        """Encode a row whose values already have the types of their columns."""
        parts, header = list(row), self.no_nulls_header
        for position, trim in self._trimmers:
            parts[position] = trim(parts[position])
        if None in parts:
            nulls = 0
            for position, value in enumerate(row):
                if value is None:
                    nulls |= 1 << position
                    parts[position] = NULL_PLACEHOLDERS[self.types[position]]
            header = self._version_byte + nulls.to_bytes(self.header_size - 1, "little")
        for position, encoder in self._encoders:
            parts[position] = encoder(parts[position])
        data: list[bytes] = []
        end = 0
        for position in self._variable_positions:
            stored = parts[position]
            data.append(stored)
            end += len(stored)
            parts[position] = end
        if self.padded:
            lengths = lengths_of(tuple([each if at in self.padded else None for at, each in enumerate(row)]))
            data.append(encode_plain(lengths) if lengths else b"")
        return self._struct.pack(header, *parts) + b"".join(data)

    def with_padding(self, stored: bytes, position: int, value: Value) -> Value:
        """Return the decoded value of a column with the spaces that the trailer of its row records."""
        end = self._struct.unpack_from(stored)[1 + self._variable_positions[-1]]
        trailer = stored[self.data_offset + end :]
        return with_lengths(value, decode_plain(trailer)[position]) if trailer else value

    def encode_rows(self, rows: Rows) -> list[bytes]:
        """Return the result of `encode` for each row. Many rows are encoded by columns."""
        count = len(rows)
        if self.padded or count < COLUMN_ROWS_MIN:
            return list(map(self.encode, rows))
        parts = [list(map(itemgetter(position), rows)) for position in range(len(self.types))]
        for position, trim in self._trimmers:
            parts[position] = list(map(trim, parts[position]))
        nulls: dict[int, int] = {}
        for position, column in enumerate(parts):
            if any(map(is_, column, repeat(None))):
                filler = NULL_PLACEHOLDERS[self.types[position]]
                for row in [row for row, value in enumerate(column) if value is None]:
                    nulls[row] = nulls.get(row, 0) | 1 << position
                    column[row] = filler
        headers = [self.no_nulls_header] * count
        for row, bits in nulls.items():
            headers[row] = self._version_byte + bits.to_bytes(self.header_size - 1, "little")
        for position, encoder in self._encoders:
            kind = _STORED.get(self.types[position])  # Arrays are not listed.
            column = parts[position]
            parts[position] = list(map(encoder, column) if kind is None else kind.encode_column(column))
        data = [parts[position] for position in self._variable_positions]
        ends: list[int] = []
        for position in self._variable_positions:
            sizes = map(len, parts[position])
            parts[position] = ends = list(map(add, ends, sizes) if ends else sizes)
        fixed = map(self._struct.pack, headers, *parts)
        return list(map(b"".join, zip(fixed, *data, strict=True)) if data else fixed)

    def unpacker(self, wanted: Sequence[int]) -> tuple[Struct, dict[int, tuple[int, int]]]:
        """Return a Struct that unpacks the header and the `wanted` columns, and where to find each column.

        Each column position maps to two indexes into the unpacked tuple: that of its value or end offset, and that of
        its start offset. A variable-width column starts where the previous one ends. The second index is -1 if the
        column starts at the beginning of the data or has a fixed width.
        """
        needed = set(wanted)
        starts = {
            position: self._previous_variable(position) for position in wanted if self.is_variable_width(position)
        }
        needed.update(start for start in starts.values() if start >= 0)
        parts: dict[int, int] = {}
        code = f"<{self.header_size}s"
        for position, each in enumerate(self.codes):
            if position in needed:
                parts[position] = len(parts) + 1
                code += each
            else:
                code += f"{calcsize('<' + each)}x"
        return Struct(code), {
            position: (parts[position], parts[starts[position]] if starts.get(position, -1) >= 0 else -1)
            for position in wanted
        }

    def _previous_variable(self, position: int) -> int:
        return next((each for each in range(position - 1, -1, -1) if self.is_variable_width(each)), -1)


@lru_cache(512)
def row_layout(
    types: tuple[Type, ...], older: tuple[OlderRows, ...] = (), padded: tuple[int, ...] = (), wide: WideColumns = ()
) -> RowLayout:
    """Return the cached layout for these column types."""
    return RowLayout(types, older, padded, wide)
