"""PostgreSQL's binary formats of values, for parameters, results and COPY. The functions never get NULL."""

import struct
from collections.abc import Callable
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from functools import lru_cache, partial
from ipaddress import ip_address, ip_interface
from math import prod
from typing import Any
from uuid import UUID

from argosy.sql.base import temporal
from argosy.sql.base.arrays import DIMENSIONS_MAX, ELEMENTS_MAX, Array, too_many_elements
from argosy.sql.base.errors import SqlError
from argosy.sql.base.floats import canonical_float
from argosy.sql.base.interval import DAY_MICROS, Interval
from argosy.sql.base.postgres.encodings import UTF8, Encoding, decode_text, encode_text
from argosy.sql.base.postgres.text import element_info, text_decoder, text_encoder
from argosy.sql.base.postgres.types import pg_type_of
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.base.values import MICROSECOND

Encoder = Callable[[Any], bytes]
Decoder = Callable[[bytes], Any]

NULL_FIELD = b"\xff\xff\xff\xff"
_EPOCH = datetime(2000, 1, 1)
_EPOCH_UTC = _EPOCH.replace(tzinfo=UTC)
_EPOCH_ORDINAL = _EPOCH.toordinal()
_INT32, _INT64, _INTERVAL = struct.Struct("!i"), struct.Struct("!q"), struct.Struct("!qii")
_ARRAY_HEADER, _DIMENSION = struct.Struct("!iiI"), struct.Struct("!ii")
_NUMERIC_HEADER = struct.Struct("!HhHH")  # base-10,000 digits, the weight of the first, the sign, decimal places
_NUMERIC_NEGATIVE = 0x4000
_NUMERIC_SPECIALS = {0xC000: "NaN", 0xD000: "Infinity", 0xF000: "-Infinity"}
_NUMERIC_SPECIAL_SIGNS = {text: sign for sign, text in _NUMERIC_SPECIALS.items()}
_NUMERIC_PLACES_MAX = 0x3FFF
_NUMBER_FORMATS = {"int2": "!h", "int4": "!i", "int8": "!q", "float4": "!f", "float8": "!d"}
_JSONB_VERSION = b"\x01"
_INET_FAMILIES = {4: 2, 6: 3}  # by IP version


def with_length(data: bytes) -> bytes:
    """Return a field of a row or an array: the length of `data`, and `data`."""
    return _INT32.pack(len(data)) + data


def _number_format(info: TypeInfo) -> struct.Struct:
    """Return the layout of an integer or a float. All other integer types are identifiers, which have no sign."""
    pg_type = pg_type_of(info)
    return struct.Struct(_NUMBER_FORMATS.get(pg_type.name, "!Q" if pg_type.length == 8 else "!I"))


# -- encoding ------------------------------------------------------------------------------------------------------


def _encode_numeric(value: Decimal) -> bytes:
    if not value.is_finite():
        return _NUMERIC_HEADER.pack(0, 0, _NUMERIC_SPECIAL_SIGNS[str(value)], 0)
    whole, _, fraction = f"{value.copy_abs():f}".partition(".")
    whole = "0" * (-len(whole) % 4) + whole
    text = whole + fraction + "0" * (-len(fraction) % 4)
    digits = [int(text[start : start + 4]) for start in range(0, len(text), 4)]
    used = [position for position, digit in enumerate(digits) if digit]
    if not used:
        return _NUMERIC_HEADER.pack(0, 0, 0, len(fraction))
    digits, weight = digits[used[0] : used[-1] + 1], len(whole) // 4 - 1 - used[0]
    header = _NUMERIC_HEADER.pack(len(digits), weight, _NUMERIC_NEGATIVE if value < 0 else 0, len(fraction))
    return header + struct.pack(f"!{len(digits)}H", *digits)


def _encode_inet(text: str) -> bytes:
    try:
        inet = ip_interface(text)
    except ValueError:
        raise SqlError("22P02", f'invalid input syntax for type inet: "{text[:50]}"') from None
    return bytes([_INET_FAMILIES[inet.version], inet.network.prefixlen, 0, len(inet.packed)]) + inet.packed


def _encode_array(oid: int, encode: Encoder, array: Array) -> bytes:
    parts = [_ARRAY_HEADER.pack(len(array.shape), None in array.items, oid)]
    parts += [_DIMENSION.pack(length, lower) for lower, length in array.shape]
    parts += [NULL_FIELD if each is None else with_length(encode(each)) for each in array.items]
    return b"".join(parts)


