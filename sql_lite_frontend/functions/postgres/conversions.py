"""PostgreSQL's casts between types, and the contexts in which each applies. Modifiers are applied afterwards."""

from collections.abc import Callable
from datetime import date, datetime, time, tzinfo
from decimal import ROUND_HALF_UP, Decimal
from enum import IntEnum
from functools import lru_cache, partial
from math import isfinite
from typing import Any, NamedTuple

from argosy.sql.base import json_text
from argosy.sql.base.errors import SqlError
from argosy.sql.base.floats import to_single
from argosy.sql.base.postgres import dates, numbers
from argosy.sql.base.postgres.fitting import RANGE_CHECKS, postgres_fit
from argosy.sql.base.postgres.text import text_decoder, text_encoder
from argosy.sql.base.postgres.types import OID_TYPES, PgType, named_type
from argosy.sql.base.types import Type
from argosy.sql.base.values import CASTS, normalize_numeric, to_text

NUMBERS = ("int2", "int4", "int8", "numeric", "float4", "float8")  # A cast to a later one is implicit.
STRINGS = ("text", "varchar", "bpchar", "name")


class Mode(IntEnum):
    """The context of a cast. Each one allows the casts of those before it."""

    IMPLICIT = 0
    ASSIGNMENT = 1
    EXPLICIT = 2


class Conversion(NamedTuple):
    """A cast. `function` is None if the value stays as it is. A `zoned` function first takes the session's zone."""

    mode: Mode
    function: Callable[..., Any] | None = None
    zoned: bool = False


def _float_to_integer(check: Callable[[int], int], value: float) -> int:
    return check(round(value) if isfinite(value) else 1 << 64)


def _float_to_numeric(digits: int, value: float) -> Decimal:
    if not isfinite(value):
        raise numbers.special_numeric_error()
    return normalize_numeric(Decimal(f"{value:.{digits}g}"))


def _number_function(source: str, target: str) -> Callable[[Any], Any] | None:
    if (check := RANGE_CHECKS.get(target)) is not None:
        if source == "numeric":
            return lambda value: check(int(value.to_integral_value(ROUND_HALF_UP)))
        return partial(_float_to_integer, check) if source.startswith("float") else check if source > target else None
    if target == "numeric":
        digits = {"float4": 6, "float8": 15}.get(source)
        return CASTS[Type.NUMERIC] if digits is None else partial(_float_to_numeric, digits)
    if target == "float4":
        return to_single if source == "float8" else lambda value: to_single(CASTS[Type.REAL](value))
    return None if source == "float4" else CASTS[Type.REAL]


def _from_jsonb(target: str, text: str) -> Any:
    value = json_text.load(text)
    if target == "bool" and isinstance(value, bool):
        return value
    if target == "bool" or type(value) not in (int, Decimal):
        raise SqlError("22023", f"cannot cast jsonb {text[:40]} to type {named_type(target).sql_name}")
    convert, number = _number_function("numeric", target), normalize_numeric(Decimal(value))
    return number if convert is None else convert(number)


def _to_oid(value: int) -> int:
    if not 0 <= value < numbers.OID_LIMIT:
        raise SqlError("22003", "OID out of range")
    return value


def _midnight(zone: tzinfo, day: date) -> datetime:
    return dates.from_local(zone, datetime.combine(day, time()))


def _address_to_text(text: str) -> str:
    return text if "/" in text else text + ("/128" if ":" in text else "/32")


