"""The limits and the quoting of lexemes, which are the normalized words in vectors and queries."""

import re
from io import BytesIO

from argosy.sql.base.errors import SqlError
from argosy.sql.base.text_formats.encodings import Encoding, decode_text

LEXEME_BYTES_MAX = 2_046
VALUE_BYTES_MAX = (1 << 20) - 1  # the lexemes and positions of one value
WEIGHTS = "DCBA"  # A weight is an index into this.
SPACES = " \t-\r\u1680\u2000-\u2006\u2008-\u200a\u2028\u2029\u205f\u3000"  # the contents of a character class
QUOTED = r"'(?>[^'\\]++|''|\\.)++'"
_ESCAPE = re.compile(r"\\(.)", re.DOTALL)
_QUOTED_ESCAPE = re.compile(r"['\\](.)", re.DOTALL)


def quote(lexeme: str) -> str:
    """Return a lexeme as the canonical text has it. Raises 54000 or 22021."""
    if (size := len(lexeme.encode())) > LEXEME_BYTES_MAX:
        raise SqlError("54000", f"a word of {size} bytes exceeds the limit of {LEXEME_BYTES_MAX} bytes")
    if "\0" in lexeme:
        raise SqlError("22021", "a word cannot contain a zero byte")
    return "'" + lexeme.replace("\\", "\\\\").replace("'", "''") + "'"


def unquote(written: str) -> str:
    """Return the lexeme for a word with or without quotes."""
    if written[0] != "'":
        return _ESCAPE.sub(r"\1", written)
    inner = written[1:-1]
    return _QUOTED_ESCAPE.sub(r"\1", inner) if "'" in inner or "\\" in inner else inner


def check_size(type_name: str, size: int) -> None:
    """Raise 54000 if a value of `size` bytes is too large."""
    if size > VALUE_BYTES_MAX:
        raise SqlError("54000", f"the {type_name} exceeds the limit of {VALUE_BYTES_MAX} bytes", hint="use less text")


def syntax_error(type_name: str, text: str, hint: str = "") -> SqlError:
    """Return the error for a text that is no value of the type."""
    return SqlError("42601", f'syntax error in {type_name}: "{text[:80]}"', hint=hint)


def receive_lexeme(stream: BytesIO, encoding: Encoding) -> str:
    """Read a lexeme of a binary format, and the zero byte after it. Raises ValueError."""
    start = stream.tell()
    data = stream.read(LEXEME_BYTES_MAX + 1)
    if not (size := data.index(0)):
        raise ValueError
    stream.seek(start + size + 1)
    return decode_text(data[:size], encoding)
