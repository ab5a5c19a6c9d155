"""An encoding of keys whose bytes sort like the keys. Users store these bytes, so the format must never change.

    type            tag    bytes after the tag
    None            0x08   nothing
    bytes           0x10   the bytes, with 00 written as 01 01 and 01 as 01 02; then 00
    str             0x20   its UTF-8, escaped and terminated in the same way
    int < 0         0x30   the length and the big-endian magnitude, with every bit inverted
    int >= 0        0x31   the length in one byte, and the big-endian magnitude without leading zeros
    UUID            0x40   its 16 bytes
    date            0x44   its ordinal, in which 1 January of year 1 is 1, in 3 big-endian bytes
    datetime        0x48   the microseconds since the start of year 1 in UTC, in 8 big-endian bytes
    tuple           0x50   its elements; then 00, unless it is the outermost tuple

No element's encoding is a prefix of another's, so tuples compare element by element. The outermost tuple has no
terminator, which makes its encoding a prefix of exactly the tuples that extend it. Each key has one encoding, and
`unpack` rejects all other bytes.
"""

from datetime import UTC, timedelta
from operator import index
from typing import Any, SupportsIndex
from uuid import UUID

from argosy.node.base.dates import date, datetime, hide_date_classes
from argosy.txn.protocol.errors import BadInput, BadType, DecodeError

__dir__ = hide_date_classes(globals())

type Key = str | int | bytes | UUID | date | tuple[Key, ...] | None

END, BYTES, TEXT, NEGATIVE, NON_NEGATIVE, UUID_TAG, TUPLE = 0x00, 0x10, 0x20, 0x30, 0x31, 0x40, 0x50
NONE, DATE, INSTANT = 0x08, 0x44, 0x48
# The first byte of every mapping's prefix. It never occurs in UTF-8, so no text key can collide with a mapping.
MARKER = b"\xfe"
INTEGER_BYTES_MAX = 255
DEPTH_MAX = 16  # tuples inside each other
SHOWN_BYTES_MAX = 64  # of malformed input, in an error message
_INVERT = bytes(range(255, -1, -1))
_FIRST_INSTANT, _LAST_INSTANT = datetime.min.replace(tzinfo=UTC), datetime.max.replace(tzinfo=UTC)
_HINTS = {bool: "; use int(key)", float: "; use a scaled int or a str", list: "; use a tuple"}


def pack(key: Key) -> bytes:
    """Encode a key of a mapping, so that the results sort in the natural order of the keys.

    The types sort as None < bytes < str < int < UUID < date < datetime < tuple. A datetime must be aware, and is stored
    as its instant in UTC. A packed tuple is a prefix of every packed tuple that begins with its elements. Raises
    `BadInput` for any other type, and beyond the limits on integers and nesting.
    """
    packed = _pack(key, 0)
    return packed[:-1] if isinstance(key, tuple) else packed


def pack_prefix(prefix: Key) -> bytes:
    """Return the bytes that begin the encoding of every str, bytes or tuple that starts with `prefix`."""
    packed = _pack(prefix, 0)
    if packed[0] not in (BYTES, TEXT, TUPLE):
        raise BadType(
            f"a prefix must be a str, bytes or a tuple, not {type(prefix).__name__}; to match the first element of "
            "tuple keys, pass prefix=(element,)"
        )
    return packed[:-1]


def _pack(key: object, depth: int) -> bytes:
    if type(key) is int:
        return _pack_integer(key)
    if isinstance(key, str):
        # Lone surrogates occur in file names. Their three-byte form keeps the order of code points.
        return b"%c%b\x00" % (TEXT, _escape(key.encode("utf-8", "surrogatepass")))
    if isinstance(key, (bytes, bytearray, memoryview)):
        return b"%c%b\x00" % (BYTES, _escape(bytes(key)))
    if isinstance(key, tuple):
        if depth >= DEPTH_MAX:
            raise BadInput(f"the tuples of a key can be nested at most {DEPTH_MAX} deep")
        return b"%c%b\x00" % (TUPLE, b"".join([_pack(each, depth + 1) for each in key]))
    if isinstance(key, UUID):
        return b"%c%b" % (UUID_TAG, key.bytes)
    if isinstance(key, SupportsIndex) and not isinstance(key, bool):  # This also accepts NumPy integers.
        try:
            return _pack_integer(index(key))
        except TypeError:  # An array has `__index__` too.
            pass
    if key is None:
        return b"%c" % NONE
    if isinstance(key, datetime):
        return _pack_instant(key)
    if isinstance(key, date):
        return b"%c%b" % (DATE, key.toordinal().to_bytes(3))
    raise BadType(
        "a key must be a str, int, bytes, UUID, date, datetime, None or a tuple of them, "
        f"not {type(key).__name__}{_HINTS.get(type(key), '')}"
    )


