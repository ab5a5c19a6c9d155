"""The text formats and the ranges of PostgreSQL's numbers."""

import re
from decimal import Decimal, InvalidOperation
from functools import partial
from math import inf, isfinite

from argosy.sql.base.errors import SqlError
from argosy.sql.base.floats import NAN, to_single
from argosy.sql.base.values import DECIMAL_CONTEXT, NUMERIC_CHARS_MAX, normalize_numeric, round_to_scale

SPACE = " \t\n\r\v\f"
INTEGER_BITS = {"smallint": 16, "integer": 32, "bigint": 64}
OID_LIMIT = 1 << 32
# A float is written with an exponent if it has more digits than this before the point.
_DOUBLE_DIGITS, _SINGLE_DIGITS = 15, 6

_DIGITS = r"[0-9]++(?>_[0-9]++)*+"
_INTEGER = re.compile(rf"[+-]?(?:({_DIGITS})|0x(?>_?[0-9a-f])++|0o(?>_?[0-7])++|0b(?>_?[01])++)", re.IGNORECASE)
_DECIMAL = re.compile(rf"[+-]?({_DIGITS}(?:\.(?:{_DIGITS})?)?|\.{_DIGITS})(?:e[+-]?[0-9]+)?", re.IGNORECASE)
_SPECIAL = {sign + word: float(sign + "inf") for sign in ("", "+", "-") for word in ("inf", "infinity")} | {"nan": NAN}


def invalid_input(type_name: str, text: str, state: str = "22P02", hint: str = "") -> SqlError:
    """Return the error for text that is not a value of a type."""
    return SqlError(state, f'invalid input syntax for type {type_name}: "{text[:200]}"', hint=hint)


def _out_of_range(type_name: str, text: str) -> SqlError:
    return SqlError("22003", f'value "{text[:200]}" is out of range for type {type_name}')


def _read_whole(type_name: str, text: str, low: int, high: int) -> int:
    match = _INTEGER.fullmatch(text.strip(SPACE))
    if match is None:
        raise invalid_input(type_name, text)
    if len(text) > NUMERIC_CHARS_MAX or not low <= (value := int(match[0], 10 if match[1] else 0)) < high:
        raise _out_of_range(type_name, text)
    return value


def safe_digits(read: object) -> int:
    """Return up to how many plain digits a type's reader gives the same as `int`. That is 0 for most types."""
    if isinstance(read, partial) and read.func is read_integer:
        return len(str(1 << INTEGER_BITS[read.args[0]] - 1)) - 1
    return 0


def read_integer(type_name: str, text: str) -> int:
    """Read a smallint, an integer or a bigint. Raises 22P02 or 22003."""
    limit = 1 << INTEGER_BITS[type_name] - 1
    if len(text) < 20 and text.isascii() and text.isdigit() and (value := int(text)) < limit:
        return value
    return _read_whole(type_name, text, -limit, limit)


def read_oid(text: str) -> int:
    """Read an OID, in which a negative number wraps around. Raises 22P02 or 22003."""
    return _read_whole("oid", text, -OID_LIMIT // 2, OID_LIMIT) % OID_LIMIT


def read_double(text: str, type_name: str = "double precision") -> float:
    """Read a double precision number. Raises 22P02 or 22003."""
    stripped = text.strip(SPACE)
    match = _DECIMAL.fullmatch(stripped)
    if match is None or "_" in text:
        if stripped.lower() not in _SPECIAL:
            raise invalid_input(type_name, text)
        return _SPECIAL[stripped.lower()]
    value = float(stripped)
    if not isfinite(value) or (not value and match[1].strip("0.")):
        raise _out_of_range(type_name, text)
    return value


def read_single(text: str) -> float:
    """Read a real. Raises 22P02 or 22003."""
    return to_single(read_double(text, "real"))


def special_numeric_error() -> SqlError:
    """Return the error for a NUMERIC that is NaN or infinite."""
    return SqlError("0A000", "NaN and Infinity are not supported for type numeric", hint="use double precision")


def read_numeric(text: str) -> Decimal:
    """Read a NUMERIC. Raises 22P02, 22003 or 0A000."""
    stripped = text.strip(SPACE)
    if stripped.lower() in _SPECIAL:
        raise special_numeric_error()
    is_decimal = _DECIMAL.fullmatch(stripped)
    if not is_decimal and not _INTEGER.fullmatch(stripped):
        raise invalid_input("numeric", text)
    try:
        if len(stripped) <= NUMERIC_CHARS_MAX:
            return normalize_numeric(Decimal(stripped if is_decimal else int(stripped, 0)))
    except InvalidOperation:
        pass
    raise _out_of_range("numeric", text)


def fit_precision(digits: int, scale: int, value: Decimal) -> Decimal:
    """Round to NUMERIC(digits, scale). Raises 22003."""
    whole = digits - scale
    value = round_to_scale(value, scale)
    if value and value.adjusted() >= whole:
        hint = f"a field with precision {digits}, scale {scale} must round to an absolute value less than 10^{whole}"
        raise SqlError("22003", "numeric field overflow", hint=hint)
    return value


def _write_shortest(digits: str, value: float, limit: int) -> str:
    if not -inf < value < inf:
        return "Infinity" if value == inf else "-Infinity" if value == -inf else "NaN"
    number = Decimal(digits).normalize(DECIMAL_CONTEXT)
    exponent = number.adjusted()
    return f"{number:f}" if -4 <= exponent < limit else f"{number.scaleb(-exponent, DECIMAL_CONTEXT):f}e{exponent:+03}"


def write_double(value: float) -> str:
    """Return the shortest text that reads back as the same double precision number."""
    if 1e-4 <= abs(value) < 1e15:
        return repr(value).removesuffix(".0")
    return _write_shortest(repr(value), value, _DOUBLE_DIGITS)


def write_single(value: float) -> str:
    """Return the shortest text that reads back as the same real."""
    for count in range(1 if abs(value) < 1e-37 else _SINGLE_DIGITS, 10):
        digits = f"{value:.{count}g}"
        if abs(float(digits)) < 3.40282356e38 and to_single(float(digits)) == value:
            break
    return _write_shortest(digits, value, _SINGLE_DIGITS)
