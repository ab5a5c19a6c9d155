"""Declared types: the type names of SQLite, MySQL and PostgreSQL schemas, and the limits that they put on values.

Values are stored and computed in a few storage types (`Type`). What a name says beyond that, such as the length of
VARCHAR(40) or the range of SMALLINT, is its *declared type*: a canonical SQL spelling, or empty if there is nothing to
add. Columns and results carry it, and `make_fit` enforces it when a value is stored or cast.
"""

import re
from collections.abc import Callable, Sequence
from functools import lru_cache, partial
from typing import Any, NamedTuple

from argosy.sql.base import temporal
from argosy.sql.base.enums import is_enum, label_check
from argosy.sql.base.errors import UNSUPPORTED_HINTS, SqlError
from argosy.sql.base.floats import to_single
from argosy.sql.base.interval import DAY_MICROS, Interval, round_micros, truncate
from argosy.sql.base.types import Type
from argosy.sql.base.values import INTEGER_MAX, MICROSECOND, NUMERIC_DIGITS_MAX

CHAR_LENGTH_MAX = 1 << 20
FRACTION_PLACES_MAX = 6
UNSIGNED = "INTEGER UNSIGNED"
RECORD = "RECORD "  # the start of the declared type of a record (sql_lite_frontend/planner/sets/records.py)
INET = "INET"
NAME_BYTES_MAX = 63
INTEGER_RANGES = {
    "SMALLINT": (-(1 << 15), (1 << 15) - 1),
    "INT4": (-(1 << 31), (1 << 31) - 1),
    "OID": (0, (1 << 32) - 1),
    UNSIGNED: (0, INTEGER_MAX),
}
INTERVAL_FIELDS = (
    "YEAR", "MONTH", "DAY", "HOUR", "MINUTE", "SECOND", "YEAR TO MONTH", "DAY TO HOUR", "DAY TO MINUTE",
    "DAY TO SECOND", "HOUR TO MINUTE", "HOUR TO SECOND", "MINUTE TO SECOND",
)  # fmt: skip

_INTEGERS = "INTEGER, INT, BIGINT, MEDIUMINT, INT4, INT8, INT32, INT64, LONG"
_SMALL_INTEGERS = "SMALLINT, TINYINT, INT2"
# For each storage type and canonical name, the names that stand for it.
_SPELLINGS = {
    (Type.BOOLEAN, ""): "BOOLEAN, BOOL",
    (Type.INTEGER, ""): f"{_INTEGERS}, SIGNED, SIGNED INTEGER, YEAR, OID",
    (Type.INTEGER, "SMALLINT"): _SMALL_INTEGERS,
    (Type.INTEGER, UNSIGNED): "UNSIGNED, UNSIGNED INTEGER, UNSIGNED INT, UNSIGNED BIG INT, "
    + ", ".join(f"{each} UNSIGNED" for each in f"{_INTEGERS}, {_SMALL_INTEGERS}".split(", ")),
    (Type.REAL, ""): "REAL, FLOAT, FLOAT4, FLOAT8, DOUBLE, DOUBLE PRECISION",
    (Type.NUMERIC, ""): "NUMERIC, DECIMAL, DEC, NUMBER, FIXED",
    (
        Type.TEXT,
        "",
    ): "TEXT, STRING, STR, CLOB, NCLOB, NTEXT, TINYTEXT, MEDIUMTEXT, LONGTEXT, LONGVARCHAR, NAME, REGCLASS, "
    "BLOB SUB_TYPE TEXT, BLOB SUB_TYPE 1, CHARACTER LARGE OBJECT",
    (Type.TEXT, "VARCHAR"): "VARCHAR, VARCHAR2, NVARCHAR, NVARCHAR2, CHARACTER VARYING, CHAR VARYING, NCHAR VARYING, "
    "VARYING CHARACTER, NATIONAL CHARACTER VARYING, NATIONAL CHAR VARYING, NATIONAL VARCHAR",
    (Type.TEXT, "CHAR"): "CHAR, CHARACTER, NCHAR, BPCHAR, NATIONAL CHARACTER, NATIONAL CHAR, NATIVE CHARACTER",
    (Type.BLOB, ""): "BLOB, BYTEA, BINARY, VARBINARY, TINYBLOB, MEDIUMBLOB, LONGBLOB, IMAGE, BINARY LARGE OBJECT, "
    "BLOB SUB_TYPE BINARY, BLOB SUB_TYPE 0",
    (Type.DATE, ""): "DATE",
    (Type.TIME, "TIME"): "TIME, TIME WITHOUT TIME ZONE",
    (Type.TIMESTAMP, "TIMESTAMP"): "TIMESTAMP, TIMESTAMP WITHOUT TIME ZONE, DATETIME, DATETIME2, SMALLDATETIME",
    (Type.TIMESTAMPTZ, "TIMESTAMPTZ"): "TIMESTAMPTZ, TIMESTAMP WITH TIME ZONE",
    (Type.INTERVAL, "INTERVAL"): "INTERVAL",
    **{(Type.INTERVAL, f"INTERVAL {each}"): f"INTERVAL {each}" for each in INTERVAL_FIELDS},
    (Type.UUID, ""): "UUID, GUID, UNIQUEIDENTIFIER",
    (Type.JSON, ""): "JSON",
    (Type.JSONB, ""): "JSONB",
    (Type.ANY, ""): "ANY, NUM",  # SQLite's CREATE TABLE ... AS declares decimals, dates and booleans as NUM.
}
TYPE_NAMES = {name: meaning for meaning, names in _SPELLINGS.items() for name in names.split(", ")}
# The declared types that only PostgreSQL's dialect creates. Here their plain names mean wider types.
POSTGRES_TYPES = {
    **dict.fromkeys(("INT4", "OID", "XID"), Type.INTEGER),
    **dict.fromkeys(("VARCHAR", "BPCHAR", "NAME", '"char"', "INET"), Type.TEXT),
    "FLOAT4": Type.REAL,
}
POSTGRES_SPELLINGS = {each: "PG_" + each.strip('"').upper() for each in POSTGRES_TYPES}
TYPE_NAMES |= {POSTGRES_SPELLINGS[declared]: (kind, declared) for declared, kind in POSTGRES_TYPES.items()}
# Maps the declared type of an integer column to that of its sequence.
SEQUENCE_TYPES = {"SMALLINT": "SMALLINT", "INT4": "INTEGER", "": ""}
# Names of several words that are recognized only so that the error can give them in full.
REFUSED_TYPE_NAMES = ("TIME WITH TIME ZONE", "BIT VARYING")


