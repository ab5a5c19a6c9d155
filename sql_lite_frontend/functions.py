"""Functions by name: which types they take, what type they give, and what computes them.

Owns the scalar functions, all of which are NULL for a NULL argument. Those that treat NULL otherwise (COALESCE,
NULLIF, …) are forms of the binder. Does not own aggregates (sql_lite_frontend/aggregates.py) nor operators
(sql_lite_frontend/values.py). Read next: sql_lite_frontend/binder.py.
"""

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from decimal import ROUND_CEILING, ROUND_DOWN, ROUND_FLOOR, ROUND_HALF_UP, Decimal
from typing import Any

from sql_lite_frontend import times
from sql_lite_frontend.errors import SqlError
from sql_lite_frontend.types import TIMES, Type
from sql_lite_frontend.values import CONTEXT, NUMERIC_PLACES_MAX, fit_numeric, integer, numeric, real

TEXT_BYTES_MAX = 1 << 20  # of a text that a function makes longer
ROUND_PLACES_MAX = 300

Z, N, R, T, B = Type.INTEGER, Type.NUMERIC, Type.REAL, Type.TEXT, Type.BLOB


@dataclass(frozen=True, slots=True)
class Signature:
    """One way to call a function."""

    takes: tuple[Type, ...]
    gives: Type
    compute: Callable[..., Any]


def _substr(text: Any, start: int, length: int | None = None) -> Any:
    """From the `start`th letter, counted from 1, or from the end if negative, as SQLite does."""
    size = len(text)
    first = start - 1 if start > 0 else (size + start if start < 0 else -1)
    if length is None:
        return text[max(first, 0) :]
    first, last = (first, first + length) if length >= 0 else (first + length, first)
    return text[max(first, 0) : max(last, 0)]


def round_half_away(value: Any, places: int = 0) -> Any:
    """Half away from zero."""
    if abs(places) > ROUND_PLACES_MAX:
        raise SqlError("22003", f"ROUND to at most {ROUND_PLACES_MAX} places")
    exact = value if isinstance(value, Decimal) else Decimal(repr(value))
    if exact.as_tuple().exponent >= -places and places >= 0:  # type: ignore[operator]
        return value
    made = exact.quantize(Decimal(1).scaleb(-places), rounding=ROUND_HALF_UP, context=CONTEXT_WIDE)
    return numeric(made) if isinstance(value, Decimal) else real(float(made))


CONTEXT_WIDE = CONTEXT.copy()
CONTEXT_WIDE.prec = NUMERIC_PLACES_MAX + 1


def sign(value: Any) -> int:
    """Return -1, 0 or 1."""
    return int(value > 0) - int(value < 0)


def _check_letters(count: int) -> None:
    """Raises 22003 for a text that would be too long."""
    if count > TEXT_BYTES_MAX:
        raise SqlError("22003", f"a function makes a text of at most {TEXT_BYTES_MAX} letters")


def limited(text: str) -> str:
    """The text, if it is not too long. Raises 22003."""
    _check_letters(len(text))
    return text


def _replace(text: str, old: str, new: str) -> str:
    if not old:
        return text
    _check_letters(len(text) + text.count(old) * max(0, len(new) - len(old)))
    return text.replace(old, new)


def _calculated(function: Callable[..., float]) -> Callable[..., float]:
    def calculate(*values: float) -> float:
        try:
            return real(function(*values))
        except (ValueError, OverflowError):
            said = ", ".join(map(repr, values))
            raise SqlError("22003", f"{function.__name__} of {said} is no REAL") from None

    return calculate


def _power(base: float, exponent: float) -> float:
    try:
        made = base**exponent
    except (OverflowError, ZeroDivisionError):
        raise SqlError("22003", "the result is too large for REAL") from None
    if isinstance(made, complex):
        raise SqlError("22003", "a root of a number below zero")
    return real(made)


def _whole(rounding: str, rounded: Callable[[float], int]) -> list[Signature]:
    return [
        Signature((Z,), Z, lambda value: value),
        Signature((N,), N, lambda value: numeric(value.to_integral_value(rounding))),
        Signature((R,), R, lambda value: float(rounded(value))),
    ]


def _strip(way: Callable[..., str]) -> list[Signature]:
    return [Signature((T,), T, lambda text: way(text, " ")), Signature((T, T), T, lambda text, what: way(text, what))]


def _left(text: str, count: int) -> str:
    """So many letters; below zero all but so many."""
    return text[:count]


def _right(text: str, count: int) -> str:
    return text[-count:] if count else ""


def _repeat(text: str, count: int) -> str:
    _check_letters(len(text) * count)
    return text * count


