"""The types whose values are `str`, and BLOB, whose values are `bytes`."""

import re
import struct
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import UTC, tzinfo
from operator import methodcaller

from argosy.sql.base.datatypes.definition import (
    LENGTH_HEADER,
    CatalogEntry,
    Conversion,
    Conversions,
    Converter,
    DataType,
    Mode,
    Reader,
    Writer,
    single_modifier,
    single_size,
)
from argosy.sql.base.datatypes.keys import encode_blob, encode_string
from argosy.sql.base.errors import SqlError
from argosy.sql.base.text_formats.encodings import decode_text
from argosy.sql.base.text_formats.numbers import invalid_input
from argosy.sql.base.types import Type
from argosy.sql.base.values import parse_bytea

CHAR_LENGTH_MAX = 1 << 20
VARCHAR_LENGTH_MAX = 10 << 20
NAME_BYTES_MAX = 63
STRINGS = ("text", "varchar", "bpchar", "name")
_ESCAPED_BYTES = re.compile(r"(?>[^\\]++|\\\\|\\[0-3][0-7]{2})*+")


class Text(DataType):
    """TEXT."""

    storage = Type.TEXT
    catalog = CatalogEntry(25, "text", 1009, -1, "Six")
    names = (
        "TEXT, STRING, STR, CLOB, NCLOB, NTEXT, TINYTEXT, MEDIUMTEXT, LONGTEXT, LONGVARCHAR, NAME, REGCLASS, "
        "BLOB SUB_TYPE TEXT, BLOB SUB_TYPE 1, CHARACTER LARGE OBJECT"
    )
    value_class, filler = str, ""
    encode = staticmethod(str.encode)
    decode = staticmethod(bytes.decode)
    key = staticmethod(encode_string)
    parse = staticmethod(str)

    def read(self, text: str) -> str:
        if "\0" in text:
            raise SqlError("22021", 'invalid byte sequence for encoding "UTF8": 0x00')
        return text

    def with_sizes(self, name: str, sizes: Sequence[int], location: int) -> DataType:
        return self  # The number of TEXT(100) is a least capacity, which is met.


@dataclass(frozen=True)
class Varchar(Text):
    """VARCHAR(length). Argosy's dialect cuts text that is too long in a cast, and refuses it for a column."""

    length: int | None = None

    catalog = CatalogEntry(1043, "varchar", 1015, -1, "Six", "character varying")
    names = (
        "VARCHAR, VARCHAR2, NVARCHAR, NVARCHAR2, CHARACTER VARYING, CHAR VARYING, NCHAR VARYING, "
        "VARYING CHARACTER, NATIONAL CHARACTER VARYING, NATIONAL CHAR VARYING, NATIONAL VARCHAR"
    )
    postgres_only = True
    keyword, length_max, padding = "VARCHAR", VARCHAR_LENGTH_MAX, ""

    def __str__(self) -> str:
        return super().__str__() if self.length is None else f"{self.keyword}({self.length})"

    def with_sizes(self, name: str, sizes: Sequence[int], location: int) -> DataType:
        if not sizes:
            return self if name.startswith("PG_") else TEXT
        return replace(self, length=single_size(name, sizes, location))

    def with_modifiers(self, modifiers: Sequence[int], location: int) -> DataType:
        if not 1 <= single_modifier(modifiers, location) <= self.length_max:
            message = f"length for type {self.keyword.lower()} must be between 1 and {self.length_max}"
            raise SqlError("22023", message, location)
        return replace(self, length=modifiers[0])

    def typmod(self) -> int:
        return -1 if self.length is None else self.length + LENGTH_HEADER

    def includes(self, other: DataType) -> bool:
        is_as_long = self.length is None or 0 <= other.typmod() <= self.typmod()
        return self == other or (
            type(other) is type(self) and is_as_long and (self.length is not None or not self.padding)
        )

    def fit(self, column: str | None) -> Converter | None:
        length, padding = self.length, self.padding
        if length is None:
            return methodcaller("rstrip", padding) if padding else None
        if column is None:
            return lambda text: text[:length].rstrip(padding)

        def check(text: str) -> str:
            if len(text := text.rstrip(padding)) <= length:
                return text
            message = f"text of {len(text)} characters is too long for column {column}, which is {self}"
            raise SqlError("23514", message, hint="shorten the text, or widen the column with ALTER TABLE")

        return check

    def postgres_fit(self, explicit: bool = False) -> Converter | None:
        length, padding = self.length, self.padding
        if explicit or length is None:
            return self.fit(None)

        def check(text: str) -> str:
            if len(text) > length and text[length:].strip(" "):
                raise SqlError("22001", f"value too long for type {self.catalog.sql_name}({length})")
            return text[:length].rstrip(padding)

        return check