class ColumnType(NamedTuple):
    """A resolved type name. `digits` and `scale` are those of NUMERIC(p, s), and are 0 otherwise."""

    type: Type
    digits: int = 0
    scale: int = 0
    declared: str = ""


def resolve_type(name: str, sizes: Sequence[int], location: int) -> ColumnType:
    """Resolve an upper-case type name and the numbers in its parentheses. Raises 0A000 or 42601."""
    if name.endswith("[]"):
        element = resolve_type(name.replace("[]", ""), sizes, location)
        if element.type is not Type.ANY:
            return element._replace(type=element.type.array)
    if name not in TYPE_NAMES:
        supported = "supported types are " + ", ".join(dict.fromkeys(str(kind) for kind, _ in _SPELLINGS))
        hint = UNSUPPORTED_HINTS.get(f"{name} in a type", supported)
        raise SqlError("0A000", f"type {name[:40]} is not supported", location, hint)
    kind, canonical = TYPE_NAMES[name]
    if kind is Type.NUMERIC and sizes:
        digits, scale = (*sizes, 0)[:2]
        if len(sizes) > 2 or not 1 <= digits <= NUMERIC_DIGITS_MAX or scale > digits:
            message = f"NUMERIC precision must be 1 to {NUMERIC_DIGITS_MAX}, and the scale cannot exceed it"
            raise SqlError("42601", message, location)
        return ColumnType(kind, digits, scale)
    # The numbers of INT(11), FLOAT(24) and BLOB(100) describe a display width or a least capacity, which is met.
    if not sizes or (kind in (Type.INTEGER, Type.REAL, Type.BLOB, Type.TEXT) and canonical not in ("CHAR", "VARCHAR")):
        says_more = canonical in INTEGER_RANGES or canonical.startswith("INTERVAL ") or name.startswith("PG_")
        return ColumnType(kind, declared=canonical if says_more else "")
    if not canonical or len(sizes) > 1:
        raise SqlError("42601", f"type {name} does not take {'two numbers' if canonical else 'a length'}", location)
    if canonical == "CHAR" and not 1 <= sizes[0] <= CHAR_LENGTH_MAX:
        raise SqlError("42601", f"the length of CHAR must be 1 to {CHAR_LENGTH_MAX}", location)
    size = sizes[0] if kind is Type.TEXT else min(sizes[0], FRACTION_PLACES_MAX)
    return ColumnType(kind, declared=f"{canonical}({size})")


