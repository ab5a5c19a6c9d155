"""The parameters and rows of statements, as text (format 0) or binary (format 1)."""

import struct
from collections.abc import Callable, Sequence
from typing import Any, Final, NamedTuple

from argosy.gateway.postgres.backend_messages import COPY_DONE, copy_response, message, row_description
from argosy.sql.base.datatypes.builtin.arrays import NULL_FIELD
from argosy.sql.base.datatypes.definition import Receiver, Sender
from argosy.sql.base.datatypes.pg_types import binary_decoder, binary_encoder
from argosy.sql.base.errors import SqlError
from argosy.sql.base.text_formats.encodings import UTF8, decode_text, encode_text
from argosy.sql.base.types import TypeInfo
from argosy.sql.executor.system.origins import TypesWithOrigins
from argosy.sql.postgres.copying import CopyOut
from argosy.sql.postgres.session import PostgresSession

CACHED_COLUMNS_MAX: Final = 4_096  # the parameters and columns of all statements in one connection's cache
_ROW_HEADER, _LENGTH = struct.Struct("!ciH").pack, struct.Struct("!i").pack

Codes = tuple[int, ...]
Types = tuple[TypeInfo, ...]


class RowFormat(NamedTuple):
    """The RowDescription of a result, and the function that returns the DataRow of a row."""

    description: bytes
    encode: Callable[[Sequence[Any]], bytes]


def expand_codes(codes: Codes, count: int, what: str) -> Codes:
    """Return a format code for each of `count` parameters or columns. Raises 08P01 or 22023."""
    if max(codes, default=0) > 1:
        raise SqlError("22023", f"unsupported format code: {max(codes)}")
    if len(codes) < 2:
        return (codes or (0,)) * count
    if len(codes) != count:
        raise SqlError("08P01", f"bind message has {len(codes)} formats but the statement has {count} {what}")
    return codes


def _row_encoder(encoders: list[Sender]) -> Callable[[Sequence[Any]], bytes]:
    def encode_row(row: Sequence[Any]) -> bytes:
        parts = []
        for encode, value in zip(encoders, row, strict=True):
            if value is None:
                parts.append(NULL_FIELD)
            else:
                data = encode(value)
                parts += _LENGTH(len(data)), data
        body = b"".join(parts)
        return _ROW_HEADER(b"D", len(body) + 6, len(row)) + body

    return encode_row


class Formats:
    """The conversions of one connection, cached for as long as the settings that affect them stay the same."""

    def __init__(self, session: PostgresSession) -> None:
        self.encoding = UTF8
        self._session = session
        self._style: Any = None
        self._decoders: dict[tuple[Types, Codes], list[Receiver]] = {}
        self._rows: dict[object, RowFormat] = {}
        self._cached_columns = 0

    def _drop_stale(self) -> None:
        style = self._session.text_style, self.encoding
        if style != self._style or self._cached_columns > CACHED_COLUMNS_MAX:
            self._style, self._decoders, self._rows, self._cached_columns = style, {}, {}, 0

    def parameters(self, types: Types, codes: Codes, values: list[bytes | None]) -> tuple[Any, ...]:
        """Decode the values of a Bind. Raises SqlError."""
        if len(values) != len(types):
            problem = f"bind message supplies {len(values)} parameters, but prepared statement requires {len(types)}"
            raise SqlError("08P01", problem)
        if not values:
            return ()
        self._drop_stale()
        decoders = self._decoders.get((types, codes))
        if decoders is None:
            pairs = list(zip(types, expand_codes(codes, len(types), "parameters"), strict=True))
            distinct = {pair: self._decoder(*pair) for pair in set(pairs)}
            decoders = self._decoders[types, codes] = [distinct[pair] for pair in pairs]
            self._cached_columns += len(types)
        return tuple([None if data is None else decode(data) for decode, data in zip(decoders, values, strict=True)])

    def rows(self, names: tuple[str, ...], types: Types, codes: Codes) -> RowFormat:
        """Return the format of a result. Raises SqlError."""
        self._drop_stale()
        origins, modifiers = (types.origins, types.modifiers) if isinstance(types, TypesWithOrigins) else ((), ())
        key = names, types, origins, modifiers, codes
        found = self._rows.get(key)
        if found is None:
            expanded = expand_codes(codes, len(types), "columns")
            encode = _row_encoder(list(map(self._encoder, types, expanded)))
            found = RowFormat(row_description(names, types, origins, expanded, self.encoding), encode)
            self._rows[key] = found
            self._cached_columns += len(types) + 1
        return found

    def _decoder(self, info: TypeInfo, code: int) -> Receiver:
        encoding = self.encoding
        if code:
            return binary_decoder(info, encoding)
        read = self._session.text_decoder(info)
        return lambda data: read(decode_text(data, encoding))

    def _encoder(self, info: TypeInfo, code: int) -> Sender:
        encoding = self.encoding
        if code:
            return binary_encoder(info, encoding)
        write = self._session.text_encoder(info)
        if encoding.codec == UTF8.codec:
            return lambda value: write(value).encode()
        return lambda value: encode_text(write(value), encoding)


class CopyOutput:
    """The messages of a COPY TO. Clients expect the header of the binary format in one message with the first row."""

    def __init__(self, copy: CopyOut) -> None:
        self._copy = copy
        self._prefix = copy.header() if copy.binary else b""

    def start(self) -> bytes:
        """Return the messages before the rows."""
        copy = self._copy
        response = copy_response(b"H", copy.binary, copy.column_count)
        return response if copy.binary else response + self._data(copy.header())

    def encode(self, row: Any) -> bytes:
        """Return the message of a row."""
        return self._data(*self._copy.encode([row]))

    def end(self) -> bytes:
        """Return the messages after the rows."""
        return self._data(self._copy.trailer()) + COPY_DONE

    def _data(self, data: bytes) -> bytes:
        data, self._prefix = self._prefix + data, b""
        return data and message(b"d", data)
