"""Reading and writing of JSON text.

A JSON value is the text as it was written. A JSONB value is the canonical text that PostgreSQL prints: no duplicate
keys, keys ordered by length and then by bytes, and a space after each comma and colon.
Argosy's dialect compares both as text.
"""

import json
import re
import sys
from decimal import Decimal, DecimalException

from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import allow_pause, paced
from argosy.sql.base.rows import Value
lazy from argosy.node.base.nesting import is_too_deep

DEPTH_MAX = 100
EXPONENT_MAX = 1_000  # A number is written without an exponent, so this bounds its length.
EXPONENTS_MAX = 64 << 20  # This bounds the sum of the exponents in one value, which short text can make huge.
INTEGER_DIGITS_MAX = 4_300  # This is also the default limit of `int`, which a program can change.
NULL = "null"
_STRING_OR_NUMBER = re.compile(r'"(?>[^"\\]++|\\.)*+"|(-?[0-9]++)(\.[0-9]++)?')


def _read_number(text: str) -> Decimal:
    allow_pause()
    number = Decimal(text)
    if abs(number.adjusted()) > EXPONENT_MAX:
        raise ValueError("a number is out of range")
    return number


def _read_integer(text: str) -> int | Decimal:
    if len(text.removeprefix("-")) > INTEGER_DIGITS_MAX:
        raise ValueError("a number is out of range")
    return int(text) if len(text) <= sys.int_info.str_digits_check_threshold else Decimal(text)


def _refuse_constant(name: str) -> None:
    raise ValueError(f"{name} is not a number")


DECODER = json.JSONDecoder(parse_float=_read_number, parse_int=_read_integer, parse_constant=_refuse_constant)
_QUICK_DECODER = json.JSONDecoder(parse_float=_read_number, parse_constant=_refuse_constant)
quote = json.JSONEncoder(ensure_ascii=False).encode


def too_deep() -> SqlError:
    """Return the error for a value that is nested beyond `DEPTH_MAX`."""
    return SqlError("22P02", f"JSON value is nested more than {DEPTH_MAX} levels deep")


def load(text: str) -> Value:
    """Parse JSON text, with a `Decimal` for each fraction. Raises 22P02."""
    if is_too_deep(text, DEPTH_MAX):
        raise too_deep()
    try:
        value = (_QUICK_DECODER if sys.get_int_max_str_digits() == INTEGER_DIGITS_MAX else DECODER).decode(text)
        if "\\ud" in text or "\\uD" in text:  # Only an escape can produce an unpaired surrogate.
            dump(value).encode()
    except RecursionError:
        raise too_deep() from None
    except (ValueError, DecimalException) as error:
        reason = "it has an unpaired surrogate" if isinstance(error, UnicodeError) else str(error)[:100]
        raise SqlError("22P02", f"{text[:40]!r} is not a valid JSON value", hint=reason) from None
    return value


def dump(value: Value, canonical: bool = False) -> str:
    """Write a loaded value, either as canonical JSONB or without spaces, as SQLite does. Raises 22P02 or 54000."""
    return _dump(value, canonical, 0, [0])


def _dump(value: Value, canonical: bool, depth: int, exponents: list[int]) -> str:
    """Write a part of a value. `exponents` holds the sum for the numbers that have been written so far."""
    if isinstance(value, Decimal):
        exponents[0] += abs(value.adjusted())
        if exponents[0] > EXPONENTS_MAX:
            raise SqlError("54000", f"the numbers of a JSON value expand to more than {EXPONENTS_MAX} digits")
        return f"{value:f}"
    if not isinstance(value, (dict, list)):
        return quote(value)
    if depth >= DEPTH_MAX:
        raise too_deep()
    comma, colon = (", ", ": ") if canonical else (",", ":")
    if isinstance(value, list):
        return "[" + comma.join([_dump(each, canonical, depth + 1, exponents) for each in paced(value)]) + "]"
    keys = sorted(value, key=lambda key: (len(key.encode()), key)) if canonical else value
    members = [quote(key) + colon + _dump(value[key], canonical, depth + 1, exponents) for key in paced(keys)]
    return "{" + comma.join(members) + "}"


def is_valid(text: str) -> bool:
    """Return whether `load` accepts the text."""
    try:
        load(text)
    except SqlError:
        return False
    return True


def to_json(text: str) -> str:
    """Return `text` if it is valid JSON. Raises 22P02."""
    load(text)
    return text


def to_jsonb(text: str) -> str:
    """Return the canonical form of JSON text. Raises 22P02."""
    return dump(load(text), canonical=True)


def normalize_numbers(text: str) -> str:
    """Return the one text that all equal JSONB values share, in which 1.50 is 1.5 and -0.0 is 0."""
    return _STRING_OR_NUMBER.sub(_shortest, text) if "." in text or "-0" in text else text


def _shortest(token: re.Match[str]) -> str:
    allow_pause()
    text = token[0].rstrip("0").removesuffix(".") if token[2] else token[0]
    return "0" if text == "-0" else text
