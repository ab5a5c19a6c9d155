"""JSON and JSONB, whose values are `str`. A JSONB has a canonical text (sql_lite_frontend/base/json_text.py)."""

import re
from collections.abc import Callable
from decimal import Decimal
from functools import partial

from argosy.sql.base import json_text
from argosy.sql.base.datatypes.builtin.boolean import BOOLEAN
from argosy.sql.base.datatypes.builtin.fractions import FRACTION_TYPES, NUMBERS, number_cast
from argosy.sql.base.datatypes.builtin.integers import INTEGER_TYPES
from argosy.sql.base.datatypes.definition import (
    CatalogEntry,
    Conversion,
    Conversions,
    Converter,
    DataType,
    Mode,
    Reader,
    Receiver,
    Sender,
    SortKey,
)
from argosy.sql.base.datatypes.keys import FALSE, TRUE, encode_integer, encode_numeric, encode_string
from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import allow_pause
from argosy.sql.base.rows import Value
from argosy.sql.base.text_formats.encodings import Encoding, decode_text, encode_text
from argosy.sql.base.types import JSON_TYPES, NUMBER_LIKE_TYPES, Type
from argosy.sql.base.values import normalize_numeric

_JSON_NUL = re.compile(r"(?<!\\)(?>\\\\)*+\\u0000")
_JSONB_VERSION = b"\x01"
_NULL, _STRING, _NUMBER, _BOOLEAN, _ARRAY, _OBJECT = range(6)


class Json(DataType):
    """JSON."""

    storage = Type.JSON
    catalog = CatalogEntry(114, "json", 199, -1, "Uix")
    names = "JSON"
    filler = ""
    casts_to = (*JSON_TYPES, *NUMBER_LIKE_TYPES)
    accepts = "text"
    encode = staticmethod(str.encode)
    decode = staticmethod(bytes.decode)
    parse = staticmethod(json_text.to_json)

    def read(self, text: str) -> str:
        return _read_json(json_text.to_json, text)


class Jsonb(Json):
    """JSONB."""

    storage = Type.JSONB
    catalog = CatalogEntry(3802, "jsonb", 3807, -1, "Uix")
    names = "JSONB"
    parse = staticmethod(lambda text: json_text.to_jsonb(text.strip()))

    def read(self, text: str) -> str:
        if "\\u0000" in text and _JSON_NUL.search(text):
            raise SqlError("22P05", "unsupported Unicode escape sequence", hint="\\u0000 cannot be converted to text")
        return _read_json(json_text.to_jsonb, text)

    def normalizer(self) -> Converter | None:
        return json_text.normalize_numbers

    def sort_key(self) -> SortKey:
        # At the top level, an empty array precedes even null.
        return SortKey("jsonb_order", Type.BLOB, lambda text: b"" if text == "[]" else _key(json_text.load(text)))

    def conversions(self) -> Conversions:
        scalars = (BOOLEAN, *INTEGER_TYPES, *FRACTION_TYPES)
        targets = {each.catalog for each in scalars if each.catalog.name in (*NUMBERS, "bool")}
        return {
            ("json", "jsonb"): Conversion(Mode.ASSIGNMENT, self.read),
            ("jsonb", "json"): Conversion(Mode.ASSIGNMENT),
            **{("jsonb", each.name): Conversion(Mode.EXPLICIT, partial(_from_jsonb, each)) for each in targets},
        }

    def sender(self, encoding: Encoding) -> Sender:
        return lambda value: _JSONB_VERSION + encode_text(value, encoding)

    def receiver(self, encoding: Encoding) -> Receiver:
        return partial(_decode_jsonb, self.read, encoding)


def _read_json(convert: Callable[[str], str], text: str) -> str:
    try:
        return convert(text)
    except SqlError as error:
        raise SqlError("22P02", "invalid input syntax for type json", hint=error.hint or error.message) from None


def _key(value: Value) -> bytes:
    allow_pause()
    match value:
        case None:
            return encode_integer(_NULL)
        case str():
            return encode_integer(_STRING) + encode_string(value)
        case bool():
            return encode_integer(_BOOLEAN) + (TRUE if value else FALSE)
        case list():
            return encode_integer(_ARRAY) + encode_integer(len(value)) + b"".join(map(_key, value))
        case dict():
            members = (_key(each) + _key(value[each]) for each in value)
            return encode_integer(_OBJECT) + encode_integer(len(value)) + b"".join(members)
    return encode_integer(_NUMBER) + encode_numeric(Decimal(value))


def _from_jsonb(target: CatalogEntry, text: str) -> Value:
    value = json_text.load(text)
    if target.name == "bool" and isinstance(value, bool):
        return value
    if target.name == "bool" or type(value) not in (int, Decimal):
        raise SqlError("22023", f"cannot cast jsonb {text[:40]} to type {target.sql_name or target.name}")
    convert, number = number_cast("numeric", target.name), normalize_numeric(Decimal(value))
    return number if convert is None else convert(number)


def _decode_jsonb(read: Reader, encoding: Encoding, data: bytes) -> Value:
    if data[:1] != _JSONB_VERSION:
        raise ValueError
    return read(decode_text(data[1:], encoding))
