"""Values: what each type is in Python, casts between types, arithmetic that knows its limits, LIKE.

    INTEGER int, 64 bit    REAL float, finite    NUMERIC Decimal, 38 digits    TEXT str    BLOB bytes
    BOOLEAN bool           DATE date             TIMESTAMP datetime, without zone, microseconds

Owns what the generated functions of sql_lite_frontend/expression/compiler.py call; none of these is called with None.
Read next: sql_lite_frontend/functions/scalar.py.
"""

import re
from collections.abc import Callable
from datetime import date, datetime, timedelta
from decimal import ROUND_HALF_UP, Context, Decimal, DecimalException, InvalidOperation
from functools import lru_cache
from math import isfinite, isnan
from operator import index
from typing import Any

from argosy.sql.base.errors import UNSUPPORTED_HINTS, SqlError
from argosy.sql.base.types import NUMBER_TYPES, Type

INTEGER_MIN, INTEGER_MAX = -(1 << 63), (1 << 63) - 1
NUMERIC_DIGITS_MAX = 38
NUMERIC_PLACES_MAX = 1_000  # before or behind the point
NUMERIC_CHARS_MAX = NUMERIC_PLACES_MAX + NUMERIC_DIGITS_MAX + 2  # with a sign and a point
DECIMAL_CONTEXT = Context(prec=NUMERIC_DIGITS_MAX, rounding=ROUND_HALF_UP)
# `Context.remainder` fails unless the whole quotient fits its precision. This one fits the quotient of any NUMERICs.
REMAINDER_CONTEXT = Context(prec=2 * NUMERIC_PLACES_MAX + 1)
ZERO = Decimal()
PATTERN_CACHE_SIZE = 256
EPOCH_ORDINAL = date(1970, 1, 1).toordinal()
EPOCH = datetime(1970, 1, 1)
MICROSECOND = timedelta(microseconds=1)

SQL_TYPES: dict[type, Type] = {
    type(None): Type.NULL,
    bool: Type.BOOLEAN,
    int: Type.INTEGER,
    float: Type.REAL,
    Decimal: Type.NUMERIC,
    str: Type.TEXT,
    bytes: Type.BLOB,
    date: Type.DATE,
    datetime: Type.TIMESTAMP,
}


def date_to_days(value: date) -> int:
    """Days since 1970."""
    return value.toordinal() - EPOCH_ORDINAL


def days_to_date(days: int) -> date:
    """The day, so many days after 1970 began."""
    return date.fromordinal(days + EPOCH_ORDINAL)


def timestamp_to_micros(value: datetime) -> int:
    """Microseconds since 1970."""
    return (value - EPOCH) // MICROSECOND


def micros_to_timestamp(micros: int) -> datetime:
    """The time, so many microseconds after 1970 began."""
    return EPOCH + timedelta(microseconds=micros)


def check_integer(value: int) -> int:
    """The value. Raises 22003 beyond 64 bits."""
    if INTEGER_MIN <= value <= INTEGER_MAX:
        return value
    raise SqlError("22003", f"{value} is beyond 64 bits", hint="CAST to NUMERIC or REAL first")


def check_real(value: float) -> float:
    """The value. Raises 22003 for what is infinite or no number."""
    if isfinite(value):
        return value
    if isnan(value):
        raise SqlError("22003", "NaN is no value of REAL", hint="NULL, in Python None, stands for what is missing")
    raise SqlError("22003", "the result is too large for REAL")


def normalize_numeric(value: Decimal) -> Decimal:
    """The value in at most 38 digits, all of them written out if they fit. Raises 22003."""
    if not value.is_finite() or abs(value.adjusted()) > NUMERIC_PLACES_MAX:
        raise SqlError("22003", "the result is too large or too small for NUMERIC")
    return DECIMAL_CONTEXT.add(value, ZERO)  # 1.2E+3 + 0 is 1200


def _check_text(value: str) -> str:
    try:
        if not value.isascii():
            value.encode("utf-8")
        return value
    except UnicodeEncodeError:
        raise SqlError("22023", "a text with half of a surrogate pair") from None


