"""Client encodings. Text is stored as UTF-8, and converted where it enters and leaves."""

import re
from typing import NamedTuple

from argosy.sql.base.errors import SqlError


class Encoding(NamedTuple):
    """An encoding with PostgreSQL's name for it, and Python's."""

    name: str
    codec: str


UTF8 = Encoding("UTF8", "utf-8")
_LATIN = {1: 1, 2: 2, 3: 3, 4: 4, 5: 9, 6: 10, 7: 13, 8: 14, 9: 15, 10: 16}  # the part of ISO 8859 for each LATINn
_ALIASES = {
    UTF8: ("unicode",),
    Encoding("SQL_ASCII", "utf-8"): (),  # It asks for no conversion.
    **{Encoding(f"LATIN{number}", f"iso8859-{part}"): (f"iso8859{part}",) for number, part in _LATIN.items()},
    **{Encoding(f"ISO_8859_{part}", f"iso8859-{part}"): () for part in range(5, 9)},
    **{Encoding(f"WIN{page}", f"cp{page}"): (f"windows{page}",) for page in (866, 874, *range(1250, 1259))},
    Encoding("KOI8R", "koi8-r"): ("koi8",),
    Encoding("KOI8U", "koi8-u"): (),
}


def _normalize(name: str) -> str:
    return re.sub("[^a-z0-9]", "", name.lower())


_BY_NAME = {_normalize(name): each for each, aliases in _ALIASES.items() for name in (each.name, *aliases)}


def find_encoding(name: str) -> Encoding:
    """Return the encoding with this name, ignoring case and punctuation. Raises 22023."""
    encoding = _BY_NAME.get(_normalize(name))
    if encoding is None:
        message = f'invalid value for parameter "client_encoding": "{name[:40]}"'
        raise SqlError("22023", message, hint="use UTF8, or a single-byte encoding such as LATIN1 or WIN1252")
    return encoding


def decode_text(data: bytes, encoding: Encoding = UTF8) -> str:
    """Decode a client's text. Raises 22021 for invalid bytes, which include NUL."""
    try:
        text = data.decode(encoding.codec)
    except UnicodeDecodeError as error:
        raise invalid_bytes(data[error.start : error.end], encoding) from None
    if "\0" in text:
        raise invalid_bytes(b"\0", encoding)
    return text


def invalid_bytes(data: bytes, encoding: Encoding) -> SqlError:
    """Return the error for bytes that are not a character."""
    shown = " ".join(f"0x{each:02x}" for each in data)
    name = UTF8.name if encoding.codec == UTF8.codec else encoding.name
    return SqlError("22021", f'invalid byte sequence for encoding "{name}": {shown}')


def encode_text(text: str, encoding: Encoding) -> bytes:
    """Encode text for a client. Raises 22P05 if its encoding lacks a character."""
    try:
        return text.encode(encoding.codec)
    except UnicodeEncodeError as error:
        message = f'character U+{ord(text[error.start]):04X} has no equivalent in encoding "{encoding.name}"'
        raise SqlError("22P05", message, hint="set client_encoding to UTF8") from None
