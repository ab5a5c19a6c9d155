"""Splitting, encoding, hashing and formatting of text."""

import base64
import hashlib
import re
from collections.abc import Callable
from decimal import Decimal

from argosy.sql.base import unicode
from argosy.sql.base.datatypes.registry import CASTS, to_text
from argosy.sql.base.errors import SqlError
from argosy.sql.base.lexical import join_surrogates, quote_text, quote_unless_plain
from argosy.sql.base.pausing import paced, paced_sub
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type
from argosy.sql.functions import long_text
from argosy.sql.functions.registry import in_argosy, in_both
lazy from argosy.sql.functions.limits import check_length, check_text_length

_UNICODE_ESCAPE = re.compile(r"\\(?:\\|u?([0-9a-fA-F]{4})|\+([0-9a-fA-F]{6})|U([0-9a-fA-F]{8})|)")
_FORMAT_FIELD = re.compile(
    r"%(?:(?P<position>[1-9][0-9]{0,3})\$)?(?P<flags>[-+ 0#,]*+)"
    r"(?P<width>[0-9]{0,8})(?:\.(?P<places>[0-9]{0,8}))?l*(?P<code>.?)",
    re.DOTALL,
)
_ENCODINGS: dict[str, tuple[Callable[[bytes], str], Callable[[str], bytes]]] = {
    "hex": (bytes.hex, bytes.fromhex),
    "base64": (
        lambda data: base64.encodebytes(data).decode().rstrip("\n"),
        lambda text: base64.b64decode("".join(text.split()), validate=True),
    ),
}


def _split_part(text: str, delimiter: str, number: int) -> str:
    if not number:
        raise SqlError("22023", "split_part counts fields from 1, or from -1 at the end")
    parts = long_text.split(text, delimiter) if delimiter else [text]
    return parts[number - (number > 0)] if abs(number) <= len(parts) else ""


def _translate(text: str, old: str, new: str) -> str:
    return text.translate({ord(char): new[i : i + 1] for i, char in paced(reversed(list(enumerate(old))))})


def _characters(*codes: int) -> str:
    """Evaluate SQLite's `char`, which unlike `chr` accepts zero."""
    for code in codes:
        if not 0 <= code < 0x110000 or 0xD800 <= code < 0xE000:
            raise SqlError("22003", f"{code} is not a valid character code")
    return "".join(map(chr, codes))


def _unistr(text: str) -> str:
    def decode(match: re.Match[str]) -> str:
        return "\\" if match[0] == "\\\\" else chr(int(match[1] or match[2] or match[3] or "", 16))

    try:
        return join_surrogates(paced_sub(_UNICODE_ESCAPE, decode, text))
    except ValueError, OverflowError:
        hint = r"write \\, \XXXX, \uXXXX, \+XXXXXX or \UXXXXXXXX"
        raise SqlError("22P02", f"{text[:40]!r} has an invalid Unicode escape", hint=hint) from None


def _encoding(name: str) -> tuple[Callable[[bytes], str], Callable[[str], bytes]]:
    if name.lower() not in _ENCODINGS:
        raise SqlError("22023", f"unknown encoding {name[:40]!r}", hint="use 'hex' or 'base64'")
    return _ENCODINGS[name.lower()]


def _decode(text: str, name: str = "hex") -> bytes:
    try:
        return _encoding(name)[1](text)
    except ValueError:
        raise SqlError("22P02", f"{text[:40]!r} is not valid {name}") from None


def _zeroblob(count: int) -> bytes:
    check_length(count)
    return bytes(max(count, 0))


def _md5(data: bytes) -> str:
    return hashlib.md5(data, usedforsecurity=False).hexdigest()


def quote(value: Value) -> str:
    """Return a value, or None, as a SQL literal."""
    if value is None:
        return "NULL"
    if isinstance(value, bytes):
        return check_text_length(f"X'{value.hex().upper()}'")
    return to_text(value) if isinstance(value, (int, float, Decimal)) else _quote_text(to_text(value))


def any_type_name(value: tuple[int, Value] | None) -> str:
    """Evaluate `typeof` for a value of type ANY."""
    return "null" if value is None else {int: "integer", float: "real", str: "text"}[type(value[1])]


def _quote_text(text: str) -> str:
    return check_text_length(quote_text(text))


def _quote_ident(name: str) -> str:
    return name if (quoted := quote_unless_plain(name)) == name else check_text_length(quoted)