def _check_naive(value: datetime) -> datetime:
    if value.tzinfo is None:
        return value
    raise SqlError("22023", "a TIMESTAMP has no time zone", hint="give it in UTC, with tzinfo=None")


# What makes sure of a parameter, by its type; a type that is not here needs nothing.
PARAMETER_CHECKS: dict[type, Callable[[Any], Any]] = {
    int: check_integer,
    float: check_real,
    Decimal: normalize_numeric,
    str: _check_text,
    datetime: _check_naive,
}


def _to_builtin(value: Any) -> Any:
    """The value without what its own type adds to one of SQL's, as those of numpy, pandas and enum do. Raises 22023."""
    try:
        if hasattr(value, "__index__"):
            return index(value)
        match value:
            case float():
                return float(value)
            case str():
                return str.__str__(value)
            case bytes() | bytearray() | memoryview():
                return bytes(value)
            case Decimal():
                return Decimal(value)
            case datetime():
                return datetime.combine(value.date(), value.timetz())
            case date():
                return date(value.year, value.month, value.day)
    except (TypeError, ValueError):
        pass  # an array has an __index__, and the time that pandas has for none is a datetime
    known = "there are None, " + ", ".join(each.__name__ for each in SQL_TYPES if each is not type(None))
    hint = ".item() gives its plain value" if hasattr(value, "item") else known
    raise SqlError("22023", f"a parameter of Python's type {type(value).__name__}", hint=hint)


def check_parameter(value: Any) -> Any:
    """The value as one of SQL's types. Raises 22023 or 22003."""
    kind = type(value)
    check = PARAMETER_CHECKS.get(kind)
    if check is not None:
        return check(value)
    return value if kind in SQL_TYPES else check_parameter(_to_builtin(value))


# -- arithmetic ----------------------------------------------------------------------------------------------------


def add(left: Any, right: Any) -> Any:
    """INTEGER + INTEGER."""
    return check_integer(left + right)


def subtract(left: Any, right: Any) -> Any:
    """INTEGER - INTEGER."""
    return check_integer(left - right)


def multiply(left: Any, right: Any) -> Any:
    """INTEGER * INTEGER."""
    return check_integer(left * right)


def divide(left: int, right: int) -> int:
    """INTEGER / INTEGER, towards zero."""
    if right == 0:
        raise SqlError("22012", "division by zero", hint="x / NULLIF(y, 0) is NULL there")
    quotient = abs(left) // abs(right)
    return check_integer(quotient if (left < 0) == (right < 0) else -quotient)


def remainder(left: int, right: int) -> int:
    """INTEGER % INTEGER, with the sign of the left."""
    return left - right * divide(left, right) if right != -1 else 0


def _real_operator(operation: Callable[[float, float], float]) -> Callable[[Any, Any], float]:
    def calculate(left: Any, right: Any) -> float:
        try:
            return check_real(operation(float(left), float(right)))
        except ZeroDivisionError:
            raise SqlError("22012", "division by zero", hint="x / NULLIF(y, 0) is NULL there") from None
        except OverflowError:
            return check_real(float("inf"))

    return calculate


def _numeric_operator(operation: Callable[[Any, Any], Decimal]) -> Callable[[Any, Any], Decimal]:
    def calculate(left: Any, right: Any) -> Decimal:
        try:
            return normalize_numeric(operation(left, right))
        except DecimalException:
            raise SqlError("22012", "division by zero", hint="x / NULLIF(y, 0) is NULL there") from None

    return calculate


def _fmod(left: float, right: float) -> float:
    if right == 0:
        raise ZeroDivisionError
    from math import fmod

    return fmod(left, right)


def decimal_remainder(left: Decimal | int, right: Decimal | int) -> Decimal:
    """Return the exact remainder, with the sign of `left`. Raises InvalidOperation if `right` is zero."""
    return REMAINDER_CONTEXT.remainder(left, right)


