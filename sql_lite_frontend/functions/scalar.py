"""The most basic scalar functions.

All functions here are strict: they return NULL if any argument is NULL. COALESCE, NULLIF and the other non-strict
functions are special forms in sql_lite_frontend/planner/binding/.
"""

import math
from collections.abc import Callable, Iterator
from decimal import ROUND_CEILING, ROUND_DOWN, ROUND_FLOOR, ROUND_HALF_UP, Decimal
from functools import partial
from typing import AnyStr

from argosy.sql.base import unicode
from argosy.sql.base.errors import SqlError
from argosy.sql.base.floats import NAN
from argosy.sql.base.rows import Value
from argosy.sql.base.values import (
    WIDE_CONTEXT,
    check_integer,
    check_real,
    fit_numeric,
    normalize_numeric,
    place_unit,
    scale_of,
)
from argosy.sql.functions import date_time, long_text
from argosy.sql.functions.registry import Function, in_argosy, in_both, in_postgres
lazy from argosy.sql.functions.limits import check_length, check_text_length

ROUND_PLACES_MAX = 300


def _substr(text: Value, start: int, length: int | None = None) -> Value:
    """Return a substring as SQLite does: `start` counts from 1, or from the end if it is negative."""
    size = len(text)
    first = start - 1 if start > 0 else (size + start if start < 0 else -1)
    if length is None:
        return text[max(first, 0) :]
    first, last = (first, first + length) if length >= 0 else (first + length, first)
    return text[max(first, 0) : max(last, 0)]


def round_half_away(value: Value, places: int = 0, rounding: str = ROUND_HALF_UP) -> Value:
    """Round to `places` decimal places, by default with ties away from zero."""
    if abs(places) > ROUND_PLACES_MAX:
        raise SqlError("22003", f"ROUND supports at most {ROUND_PLACES_MAX} decimal places")
    exact = value if isinstance(value, Decimal) else Decimal(repr(check_real(value)))
    if scale_of(exact) <= places:
        return value
    result = exact.quantize(place_unit(places), rounding, WIDE_CONTEXT)
    return normalize_numeric(result) if isinstance(value, Decimal) else check_real(float(result))


def sign(value: Value) -> int:
    """Return -1, 0 or 1."""
    return int(value > 0) - int(value < 0)


def _checked_math(function: Callable[..., float]) -> Callable[..., float]:
    def calculate(*values: float) -> float:
        try:
            return check_real(function(*values))
        except ValueError, OverflowError:
            arguments = ", ".join(map(repr, values))
            raise SqlError("22003", f"{function.__name__}({arguments}) is undefined or out of range for REAL") from None

    return calculate


def power(base: float, exponent: float) -> float:
    """Raise a REAL to a power. Raises 2201F or 22003."""
    try:
        result = base**exponent
    except ZeroDivisionError:
        raise SqlError("2201F", "cannot raise zero to a negative power") from None
    except OverflowError:
        raise SqlError("22003", "value is out of range for REAL") from None
    if isinstance(result, complex):
        raise SqlError("2201F", "cannot raise a negative number to a fractional power")
    return check_real(result)


def _rounding(names: str, rounding: str, round_float: Callable[[float], int]) -> Iterator[Function]:
    define = partial(in_argosy, names, pushdown=True)
    yield define("int8", "int8", lambda value: value)
    yield define("numeric", "numeric", lambda value: normalize_numeric(value.to_integral_value(rounding)))
    yield define("float8", "float8", lambda value: float(round_float(check_real(value))))


def _trimming(define: Callable[..., Function], name: str, strip: Callable[..., str]) -> Iterator[Function]:
    yield define(name, "text", "text", lambda text: strip(text, " "), pushdown=True)
    yield define(name, "text text", "text", partial(long_text.trim, left=name != "rtrim", right=name != "ltrim"))


def _left(text: str, count: int) -> str:
    """Return the first `count` characters, or all but the last `-count` if `count` is negative."""
    return text[:count]


def _right(text: str, count: int) -> str:
    return text[-count:] if count else ""


def _repeat(text: str, count: int) -> str:
    check_length(len(text) * count)
    return text * count


