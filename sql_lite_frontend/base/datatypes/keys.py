"""Encodings that sort as their values do, for the keys of rows and index entries. Each is self-delimiting.

Zero bytes take two bytes in storage (ranges/base/keys.py), so encoded text contains none.
"""

import struct
from collections.abc import Sequence
from decimal import Decimal

NULL = b"\x01"
FALSE, TRUE = b"\x02", b"\x03"
INTEGER_ZERO = 0x20  # An integer of n bytes starts with 0x20 + n, or with 0x20 - n if it is negative.
TAG_BYTES = [bytes((each,)) for each in range(0x38)]
REAL = b"\x38"
NUMERIC_NEGATIVE, NUMERIC_ZERO, NUMERIC_POSITIVE = b"\x40", b"\x41", b"\x42"
EXPONENT_ZERO = 0x8000
TEXT, BLOB = b"\x48", b"\x49"
ARRAY, ARRAY_END, NULL_ELEMENT = b"\x50", b"\x01", b"\x51"  # The last two sort before and after every element.
ESCAPED_ZERO, ESCAPED_ONE, END = b"\x01\x02", b"\x01\x03", b"\x01\x01"
# By the bit length of an integer that is not negative: the size of its encoding, and its tag in the first byte of that.
_SIZES_BY_BITS = [1 + (bits + 7) // 8 for bits in range(65)]
_TAGS_BY_BITS = [(INTEGER_ZERO + size - 1) << 8 * (size - 1) for size in _SIZES_BY_BITS]
_uint64 = struct.Struct(">Q")
_double = struct.Struct(">d")


def encode_integer(value: int) -> bytes:
    """Encode an integer as a tag for its sign and length, followed by its big-endian bytes."""
    size = (value.bit_length() + 7) >> 3
    if value >= 0:
        return TAG_BYTES[INTEGER_ZERO + size] + value.to_bytes(size, "big")
    return TAG_BYTES[INTEGER_ZERO - size] + (value + (1 << (8 * size)) - 1).to_bytes(size, "big")


def encode_integers(values: Sequence[int]) -> list[bytes]:
    """Return the result of `encode_integer` for each of one or more values."""
    low, high = min(values), max(values)
    if low < 0 or high >> 64:
        return list(map(encode_integer, values))
    tags, sizes = _TAGS_BY_BITS, _SIZES_BY_BITS
    return [(tags[bits := value.bit_length()] | value).to_bytes(sizes[bits], "big") for value in values]


def decode_integer(encoded: bytes) -> int:
    """Decode the result of `encode_integer`."""
    size, value = encoded[0] - INTEGER_ZERO, int.from_bytes(encoded[1:], "big")
    return value if size >= 0 else value - (1 << (8 * -size)) + 1


def encode_real(value: float) -> bytes:
    """Encode a float as its IEEE 754 bits with the sign bit flipped, or all bits if negative. -0.0 becomes 0.0."""
    (bits,) = _uint64.unpack(_double.pack(value + 0.0))
    return REAL + _uint64.pack(bits ^ (0xFFFFFFFFFFFFFFFF if bits >> 63 else 1 << 63))


def encode_numeric(value: Decimal) -> bytes:
    """Encode a decimal as its sign, exponent and digits without trailing zeros, inverted if it is negative."""
    if not value:
        return NUMERIC_ZERO
    digits = "".join(map(str, value.as_tuple().digits)).rstrip("0")
    exponent = (EXPONENT_ZERO + value.adjusted()).to_bytes(2, "big")
    body = exponent + bytes(ord(each) - ord("0") + 2 for each in digits) + b"\x01"
    if value > 0:
        return NUMERIC_POSITIVE + body
    return NUMERIC_NEGATIVE + bytes(0xFF - each for each in body)


def encode_bytes(value: bytes) -> bytes:
    """Escape the bytes 0 and 1, and append a terminator that sorts before any continuation."""
    return value.replace(b"\x01", ESCAPED_ONE).replace(b"\x00", ESCAPED_ZERO) + END


def encode_string(value: str) -> bytes:
    """Encode text, in the order of its code points."""
    return TEXT + encode_bytes(value.encode())


def encode_strings(values: Sequence[str]) -> list[bytes]:
    """Return the result of `encode_string` for each value."""
    joined = "".join(values)
    if "\x00" in joined or "\x01" in joined:
        return list(map(encode_string, values))
    return [TEXT + each.encode() + END for each in values]


def encode_blob(value: bytes) -> bytes:
    """Encode bytes."""
    return BLOB + encode_bytes(value)