@dataclass(frozen=True)
class Char(Varchar):
    """CHAR(length). It is kept without trailing spaces, so that keys and comparisons ignore them, and padded later."""

    catalog = CatalogEntry(1042, "bpchar", 1014, -1, "Six", "character")
    names = "CHAR, CHARACTER, NCHAR, BPCHAR, NATIONAL CHARACTER, NATIONAL CHAR, NATIVE CHARACTER"
    keyword, length_max, padding = "CHAR", CHAR_LENGTH_MAX, " "

    def with_sizes(self, name: str, sizes: Sequence[int], location: int) -> DataType:
        if name.startswith("PG_"):
            return self
        if sizes and not 1 <= single_size(name, sizes, location) <= CHAR_LENGTH_MAX:
            raise SqlError("42601", f"the length of CHAR must be 1 to {CHAR_LENGTH_MAX}", location)
        return super().with_sizes(name, sizes, location)

    def postgres_fit(self, explicit: bool = False) -> Converter | None:
        return super().postgres_fit(explicit) if self.length else hide_spaces

    def writer(self, zone: tzinfo = UTC) -> Writer:
        return methodcaller("ljust", self.length) if self.length else with_padding


class PaddedText(str):
    """A value of CHAR without a length, less its trailing spaces. It is written with its own `length`."""

    length: int


def keep_padding(length: int, text: str) -> str:
    """Return a value of CHAR(length) as one of CHAR without a length."""
    if len(text) >= length:
        return text
    value = PaddedText(text)
    value.length = length
    return value


def hide_spaces(text: str) -> str:
    """Return a written text as a value of CHAR without a length."""
    return keep_padding(len(text), text.rstrip(" ")) if text.endswith(" ") else text


def with_padding(text: str) -> str:
    """Return a value of CHAR without a length as it is written."""
    return text.ljust(text.length) if isinstance(text, PaddedText) else text


def padded_length(declared: DataType | None) -> int:
    """Return the n of CHAR(n), or 0 for any other type."""
    return declared.length or 0 if isinstance(declared, Char) else 0


class _Name(Text):
    catalog = CatalogEntry(19, "name", 1003, 64, "Scp")
    postgres_only = True

    def fit(self, column: str | None) -> Converter:
        return lambda text: text.encode()[:NAME_BYTES_MAX].decode(errors="ignore")


class _Byte(Text):
    catalog = CatalogEntry(18, "char", 1002, 1, "Zcp", '"char"')
    postgres_only = True
    send = staticmethod(lambda value: value.encode()[:1] or b"\0")
    receive = staticmethod(lambda data: decode_text(struct.unpack("c", data)[0].strip(b"\0")))

    def __str__(self) -> str:
        return '"char"'

    def fit(self, column: str | None) -> Converter:
        return _fit_byte

    def conversions(self) -> Conversions:
        return {
            ("char", "int4"): Conversion(Mode.EXPLICIT, lambda text: ord(text or "\0")),
            ("char", "text"): Conversion(Mode.IMPLICIT),
            **{(each, "char"): Conversion(Mode.ASSIGNMENT, _fit_byte) for each in STRINGS},
        }


def _fit_byte(text: str) -> str:
    """Return the first character, or the one that an octal escape stands for."""
    if not re.fullmatch(r"\\[0-3][0-7]{2}", text):
        return text[:1]
    if (code := int(text[1:], 8)) > 127:
        raise SqlError("0A000", f'the byte {text} is not supported for type "char"', hint="use bytea")
    return chr(code).strip("\0")


class _Opaque(Text):
    """A type of the system catalog whose values Argosy keeps as text."""

    def __init__(self, catalog: CatalogEntry) -> None:
        self.catalog = catalog

    def conversions(self) -> Conversions:
        return {("pg_node_tree", "text"): Conversion(Mode.IMPLICIT)}


@dataclass(frozen=True)
class Record(Text):
    """The type that views of earlier releases store for a record. `columns` holds names and catalog type names."""

    columns: tuple[tuple[str, str], ...]

    def __str__(self) -> str:
        return "RECORD " + " ".join(f"{name}:{kind}" for name, kind in self.columns)


class _Blob(DataType):
    storage = Type.BLOB
    catalog = CatalogEntry(17, "bytea", 1001, -1, "Uix")
    names = (
        "BLOB, BYTEA, BINARY, VARBINARY, TINYBLOB, MEDIUMBLOB, LONGBLOB, IMAGE, BINARY LARGE OBJECT, "
        "BLOB SUB_TYPE BINARY, BLOB SUB_TYPE 0"
    )
    value_class, filler = bytes, b""
    key = staticmethod(encode_blob)
    parse = staticmethod(str.encode)
    convert = send = receive = staticmethod(bytes)
    write = staticmethod(lambda value: "\\x" + value.hex())

    def show(self, value: bytes) -> str:
        try:
            return value.decode()
        except UnicodeDecodeError:
            raise SqlError("22P02", "cannot cast BLOB to TEXT: the bytes are not valid UTF-8") from None

    def reader(self, zone: tzinfo = UTC) -> Reader:
        return read_bytea

    def with_sizes(self, name: str, sizes: Sequence[int], location: int) -> DataType:
        return self  # The number of BLOB(100) is a least capacity, which is met.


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


TEXT, NAME, BYTE = Text(), _Name(), _Byte()
CHARACTER_TYPES = (
    TEXT, Varchar(), Char(), NAME, BYTE, _Opaque(CatalogEntry(194, "pg_node_tree", 0, -1, "Zix")),
    _Opaque(CatalogEntry(1033, "aclitem", 1034, 16, "Udp")), _Opaque(CatalogEntry(2278, "void", 0, 4, "Pip")), _Blob(),
)  # fmt: skip
