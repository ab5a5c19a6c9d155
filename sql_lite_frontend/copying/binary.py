"""COPY's binary format: a header, rows of fields with their lengths, and a trailer."""

import struct
from collections.abc import Callable, Sequence

from argosy.sql.base.datatypes.builtin.arrays import NULL_FIELD, with_length
from argosy.sql.base.datatypes.pg_types import binary_decoder, binary_encoder
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import RECORD_CHARS_MAX
from argosy.sql.base.rows import Row
from argosy.sql.base.text_formats.encodings import UTF8, Encoding
from argosy.sql.base.types import TypeInfo

ROW_BYTES_MAX = RECORD_CHARS_MAX
_SIGNATURE = b"PGCOPY\n\xff\r\n\0"
_HEADER = struct.Struct(f"!{len(_SIGNATURE)}sII")  # the signature, flags, and the length of an extension
_CRITICAL_FLAGS = 0xFFFF0000
_INT16, _INT32 = struct.Struct("!h"), struct.Struct("!i")
BINARY_HEADER = _HEADER.pack(_SIGNATURE, 0, 0)
BINARY_TRAILER = _INT16.pack(-1)


def binary_row_encoder(types: Sequence[TypeInfo], encoding: Encoding = UTF8) -> Callable[[Row], bytes]:
    """Return the function that encodes a row."""
    encoders, count = [binary_encoder(each, encoding) for each in types], _INT16.pack(len(types))

    def encode_row(row: Row) -> bytes:
        pairs = zip(encoders, row, strict=True)
        return count + b"".join([NULL_FIELD if each is None else with_length(encode(each)) for encode, each in pairs])

    return encode_row


class BinaryCopyDecoder:
    """An incremental decoder, which takes the data in pieces that may end anywhere.

    `line` is the number of the latest row or error.
    """

    def __init__(self, types: Sequence[TypeInfo], encoding: Encoding = UTF8) -> None:
        self.line = 0
        self._decoders = [binary_decoder(each, encoding) for each in types]
        self._pending = bytearray()
        self._has_header = self._ended = False

    def feed(self, data: bytes) -> list[Row]:
        """Return the rows that this piece completes. Raises `SqlError` at the first invalid one."""
        pending = self._pending
        pending += data
        rows = []
        while self._take_header() and not self._ended and (fields := self._take_fields()) is not None:
            self.line += 1
            pairs = zip(self._decoders, fields, strict=True)
            rows.append(tuple([None if each is None else decode(each) for decode, each in pairs]))
        if self._ended and pending:
            raise SqlError("22P04", "received copy data after EOF marker")
        return rows

    def finish(self) -> list[Row]:
        """Return no further rows. Raises 22P04 if the data ends inside the header or a row."""
        if not self._has_header:
            raise SqlError("22P04", "COPY file signature not recognized")
        if self._pending:
            raise SqlError("22P04", "unexpected EOF in COPY data")
        return []

    def _take_header(self) -> bool:
        """Consume the header if it has arrived, and return whether it is past."""
        pending = self._pending
        if not self._has_header and len(pending) >= _HEADER.size:
            signature, flags, extension = _HEADER.unpack_from(pending)
            if signature != _SIGNATURE:
                raise SqlError("22P04", "COPY file signature not recognized")
            if flags & _CRITICAL_FLAGS or extension > ROW_BYTES_MAX:
                raise SqlError("22P04", "the COPY file header has unsupported flags or extensions")
            if len(pending) >= _HEADER.size + extension:
                del pending[: _HEADER.size + extension]
                self._has_header = True
        return self._has_header

    def _take_fields(self) -> list[bytes | None] | None:
        """Consume the next row and return its fields. Returns None for the trailer or an incomplete row."""
        pending, position = self._pending, _INT16.size
        if len(pending) < position:
            return None
        (count,) = _INT16.unpack_from(pending)
        if count == -1:
            del pending[:position]
            self._ended = True
            return None
        if count != len(self._decoders):
            raise SqlError("22P04", f"row field count is {count}, expected {len(self._decoders)}")
        spans = []
        for _ in range(count):
            start = position + _INT32.size
            if start > len(pending):
                return None
            (size,) = _INT32.unpack_from(pending, position)
            position = start + max(size, 0)
            if size < -1 or position > ROW_BYTES_MAX:
                raise SqlError("22P04", f"invalid field size {size}; a row can have {ROW_BYTES_MAX:,} bytes")
            spans.append((start, size))
        if position > len(pending):
            return None
        row = bytes(pending[:position])
        del pending[:position]
        return [None if size < 0 else row[start : start + size] for start, size in spans]