def _make_pad(left: bool) -> Callable[..., str]:
    def pad(text: str, length: int, fill: str = " ") -> str:
        missing = length - len(text)
        if missing <= 0 or not fill:
            return text[: max(0, length)]
        check_length(length)
        padding = (fill * (missing // len(fill) + 1))[:missing]
        return padding + text if left else text + padding

    return pad


def _chr(code: int) -> str:
    if not 0 < code < 0x110000 or 0xD800 <= code < 0xE000:
        raise SqlError("22003", f"{code} is not a valid character code")
    return chr(code)


def concat(*texts: str) -> str:
    """Join texts, within the limit on the size of a result."""
    return check_text_length("".join(texts))


def _position[AnyStr: (str, bytes)](text: AnyStr, part: AnyStr) -> int:
    return long_text.find(text, part) + 1


sqrt = _checked_math(math.sqrt)
_truncate = partial(round_half_away, rounding=ROUND_DOWN)
_REAL_FUNCTIONS = (
    "log10", "sin", "cos", "tan", "asin", "acos", "atan", "radians", "degrees", "cbrt", "log2", "sinh", "cosh", "tanh",
)  # fmt: skip
FUNCTIONS = (
    in_argosy("abs", "int8", "int8", lambda value: check_integer(abs(value)), pushdown=True),
    in_argosy("abs", "numeric", "numeric", Decimal.copy_abs, pushdown=True),  # `abs` would round to 28 digits.
    in_argosy("abs", "float8", "float8", lambda value: value if value is NAN else abs(value), pushdown=True),
    in_argosy("sign", "int8/numeric/float8", "int8", sign, pushdown=True),
    in_argosy("round", "int8", "int8", lambda value: value, pushdown=True),
    *(in_argosy("round", f"{each} int8?", each, round_half_away, pushdown=True) for each in ("numeric", "float8")),
    in_argosy("fit", "numeric int8 int8", "numeric", fit_numeric, internal=True),
    *_rounding("floor", ROUND_FLOOR, math.floor),
    *_rounding("ceil ceiling", ROUND_CEILING, math.ceil),
    *_rounding("trunc", ROUND_DOWN, math.trunc),
    *(in_argosy("trunc", f"{each} int8", each, _truncate, pushdown=True) for each in ("numeric", "float8")),
    in_argosy("pi", "", "float8", lambda: math.pi),
    in_argosy("ln", "float8", "float8", _checked_math(math.log), pushdown=True),
    in_argosy("exp", "float8", "float8", _checked_math(math.exp), pushdown=True),
    in_argosy("sqrt", "float8", "float8", sqrt, pushdown=True),
    *(in_argosy(name, "float8", "float8", _checked_math(getattr(math, name))) for name in _REAL_FUNCTIONS),
    in_argosy("atan2", "float8 float8", "float8", _checked_math(math.atan2)),
    in_argosy("power pow", "float8 float8", "float8", power),
    in_both("length char_length character_length", "text", "int4", len, pushdown=True),
    in_both("length", "bytea", "int4", len, pushdown=True),
    in_both("octet_length", "bytea", "int4", len, pushdown=True),
    in_both("octet_length", "text", "int4", lambda text: len(text.encode("utf-8")), pushdown=True),
    in_both("lower", "text", "text", unicode.lower, pushdown=True),
    in_both("upper", "text", "text", unicode.upper, pushdown=True),
    *(in_argosy("substr substring", f"{each} int8 int8?", each, _substr, pushdown=True) for each in ("text", "bytea")),
    *_trimming(in_argosy, "trim", str.strip),
    *_trimming(in_both, "btrim", str.strip),
    *_trimming(in_both, "ltrim", str.lstrip),
    *_trimming(in_both, "rtrim", str.rstrip),
    in_both("replace", "text text text", "text", long_text.replace),
    in_argosy("instr", "text text", "int8", _position),
    in_both("strpos", "text text", "int4", _position),
    in_argosy("instr strpos", "bytea bytea", "int8", _position),
    *(in_postgres("position", f"{each} {each}", "int4", _position) for each in ("text", "bytea")),
    in_both("left", "text int4", "text", _left, pushdown=True),
    in_both("right", "text int4", "text", _right, pushdown=True),
    in_both("reverse", "text", "text", lambda text: text[::-1]),
    in_argosy("repeat", "text int8", "text", _repeat),
    in_argosy("lpad", "text int8 text?", "text", _make_pad(True)),
    in_argosy("rpad", "text int8 text?", "text", _make_pad(False)),
    in_both("starts_with", "text text", "bool", str.startswith, pushdown=True),
    in_both("ascii", "text", "int4", lambda text: ord(text[0]) if text else 0),
    in_argosy("chr", "int8", "text", _chr),
    in_argosy("strftime", "text timestamp", "text", date_time.strftime),
    in_argosy("hex", "bytea", "text", lambda value: value.hex().upper()),
    in_argosy("hex", "text", "text", lambda text: check_text_length(text.encode().hex().upper())),
)
