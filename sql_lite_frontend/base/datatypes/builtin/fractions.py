"""The numbers with a fraction, REAL (`float`) and NUMERIC (`Decimal`), and PostgreSQL's casts among all numbers.

Only PostgreSQL's dialect creates a REAL that is infinite or `NAN` (sql_lite_frontend/base/floats.py).
"""

import struct
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from datetime import UTC, tzinfo
from decimal import ROUND_HALF_UP, Decimal
from functools import partial
from math import isfinite

from argosy.sql.base.datatypes.builtin.integers import RANGE_CHECKS
from argosy.sql.base.datatypes.definition import (
    LENGTH_HEADER,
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
from argosy.sql.base.datatypes.keys import encode_numeric, encode_real
from argosy.sql.base.errors import SqlError
from argosy.sql.base.floats import canonical_float, to_single
from argosy.sql.base.rows import Value
from argosy.sql.base.text_formats.encodings import Encoding
from argosy.sql.base.text_formats.numbers import (
    fit_precision,
    read_double,
    read_numeric,
    read_single,
    special_numeric_error,
    write_double,
    write_single,
)
from argosy.sql.base.types import NUMBER_LIKE_TYPES, Type, Typed, TypeInfo
from argosy.sql.base.values import (
    NUMERIC_CHARS_MAX,
    NUMERIC_DIGITS_MAX,
    NUMERIC_SCALE_MAX,
    check_real,
    fit_numeric,
    normalize_numeric,
)

NUMBERS = ("int2", "int4", "int8", "numeric", "float4", "float8")  # A cast to a later one is implicit.
_FORMAT_HINT = "use the format 1234.50; REPLACE(x, ',', '') removes commas"
_NUMERIC_HEADER = struct.Struct("!HhHH")  # base-10,000 digits, the weight of the first, the sign, decimal places
_NUMERIC_NEGATIVE = 0x4000
_NUMERIC_SPECIALS = {0xC000: "NaN", 0xD000: "Infinity", 0xF000: "-Infinity"}
_NUMERIC_SPECIAL_SIGNS = {text: sign for sign, text in _NUMERIC_SPECIALS.items()}
_NUMERIC_PLACES_MAX = 0x3FFF


class Real(DataType):
    """REAL, which PostgreSQL calls double precision."""

    storage = Type.REAL
    catalog = CatalogEntry(701, "float8", 1022, 8, "Ndp", "double precision")
    names = "REAL, FLOAT, FLOAT4, FLOAT8, DOUBLE, DOUBLE PRECISION"
    value_class, struct_code, filler = float, "d", 0.0
    casts_to = (*NUMBER_LIKE_TYPES, Type.ANY)
    format_hint = _FORMAT_HINT
    key = staticmethod(encode_real)
    read = staticmethod(read_double)
    write = staticmethod(write_double)
    binary = struct.Struct("!d")

    def parse(self, text: str) -> float:
        if "_" in text:
            raise ValueError
        return check_real(float(text.strip()))

    def convert(self, value: int | float | Decimal) -> float:
        return check_real(float(value))

    def with_sizes(self, name: str, sizes: Sequence[int], location: int) -> DataType:
        return self  # The number of FLOAT(24) is a least precision, which is met.

    def sender(self, encoding: Encoding) -> Sender:
        return self.binary.pack

    def receiver(self, encoding: Encoding) -> Receiver:
        unpack = self.binary.unpack
        return lambda data: canonical_float(unpack(data)[0])


class _Float4(Real):
    catalog = CatalogEntry(700, "float4", 1021, 4, "Nip", "real")
    postgres_only = True
    write = staticmethod(write_single)
    binary = struct.Struct("!f")

    def fit(self, column: str | None) -> Converter:
        return to_single

    def reader(self, zone: tzinfo = UTC) -> Reader:
        return read_single


class _ExactReal(DataType):
    storage = Type.EXACT_REAL
    catalog, casts_to = Real.catalog, Real.casts_to
    send = staticmethod(Real.binary.pack)


@dataclass(frozen=True)
class Numeric(DataType):
    """NUMERIC(digits, scale), or NUMERIC if `digits` is 0. The type of an expression never has these modifiers."""

    digits: int = 0
    scale: int = 0

    storage = Type.NUMERIC
    catalog = CatalogEntry(1700, "numeric", 1231, -1, "Nim")
    names = "NUMERIC, DECIMAL, DEC, NUMBER, FIXED"
    value_class, filler = Decimal, ""
    casts_to = (*NUMBER_LIKE_TYPES, Type.ANY)
    format_hint = _FORMAT_HINT
    encode = staticmethod(lambda value: str(value).encode("ascii"))
    decode = staticmethod(lambda stored: Decimal(stored.decode("ascii")))
    key = staticmethod(encode_numeric)
    read = staticmethod(read_numeric)
    show = write = staticmethod("{:f}".format)

    def __str__(self) -> str:
        return f"NUMERIC({self.digits}, {self.scale})" if self.digits else "NUMERIC"

    def encode_column(self, values: list[Value]) -> Iterable[Value]:
        return map(str.encode, map(str, values))

    def parse(self, text: str) -> Decimal:
        if "_" in text or len(text := text.strip()) > NUMERIC_CHARS_MAX:
            raise ValueError
        return normalize_numeric(Decimal(text))

    def convert(self, value: int | float | Decimal) -> Decimal:
        if isinstance(value, Decimal):
            return normalize_numeric(value)
        return normalize_numeric(Decimal(repr(value)) if isinstance(value, float) else Decimal(value))

    def with_sizes(self, name: str, sizes: Sequence[int], location: int) -> DataType:
        digits, scale = (*sizes, 0, 0)[:2]
        if sizes and (
            len(sizes) > 2 or not 1 <= digits <= NUMERIC_DIGITS_MAX or scale > min(digits, NUMERIC_SCALE_MAX)
        ):
            message = f"NUMERIC precision must be 1 to {NUMERIC_DIGITS_MAX}, and the scale cannot exceed it"
            raise SqlError("42601", f"{message} or {NUMERIC_SCALE_MAX}", location)
        return Numeric(digits, scale)

    def with_modifiers(self, modifiers: Sequence[int], location: int) -> DataType:
        digits, scale = (*modifiers, 0)[:2]
        if len(modifiers) > 2 or not 1 <= digits <= 1000:
            raise SqlError("22023", f"NUMERIC precision {digits} must be between 1 and 1000", location)
        if not 0 <= scale <= min(digits, NUMERIC_SCALE_MAX):
            subject = f"a NUMERIC scale that is negative, or above the precision or {NUMERIC_SCALE_MAX}"
            raise SqlError("0A000", f"{subject}, is not supported", location)
        return Numeric(digits, scale)

    def typmod(self) -> int:
        return (self.digits << 16 | self.scale) + LENGTH_HEADER if self.digits else -1

    def includes(self, other: DataType) -> bool:
        return isinstance(other, Numeric) and other.scale == self.scale and 0 < other.digits <= self.digits

    def fit(self, column: str | None) -> Converter | None:
        digits, scale = self.digits, self.scale
        return (lambda value: fit_numeric(value, digits, scale)) if digits else None

    def postgres_fit(self, explicit: bool = False) -> Converter | None:
        return partial(fit_precision, self.digits, self.scale) if self.digits else None

    def conversions(self) -> Conversions:
        return {
            (source, target): Conversion(Mode.IMPLICIT if i < j else Mode.ASSIGNMENT, number_cast(source, target))
            for i, source in enumerate(NUMBERS)
            for j, target in enumerate(NUMBERS)
        }

    def sender(self, encoding: Encoding) -> Sender:
        return _encode_numeric

    def receiver(self, encoding: Encoding) -> Receiver:
        return partial(_decode_numeric, self.reader())


REAL, NUMERIC = Real(), Numeric()
FRACTION_TYPES = (REAL, _Float4(), _ExactReal(), NUMERIC)


def precision_of(typed: Typed) -> Numeric | None:
    """Return the type of a column or a cast if that is NUMERIC(digits, scale), or an array of it."""
    return typed.declared if isinstance(typed.declared, Numeric) else None


def value_type(typed: Typed, nullable: bool = True) -> TypeInfo:
    """Return the type that the values of a column or a cast have as expressions, which is without a precision."""
    return TypeInfo(typed.type, nullable, None if precision_of(typed) else typed.declared)


def _encode_numeric(value: Decimal) -> bytes:
    if not value.is_finite():
        return _NUMERIC_HEADER.pack(0, 0, _NUMERIC_SPECIAL_SIGNS[str(value)], 0)
    whole, _, fraction = f"{value.copy_abs():f}".partition(".")
    whole = "0" * (-len(whole) % 4) + whole
    text = whole + fraction + "0" * (-len(fraction) % 4)
    digits = [int(text[start : start + 4]) for start in range(0, len(text), 4)]
    used = [position for position, digit in enumerate(digits) if digit]
    if not used:
        return _NUMERIC_HEADER.pack(0, 0, 0, len(fraction))
    digits, weight = digits[used[0] : used[-1] + 1], len(whole) // 4 - 1 - used[0]
    header = _NUMERIC_HEADER.pack(len(digits), weight, _NUMERIC_NEGATIVE if value < 0 else 0, len(fraction))
    return header + struct.pack(f"!{len(digits)}H", *digits)


def _decode_numeric(read: Reader, data: bytes) -> Value:
    count, weight, sign, places = _NUMERIC_HEADER.unpack_from(data)
    digits = struct.unpack(f"!{count}H", data[_NUMERIC_HEADER.size :])
    if sign in _NUMERIC_SPECIALS:
        return read(_NUMERIC_SPECIALS[sign])
    if sign not in (0, _NUMERIC_NEGATIVE) or places > _NUMERIC_PLACES_MAX or max(digits, default=0) > 9_999:
        raise ValueError
    text, point = "".join([f"{each:04}" for each in digits]), 4 * (weight + 1) if any(digits) else 0
    whole = text[: max(point, 0)].ljust(point, "0").lstrip("0") or "0"
    fraction = ("0" * -point + text[max(point, 0) :])[:places].ljust(places, "0")
    return read(f"{'-' if sign else ''}{whole}.{fraction}".removesuffix("."))


def _float_to_integer(check: Callable[[int], int], value: float) -> int:
    return check(round(value) if isfinite(value) else 1 << 64)


def _float_to_numeric(digits: int, value: float) -> Decimal:
    if not isfinite(value):
        raise special_numeric_error()
    return normalize_numeric(Decimal(f"{value:.{digits}g}"))


def number_cast(source: str, target: str) -> Converter | None:
    """Return the function of PostgreSQL's cast between two of the `NUMBERS`, or None if it changes no value."""
    if (check := RANGE_CHECKS.get(target)) is not None:
        if source == "numeric":
            return lambda value: check(int(value.to_integral_value(ROUND_HALF_UP)))
        return partial(_float_to_integer, check) if source.startswith("float") else check if source > target else None
    if target == "numeric":
        digits = {"float4": 6, "float8": 15}.get(source)
        return NUMERIC.convert if digits is None else partial(_float_to_numeric, digits)
    if target == "float4":
        return to_single if source == "float8" else lambda value: to_single(REAL.convert(value))
    return None if source == "float4" else REAL.convert
