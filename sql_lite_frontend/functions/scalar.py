"""Scalar functions: their signatures and the most basic implementations.

All functions here are strict: they return NULL if any argument is NULL. COALESCE, NULLIF and the other non-strict
functions are special forms in sql_lite_frontend/planner/binding/.
"""

import math
from collections.abc import Callable
from decimal import ROUND_CEILING, ROUND_DOWN, ROUND_FLOOR, ROUND_HALF_UP, Decimal
from functools import partial
from typing import Any

from argosy.sql.base.errors import SqlError
from argosy.sql.base.floats import NAN
from argosy.sql.base.types import Type
from argosy.sql.base.values import (
    DECIMAL_CONTEXT,
    NUMERIC_PLACES_MAX,
    check_integer,
    check_real,
    fit_numeric,
    normalize_numeric,
)
from argosy.sql.functions import date_time
from argosy.sql.functions.library import json_values, numbers, patterns, templates, time_input, times
from argosy.sql.functions.library import text as text_functions
from argosy.sql.functions.signature import Overloads, Signature, check_length, check_text_length

ROUND_PLACES_MAX = 300

INT, NUM, REAL, TEXT, BLOB = Type.INTEGER, Type.NUMERIC, Type.REAL, Type.TEXT, Type.BLOB


def _substr(text: Any, start: int, length: int | None = None) -> Any:
    """Return a substring as SQLite does: `start` counts from 1, or from the end if it is negative."""
    size = len(text)
    first = start - 1 if start > 0 else (size + start if start < 0 else -1)
    if length is None:
        return text[max(first, 0) :]
    first, last = (first, first + length) if length >= 0 else (first + length, first)
    return text[max(first, 0) : max(last, 0)]


def round_half_away(value: Any, places: int = 0, rounding: str = ROUND_HALF_UP) -> Any:
    """Round to `places` decimal places, by default with ties away from zero."""
    if abs(places) > ROUND_PLACES_MAX:
        raise SqlError("22003", f"ROUND supports at most {ROUND_PLACES_MAX} decimal places")
    exact = value if isinstance(value, Decimal) else Decimal(repr(check_real(value)))
    if exact.as_tuple().exponent >= -places and places >= 0:  # type: ignore[operator]
        return value
    result = exact.quantize(Decimal(1).scaleb(-places), rounding=rounding, context=WIDE_CONTEXT)
    return normalize_numeric(result) if isinstance(value, Decimal) else check_real(float(result))


WIDE_CONTEXT = DECIMAL_CONTEXT.copy()
WIDE_CONTEXT.prec = NUMERIC_PLACES_MAX + 1


def sign(value: Any) -> int:
    """Return -1, 0 or 1."""
    return int(value > 0) - int(value < 0)


def _replace(text: str, old: str, new: str) -> str:
    if not old:
        return text
    check_length(len(text) + text.count(old) * max(0, len(new) - len(old)))
    return text.replace(old, new)


def _checked_math(function: Callable[..., float]) -> Callable[..., float]:
    def calculate(*values: float) -> float:
        try:
            return check_real(function(*values))
        except (ValueError, OverflowError):
            arguments = ", ".join(map(repr, values))
            raise SqlError("22003", f"{function.__name__}({arguments}) is undefined or out of range for REAL") from None

    return calculate


def _power(base: float, exponent: float) -> float:
    try:
        result = base**exponent
    except ZeroDivisionError:
        raise SqlError("2201F", "cannot raise zero to a negative power") from None
    except OverflowError:
        raise SqlError("22003", "value is out of range for REAL") from None
    if isinstance(result, complex):
        raise SqlError("2201F", "cannot raise a negative number to a fractional power")
    return check_real(result)


def _rounding_signatures(rounding: str, round_float: Callable[[float], int]) -> list[Signature]:
    return [
        Signature((INT,), INT, lambda value: value),
        Signature((NUM,), NUM, lambda value: normalize_numeric(value.to_integral_value(rounding))),
        Signature((REAL,), REAL, lambda value: float(round_float(check_real(value)))),
    ]


def _trim_signatures(strip: Callable[..., str]) -> list[Signature]:
    return [
        Signature((TEXT,), TEXT, lambda text: strip(text, " ")),
        Signature((TEXT, TEXT), TEXT, lambda text, chars: strip(text, chars)),
    ]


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


def _concat(*texts: Any) -> Any:
    return check_text_length("".join(texts))