_ENCODERS: dict[Type, Encoder] = {
    Type.BOOLEAN: lambda value: b"\x01" if value else b"\x00",
    Type.NUMERIC: _encode_numeric,
    Type.BLOB: bytes,
    Type.DATE: lambda value: _INT32.pack(value.toordinal() - _EPOCH_ORDINAL),
    Type.TIMESTAMP: lambda value: _INT64.pack((value - _EPOCH) // MICROSECOND),
    Type.TIMESTAMPTZ: lambda value: _INT64.pack((value - _EPOCH_UTC) // MICROSECOND),
    Type.TIME: lambda value: _INT64.pack(temporal.time_to_micros(value)),
    Type.INTERVAL: lambda value: _INTERVAL.pack(*reversed(value.parts)),
    Type.UUID: lambda value: value.bytes,
}


@lru_cache(256)
def binary_encoder(info: TypeInfo, encoding: Encoding = UTF8) -> Encoder:
    """Return the function that encodes a value of this type. It raises 22P05 for text that `encoding` cannot hold."""
    if info.type.element is not None:
        element = element_info(info)
        return partial(_encode_array, pg_type_of(element).oid, binary_encoder(element, encoding))
    name = pg_type_of(info).name
    if name == "inet":
        return _encode_inet
    if info.type in (Type.INTEGER, Type.REAL, Type.EXACT_REAL):
        return _number_format(info).pack
    if info.type in _ENCODERS:
        return _ENCODERS[info.type]
    if name == "char":
        return lambda value: value.encode()[:1] or b"\0"
    write, prefix = text_encoder(info), _JSONB_VERSION if info.type is Type.JSONB else b""
    return lambda value: prefix + encode_text(write(value), encoding)


# -- decoding ------------------------------------------------------------------------------------------------------


def _decode_numeric(read: Callable[[str], Any], data: bytes) -> Any:
    count, weight, sign, places = _NUMERIC_HEADER.unpack_from(data)
    digits = struct.unpack(f"!{count}H", data[_NUMERIC_HEADER.size :])
    if sign in _NUMERIC_SPECIALS:
        return read(_NUMERIC_SPECIALS[sign])
    if sign not in (0, _NUMERIC_NEGATIVE) or places > _NUMERIC_PLACES_MAX or max(digits, default=0) > 9_999:
        raise ValueError
    text, point = "".join([f"{each:04}" for each in digits]), 4 * (weight + 1) if any(digits) else 0
    whole = text[: max(point, 0)].ljust(point, "0").lstrip("0") or "0"
    fraction = ("0" * -point + text[max(point, 0) :])[:places].ljust(places, "0")
    return read(f"{'-' if sign else ''}{whole}.{fraction}".removesuffix("."))


def _decode_time(data: bytes) -> Any:
    (micros,) = _INT64.unpack(data)
    if not 0 <= micros < DAY_MICROS:
        raise SqlError("22008", "time out of range")
    return temporal.micros_to_time(micros)


def _decode_date(data: bytes) -> date:
    return _EPOCH.date() + timedelta(_INT32.unpack(data)[0])


def _decode_inet(read: Callable[[str], Any], data: bytes) -> Any:
    family, bits, _, size = data[:4]
    address = ip_address(data[4:])
    if family != _INET_FAMILIES[address.version] or size != len(address.packed) or bits > address.max_prefixlen:
        raise ValueError
    return read(str(address) if bits == address.max_prefixlen else f"{address}/{bits}")


def _decode_jsonb(read: Callable[[str], Any], encoding: Encoding, data: bytes) -> Any:
    if data[:1] != _JSONB_VERSION:
        raise ValueError
    return read(decode_text(data[1:], encoding))


def _decode_array(oid: int, decode: Decoder, data: bytes) -> Array:
    dimensions, flags, sent_oid = _ARRAY_HEADER.unpack_from(data)
    if not 0 <= dimensions <= DIMENSIONS_MAX or flags not in (0, 1):
        raise ValueError
    if sent_oid != oid:
        raise SqlError("42804", f"binary data has array element type {sent_oid} instead of the expected {oid}")
    position = _ARRAY_HEADER.size + dimensions * _DIMENSION.size
    shape = tuple((lower, length) for length, lower in _DIMENSION.iter_unpack(data[_ARRAY_HEADER.size : position]))
    if any(length < 0 for _, length in shape):
        raise ValueError
    count = prod(length for _, length in shape) if shape else 0
    if count > ELEMENTS_MAX:
        raise too_many_elements()
    items = []
    for _ in range(count):
        (size,) = _INT32.unpack_from(data, position)
        start = position + 4
        position = start + max(size, 0)
        if size < -1 or position > len(data):
            raise ValueError
        items.append(None if size < 0 else decode(data[start:position]))
    if position != len(data):
        raise ValueError
    return Array(items, shape)


_DECODERS: dict[Type, Decoder] = {
    Type.BOOLEAN: lambda data: struct.unpack("?", data)[0],
    Type.BLOB: bytes,
    Type.DATE: _decode_date,
    Type.TIMESTAMP: lambda data: _EPOCH + _INT64.unpack(data)[0] * MICROSECOND,
    Type.TIMESTAMPTZ: lambda data: _EPOCH_UTC + _INT64.unpack(data)[0] * MICROSECOND,
    Type.TIME: _decode_time,
    Type.INTERVAL: lambda data: Interval(*reversed(_INTERVAL.unpack(data))),
    Type.UUID: lambda data: UUID(bytes=data),
}


def _unchecked_decoder(info: TypeInfo, encoding: Encoding) -> Decoder:
    if info.type.element is not None:
        element = element_info(info)
        return partial(_decode_array, pg_type_of(element).oid, binary_decoder(element, encoding))
    if info.type in (Type.INTEGER, Type.REAL):
        unpack = _number_format(info).unpack
        if info.type is Type.REAL:
            return lambda data: canonical_float(unpack(data)[0])
        return lambda data: unpack(data)[0]
    if info.type in _DECODERS:
        return _DECODERS[info.type]
    name, read = pg_type_of(info).name, text_decoder(info)
    if name == "jsonb":
        return partial(_decode_jsonb, read, encoding)
    if name in ("numeric", "inet"):
        return partial(_decode_numeric if name == "numeric" else _decode_inet, read)
    if name == "char":
        return lambda data: decode_text(struct.unpack("c", data)[0].strip(b"\0"))
    return lambda data: read(decode_text(data, encoding))


@lru_cache(256)
def binary_decoder(info: TypeInfo, encoding: Encoding = UTF8) -> Decoder:
    """Return the function that decodes a value of this type. It raises 22P03, or the error for an invalid value."""
    decode, name = _unchecked_decoder(info, encoding), pg_type_of(info).name

    def checked(data: bytes) -> Any:
        try:
            return decode(data)
        except (struct.error, ValueError):
            raise SqlError("22P03", f"incorrect binary data format for type {name}") from None
        except OverflowError:
            raise SqlError("22008", f"{name} out of range", hint="use a year from 1 to 9999") from None

    return checked