def _pack_instant(key: datetime) -> bytes:
    if key.utcoffset() is None:
        raise BadInput("a datetime in a key needs a time zone; use datetime.now(UTC), or call astimezone()")
    if getattr(key, "nanosecond", 0):  # Two such timestamps of pandas would be one key.
        raise BadInput("a datetime in a key must be a whole number of microseconds")
    elapsed = datetime.__sub__(key, _FIRST_INSTANT)
    if not timedelta(0) <= elapsed <= _LAST_INSTANT - _FIRST_INSTANT:
        raise BadInput("a datetime in a key must lie between the years 1 and 9999 in UTC")
    return b"%c%b" % (INSTANT, (elapsed // timedelta.resolution).to_bytes(8))


def _pack_integer(number: int) -> bytes:
    length = (number.bit_length() + 7) // 8
    if length > INTEGER_BYTES_MAX:
        raise BadInput(f"an integer in a key can have at most {8 * INTEGER_BYTES_MAX} bits, not {number.bit_length()}")
    body = b"%c%b" % (length, abs(number).to_bytes(length, "big"))
    return b"%c%b" % ((NEGATIVE, body.translate(_INVERT)) if number < 0 else (NON_NEGATIVE, body))


def _escape(data: bytes) -> bytes:
    return data.replace(b"\x01", b"\x01\x02").replace(b"\x00", b"\x01\x01")


def unpack(data: bytes | bytearray | memoryview) -> Any:
    """Return the key that `pack` encoded as `data`. Raises `DecodeError` for bytes that `pack` cannot produce."""
    if not isinstance(data, (bytes, bytearray, memoryview)):
        raise BadType(f"unpack takes bytes, not {type(data).__name__}")
    data = bytes(data)
    try:
        key, _ = _unpack(data + b"\x00", 0, 0)  # The added byte ends the outermost tuple.
        # Packing again detects truncation, trailing bytes, invalid escapes and padded integers.
        if pack(key) == data:
            return key
    except ValueError, IndexError, OverflowError:
        pass
    shown = f"{data[:SHOWN_BYTES_MAX]!r}{'...' if len(data) > SHOWN_BYTES_MAX else ''}"
    raise DecodeError(f"{shown} is not a packed key; pass exactly the bytes that argosy.pack returned")


def _unpack(data: bytes, offset: int, depth: int) -> tuple[Key, int]:
    """Return the element at `offset` and the offset after it. Raises the errors that `unpack` catches."""
    tag, start = data[offset], offset + 1
    if tag in (BYTES, TEXT):
        end = data.index(END, start)
        body = data[start:end].replace(b"\x01\x01", b"\x00").replace(b"\x01\x02", b"\x01")
        return body if tag == BYTES else body.decode("utf-8", "surrogatepass"), end + 1
    if tag == NON_NEGATIVE:
        end = start + 1 + data[start]
        return int.from_bytes(data[start + 1 : end], "big"), end
    if tag == NEGATIVE:
        end = start + 1 + _INVERT[data[start]]
        return -int.from_bytes(data[start + 1 : end].translate(_INVERT), "big"), end
    if tag == UUID_TAG:
        return UUID(bytes=data[start : start + 16]), start + 16
    if tag == NONE:
        return None, start
    if tag == DATE:
        return date.fromordinal(int.from_bytes(data[start : start + 3])), start + 3
    if tag == INSTANT:
        return _FIRST_INSTANT + timedelta(microseconds=int.from_bytes(data[start : start + 8])), start + 8
    if tag != TUPLE or depth >= DEPTH_MAX:
        raise ValueError("unknown tag, or nested too deeply")
    elements = []
    while data[start] != END:
        element, start = _unpack(data, start, depth + 1)
        elements.append(element)
    return tuple(elements), start + 1