FUNCTIONS: Overloads = {
    "abs": [
        Signature((INT,), INT, lambda value: check_integer(abs(value))),
        Signature((NUM,), NUM, Decimal.copy_abs),  # `abs` would round to the default context's precision.
        Signature((REAL,), REAL, lambda value: value if value is NAN else abs(value)),
    ],
    "sign": [Signature((each,), INT, sign) for each in (INT, NUM, REAL)],
    "round": [
        Signature((INT,), INT, lambda value: value),
        Signature((NUM,), NUM, round_half_away),
        Signature((NUM, INT), NUM, round_half_away),
        Signature((REAL,), REAL, round_half_away),
        Signature((REAL, INT), REAL, round_half_away),
    ],
    "fit": [Signature((NUM, INT, INT), NUM, fit_numeric)],
    "floor": _rounding_signatures(ROUND_FLOOR, math.floor),
    "ceil": _rounding_signatures(ROUND_CEILING, math.ceil),
    "trunc": _rounding_signatures(ROUND_DOWN, math.trunc),
    "pi": [Signature((), REAL, lambda: math.pi)],
    "ln": [Signature((REAL,), REAL, _checked_math(math.log))],
    "atan2": [Signature((REAL, REAL), REAL, _checked_math(math.atan2))],
    "power": [Signature((REAL, REAL), REAL, _power)],
    "length": [Signature((TEXT,), INT, len), Signature((BLOB,), INT, len)],
    "octet_length": [Signature((BLOB,), INT, len), Signature((TEXT,), INT, lambda text: len(text.encode("utf-8")))],
    "lower": [Signature((TEXT,), TEXT, str.lower)],
    "upper": [Signature((TEXT,), TEXT, str.upper)],
    "substr": [Signature((each, INT, *more), each, _substr) for each in (TEXT, BLOB) for more in ((), (INT,))],
    "trim": _trim_signatures(str.strip),
    "ltrim": _trim_signatures(str.lstrip),
    "rtrim": _trim_signatures(str.rstrip),
    "replace": [Signature((TEXT, TEXT, TEXT), TEXT, _replace)],
    "instr": [Signature((each, each), INT, lambda text, part: text.find(part) + 1) for each in (TEXT, BLOB)],
    "left": [Signature((TEXT, INT), TEXT, _left)],
    "right": [Signature((TEXT, INT), TEXT, _right)],
    "reverse": [Signature((TEXT,), TEXT, lambda text: text[::-1])],
    "repeat": [Signature((TEXT, INT), TEXT, _repeat)],
    "lpad": [Signature((TEXT, INT, *more), TEXT, _make_pad(True)) for more in ((), (TEXT,))],
    "rpad": [Signature((TEXT, INT, *more), TEXT, _make_pad(False)) for more in ((), (TEXT,))],
    "starts_with": [Signature((TEXT, TEXT), Type.BOOLEAN, str.startswith)],
    "ascii": [Signature((TEXT,), INT, lambda text: ord(text[0]) if text else 0)],
    "chr": [Signature((INT,), TEXT, _chr)],
    "strftime": [Signature((TEXT, Type.TIMESTAMP), TEXT, date_time.strftime)],
    "hex": [
        Signature((BLOB,), TEXT, lambda value: value.hex().upper()),
        Signature((TEXT,), TEXT, lambda text: check_text_length(text.encode().hex().upper())),
    ],
}
FUNCTIONS |= {
    name: [Signature((REAL,), REAL, _checked_math(getattr(math, name)))]
    for name in (
        "sqrt",
        "exp",
        "log10",
        "sin",
        "cos",
        "tan",
        "asin",
        "acos",
        "atan",
        "radians",
        "degrees",
        "cbrt",
        "log2",
        "sinh",
        "cosh",
        "tanh",
    )
}
for _topic in (json_values, numbers, patterns, templates, text_functions, time_input, times):
    FUNCTIONS |= {name: FUNCTIONS.get(name, []) + signatures for name, signatures in _topic.FUNCTIONS.items()}
FUNCTIONS["trunc"] += [
    Signature((each, INT), each, partial(round_half_away, rounding=ROUND_DOWN)) for each in (NUM, REAL)
]
FUNCTIONS["btrim"] = FUNCTIONS["trim"]
FUNCTIONS["strpos"] = FUNCTIONS["instr"]
FUNCTIONS["ceiling"] = FUNCTIONS["ceil"]
FUNCTIONS["pow"] = FUNCTIONS["power"]
FUNCTIONS["substring"] = [*FUNCTIONS["substr"], patterns.SUBSTRING]
FUNCTIONS["char_length"] = FUNCTIONS["character_length"] = [FUNCTIONS["length"][0]]
# The parser generates calls of these functions for CAST to NUMERIC(p, s) and for operators. Users are not shown them.
INTERNAL_FUNCTIONS = ("fit", "interval", "nocase", "similar_to", "glob_match")
PUBLIC_FUNCTIONS = tuple(name for name in FUNCTIONS if name[0].isalpha() and name not in INTERNAL_FUNCTIONS)

CONCAT = {TEXT: _concat, BLOB: lambda left, right: left + right}
