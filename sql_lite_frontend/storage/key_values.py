"""The values in a key, for display and as input. Queries never decode keys, because rows repeat their values."""

import re
import struct
from collections.abc import Sequence
from contextlib import suppress
from decimal import Decimal
from itertools import repeat
from typing import NamedTuple

from argosy.sql.base.datatypes import keys as encoding
from argosy.sql.base.datatypes.definition import Converter
from argosy.sql.base.datatypes.registry import PLAIN_TYPES
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type
from argosy.sql.storage.catalog import Index, Table
from argosy.sql.storage.key_encoding import encode_value
from argosy.txn.protocol.errors import BadInput
from argosy.txn.protocol.key_notation import QUOTED, parse_bytes, parse_literal

_VALUE = re.compile(rf"""\s*({QUOTED}|[^,'"\s][^,]*?)\s*(?:,(?!\Z)|\Z)""")
_CONSTANTS = {encoding.NULL: None, encoding.FALSE: False, encoding.TRUE: True}
# A key may hold a value of any type in any column. `UUID` checks the type of its argument with an assertion.
_WRONG_TYPE = (TypeError, AttributeError, AssertionError)
_UNREADABLE = (SqlError, ValueError, LookupError, ArithmeticError, struct.error, *_WRONG_TYPE)


class KeyColumn(NamedTuple):
    """The type of a part of a key, and the function that its values pass through on their way into the key."""

    type: Type
    normalizer: Converter | None = None


class KeyValue(NamedTuple):
    """A decoded value, with the text from which `parse_values` makes the same bytes."""

    value: Value
    text: str


def key_columns(table: Table, index: Index) -> list[KeyColumn] | None:
    """Return the columns of an index's keys, or None if those hold terms."""
    types = [table.key_column(index, each).type for each in index.entry_columns]
    return None if index.term_classes else list(map(KeyColumn, types, table.normalizers(index)))


def decode_values(encoded: bytes, columns: Sequence[KeyColumn] | None) -> tuple[list[KeyValue], bytes]:
    """Return the values up to the first that is cut off or has no text, and the remaining bytes."""
    values = []
    with suppress(*_UNREADABLE):
        for column in repeat(None) if columns is None else columns:
            value = _with_text(_first_value(encoded), column)
            again = _encode(value.text, column)
            if not encoded.startswith(again):
                break
            values.append(value)
            encoded = encoded.removeprefix(again)
    return values, encoded


def _first_value(encoded: bytes) -> Value:
    tag, body = encoded[:1], encoded[1:]
    if abs(size := encoded[0] - encoding.INTEGER_ZERO) <= 8:
        return encoding.decode_integer(encoded[: 1 + abs(size)])
    if tag in (encoding.TEXT, encoding.BLOB):
        escaped = body.partition(encoding.END)[0]
        raw = escaped.replace(encoding.ESCAPED_ZERO, b"\x00").replace(encoding.ESCAPED_ONE, b"\x01")
        return raw.decode() if tag == encoding.TEXT else raw
    if tag == encoding.REAL:
        bits = int.from_bytes(body[:8])
        return struct.unpack(">d", (bits ^ (1 << 63 if bits >> 63 else (1 << 64) - 1)).to_bytes(8))[0]
    if tag in (encoding.NUMERIC_NEGATIVE, encoding.NUMERIC_POSITIVE):
        is_negative = tag == encoding.NUMERIC_NEGATIVE
        body = bytes(0xFF - each for each in body) if is_negative else body
        digits = [each - 2 for each in body[2 : body.index(1, 2)]]
        return Decimal((is_negative, digits, int.from_bytes(body[:2]) - encoding.EXPONENT_ZERO - len(digits) + 1))
    return Decimal(0) if tag == encoding.NUMERIC_ZERO else _CONSTANTS[tag]


def _with_text(value: Value, column: KeyColumn | None) -> KeyValue:
    if value is None:
        return KeyValue(value, "NULL")
    if column is not None and (kind := PLAIN_TYPES[column.type]).value_class is not type(value) and kind.decode:
        value = kind.decode(value)  # Dates, times and UUIDs have the same form in keys as in rows.
        return KeyValue(value, repr(kind.show(value)))
    if isinstance(value, bytes):
        return KeyValue(value, f"0x{value.hex()}")
    if isinstance(value, Decimal):
        return KeyValue(value, f"{value:f}")
    return KeyValue(value, repr(value) if isinstance(value, str) else str(value).lower())


def parse_values(text: str, columns: Sequence[KeyColumn] | None) -> bytes:
    """Encode values that are separated by commas. Without `columns`, their form gives their types. Raises BadInput."""
    encoded = b""
    position = 0
    for column in repeat(None) if columns is None else columns:
        if (match := _VALUE.match(text, position)) is None:
            break
        try:
            encoded += _encode(match[1], column)
        except _UNREADABLE:
            raise BadInput(f"{match[1]} is not a valid {column.type.value if column else 'value'} in a key") from None
        position = match.end()
    if position < len(text):
        raise BadInput(f"cannot use {text[position:].strip()}; give at most one value for each key column, as in 7,'a'")
    return encoded


def _encode(text: str, column: KeyColumn | None) -> bytes:
    if text.upper() == "NULL":
        return encoding.NULL
    if text.startswith("0x") and (column is None or column.type is Type.BLOB):
        return encoding.encode_blob(parse_bytes(text))
    is_quoted = text[0] in "'\""
    column = column or KeyColumn(Type.TEXT if is_quoted else Type.BOOLEAN if text.isalpha() else Type.INTEGER)
    value = PLAIN_TYPES[column.type].parse(str(parse_literal(text)) if is_quoted else text)
    return encode_value(column.normalizer(value) if column.normalizer else value)
