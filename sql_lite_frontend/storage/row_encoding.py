"""Row values: all columns of a row in bytes that one `struct` call takes apart.

    head: format, and a bit for each column that is NULL
    a fixed part for each column: INTEGER, REAL, TIMESTAMP 8 bytes, DATE 4, BOOLEAN 1, others the end of their bytes, 4
    the bytes of TEXT, BLOB and NUMERIC columns, one after another

A reader takes the columns that it wants and skips the rest, so a scan costs one call and one comparison for a row
without NULL. Columns of the primary key stand here, too: the key only orders. Owns the format; a generated scan
(sql_lite_frontend/storage/row_decoder.py) knows its parts. Read next: sql_lite_frontend/storage/catalog.py.
"""

from collections.abc import Callable, Sequence
from decimal import Decimal
from functools import lru_cache
from struct import Struct
from typing import Any

from argosy.sql.base.types import Type
from argosy.sql.base.values import date_to_days, days_to_date, micros_to_timestamp, timestamp_to_micros

ROW_FORMAT = 1
FIXED_WIDTH_CODES = {Type.INTEGER: "q", Type.REAL: "d", Type.TIMESTAMP: "q", Type.DATE: "i", Type.BOOLEAN: "?"}
CODE_SIZES = {"q": 8, "d": 8, "i": 4, "?": 1, "I": 4}
END_OFFSET_CODE = "I"


def _decode_decimal(stored: bytes) -> Decimal:
    return Decimal(stored.decode("ascii"))


# What makes a stored part a value; a type that is not here needs nothing.
VALUE_DECODERS: dict[Type, Callable[[Any], Any]] = {
    Type.TEXT: bytes.decode,
    Type.NUMERIC: _decode_decimal,
    Type.DATE: days_to_date,
    Type.TIMESTAMP: micros_to_timestamp,
}
VALUE_ENCODERS: dict[Type, Callable[[Any], Any]] = {
    Type.TEXT: str.encode,
    Type.NUMERIC: lambda value: str(value).encode("ascii"),
    Type.DATE: date_to_days,
    Type.TIMESTAMP: timestamp_to_micros,
}

# What stands in the place of NULL; its bit says that it is none of it.
NULL_PLACEHOLDERS: dict[Type, Any] = {
    Type.BOOLEAN: False,
    Type.INTEGER: 0,
    Type.REAL: 0.0,
    Type.NUMERIC: "",
    Type.TEXT: "",
    Type.BLOB: b"",
    Type.DATE: days_to_date(0),
    Type.TIMESTAMP: micros_to_timestamp(0),
}


class RowLayout:
    """The form of a table's rows. `heads` bytes of head; `plain` is the head of a row without NULL."""

    def __init__(self, types: Sequence[Type]) -> None:
        self.types = tuple(types)
        self.header_size = 1 + (len(self.types) + 7) // 8
        self.no_nulls_header = bytes((ROW_FORMAT,)) + bytes(self.header_size - 1)
        self.codes = [FIXED_WIDTH_CODES.get(kind, END_OFFSET_CODE) for kind in self.types]
        self._struct = Struct(f"<{self.header_size}s" + "".join(self.codes))
        self.data_offset = self._struct.size
        self._encoders = [
            (position, VALUE_ENCODERS[kind]) for position, kind in enumerate(self.types) if kind in VALUE_ENCODERS
        ]
        self._variable_positions = [position for position in range(len(self.types)) if self.is_variable_width(position)]

    def is_variable_width(self, position: int) -> bool:
        """Has this column bytes of any length?"""
        return self.types[position] not in FIXED_WIDTH_CODES

    def encode(self, row: Sequence[Any]) -> bytes:
        """The bytes of a row; its values have their columns' types already."""
        parts, header = list(row), self.no_nulls_header
        if None in parts:
            nulls = 0
            for position, value in enumerate(row):
                if value is None:
                    nulls |= 1 << position
                    parts[position] = NULL_PLACEHOLDERS[self.types[position]]
            header = bytes((ROW_FORMAT,)) + nulls.to_bytes(self.header_size - 1, "little")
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
        """What unpacks the head and the wanted columns, and for each its part, and that of the column's start.

        The start of a column's bytes is the end of the one before it; -1: at the beginning of the data.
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
def row_layout(types: tuple[Type, ...]) -> RowLayout:
    """The layout of these types."""
    return RowLayout(types)