ARITHMETIC: dict[str, dict[Type, Callable[[Any, Any], Any]]] = {
    "+": {
        Type.INTEGER: add,
        Type.REAL: _real_operator(lambda a, b: a + b),
        Type.NUMERIC: _numeric_operator(DECIMAL_CONTEXT.add),
    },
    "-": {
        Type.INTEGER: subtract,
        Type.REAL: _real_operator(lambda a, b: a - b),
        Type.NUMERIC: _numeric_operator(DECIMAL_CONTEXT.subtract),
    },
    "*": {
        Type.INTEGER: multiply,
        Type.REAL: _real_operator(lambda a, b: a * b),
        Type.NUMERIC: _numeric_operator(DECIMAL_CONTEXT.multiply),
    },
    "/": {
        Type.INTEGER: divide,
        Type.REAL: _real_operator(lambda a, b: a / b),
        Type.NUMERIC: _numeric_operator(DECIMAL_CONTEXT.divide),
    },
    "%": {
        Type.INTEGER: remainder,
        Type.REAL: _real_operator(_fmod),
        Type.NUMERIC: _numeric_operator(decimal_remainder),
    },
}


# -- casts ---------------------------------------------------------------------------------------------------------


def to_text(value: Any) -> str:
    """The text of a value, as CAST(… AS TEXT) gives it."""
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, bytes):
        try:
            return value.decode("utf-8")
        except UnicodeDecodeError:
            raise SqlError("22P02", "these bytes are not UTF-8") from None
    if isinstance(value, Decimal):
        return f"{value:f}"
    if isinstance(value, datetime):
        return value.isoformat(" ")
    return value.isoformat() if isinstance(value, date) else str(value)


def _round_to_integer(value: Any) -> int:
    return check_integer(int(Decimal(value).to_integral_value(ROUND_HALF_UP)))


FORMAT_HINTS = {
    **dict.fromkeys((Type.NUMERIC, Type.REAL), "as in 1234.50; REPLACE(x, ',', '') drops commas"),
    Type.DATE: "as in 2024-02-29",
    Type.TIMESTAMP: "as in 2024-02-29 12:30:00, in UTC and without a zone",
}
_BOOLEAN_LITERALS = {"true": True, "t": True, "1": True, "false": False, "f": False, "0": False}


def _from_text(target: Type, text: str) -> Any:
    stripped = text.strip()
    try:
        match target:
            case Type.INTEGER:
                if re.fullmatch(r"[+-]?[0-9]{1,40}", stripped):
                    return check_integer(int(stripped))
            case Type.REAL:
                if "_" not in stripped:
                    return check_real(float(stripped))
            case Type.NUMERIC:
                if "_" not in stripped and len(stripped) <= NUMERIC_CHARS_MAX:
                    return normalize_numeric(Decimal(stripped))
            case Type.BOOLEAN:
                return _BOOLEAN_LITERALS[stripped.lower()]
            case Type.DATE:
                return date.fromisoformat(stripped)
            case Type.TIMESTAMP:
                result = datetime.fromisoformat(stripped)
                if result.tzinfo is None:
                    return result
            case Type.BLOB:
                return text.encode("utf-8")
    except (ValueError, KeyError, InvalidOperation):
        pass
    hint = UNSUPPORTED_HINTS["NOW()"] if stripped.lower() == "now" else FORMAT_HINTS.get(target, "")
    raise SqlError("22P02", f"{text[:40]!r} is not a value of {target}", hint=hint)


def _from_number(target: Type, value: Any) -> Any:
    if target is Type.INTEGER:
        return int(value) if isinstance(value, int) else _round_to_integer(value)  # of a BOOLEAN, too
    if target is Type.REAL:
        return check_real(float(value))
    if target is Type.NUMERIC:
        return normalize_numeric(Decimal(repr(value)) if isinstance(value, float) else Decimal(value))
    return bool(value)


NUMBER_LIKE_TYPES = (*NUMBER_TYPES, Type.BOOLEAN)


def can_cast(source: Type, target: Type) -> bool:
    """Is there a cast between these types?"""
    if source is target or Type.TEXT in (source, target) or source is Type.NULL:
        return True
    if source in NUMBER_LIKE_TYPES and target in NUMBER_LIKE_TYPES:
        return source in NUMBER_TYPES or target is Type.INTEGER
    return {source, target} == {Type.DATE, Type.TIMESTAMP}


