"""PostgreSQL's functions of text and bytea."""

import encodings.cp1252  # noqa: F401  Its first use would import it under the driver's lock.
import hashlib
import re
from collections.abc import Callable, Iterator
from functools import partial

from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.builtin.text import read_bytea
from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import paced_sub
from argosy.sql.base.rows import Value
from argosy.sql.base.system.names import quote_name, split_identifier
from argosy.sql.base.values import ilike, like
from argosy.sql.functions import long_text, scalar
from argosy.sql.functions.limits import check_length, check_text_length
from argosy.sql.functions.pg_library.shared import restated, share, shared
from argosy.sql.functions.registry import Function, in_postgres

_FORMAT_FIELD = re.compile(r"%(?:([0-9]{1,9})\$)?(-*)(?:([0-9]{1,9})|(\*)(?:([0-9]{1,9})\$)?)?(.?)", re.DOTALL)
_UNPRINTABLE_BYTE = re.compile(rb"[\\\x00\x80-\xff]")
_CODECS = {"UTF8": "utf-8", "UNICODE": "utf-8", "SQLASCII": "utf-8", "LATIN1": "latin-1", "WIN1252": "cp1252"}


def _substring(text: Value, start: int, length: int | None = None) -> Value:
    """Return a substring. Positions before the first one count towards `length`."""
    if length is not None and length < 0:
        raise SqlError("22011", "negative substring length not allowed")
    return text[max(start - 1, 0) : None if length is None else max(start - 1 + length, 0)]


def _overlay(text: Value, part: Value, start: int, length: int | None = None) -> Value:
    head = _substring(text, 1, start - 1)
    return check_text_length(head + part + _substring(text, start + (len(part) if length is None else length)))


def _like_escape(pattern: str, escape: str) -> str:
    """Rewrite a LIKE pattern so that its escape character is the backslash."""
    if len(escape) > 1:
        raise SqlError("22025", "invalid escape string", hint="the escape string must be empty or one character")
    if escape == "\\":
        return pattern
    token = re.compile(rf"{re.escape(escape)}(.?)|\\" if escape else r"(\\)", re.DOTALL)
    return paced_sub(token, lambda match: "\\" + ("\\" if match[1] is None else match[1]), pattern)


def quote_literal(text: str) -> str:
    """Return text as a string constant."""
    body = text.replace("'", "''").replace("\\", "\\\\")
    return check_text_length("E" * ("\\" in text) + f"'{body}'")


def quote_nullable(text: str | None) -> str:
    """Return text as a string constant, or NULL."""
    return "NULL" if text is None else quote_literal(text)


def format_text(template: str | None, *texts: str | None) -> str | None:
    """Evaluate `format`, given the texts of its arguments."""
    position = length = 0

    def take(number: str | None) -> str | None:
        nonlocal position
        position = position + 1 if number is None else int(number)
        if not 1 <= position <= len(texts):
            raise SqlError("22023", "too few arguments for format()")
        return texts[position - 1]

    def expand(field: re.Match[str]) -> str:
        nonlocal length
        number, flags, digits, star, width_number, code = field.groups()
        if field[0] == "%%":
            return "%"
        if code not in ("s", "I", "L"):
            raise SqlError("22023", f'unrecognized format() type specifier "{code}"', hint='for a single "%" use "%%"')
        width = _read_width(take(width_number) if star else digits)
        text = take(number)
        if code == "I" and text is None:
            raise SqlError("22004", "null values cannot be formatted as an SQL identifier")
        text = quote_nullable(text) if code == "L" else quote_name(text or "") if code == "I" else text or ""
        length += max(len(text), abs(width))
        check_length(length)
        return text.ljust(abs(width)) if flags or width < 0 else text.rjust(width)

    return None if template is None else paced_sub(_FORMAT_FIELD, expand, template)


def _read_width(text: str | None) -> int:
    if not re.fullmatch("-?[0-9]{1,9}", text or "0"):
        raise SqlError("22P02", "the width in format() must be an integer")
    return int(text or 0)


_encode = restated("22023", shared("encode", "bytea text"))
_decode = restated("22023", shared("decode", "text text"))


def _to_escaped(data: bytes) -> str:
    escaped = paced_sub(_UNPRINTABLE_BYTE, lambda byte: b"\\\\" if byte[0] == b"\\" else b"\\%03o" % ord(byte[0]), data)
    return check_text_length(escaped.decode())


def _recode(convert: Callable[[Value, str], Value], value: Value, encoding: str) -> Value:
    codec = _CODECS.get(re.sub("[-_]", "", encoding.upper()))
    if codec is None:
        raise SqlError("22023", f'encoding "{encoding[:40]}" is not supported', hint="use UTF8, LATIN1 or WIN1252")
    try:
        result = convert(value, codec)
    except UnicodeError:
        state = "22P05" if isinstance(value, str) else "22021"
        raise SqlError(state, f'the value is not valid in encoding "{encoding}"') from None
    if isinstance(result, str) and "\0" in result:
        raise SqlError("22021", f'invalid byte sequence for encoding "{encoding}": 0x00')
    return result