def _pad(before: bool) -> Callable[..., str]:
    def pad(text: str, length: int, fill: str = " ") -> str:
        missing = length - len(text)
        if missing <= 0 or not fill:
            return text[: max(0, length)]
        _check_letters(length)
        more = (fill * (missing // len(fill) + 1))[:missing]
        return more + text if before else text + more

    return pad


def _letter(code: int) -> str:
    if not 0 < code < 0x110000 or 0xD800 <= code < 0xE000:
        raise SqlError("22003", f"{code} is no letter's number")
    return chr(code)


def _concat(*texts: Any) -> Any:
    return limited("".join(texts))


FUNCTIONS: dict[str, list[Signature]] = {
    "abs": [
        Signature((Z,), Z, lambda value: integer(abs(value))),
        Signature((N,), N, Decimal.copy_abs),  # abs would round it
        Signature((R,), R, abs),
    ],
    "sign": [Signature((each,), Z, sign) for each in (Z, N, R)],
    "round": [
        Signature((Z,), Z, lambda value: value),
        Signature((N,), N, round_half_away),
        Signature((N, Z), N, round_half_away),
        Signature((R,), R, round_half_away),
        Signature((R, Z), R, round_half_away),
    ],
    "fit": [Signature((N, Z, Z), N, fit_numeric)],
    "floor": _whole(ROUND_FLOOR, math.floor),
    "ceil": _whole(ROUND_CEILING, math.ceil),
    "trunc": _whole(ROUND_DOWN, math.trunc),
    "pi": [Signature((), R, lambda: math.pi)],
    "ln": [Signature((R,), R, _calculated(math.log))],
    "atan2": [Signature((R, R), R, _calculated(math.atan2))],
    "power": [Signature((R, R), R, _power)],
    "length": [Signature((T,), Z, len), Signature((B,), Z, len)],
    "octet_length": [Signature((B,), Z, len), Signature((T,), Z, lambda text: len(text.encode("utf-8")))],
    "lower": [Signature((T,), T, str.lower)],
    "upper": [Signature((T,), T, str.upper)],
    "substr": [Signature((each, Z, *more), each, _substr) for each in (T, B) for more in ((), (Z,))],
    "trim": _strip(str.strip),
    "ltrim": _strip(str.lstrip),
    "rtrim": _strip(str.rstrip),
    "replace": [Signature((T, T, T), T, _replace)],
    "instr": [Signature((each, each), Z, lambda text, part: text.find(part) + 1) for each in (T, B)],
    "left": [Signature((T, Z), T, _left)],
    "right": [Signature((T, Z), T, _right)],
    "reverse": [Signature((T,), T, lambda text: text[::-1])],
    "repeat": [Signature((T, Z), T, _repeat)],
    "lpad": [Signature((T, Z, *more), T, _pad(True)) for more in ((), (T,))],
    "rpad": [Signature((T, Z, *more), T, _pad(False)) for more in ((), (T,))],
    "starts_with": [Signature((T, T), Type.BOOLEAN, str.startswith)],
    "ascii": [Signature((T,), Z, lambda text: ord(text[0]) if text else 0)],
    "chr": [Signature((Z,), T, _letter)],
    "date_part": [Signature((T, each), Z, times.part) for each in TIMES],
    "date_trunc": [Signature((T, each), Type.TIMESTAMP, times.cut) for each in TIMES],
    "later": [Signature((each, Z, T), Type.TIMESTAMP, times.later) for each in TIMES],
    "strftime": [Signature((T, each), T, times.written) for each in TIMES],
    "hex": [Signature((B,), T, lambda value: value.hex().upper())],
}
FUNCTIONS |= {
    name: [Signature((R,), R, _calculated(getattr(math, name)))]
    for name in ("sqrt", "exp", "log10", "sin", "cos", "tan", "asin", "acos", "atan", "radians", "degrees")
}
FUNCTIONS["strpos"] = FUNCTIONS["instr"]
FUNCTIONS["ceiling"] = FUNCTIONS["ceil"]
FUNCTIONS["pow"] = FUNCTIONS["power"]
FUNCTIONS["substring"] = FUNCTIONS["substr"]
FUNCTIONS["char_length"] = [FUNCTIONS["length"][0]]

CONCAT = {T: _concat, B: lambda left, right: left + right}

_WIDER = {Z: (Z, Type.EXACT_REAL, N, R), Type.EXACT_REAL: (Type.EXACT_REAL, R), N: (N, R), R: (R,)}


def find(signatures: Sequence[Signature], types: Sequence[Type]) -> Signature | None:
    """Return the first signature that takes such arguments; NULL fits all, and numbers become wider."""
    for signature in signatures:
        if len(signature.takes) == len(types) and all(
            given is Type.NULL or wanted in _WIDER.get(given, (given,))
            for given, wanted in zip(types, signature.takes, strict=True)
        ):
            return signature
    return None