_CONVERSIONS = {
    **{
        (source, target): Conversion(Mode.IMPLICIT if i < j else Mode.ASSIGNMENT, _number_function(source, target))
        for i, source in enumerate(NUMBERS)
        for j, target in enumerate(NUMBERS)
    },
    **{("jsonb", each): Conversion(Mode.EXPLICIT, partial(_from_jsonb, each)) for each in (*NUMBERS, "bool")},
    **{(each, "oid"): Conversion(Mode.IMPLICIT, lambda value: value % numbers.OID_LIMIT) for each in ("int2", "int4")},
    ("int8", "oid"): Conversion(Mode.IMPLICIT, _to_oid),
    ("oid", "int8"): Conversion(Mode.ASSIGNMENT, int),
    ("oid", "int4"): Conversion(Mode.ASSIGNMENT, lambda value: value - numbers.OID_LIMIT * (value >> 31)),
    ("int4", "bool"): Conversion(Mode.EXPLICIT, CASTS[Type.BOOLEAN]),
    ("bool", "int4"): Conversion(Mode.EXPLICIT, CASTS[Type.INTEGER]),
    ("char", "int4"): Conversion(Mode.EXPLICIT, lambda text: ord(text or "\0")),
    ("char", "text"): Conversion(Mode.IMPLICIT),
    ("pg_node_tree", "text"): Conversion(Mode.IMPLICIT),
    **{(each, "char"): Conversion(Mode.ASSIGNMENT, postgres_fit('"char"')) for each in STRINGS},
    ("date", "timestamp"): Conversion(Mode.IMPLICIT, CASTS[Type.TIMESTAMP]),
    ("date", "timestamptz"): Conversion(Mode.IMPLICIT, _midnight, True),
    ("timestamp", "timestamptz"): Conversion(Mode.IMPLICIT, dates.from_local, True),
    ("timestamp", "date"): Conversion(Mode.ASSIGNMENT, CASTS[Type.DATE]),
    ("timestamp", "time"): Conversion(Mode.ASSIGNMENT, datetime.time),
    ("timestamptz", "timestamp"): Conversion(Mode.ASSIGNMENT, dates.to_local, True),
    ("timestamptz", "date"): Conversion(Mode.ASSIGNMENT, lambda zone, value: dates.to_local(zone, value).date(), True),
    ("timestamptz", "time"): Conversion(Mode.ASSIGNMENT, lambda zone, value: dates.to_local(zone, value).time(), True),
    ("time", "interval"): Conversion(Mode.IMPLICIT, CASTS[Type.INTERVAL]),
    ("interval", "time"): Conversion(Mode.ASSIGNMENT, CASTS[Type.TIME]),
    ("json", "jsonb"): Conversion(Mode.ASSIGNMENT, text_decoder(named_type("jsonb"))),
    ("jsonb", "json"): Conversion(Mode.ASSIGNMENT),
}
_TO_TEXT: dict[str, Callable[[Any], str]] = {"bool": to_text, "inet": _address_to_text}


def _depends_on_zone(kind: PgType) -> bool:
    return Type.TIMESTAMPTZ in (kind.type, (kind.element or kind).type)


def _to_string(source: PgType, target: PgType) -> Conversion:
    fit = postgres_fit(target.declared) if target.name in ("bpchar", "name") else None
    if source.name in STRINGS:
        return Conversion(Mode.ASSIGNMENT if source.name == "name" and target.name != "text" else Mode.IMPLICIT, fit)
    finish = fit or str
    if _depends_on_zone(source):
        return Conversion(Mode.ASSIGNMENT, lambda zone, value: finish(text_encoder(source, zone)(value)), True)
    write = (target.name != "name" and _TO_TEXT.get(source.name)) or text_encoder(source)
    return Conversion(Mode.ASSIGNMENT, write if fit is None else lambda value: finish(write(value)))


def from_string(target: Any) -> Conversion:
    """Return the cast that reads text. `target` is a `PgType` or a `TypeInfo`."""
    if target.type in (Type.TIMESTAMPTZ, Type.TIMESTAMPTZ_ARRAY):
        return Conversion(Mode.EXPLICIT, lambda zone, text: text_decoder(target, zone)(text), True)
    return Conversion(Mode.EXPLICIT, text_decoder(target))


def over_elements(function: Callable[..., Any]) -> Callable[..., Any]:
    """Return a function that applies `function` to the elements of its last argument, which is an array."""
    return lambda *arguments: arguments[-1].map(partial(function, *arguments[:-1]))


@lru_cache(1024)
def find_conversion(source: PgType, target: PgType) -> Conversion | None:
    """Return the cast between two types, or None if there is none. Casts to the reg* types yield plain OIDs."""
    if source is target:
        return Conversion(Mode.IMPLICIT)
    if source in OID_TYPES and target in OID_TYPES:
        return Conversion(Mode.IMPLICIT, int)
    if target.name == "regclass" and source.name in ("text", "varchar"):
        return from_string(target)._replace(mode=Mode.IMPLICIT)
    names = ("oid" if source in OID_TYPES else source.name, "oid" if target in OID_TYPES else target.name)
    if names in _CONVERSIONS:
        return _CONVERSIONS[names]
    if source.element and target.element:
        each = find_conversion(source.element, target.element)
        return each and each._replace(function=each.function and over_elements(each.function))
    if target.name in STRINGS:
        return _to_string(source, target)
    return from_string(target) if source.name in STRINGS else None


def is_implicit(source: PgType, target: PgType) -> bool:
    """Return whether a value of type `source` can be used where `target` is expected."""
    conversion = find_conversion(source, target) if target.type else None
    return conversion is not None and conversion.mode is Mode.IMPLICIT