def _check_index(index: int, count: int) -> int:
    if not 0 <= index < count:
        raise SqlError("2202E", f"index {index} out of valid range, 0..{count - 1}")
    return index


def _set_byte(data: bytes, index: int, value: int) -> bytes:
    return data[: _check_index(index, len(data))] + bytes((value & 0xFF,)) + data[index + 1 :]


def _set_bit(data: bytes, index: int, bit: int) -> bytes:
    position, offset = divmod(_check_index(index, 8 * len(data)), 8)
    if bit not in (0, 1):
        raise SqlError("22023", "new bit must be 0 or 1")
    return _set_byte(data, position, data[position] & ~(1 << offset) | bit << offset)


_chr = restated("54000", shared("chr", "int4"))


def _character(code: int) -> Value:
    if code < 0:
        raise SqlError("22023", "character number must be positive")
    return _chr(code)


def _normalize(text: str, form: Value = "NFC") -> str:
    if form.upper() not in ("NFC", "NFD", "NFKC", "NFKD"):
        raise SqlError("22023", f"invalid normalization form: {form[:40]}")
    return check_text_length(long_text.normalize(text, form.upper()))


def _digest(algorithm: str, data: bytes) -> bytes:
    return hashlib.new(algorithm, data).digest()


def _concatenate_bytes(left: bytes, right: bytes) -> bytes:
    check_length(len(left) + len(right))
    return left + right


def _families() -> Iterator[Function]:
    for kind in ("text", "bytea"):
        yield in_postgres("substr substring", f"{kind} int4 int4?", kind, _substring, label="text_substr")
        yield in_postgres("overlay", f"{kind} {kind} int4 int4?", kind, _overlay)
    for name in ("btrim", "ltrim", "rtrim"):
        yield in_postgres(
            name, "bytea bytea", "bytea", partial(long_text.trim, left=name != "rtrim", right=name != "ltrim")
        )
    for name in ("lpad", "rpad"):
        yield share(name, "text int4 text?", "text", "54000")
    for name in ("sha224", "sha256", "sha384", "sha512"):
        yield in_postgres(name, "bytea", "bytea", partial(_digest, name))


FUNCTIONS = (
    *_families(),
    share("repeat", "text int4", "text", "54000"),
    in_postgres("^@", "text text", "bool", str.startswith),
    in_postgres("chr", "int4", "text", _character),
    share("unistr", "text", "text", "42601"),
    in_postgres("to_hex", "int4", "text", lambda value: f"{value % (1 << 32):x}", label="to_hex32"),
    in_postgres("to_bin", "int4", "text", lambda value: f"{value % (1 << 32):b}", label="to_bin32"),
    in_postgres("to_bin", "int8", "text", lambda value: f"{value % (1 << 64):b}"),
    in_postgres("to_oct", "int4", "text", lambda value: f"{value % (1 << 32):o}", label="to_oct32"),
    in_postgres("to_oct", "int8", "text", lambda value: f"{value % (1 << 64):o}"),
    in_postgres("||", "text text", "text", scalar.concat),
    in_postgres("||", "bytea bytea", "bytea", _concatenate_bytes),
    in_postgres("like", "text text", "bool", like),
    in_postgres("ilike", "text text", "bool", ilike),
    in_postgres(
        "like",
        "bytea bytea",
        "bool",
        lambda data, pattern: like(data.decode("latin-1"), pattern.decode("latin-1"), "\\"),
    ),
    in_postgres("like_escape", "text text", "text", _like_escape),
    in_postgres("quote_ident", "text", "text", quote_name),
    in_postgres("parse_ident", "text bool?", "text[]", lambda *both: Array(split_identifier(*both))),
    in_postgres(
        "encode", "bytea text", "text", lambda data, how: _to_escaped(data) if how == "escape" else _encode(data, how)
    ),
    in_postgres(
        "decode", "text text", "bytea", lambda text, how: read_bytea(text) if how == "escape" else _decode(text, how)
    ),
    in_postgres("convert_to", "text name", "bytea", partial(_recode, str.encode)),
    in_postgres("convert_from", "bytea name", "text", partial(_recode, bytes.decode)),
    in_postgres("get_byte", "bytea int4", "int4", lambda data, index: data[_check_index(index, len(data))]),
    in_postgres(
        "get_bit", "bytea int8", "int4", lambda data, at: data[_check_index(at, 8 * len(data)) // 8] >> at % 8 & 1
    ),
    in_postgres("set_byte", "bytea int4 int4", "bytea", _set_byte),
    in_postgres("set_bit", "bytea int8 int4", "bytea", _set_bit),
    in_postgres("bit_count", "bytea", "int8", lambda data: int.from_bytes(data).bit_count()),
    in_postgres("normalize", "text text?", "text", _normalize),
    in_postgres("is_normalized", "text text?", "bool", lambda text, *form: _normalize(text, *form) == text),
    in_postgres("host", "inet", "text", lambda address: address.partition("/")[0]),
    in_postgres("family", "inet", "int4", lambda address: 6 if ":" in address else 4),
)
