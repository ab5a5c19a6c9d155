"""The array types, whose values are `Array`s (sql_lite_frontend/base/arrays.py). In a row, an array is stored as:

    1 byte               the number of dimensions
    for each dimension   its lower bound and its length, 4 bytes each
    for each element     its size in 4 bytes, or -1 for NULL, and then its bytes

An element has the bytes that it has as a column. All numbers are little-endian.
"""

import struct
from collections.abc import Callable
from datetime import UTC, tzinfo
from functools import partial
from math import prod
from operator import methodcaller
from struct import Struct

from argosy.sql.base.arrays import (
    DIMENSIONS_MAX,
    ELEMENTS_MAX,
    Array,
    elementwise,
    format_array,
    parse_array,
    too_many_elements,
    vector,
)
from argosy.sql.base.datatypes.builtin.integers import OID, SMALLINT
from argosy.sql.base.datatypes.definition import (
    CatalogEntry,
    Converter,
    DataType,
    Reader,
    Receiver,
    Sender,
    SortKey,
    Writer,
)
from argosy.sql.base.errors import SqlError
from argosy.sql.base.floats import canonical_float
from argosy.sql.base.rows import Value
from argosy.sql.base.text_formats.encodings import Encoding

_STORED_DIMENSION, _SIZE = Struct("<ii"), Struct("<i")
_INT32, _ARRAY_HEADER, _DIMENSION = Struct("!i"), Struct("!iiI"), Struct("!ii")
NULL_FIELD = b"\xff\xff\xff\xff"  # a size of -1


class ArrayOf(DataType):
    """An array of `element`, whose OID is `element_oid`. It applies the limits and the formats of that type."""

    def __init__(self, element: DataType, element_oid: int) -> None:
        self.element, self.element_oid, self.storage = element, element_oid, element.storage.array

    def typmod(self) -> int:
        return self.element.typmod()

    def fit(self, column: str | None) -> Converter | None:
        return _over_elements(self.element.fit(column))

    def postgres_fit(self, explicit: bool = False) -> Converter | None:
        return _over_elements(self.element.postgres_fit(explicit))

    def normalizer(self) -> Converter | None:
        return _over_elements(self.element.normalizer())

    def sort_key(self) -> SortKey | None:
        key = self.element.sort_key()
        if key is None:
            return None
        function, inverse = elementwise(key.function, self.storage), _over_elements(key.inverse)
        return key._replace(storage=key.storage.array, function=function, inverse=inverse)

    def reader(self, zone: tzinfo = UTC) -> Reader:
        return partial(parse_array, read=self.element.reader(zone))

    def writer(self, zone: tzinfo = UTC) -> Writer:
        return partial(format_array, write=self.element.writer(zone))

    def sender(self, encoding: Encoding) -> Sender:
        return partial(_encode_array, self.element_oid, self.element.sender(encoding))

    def receiver(self, encoding: Encoding) -> Receiver:
        receive = checked_receiver(self.element.receiver(encoding), self.element.catalog.name)
        return partial(_decode_array, self.element_oid, receive)


class Vector(ArrayOf):
    """An array of the system catalog that starts at subscript 0 and is written as `1 2 3`."""

    def __init__(self, element: DataType, catalog: CatalogEntry) -> None:
        super().__init__(element, element.catalog.oid)
        self.catalog = catalog

    def reader(self, zone: tzinfo = UTC) -> Reader:
        read = self.element.reader()
        return lambda text: vector([read(each) for each in text.split()])

    def writer(self, zone: tzinfo = UTC) -> Writer:
        return lambda array: " ".join(map(str, array.items))

    def fit(self, column: str | None) -> None:
        return None

    def postgres_fit(self, explicit: bool = False) -> None:
        return None


VECTOR_TYPES = (
    Vector(SMALLINT, CatalogEntry(22, "int2vector", 1006, -1, "Aip")),
    Vector(OID, CatalogEntry(30, "oidvector", 1013, -1, "Aip")),
)


def element_declared(declared: DataType | None) -> DataType | None:
    """Return the declared type of the elements of an array whose declared type is `declared`."""
    return declared.element if isinstance(declared, Vector) else declared


def _over_elements(function: Converter | None) -> Converter | None:
    return function and methodcaller("map", function)


def checked_receiver(receive: Receiver, type_name: str) -> Receiver:
    """Return a function that raises 22P03, or the error for an invalid value, where `receive` fails."""

    def checked(data: bytes) -> Value:
        try:
            return receive(data)
        except struct.error, ValueError:
            raise SqlError("22P03", f"incorrect binary data format for type {type_name}") from None
        except OverflowError:
            raise SqlError("22008", f"{type_name} out of range", hint="use a year from 1 to 9999") from None

    return checked


def with_length(data: bytes) -> bytes:
    """Return a field of a row or an array: the length of `data`, and `data`."""
    return _INT32.pack(len(data)) + data


def _encode_array(oid: int, encode: Sender, array: Array) -> bytes:
    parts = [_ARRAY_HEADER.pack(len(array.shape), None in array.items, oid)]
    parts += [_DIMENSION.pack(length, lower) for lower, length in array.shape]
    parts += [NULL_FIELD if each is None else with_length(encode(each)) for each in array.items]
    return b"".join(parts)


def _decode_array(oid: int, decode: Receiver, data: bytes) -> Array:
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


def array_encoder(code: str, encode: Converter | None) -> Callable[[Array], bytes]:
    """Return the encoder for arrays whose elements `encode` converts, to bytes or to a value of the struct `code`."""
    pack = Struct(f"<{code}").pack if code else None

    def encode_array(array: Array) -> bytes:
        parts = [bytes((len(array.shape),)), *(_STORED_DIMENSION.pack(*each) for each in array.shape)]
        for each in array.items if encode is None else array.map(encode).items:
            if each is None:
                parts.append(NULL_FIELD)
            else:
                stored = each if pack is None else pack(each)
                parts += _SIZE.pack(len(stored)), stored
        return b"".join(parts)

    return encode_array


def array_decoder(code: str, decode: Converter | None) -> Callable[[bytes], Array]:
    """Return the inverse of `array_encoder`."""
    unpack = Struct(f"<{code}").unpack if code else None
    decode = canonical_float if code == "d" else decode

    def decode_array(stored: bytes) -> Array:
        offset = 1 + stored[0] * _STORED_DIMENSION.size
        shape, items = tuple(_STORED_DIMENSION.iter_unpack(stored[1:offset])), list[Value]()
        while offset < len(stored):
            (size,) = _SIZE.unpack_from(stored, offset)
            start = offset + _SIZE.size
            offset = start + max(size, 0)
            value: Value = (
                None if size < 0 else stored[start:offset] if unpack is None else unpack(stored[start:offset])[0]
            )
            items.append(value if value is None or decode is None else decode(value))
        return Array(items, shape)

    return decode_array
