"""The stored form of an array in a row.

    1 byte               the number of dimensions
    for each dimension   its lower bound and its length, 4 bytes each
    for each element     its size in 4 bytes, or -1 for NULL, and then its bytes

An element has the bytes that it has as a column. All numbers are little-endian.
"""

from collections.abc import Callable
from struct import Struct
from typing import Any

from argosy.sql.base.arrays import Array
from argosy.sql.base.floats import canonical_float

_DIMENSION = Struct("<ii")
_SIZE = Struct("<i")
_NULL = _SIZE.pack(-1)
Converter = Callable[[Any], Any]


def array_encoder(code: str | None, encode: Converter | None) -> Callable[[Array], bytes]:
    """Return the encoder for arrays whose elements `encode` converts, to bytes or to a value of the struct `code`."""
    pack = None if code is None else Struct(f"<{code}").pack

    def encode_array(array: Array) -> bytes:
        parts = [bytes((len(array.shape),)), *(_DIMENSION.pack(*each) for each in array.shape)]
        for each in array.items if encode is None else array.map(encode).items:
            if each is None:
                parts.append(_NULL)
            else:
                stored = each if pack is None else pack(each)
                parts += _SIZE.pack(len(stored)), stored
        return b"".join(parts)

    return encode_array


def array_decoder(code: str | None, decode: Converter | None) -> Callable[[bytes], Array]:
    """Return the inverse of `array_encoder`."""
    unpack = None if code is None else Struct(f"<{code}").unpack
    decode = canonical_float if code == "d" else decode

    def decode_array(stored: bytes) -> Array:
        offset = 1 + stored[0] * _DIMENSION.size
        shape, items = tuple(_DIMENSION.iter_unpack(stored[1:offset])), list[Any]()
        while offset < len(stored):
            (size,) = _SIZE.unpack_from(stored, offset)
            start = offset + _SIZE.size
            offset = start + max(size, 0)
            value: Any = (
                None if size < 0 else stored[start:offset] if unpack is None else unpack(stored[start:offset])[0]
            )
            items.append(value if value is None or decode is None else decode(value))
        return Array(items, shape)

    return decode_array
