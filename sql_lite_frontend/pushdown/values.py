"""The encoding of a program's arguments and results.

MessagePack carries integers, floats, booleans, text and bytes as they are. Other types travel in their stored form.
"""

from collections.abc import Sequence
from decimal import Decimal
from functools import partial
from itertools import islice

from argosy.node.base.codec import encode, typed_decoder
from argosy.sql.base.datatypes.definition import Converter
from argosy.sql.base.datatypes.registry import PLAIN_TYPES
from argosy.sql.base.rows import Rows, Value
from argosy.sql.base.types import JSON_TYPES, Type
from argosy.sql.base.values import NUMERIC_PLACES_MAX, check_integer, check_real
from argosy.sql.pushdown.program import PROGRAM_VERSION, SINGLE, Slot
from argosy.sql.storage.row_encoding import VALUE_DECODERS, VALUE_ENCODERS

DECIMAL_TYPES = (Type.NUMERIC, Type.EXACT_REAL)
STRING_TYPES = (Type.TEXT, Type.BLOB, *JSON_TYPES)  # the types whose values have no fixed limit on their size
DECIMAL_CHARS_MAX = 100  # The client computes with longer numbers itself.
SHORT_DECIMAL_CHARS_MAX = 54  # Some clients that send the first version of a program read no longer result.


def read_decimal(text: str) -> Decimal:
    """Convert untrusted text. Raises ValueError or ArithmeticError, also for a number that is slow to compute with."""
    value = Decimal(text if len(text) <= DECIMAL_CHARS_MAX else "NaN")
    if not value.is_finite() or abs(value.adjusted()) > NUMERIC_PLACES_MAX:
        raise ValueError("a decimal number is out of range")
    return value


_ENCODERS: dict[Type, Converter] = {
    **{kind: each for kind, each in VALUE_ENCODERS.items() if kind not in STRING_TYPES},
    **dict.fromkeys(DECIMAL_TYPES, str),
}
_DECODERS: dict[Type, Converter] = {
    **{kind: each for kind, each in VALUE_DECODERS.items() if kind not in STRING_TYPES},
    **dict.fromkeys(DECIMAL_TYPES, read_decimal),
}
_CHECKS: dict[Type, Converter] = {Type.INTEGER: check_integer, Type.REAL: check_real}
_ENCODED_CLASSES: dict[Type, type] = {
    **{
        storage: int if kind.struct_code else bytes for storage, kind in PLAIN_TYPES.items() if storage is not Type.NULL
    },
    **dict.fromkeys((Type.TEXT, *JSON_TYPES, *DECIMAL_TYPES), str),
    Type.REAL: float,
    Type.BOOLEAN: bool,
}
_decode_values = typed_decoder(list[Value])
_decode_rows = typed_decoder(list[tuple[Value, ...]])


def encode_arguments(slots: Sequence[Slot], values: Sequence[Value]) -> bytes:
    """Encode one value or list for each slot, as a flat list."""
    encoded: list[Value] = []
    for slot, value in zip(slots, values, strict=True):
        convert = str if slot.type is Type.TEXT else _ENCODERS.get(slot.type)  # A text may be of a subclass.
        encoded += _convert_column((value,) if slot.length == SINGLE else value, convert)
    return encode(encoded)


def decode_arguments(slots: Sequence[Slot], body: bytes) -> list[Value]:
    """Decode untrusted arguments. A list becomes a set. Raises an exception unless each value has its slot's type."""
    encoded = _decode_values(body)
    if len(encoded) != sum(1 if each.length == SINGLE else each.length for each in slots):
        raise ValueError("the number of arguments is wrong")
    remaining = iter(encoded)
    return [
        _decode_argument(slot, next(remaining))
        if slot.length == SINGLE
        else frozenset(_decode_argument(slot, each) for each in islice(remaining, slot.length))
        for slot in slots
    ]


def _decode_argument(slot: Slot, encoded: Value) -> Value:
    if encoded is None and slot.nullable:
        return None
    if type(encoded) is not _ENCODED_CLASSES.get(slot.type):
        raise ValueError(f"an argument is not of type {slot.type}")
    convert = _DECODERS.get(slot.type) or _CHECKS.get(slot.type)
    return encoded if convert is None else convert(encoded)


def _write_decimal(chars_max: int, value: Decimal) -> str:
    text = str(value)
    if len(text) > chars_max:
        raise ValueError("a result has too many digits")
    return text


def encode_rows(types: Sequence[Type], rows: Rows, version: int) -> bytes:
    """Encode result rows whose columns have these types. Raises ValueError if a program's client cannot read them."""
    write = partial(_write_decimal, SHORT_DECIMAL_CHARS_MAX if version == PROGRAM_VERSION else DECIMAL_CHARS_MAX)
    return encode(_convert_rows(rows, [write if each in DECIMAL_TYPES else _ENCODERS.get(each) for each in types]))


def decode_rows(types: Sequence[Type], body: bytes) -> Rows:
    """Decode the result of `encode_rows`."""
    return _convert_rows(_decode_rows(body), [_DECODERS.get(each) for each in types])


def _convert_rows(rows: Rows, converters: Sequence[Converter | None]) -> Rows:
    if not rows or not any(converters):
        return rows
    return list(zip(*map(_convert_column, zip(*rows, strict=True), converters), strict=True))


def _convert_column(values: Sequence[Value], convert: Converter | None) -> Sequence[Value]:
    return values if convert is None else [None if each is None else convert(each) for each in values]
