"""RECORD, the storage type of all composite values, and their text format.

The stored form names the storage type of each field, so a row can be decoded without the composite type.
"""

import re
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from struct import pack, unpack

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.base.dates import datetime, hide_date_classes
from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.definition import CatalogEntry, DataType, Writer
from argosy.sql.base.errors import SqlError
from argosy.sql.base.floats import canonical_float
from argosy.sql.base.infinity import Infinity
from argosy.sql.base.pausing import allow_pause
from argosy.sql.base.rows import Value
from argosy.sql.base.types import STORAGE_TYPES, Type

__dir__ = hide_date_classes(globals())

RECORD = Type("RECORD")
TEXT_MAX = 64 << 20  # Each level of nesting doubles the quotes.
_NEEDS_QUOTES = re.compile(r'[(),"\\\s]|\A\Z', re.ASCII)
_FIELD = re.compile(r'((?>[^,)"\\]++|\\.|"(?>[^"\\]++|\\.)*+")*+)([,)])', re.DOTALL)
_PART = re.compile(r'\\(.)|"((?>[^"\\]++|\\.|"")*+)"', re.DOTALL)
_ESCAPE = re.compile(r'[\\"](.)', re.DOTALL)
_SPACE = " \t\n\r\f\v"


class RowValue(tuple[Value, ...]):
    """A composite value: the tuple of its fields. In comparisons, NULL fields follow all others."""

    __slots__ = ()

    def __lt__(self, other: tuple[Value, ...]) -> bool:
        for left, right in zip(self, other, strict=False):
            if left != right:
                return right is None or (left is not None and left < right)
        return len(self) < len(other)

    def __gt__(self, other: tuple[Value, ...]) -> bool:
        return RowValue.__lt__(RowValue(other), self)

    def __le__(self, other: tuple[Value, ...]) -> bool:
        return not self > other

    def __ge__(self, other: tuple[Value, ...]) -> bool:
        return not self < other


def format_record(fields: Iterable[str | None]) -> str:
    """Return the text of a record, given that of its fields. Raises 54000."""
    text = ",".join("" if each is None else _quote(each) for each in fields)
    if len(text) > TEXT_MAX:
        raise SqlError("54000", f"the text of a record can have at most {TEXT_MAX} characters")
    return f"({text})"


def _quote(text: str) -> str:
    return '"' + text.replace("\\", "\\\\").replace('"', '""') + '"' if _NEEDS_QUOTES.search(text) else text


def malformed_record(text: str, reason: str) -> SqlError:
    """Return the error for a text that is not a record of the expected type."""
    return SqlError("22P02", f'malformed record literal: "{text[:80]}"', hint=reason)


def parse_record(text: str) -> RowValue:
    """Return the text of each field of a record, or None for NULL. Raises 22P02."""
    body, position, fields = text.strip(_SPACE), 1, list[str | None]()
    while body.startswith("(") and (match := _FIELD.match(body, position)):
        allow_pause()
        fields.append(_PART.sub(_unquote, match[1]) if match[1] else None)
        position = match.end()
        if match[2] == ")":
            if position == len(body):
                return RowValue(fields)
            break
    raise malformed_record(text, "write the fields in parentheses, separated by commas")


def _unquote(part: re.Match[str]) -> str:
    allow_pause()
    return part[1] or _ESCAPE.sub(r"\1", part[2])


class RecordType(DataType):
    """A record whose fields have unknown types. The arguments are the registry's look-ups."""

    storage = RECORD
    catalog = CatalogEntry(2249, "record", 2287, -1, "Pdx")
    value_class, filler = RowValue, RowValue()
    parse = staticmethod(parse_record)
    accepts, literal = "literal", "'{text}'"

    def __init__(self, plain_types: Mapping[Type, DataType], classes: Mapping[type, Type], show_field: Writer) -> None:
        self._plain_types, self._classes = plain_types, classes
        self.show = self.write = partial(_show, show_field)

    def read(self, text: str) -> RowValue:
        raise SqlError("0A000", "input of anonymous composite types is not supported", hint="cast to a named type")

    def encode(self, value: RowValue) -> bytes:
        return encode_plain(tuple(map(self._to_plain, value)))

    def decode(self, stored: bytes) -> RowValue:
        return RowValue(map(self._from_plain, decode_plain(stored)))

    def _to_plain(self, value: Value) -> Value:
        if isinstance(value, str):
            return str(value)  # It may be of a subclass.
        if value is None or isinstance(value, (bytes, int)):
            return value if type(value) is bool or not isinstance(value, int) else int(value)
        if isinstance(value, Array):
            return "", tuple(map(self._to_plain, value.items)), value.shape
        if isinstance(value, float):
            return Type.REAL.value, pack("<d", value)
        if isinstance(value, (datetime, Infinity)):
            storage = Type.TIMESTAMP if value.tzinfo is None else Type.TIMESTAMPTZ
        else:
            storage = RECORD if isinstance(value, tuple) else self._classes[type(value)]
        encode = self._plain_types[storage].encode
        assert encode is not None, "only numbers and bytes are stored as they are"
        return storage.value, encode(value)

    def _from_plain(self, plain: Value) -> Value:
        if type(plain) is not tuple:
            return plain
        if not plain[0]:
            return Array(map(self._from_plain, plain[1]), plain[2])
        if plain[0] == Type.REAL.value:
            return canonical_float(unpack("<d", plain[1])[0])
        decode = self._plain_types[STORAGE_TYPES[plain[0]]].decode
        assert decode is not None, "a type with an encoder has a decoder"
        return decode(plain[1])


def _show(show_field: Callable[[Value], str], value: RowValue) -> str:
    return format_record(None if each is None else show_field(each) for each in value)
