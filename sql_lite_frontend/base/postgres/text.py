"""PostgreSQL's text format of every type. Clients, COPY, quoted literals and casts to and from text all use it."""

import re
from collections.abc import Callable
from datetime import UTC, date, tzinfo
from functools import partial
from typing import Any
from uuid import UUID

from argosy.sql.base import arrays, json_text
from argosy.sql.base.declared import padded_length, split_declared
from argosy.sql.base.errors import SqlError
from argosy.sql.base.interval import format_interval
from argosy.sql.base.postgres import dates, numbers
from argosy.sql.base.postgres.fitting import postgres_fit
from argosy.sql.base.postgres.numbers import SPACE, invalid_input
from argosy.sql.base.postgres.types import pg_type_of
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.base.values import CASTS, parse_bytea

Encoder = Callable[[Any], str]
Decoder = Callable[[str], Any]

_BOOLEANS = {
    word[:length]: value
    for value, words in ((True, ("true", "yes", "on", "1")), (False, ("false", "no", "off", "0")))
    for word in words
    for length in range(2 if word[0] == "o" else 1, len(word) + 1)
}
_ESCAPED_BYTES = re.compile(r"(?:[^\\]++|\\\\|\\[0-3][0-7]{2})*+")
_JSON_NUL = re.compile(r"(?<!\\)(?:\\\\)*+\\u0000")


def _read_boolean(text: str) -> bool:
    value = _BOOLEANS.get(text.strip(SPACE).lower())
    if value is None:
        raise invalid_input("boolean", text)
    return value


def read_bytea(text: str) -> bytes:
    """Read the hexadecimal format or the escape format. Raises 22023 or 22P02."""
    if not text.startswith("\\x"):
        if not _ESCAPED_BYTES.fullmatch(text):
            raise invalid_input("bytea", text)
        return parse_bytea(text)
    try:
        return bytes.fromhex(text[2:])
    except ValueError:
        raise SqlError("22023", "invalid hexadecimal data", hint="write pairs of hexadecimal digits") from None


def _read_uuid(text: str) -> UUID:
    try:
        value: UUID = CASTS[Type.UUID](text if text == text.strip() else "")
    except SqlError:
        raise invalid_input("uuid", text) from None
    return value


def _read_json(convert: Decoder, text: str) -> Any:
    if convert is json_text.to_jsonb and "\\u0000" in text and _JSON_NUL.search(text):
        raise SqlError("22P05", "unsupported Unicode escape sequence", hint="\\u0000 cannot be converted to text")
    try:
        return convert(text)
    except SqlError as error:
        raise SqlError("22P02", "invalid input syntax for type json", hint=error.hint or error.message) from None


def _read_text(text: str) -> str:
    if "\0" in text:
        raise SqlError("22021", 'invalid byte sequence for encoding "UTF8": 0x00')
    return text


_ENCODERS: dict[Type, Encoder] = {
    Type.BOOLEAN: lambda value: "t" if value else "f",
    Type.NUMERIC: "{:f}".format,
    Type.REAL: numbers.write_double,
    Type.BLOB: lambda value: "\\x" + value.hex(),
    Type.DATE: date.isoformat,
    Type.TIME: dates.write_time,
    Type.TIMESTAMP: dates.write_timestamp,
    Type.INTERVAL: format_interval,
}
_DECODERS: dict[Type, Decoder] = {
    Type.BOOLEAN: _read_boolean,
    Type.NUMERIC: numbers.read_numeric,
    Type.REAL: numbers.read_double,
    Type.BLOB: read_bytea,
    Type.DATE: dates.read_date,
    Type.TIME: dates.read_time,
    Type.TIMESTAMP: dates.read_timestamp,
    Type.INTERVAL: dates.read_interval,
    Type.UUID: _read_uuid,
    Type.JSON: partial(_read_json, json_text.to_json),
    Type.JSONB: partial(_read_json, json_text.to_jsonb),
    Type.ANY: CASTS[Type.ANY],
}


def element_info(info: Any) -> TypeInfo:
    """Return the type of an array's elements."""
    return TypeInfo(info.type.element, True, arrays.element_declared(info.declared))


def text_encoder(info: Any, zone: tzinfo = UTC) -> Encoder:
    """Return the function that writes a non-NULL value. `info` is a `TypeInfo`, a column or an expression."""
    if info.declared in arrays.VECTOR_ELEMENTS:
        return arrays.format_vector
    if info.type.element:
        return partial(arrays.format_array, write=text_encoder(element_info(info), zone))
    if info.type is Type.TIMESTAMPTZ:
        return partial(dates.write_timestamptz, zone)
    if info.declared == "FLOAT4":
        return numbers.write_single
    if length := padded_length(info.declared):
        return lambda text: str(text.ljust(length))
    return _ENCODERS.get(info.type, str)


def text_decoder(info: Any, zone: tzinfo = UTC) -> Decoder:
    """Return the function that reads a value and enforces its declared type. That function raises SqlError.

    `info` is a `TypeInfo` or a column. The reg* types are read as plain OIDs.
    """
    if info.type.element:
        parse = arrays.parse_vector if info.declared in arrays.VECTOR_ELEMENTS else arrays.parse_array
        return partial(parse, read=text_decoder(element_info(info), zone))
    name, read = pg_type_of(info).sql_name, _DECODERS.get(info.type, _read_text)
    if info.type is Type.INTEGER:
        read = partial(numbers.read_integer, name) if name in numbers.INTEGER_BITS else numbers.read_oid
        if name != "bigint":
            return read
    elif info.declared == "FLOAT4":
        return numbers.read_single
    elif info.type is Type.TIMESTAMPTZ:
        read = partial(dates.read_timestamptz, zone)
    elif info.declared.startswith("INTERVAL "):
        read = partial(dates.read_interval, fields=split_declared(info.declared)[0].partition(" ")[2].lower())
    if getattr(info, "digits", 0):
        fit: Callable[[Any], Any] = partial(numbers.fit_precision, info.digits, info.scale)
    elif info.declared:
        fit = postgres_fit(info.declared)
    else:
        return read
    return lambda text: fit(read(text))
