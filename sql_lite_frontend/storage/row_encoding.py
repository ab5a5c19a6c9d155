"""The format of row values, designed to be unpacked with a single `struct` call.

    header       1 + the layout version, and one bit per column that is set for NULL
    fixed part   per column: 8 bytes for INTEGER, REAL, TIME, TIMESTAMP and TIMESTAMPTZ, 4 for DATE, 1 for BOOLEAN,
                 and for other types the 4-byte end offset of the column's data
    data         the bytes of the columns of those other types, concatenated

A reader unpacks the columns that it needs and skips the rest, so a row without NULLs costs one call and one comparison.
Primary key columns are stored here too, and the key serves only for ordering. sql_lite_frontend/storage/row_decoder.py
generates the readers.

Adding or dropping a column starts a new layout version and leaves the stored rows as they are. Each row is read with
the layout of its own version.
"""

from collections.abc import Callable, Sequence
from decimal import Decimal
from functools import lru_cache
from struct import Struct
from typing import Any, NamedTuple
from uuid import UUID

from argosy.sql.base.arrays import Array
from argosy.sql.base.interval import Interval
from argosy.sql.base.temporal import micros_to_time, time_to_micros
from argosy.sql.base.types import ARRAY_TYPES, Type
from argosy.sql.base.values import (
    EPOCH_UTC,
    MICROSECOND,
    date_to_days,
    days_to_date,
    micros_to_timestamp,
    timestamp_to_micros,
)
from argosy.sql.storage.array_encoding import array_decoder, array_encoder

FIRST_VERSION_BYTE = 1
LAYOUT_VERSIONS_MAX = 32  # A table that would need more is rewritten.
FIXED_WIDTH_CODES = {
    Type.INTEGER: "q",
    Type.REAL: "d",
    Type.TIMESTAMP: "q",
    Type.DATE: "i",
    Type.BOOLEAN: "?",
    Type.TIMESTAMPTZ: "q",
    Type.TIME: "q",
}
CODE_SIZES = {"q": 8, "d": 8, "i": 4, "?": 1, "I": 4}
END_OFFSET_CODE = "I"
INTERVAL_PARTS = Struct("<iiq")  # months, days and microseconds
_ELEMENTS = [kind.element for kind in ARRAY_TYPES if kind.element]


def _decode_decimal(stored: bytes) -> Decimal:
    return Decimal(stored.decode("ascii"))


def _encode_any(value: tuple[int, Any]) -> bytes:
    member = value[1]
    return (
        f"t{member}" if isinstance(member, str) else f"{'i' if isinstance(member, int) else 'r'}{member!r}"
    ).encode()


def _decode_any(stored: bytes) -> tuple[int, Any]:
    kind, text = stored[:1], stored[1:].decode()
    return (1, text) if kind == b"t" else (0, int(text) if kind == b"i" else float(text))


# Converters from stored form to value. Types that are not listed need no conversion.
VALUE_DECODERS: dict[Type, Callable[[Any], Any]] = {
    Type.TEXT: bytes.decode,
    Type.NUMERIC: _decode_decimal,
    Type.DATE: days_to_date,
    Type.TIMESTAMP: micros_to_timestamp,
    Type.TIMESTAMPTZ: lambda micros: EPOCH_UTC + micros * MICROSECOND,
    Type.TIME: micros_to_time,
    Type.INTERVAL: lambda stored: Interval(*INTERVAL_PARTS.unpack(stored)),
    Type.UUID: lambda stored: UUID(bytes=stored),
    Type.JSON: bytes.decode,
    Type.JSONB: bytes.decode,
    Type.ANY: _decode_any,
}
VALUE_ENCODERS: dict[Type, Callable[[Any], Any]] = {
    Type.TEXT: str.encode,
    Type.NUMERIC: lambda value: str(value).encode("ascii"),
    Type.DATE: date_to_days,
    Type.TIMESTAMP: timestamp_to_micros,
    Type.TIMESTAMPTZ: timestamp_to_micros,
    Type.TIME: time_to_micros,
    Type.INTERVAL: lambda value: INTERVAL_PARTS.pack(*value.parts),
    Type.UUID: lambda value: value.bytes,
    Type.JSON: str.encode,
    Type.JSONB: str.encode,
    Type.ANY: _encode_any,
}
VALUE_DECODERS |= {
    kind.array: array_decoder(FIXED_WIDTH_CODES.get(kind), VALUE_DECODERS.get(kind)) for kind in _ELEMENTS
}
VALUE_ENCODERS |= {
    kind.array: array_encoder(FIXED_WIDTH_CODES.get(kind), VALUE_ENCODERS.get(kind)) for kind in _ELEMENTS
}

# The filler that is stored for a NULL. Readers ignore it because the column's NULL bit is set.
NULL_PLACEHOLDERS: dict[Type, Any] = {
    Type.BOOLEAN: False,
    Type.INTEGER: 0,
    Type.REAL: 0.0,
    Type.NUMERIC: "",
    Type.TEXT: "",
    Type.BLOB: b"",
    Type.DATE: days_to_date(0),
    Type.TIMESTAMP: micros_to_timestamp(0),
    Type.TIMESTAMPTZ: EPOCH_UTC,
    Type.TIME: micros_to_time(0),
    Type.INTERVAL: Interval(0, 0, 0),
    Type.UUID: UUID(int=0),
    Type.JSON: "",
    Type.JSONB: "",
    Type.ANY: (1, ""),
    **dict.fromkeys(ARRAY_TYPES, Array()),
}


class OlderRows(NamedTuple):
    """The description of the rows of an earlier layout version.

    For each current column, `sources` holds its position in those rows. If that is -1, the rows lack the column, and
    `missing` holds its value as a one-column row, which is empty for NULL.
    """

    types: tuple[Type, ...]
    sources: tuple[int, ...]
    missing: tuple[bytes, ...]


class RowLayout:
    """The storage layout for rows with given column types. `older` describes each earlier version."""

    def __init__(self, types: Sequence[Type], older: tuple[OlderRows, ...] = ()) -> None:
        self.types = tuple(types)
        self.older = older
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

    def encode(self, row: Sequence[Any]) -> bytes:
        """Encode a row whose values already have the types of their columns."""
        parts, header = list(row), self.no_nulls_header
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
        return self._struct.pack(header, *parts) + b"".join(data)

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
                code += f"{CODE_SIZES[each]}x"
        return Struct(code), {
            position: (parts[position], parts[starts[position]] if starts.get(position, -1) >= 0 else -1)
            for position in wanted
        }

    def _previous_variable(self, position: int) -> int:
        return next((each for each in range(position - 1, -1, -1) if self.is_variable_width(each)), -1)


@lru_cache(512)
def row_layout(types: tuple[Type, ...], older: tuple[OlderRows, ...] = ()) -> RowLayout:
    """Return the cached layout for these column types."""
    return RowLayout(types, older)
