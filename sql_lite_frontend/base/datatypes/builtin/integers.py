"""The integer types and the identifiers such as OID. Their values are `int`, of at most 64 bits."""

import re
from collections.abc import Callable, Sequence
from datetime import UTC, tzinfo
from decimal import ROUND_HALF_UP, Decimal
from functools import partial
from struct import Struct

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
)
from argosy.sql.base.datatypes.keys import encode_integer
from argosy.sql.base.errors import SqlError
from argosy.sql.base.text_formats.encodings import Encoding
from argosy.sql.base.text_formats.numbers import INTEGER_BITS, OID_LIMIT, read_integer, read_oid
from argosy.sql.base.types import NUMBER_LIKE_TYPES, Type, Typed
from argosy.sql.base.values import INTEGER_MAX, INTEGER_MIN, check_integer, check_real

_WIDE_NAMES = "INTEGER, INT, BIGINT, MEDIUMINT, INT4, INT8, INT32, INT64, LONG"
_SMALL_NAMES = "SMALLINT, TINYINT, INT2"


class Integer(DataType):
    """INTEGER, which PostgreSQL calls bigint."""

    storage = Type.INTEGER
    catalog = CatalogEntry(20, "int8", 1016, 8, "Ndp", "bigint")
    names = f"{_WIDE_NAMES}, SIGNED, SIGNED INTEGER, YEAR, OID"
    value_class, struct_code, filler = int, "q", 0
    casts_to = (*NUMBER_LIKE_TYPES, Type.ANY)
    key = staticmethod(encode_integer)
    limits = INTEGER_MIN, INTEGER_MAX
    binary = Struct("!q")

    def parse(self, text: str) -> int:
        if not re.fullmatch(r"[+-]?[0-9]{1,40}", text := text.strip()):
            raise ValueError
        return check_integer(int(text))

    def convert(self, value: int | float | Decimal) -> int:
        if isinstance(value, int):
            return int(value)  # It may be a BOOLEAN.
        if isinstance(value, float):
            check_real(value)
        return check_integer(int(Decimal(value).to_integral_value(ROUND_HALF_UP)))

    def with_sizes(self, name: str, sizes: Sequence[int], location: int) -> DataType:
        return self  # The number of INT(11) is a display width.

    def fit(self, column: str | None) -> Converter | None:
        low, high = self.limits

        def check(value: int) -> int:
            if low <= value <= high:
                return value
            raise SqlError("22003", f"{value} is out of range for {self} ({low} to {high})")

        return None if self.limits == Integer.limits else check

    def reader(self, zone: tzinfo = UTC) -> Reader:
        return partial(read_integer, self.catalog.sql_name)

    def sender(self, encoding: Encoding) -> Sender:
        return self.binary.pack

    def receiver(self, encoding: Encoding) -> Receiver:
        unpack = self.binary.unpack
        return lambda data: unpack(data)[0]


class _Int4(Integer):
    catalog = CatalogEntry(23, "int4", 1007, 4, "Nip", "integer")
    postgres_only = True
    limits = -(1 << 31), (1 << 31) - 1
    binary = Struct("!i")

    def postgres_fit(self, explicit: bool = False) -> Converter:
        return RANGE_CHECKS["int4"]


class _SmallInt(Integer):
    catalog = CatalogEntry(21, "int2", 1005, 2, "Nsp", "smallint")
    names = _SMALL_NAMES
    limits = -(1 << 15), (1 << 15) - 1
    binary = Struct("!h")

    def __str__(self) -> str:
        return "SMALLINT"

    def postgres_fit(self, explicit: bool = False) -> Converter:
        return RANGE_CHECKS["int2"]


class _Unsigned(Integer):
    names = "UNSIGNED, UNSIGNED INTEGER, UNSIGNED INT, UNSIGNED BIG INT, " + ", ".join(
        f"{each} UNSIGNED" for each in f"{_WIDE_NAMES}, {_SMALL_NAMES}".split(", ")
    )
    limits = 0, INTEGER_MAX

    def __str__(self) -> str:
        return "INTEGER UNSIGNED"

    def reader(self, zone: tzinfo = UTC) -> Reader:
        return self.fitted(super().reader())


class Identifier(Integer):
    """A number of 32 bits without a sign that identifies something."""

    binary = Struct("!I")

    def __init__(self, oid: int, name: str, array_oid: int, letters: str = "Nip", postgres_only: bool = False) -> None:
        self.catalog, self.postgres_only = CatalogEntry(oid, name, array_oid, 4, letters), postgres_only

    def reader(self, zone: tzinfo = UTC) -> Reader:
        return read_oid


class _Oid(Identifier):
    limits = 0, OID_LIMIT - 1

    def conversions(self) -> Conversions:
        wrapped = Conversion(Mode.IMPLICIT, lambda value: value % OID_LIMIT)
        return {
            ("int2", "oid"): wrapped,
            ("int4", "oid"): wrapped,
            ("int8", "oid"): Conversion(Mode.IMPLICIT, _to_oid),
            ("oid", "int8"): Conversion(Mode.ASSIGNMENT, int),
            ("oid", "int4"): Conversion(Mode.ASSIGNMENT, lambda value: value - OID_LIMIT * (value >> 31)),
        }


def _to_oid(value: int) -> int:
    if not 0 <= value < OID_LIMIT:
        raise SqlError("22003", "OID out of range")
    return value


def _range_check(type_name: str) -> Callable[[int], int]:
    high = 1 << INTEGER_BITS[type_name] - 1
    low = -high

    def check(value: int) -> int:
        if low <= value < high:
            return value
        raise SqlError("22003", f"{type_name} out of range")

    return check


# For each integer type, a function that returns its argument or raises 22003.
RANGE_CHECKS = {"int2": _range_check("smallint"), "int4": _range_check("integer"), "int8": _range_check("bigint")}
INTEGER, INT4, SMALLINT, OID = Integer(), _Int4(), _SmallInt(), _Oid(26, "oid", 1028, postgres_only=True)
_OID_ALIASES = {
    "regproc": (24, 1008), "regprocedure": (2202, 2207), "regoper": (2203, 2208), "regoperator": (2204, 2209),
    "regclass": (2205, 2210), "regtype": (2206, 2211), "regdictionary": (3769, 3770),
    "regnamespace": (4089, 4090), "regrole": (4096, 4097), "regcollation": (4191, 4192),
}  # fmt: skip
# The reg* types, whose values are written as the names of objects. Their `reader` takes only plain OIDs.
OID_ALIASES = {name: Identifier(oid, name, array_oid) for name, (oid, array_oid) in _OID_ALIASES.items()}
REGCLASS = OID_ALIASES["regclass"]
INTEGER_TYPES = (
    INTEGER, INT4, SMALLINT, _Unsigned(), OID, *OID_ALIASES.values(),
    Identifier(28, "xid", 1011, "Uip", postgres_only=True), Identifier(29, "cid", 1012, "Uip"),
)  # fmt: skip
# The declared types that a sequence can have, with their names there. None is BIGINT.
SEQUENCE_TYPES: dict[DataType | None, str] = {SMALLINT: "SMALLINT", INT4: "INTEGER", None: ""}


def sequence_type(column: Typed) -> DataType | None:
    """Return the declared type of the sequence that serves an integer column."""
    return column.declared if column.declared in SEQUENCE_TYPES else None


def sequence_limits(declared: DataType | None) -> tuple[int, int]:
    """Return the lowest and the highest value that a sequence of this type can have."""
    return (declared if isinstance(declared, Integer) else INTEGER).limits