@lru_cache(256)
def split_declared(declared: str) -> tuple[str, int | None]:
    """Return the name and the modifier of a declared type: `CHAR(2)` gives ("CHAR", 2)."""
    name, _, size = declared.partition("(")
    return name, int(size[:-1]) if size else None


def padded_length(declared: str) -> int:
    """Return the n of CHAR(n), or 0 for any other declared type."""
    name, size = split_declared(declared)
    return size or 0 if name == "CHAR" else 0


def make_fit(declared: str, column: str | None) -> Callable[[Any], Any]:
    """Return a function that fits a non-NULL value to a declared type, for `column` or, if that is None, for a cast.

    A cast cuts text that is too long, whereas a column refuses it. CHAR(n) is kept without trailing spaces, so that
    keys, groups and comparisons ignore them. It is padded when it is returned.
    """
    if is_enum(declared):
        return label_check(declared)
    name, size = split_declared(declared)
    if name in INTEGER_RANGES:
        return partial(_fit_integer, name)
    if name.startswith("INTERVAL"):
        return partial(_fit_interval, name.split()[-1].lower(), FRACTION_PLACES_MAX if size is None else size)
    if size is None:
        return _POSTGRES_FITS.get(name, lambda value: value)
    if name in ("CHAR", "VARCHAR"):
        return partial(_fit_text, name, size, column)
    return partial(_fit_time if name == "TIME" else _fit_timestamp, size)


def has_own_order(declared: str) -> bool:
    """Return whether a type is stored as text, but does not sort as that text in PostgreSQL's dialect."""
    return declared == INET or is_enum(declared)


def _fit_byte(text: str) -> str:
    """Return the first character, or the one that an octal escape stands for."""
    if not re.fullmatch(r"\\[0-3][0-7]{2}", text):
        return text[:1]
    if (code := int(text[1:], 8)) > 127:
        raise SqlError("0A000", f'the byte {text} is not supported for type "char"', hint="use bytea")
    return chr(code).strip("\0")


def _fit_address(text: str) -> str:
    from ipaddress import ip_interface

    try:
        address = ip_interface(text if "%" not in text else "")
    except ValueError:
        raise SqlError("22P02", f'invalid input syntax for type inet: "{text[:80]}"') from None
    mapped = getattr(address.ip, "ipv4_mapped", None)
    host, bits = f"::ffff:{mapped}" if mapped else str(address.ip), address.network.prefixlen
    return host if bits == address.max_prefixlen else f"{host}/{bits}"


# The declared types without a modifier that only PostgreSQL's dialect creates.
_POSTGRES_FITS: dict[str, Callable[[Any], Any]] = {
    "FLOAT4": to_single,
    "BPCHAR": lambda text: text.rstrip(" "),
    "NAME": lambda text: text.encode()[:NAME_BYTES_MAX].decode(errors="ignore"),
    '"char"': _fit_byte,
    INET: _fit_address,
}


def _fit_integer(name: str, value: int) -> int:
    low, high = INTEGER_RANGES[name]
    if low <= value <= high:
        return value
    raise SqlError("22003", f"{value} is out of range for {name} ({low} to {high})")


def _fit_text(name: str, length: Any, column: str | None, text: str) -> str:
    text = text[:length] if column is None else text
    text = text.rstrip(" ") if name == "CHAR" else text
    if len(text) <= length:
        return text
    message = f"text of {len(text)} characters is too long for column {column}, which is {name}({length})"
    raise SqlError("23514", message, hint="shorten the text, or widen the column with ALTER TABLE")


def _fit_interval(last_field: str, places: int, value: Interval) -> Interval:
    months, days, micros = (value if last_field in ("interval", "second") else truncate(value, last_field)).parts
    return Interval(months, days, round_micros(micros, places))


def _fit_time(places: Any, value: Any) -> Any:
    micros = round_micros(temporal.time_to_micros(value), places)
    return temporal.micros_to_time(min(micros, DAY_MICROS - 10 ** (FRACTION_PLACES_MAX - places)))


def _fit_timestamp(places: Any, value: Any) -> Any:
    try:
        return value + (round_micros(value.microsecond, places) - value.microsecond) * MICROSECOND
    except OverflowError:
        raise SqlError("22003", "TIMESTAMP is out of range (years 1 to 9999)") from None
