"""The parameters and rows of statements, as text (format 0) or binary (format 1)."""

import struct
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple
from weakref import ref

from argosy.gateway.postgres.backend_messages import COPY_DONE, copy_response, message, row_description
from argosy.sql.base.datatypes.builtin.arrays import NULL_FIELD
from argosy.sql.base.datatypes.definition import Sender, Writer
from argosy.sql.base.datatypes.pg_types import binary_decoder, binary_encoder
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row, Value
from argosy.sql.base.text_formats.encodings import UTF8, Encoding, decode_text, encode_text
from argosy.sql.base.text_formats.numbers import safe_digits
from argosy.sql.base.types import TypeInfo
from argosy.sql.executor.system.origins import TypesWithOrigins
from argosy.sql.postgres.copying import CopyOut
from argosy.sql.postgres.portals import Portal
from argosy.sql.postgres.session import PostgresSession
from argosy.sql.postgres.statements import Prepared

CACHED_COLUMNS_MAX = 4_096  # the parameters and columns of all statements in one connection's cache
_ROW_HEADER, _LENGTH = struct.Struct("!ciH").pack, struct.Struct("!i").pack

Codes = tuple[int, ...]
Types = tuple[TypeInfo, ...]


class Decoder(NamedTuple):
    """The reader of a parameter that is not NULL. It takes bytes if it `is_binary`, and otherwise text."""

    read: Callable[..., Value]
    is_binary: bool
    digits_max: int = 0  # So many plain digits are an integer in the type's range, in every encoding.


@dataclass(frozen=True)
class RowFormat:
    """The RowDescription of a result, and the function that returns the DataRow of a row."""

    generation: int
    codes: Codes
    description: bytes
    encode: Callable[[Row], bytes]


@dataclass(frozen=True)
class _ParameterFormat:
    generation: int
    codes: Codes
    decoders: list[Decoder]


def expand_codes(codes: Codes, count: int, what: str) -> Codes:
    """Return a format code for each of `count` parameters or columns. Raises 08P01 or 22023."""
    if max(codes, default=0) > 1:
        raise SqlError("22023", f"unsupported format code: {max(codes)}")
    if len(codes) < 2:
        return (codes or (0,)) * count
    if len(codes) != count:
        raise SqlError("08P01", f"bind message has {len(codes)} formats but the statement has {count} {what}")
    return codes


def _row_encoder(encoders: list[Sender | Writer]) -> Callable[[Sequence[Any]], bytes]:
    def encode_row(row: Sequence[Any]) -> bytes:
        parts = []
        for encode, value in zip(encoders, row, strict=True):
            if value is None:
                parts.append(NULL_FIELD)
            else:
                data = encode(value)
                if isinstance(data, str):
                    data = data.encode()
                parts += _LENGTH(len(data)), data
        body = b"".join(parts)
        return _ROW_HEADER(b"D", len(body) + 6, len(row)) + body

    return encode_row


class Formats:
    """The conversions of one connection. Each prepared statement holds its own, which are valid for one generation.

    A generation ends when a setting changes the text of a value, or when the cache is full.
    """

    def __init__(self, session: PostgresSession) -> None:
        self.encoding = UTF8
        self._session = session
        self._settings = session.state.settings
        self._generation = self._cached_columns = 0
        self._parameters: dict[tuple[Types, Codes], _ParameterFormat] = {}
        self._rows: dict[object, RowFormat] = {}

    def set_encoding(self, encoding: Encoding) -> None:
        """Use another encoding from now on."""
        self.encoding = encoding
        self._end_generation()

    def _end_generation(self) -> None:
        self._generation += 1
        self._cached_columns = 0
        self._parameters.clear()
        self._rows.clear()

    def _follow_settings(self) -> None:
        settings = self._session.state.settings
        if settings.text_style != self._settings.text_style:
            self._end_generation()
        self._settings = settings

    def _make_room(self, columns: int) -> None:
        if self._cached_columns > CACHED_COLUMNS_MAX:
            self._end_generation()
        self._cached_columns += columns + 1

    def parameters(self, prepared: Prepared, codes: Codes, values: list[bytes | None]) -> Row:
        """Decode the values of a Bind. Raises SqlError."""
        types = prepared.parsed.param_types or ()
        if len(values) != len(types):
            problem = f"bind message supplies {len(values)} parameters, but prepared statement requires {len(types)}"
            raise SqlError("08P01", problem)
        if not values:
            return ()
        if self._session.state.settings is not self._settings:
            self._follow_settings()
        held = prepared.parameter_format and prepared.parameter_format()
        if not isinstance(held, _ParameterFormat) or (held.generation, held.codes) != (self._generation, codes):
            held = self._parameters.get((types, codes)) or self._add_parameters(types, codes)
            prepared.parameter_format = ref(held)
        row: list[Value] = []
        for (read, is_binary, digits_max), data in zip(held.decoders, values, strict=True):
            if data is None:
                row.append(None)
            elif len(data) <= digits_max and data.isdigit():
                row.append(int(data))
            else:
                row.append(read(data if is_binary else decode_text(data, self.encoding)))
        return tuple(row)

    def _add_parameters(self, types: Types, codes: Codes) -> _ParameterFormat:
        pairs = list(zip(types, expand_codes(codes, len(types), "parameters"), strict=True))
        distinct = {pair: self._decoder(*pair) for pair in set(pairs)}
        self._make_room(len(types))
        added = self._parameters[types, codes] = _ParameterFormat(
            self._generation, codes, [distinct[each] for each in pairs]
        )
        return added

    def rows(self, portal: Portal) -> RowFormat | None:
        """Return the format of a portal's result, or None if it has no columns. Raises SqlError."""
        if portal.columns is None:
            return None
        if self._session.state.settings is not self._settings:
            self._follow_settings()
        prepared = portal.prepared
        codes = (int(portal.binary),) if portal.formats is None else portal.formats
        if portal.column_types is not prepared.column_types:
            return self._find_rows(portal.columns, portal.column_types, codes)
        held = prepared.row_format and prepared.row_format()
        if not isinstance(held, RowFormat) or (held.generation, held.codes) != (self._generation, codes):
            held = self._find_rows(portal.columns, portal.column_types, codes)
            prepared.row_format = ref(held)
        return held

    def _find_rows(self, names: tuple[str, ...], types: Types, codes: Codes) -> RowFormat:
        origins, modifiers = (types.origins, types.modifiers) if isinstance(types, TypesWithOrigins) else ((), ())
        key = names, types, origins, modifiers, codes
        found = self._rows.get(key)
        if found is None:
            expanded = expand_codes(codes, len(types), "columns")
            encode = _row_encoder(list(map(self._encoder, types, expanded)))
            description = row_description(names, types, origins, expanded, self.encoding)
            self._make_room(len(types))
            found = self._rows[key] = RowFormat(self._generation, codes, description, encode)
        return found

    def _decoder(self, info: TypeInfo, code: int) -> Decoder:
        if code:
            return Decoder(binary_decoder(info, self.encoding), is_binary=True)
        read = self._session.text_decoder(info)
        return Decoder(read, is_binary=False, digits_max=safe_digits(read))

    def _encoder(self, info: TypeInfo, code: int) -> Sender | Writer:
        encoding = self.encoding
        if code:
            return binary_encoder(info, encoding)
        write = self._session.text_encoder(info)
        if encoding.codec == UTF8.codec:
            return write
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