def make_cast(target: Type) -> Callable[[Any], Any]:
    """The function that makes any value, which `can_cast` allows, one of this type."""

    def cast(value: Any) -> Any:
        if SQL_TYPES[type(value)] is target:
            return value
        if target is Type.TEXT:
            return to_text(value)
        if isinstance(value, str):
            return _from_text(target, value)
        if target is Type.DATE:
            return value.date()
        if target is Type.TIMESTAMP:
            return datetime(value.year, value.month, value.day)
        return _from_number(target, value)

    return cast


CASTS: dict[Type, Callable[[Any], Any]] = {
    kind: make_cast(kind) for kind in SQL_TYPES.values() if kind is not Type.NULL
}


_BYTEA_ESCAPE = re.compile(rb"\\(\\|[0-3][0-7]{2})")


def parse_bytea(text: str) -> bytes:
    r"""Decode text in PostgreSQL's input formats for BYTEA. Raises 22P02 for malformed hexadecimal text.

    Text that starts with `\x` is hexadecimal. In other text, `\\` is a backslash, `\101` is a byte in octal, and
    everything else stands for its UTF-8 bytes.
    """
    if not text.startswith("\\x"):
        return _BYTEA_ESCAPE.sub(lambda match: b"\\" if match[1] == b"\\" else bytes([int(match[1], 8)]), text.encode())
    try:
        return bytes.fromhex(text[2:])
    except ValueError:
        hint = "write pairs of hexadecimal digits after \\x, or CAST to BLOB for the bytes of the text itself"
        raise SqlError("22P02", f"{text[:40]!r} is not a value of BYTEA", hint=hint) from None


def fit_numeric(value: Decimal, digits: int, scale: int) -> Decimal:
    """The value of a column NUMERIC(digits, scale). Raises 22003."""
    if abs(scale) > NUMERIC_DIGITS_MAX:
        raise SqlError("22003", f"NUMERIC has at most {NUMERIC_DIGITS_MAX} digits")
    small = not value or value.adjusted() < digits - scale  # what is much larger cannot be rounded
    result = value.quantize(Decimal(1).scaleb(-scale), context=DECIMAL_CONTEXT) if small else value
    if result and result.adjusted() >= digits - scale:
        raise SqlError("22003", f"{value} does not fit NUMERIC({digits}, {scale})")
    return DECIMAL_CONTEXT.plus(result)  # there is no -0


# -- LIKE ----------------------------------------------------------------------------------------------------------


@lru_cache(PATTERN_CACHE_SIZE)
def _compile_like(like: str, escape: str, ignore_case: bool) -> re.Pattern[str]:
    """`%` is any text, `_` one character; `either`: large and small letters are the same.

    What stands between two `%` is taken where it first fits, and no other place is tried (an atomic group): a later
    place leaves less text to the rest, so it never fits where the first one does not. So no pattern takes long.
    """
    pieces = [""]
    chars = iter(like)
    for char in chars:
        if escape and char == escape:
            char = next(chars, "")
            if not char:
                raise SqlError("22P02", "a pattern ends with its escape character")
            pieces[-1] += re.escape(char)
        elif char == "%":
            pieces.append("")
        else:
            pieces[-1] += "." if char == "_" else re.escape(char)
    first, *between = pieces
    last = ".*" + between.pop() if between else ""
    regex = first + "".join(f"(?>.*?{piece})" for piece in between if piece) + last
    return re.compile(regex, re.DOTALL | re.IGNORECASE if ignore_case else re.DOTALL)


def like(value: str, pattern: str, escape: str = "", ignore_case: bool = False) -> bool:
    """Does the text match, large and small letters apart, or `either` alike?"""
    if len(escape) > 1:
        raise SqlError("22P02", "ESCAPE is followed by one character")
    return _compile_like(pattern, escape, ignore_case).fullmatch(value) is not None


def ilike(value: str, pattern: str, escape: str = "") -> bool:
    """Does the text match, whether its letters are large or small?"""
    return like(value, pattern, escape, ignore_case=True)