def concat_ws(separator: str | None, *texts: str | None) -> str | None:
    """Join the texts that are not NULL."""
    if separator is None:
        return None
    parts = [each for each in texts if each is not None]
    check_length(sum(map(len, parts)) + len(separator) * (len(parts) - 1))
    return separator.join(parts)


def printf(template: str | None, *values: Value) -> str | None:
    """Evaluate SQLite's `printf` or PostgreSQL's `format`, whose codes do not conflict. NULL is empty text or zero."""
    position = length = 0

    def replace(field: re.Match[str]) -> str:
        nonlocal position, length
        if field["code"] == "%":
            return "%"
        position = int(field["position"] or position + 1)
        if position > len(values):
            raise SqlError("22023", f"the format needs {position} arguments, but has {len(values)}")
        check_length(max(int(field["width"] or 0), int(field["places"] or 0)))
        text = _format_field(field, values[position - 1])
        length += len(text)
        check_length(length)
        return text

    return None if template is None else paced_sub(_FORMAT_FIELD, replace, template)


_TEXT_CODES: dict[str, Callable[[str], str]] = {
    "s": str,
    "c": lambda text: text[:1],
    "q": lambda text: text.replace("'", "''"),
    "Q": _quote_text,
    "L": _quote_text,
    "I": _quote_ident,
}


def _format_field(field: re.Match[str], value: Value) -> str:
    flags, width, places, code = field.group("flags", "width", "places", "code")
    if code in _TEXT_CODES:
        text = "" if value is None else to_text(value)[: None if places is None else int(places or 0)]
        text = "NULL" if value is None and code in "QL" else _TEXT_CODES[code](text)
        return text.ljust(int(width or 0)) if "-" in flags else text.rjust(int(width or 0))
    if not code or code not in "diuxXofeEgG":
        hint = "use %s, %d, %f, %e, %g, %x, %o, %c, %q, %Q, %L or %I, and %% for a percent sign"
        raise SqlError("22023", f"unknown format code {field[0][:40]!r}", hint=hint)
    if not isinstance(value, (int, float, Decimal)):
        value = 0 if value is None else CASTS[Type.NUMERIC](to_text(value))
    return _format_number(value, flags, width, places, code)


def _format_number(value: int | float | Decimal, flags: str, width: str, places: str | None, code: str) -> str:
    sign = "+" if "+" in flags else " " * (" " in flags)
    padding = "<" * ("-" in flags) + sign + "#" * ("#" in flags) + "0" * ("0" in flags and "-" not in flags) + width
    grouping = "," * ("," in flags and code not in "xXo")
    if code in "feEgG":
        return format(CASTS[Type.REAL](value), f"{padding}{grouping}.{6 if places is None else int(places or 0)}{code}")
    if code in "di":
        digits = f"{sign}0{int(places or 0) + (value < 0 or bool(sign))}" if places else ""
        return format(int(value), f"{digits if places and not width else padding}{grouping}d")
    return format(int(value) % (1 << 64), f"{padding}{grouping}{code.replace('u', 'd')}")


FUNCTIONS = (
    in_both("split_part", "text text int4", "text", _split_part),
    in_both("translate", "text text text", "text", _translate),
    in_both("initcap", "text", "text", unicode.capitalize_words),
    in_argosy("char", "int8...", "text", _characters),
    in_argosy("unicode", "text", "int8", lambda text: ord(text[0]) if text else None, nullable=True),
    in_argosy("unistr", "text", "text", _unistr),
    in_both("bit_length", "text", "int4", lambda text: 8 * len(text.encode())),
    in_both("bit_length", "bytea", "int4", lambda data: 8 * len(data)),
    in_both("md5", "text", "text", lambda text: _md5(text.encode())),
    in_both("md5", "bytea", "text", _md5),
    in_argosy("sha256", "bytea", "bytea", lambda data: hashlib.sha256(data).digest()),
    in_argosy("sha256", "text", "bytea", lambda text: hashlib.sha256(text.encode()).digest()),
    in_argosy("encode", "bytea text", "text", lambda data, name: check_text_length(_encoding(name)[0](data))),
    in_argosy("decode", "text text", "bytea", _decode),
    in_argosy("unhex", "text", "bytea", _decode),
    in_both("to_hex", "int8", "text", lambda value: f"{value % (1 << 64):x}"),
    in_argosy("zeroblob", "int8", "bytea", _zeroblob),
    in_argosy("quote_ident", "text", "text", _quote_ident),
    in_argosy("quote_literal", "text", "text", _quote_text),
    # SQLite folds only ASCII.
    in_argosy("nocase", "text", "text", lambda text: text.encode().lower().decode(), internal=True),
)
