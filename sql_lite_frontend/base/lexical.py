"""The quoting of names and strings, and the unusual kinds that the parser and the shell's splitter both read."""

import re
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from argosy.sql.base.errors import SEPARATOR, SqlError

# A name in brackets. The brackets of `ARRAY[1]`, `text[]` and `a[1]` are not quotes.
BRACKETED_NAME = r"(?<!\b(?i:array))(?<!\b(?i:array) )(?:(?<![\w\])])|(?!\[[0-9:]+\]))\[[^\]\r\n]{1,128}\]"
DOLLAR_QUOTE = r"(?<![\w$])\$(?:[^\W\d]\w{0,63})?\$"
ESCAPE_STRING_START = r"(?<![\w$])[eE]'"

_MAY_HAVE_QUOTING = re.compile(r"[\[$`]|(?<!\w)[eEnN]'")
_TOKEN = re.compile(
    r"""'[^']*'|"[^"]*"|--[^\r\n]*|(?P<comment>/\*)"""
    rf"|(?P<brackets>{BRACKETED_NAME})|(?P<backticks>`(?>[^`]|``)*+`)|(?P<dollars>{DOLLAR_QUOTE})"
    rf"|(?P<escaped>{ESCAPE_STRING_START}(?>[^'\\]|''|\\.)*+')|(?P<national>(?<![\w$])[nN]'(?>[^']|'')*+')"
    rf"|(?P<open>['\"`]|{ESCAPE_STRING_START})",
    re.DOTALL,
)
_PLAIN_NAME = re.compile(r"[a-z_][a-z0-9_]*")
_COMMENT_DELIMITER = re.compile(r"/\*|\*/")
_ESCAPED_LETTERS = {b"b": b"\b", b"f": b"\f", b"n": b"\n", b"r": b"\r", b"t": b"\t"}
_ESCAPE = re.compile(
    rb"''|\\(?:([0-7]{1,3})|x([0-9a-fA-F]{1,2})|u([0-9a-fA-F]{4})|U([0-9a-fA-F]{8})|(.))",
    re.DOTALL,
)


class Quoted(NamedTuple):
    """A quoted name or string that occupies `text[start:end]`, and its value."""

    start: int
    end: int
    value: str
    is_name: bool


def fold_case(name: str) -> bytes:
    """Return a key that is equal for names that differ only in the case of ASCII letters, which SQLite ignores."""
    return name.encode().lower()


def find_spelling(name: str, candidates: Iterable[str]) -> str:
    """Return the only candidate that differs from `name` at most in case. Without exactly one, returns `name`."""
    folded = fold_case(name)
    matches = {each for each in candidates if fold_case(each) == folded}
    return matches.pop() if len(matches) == 1 else name


def unterminated(location: int) -> SqlError:
    """Return the error for a quote or a comment that is never closed."""
    hint = "write '' for a single quote inside a string"
    return SqlError("42601", "unterminated string, quoted name or comment", location, hint)


def find_quoted(text: str) -> Iterator[Quoted]:
    """Yield each `[name]`, name in backticks, `N'…'`, `E'…'` and `$tag$…$tag$` in a statement. Raises 42601."""
    position = 0 if _MAY_HAVE_QUOTING.search(text) else len(text)
    while match := _TOKEN.search(text, position):
        (start, position), token = match.span(), match[0]
        match match.lastgroup:
            case "comment":
                position = comment_end(text, start)
            case "brackets":
                yield Quoted(start, position, token[1:-1], True)
            case "backticks":
                yield Quoted(start, position, token[1:-1].replace("``", "`"), True)
            case "national":
                yield Quoted(start, position, token[2:-1].replace("''", "'"), False)
            case "escaped":
                yield Quoted(start, position, _unescape(token[2:-1], start), False)
            case "dollars" if (end := text.find(token, position)) >= 0:
                yield Quoted(start, end + len(token), text[position:end], False)
                position = end + len(token)
            case "dollars" | "open":
                raise unterminated(start)


def quote_text(text: str) -> str:
    """Return a string literal."""
    return "'" + text.replace("'", "''") + "'"


def quote_identifier(name: str) -> str:
    """Quote a name. Generated SQL quotes every name, because it may be a keyword in this release or a later one."""
    return '"' + name.replace('"', '""').replace(SEPARATOR, '"."') + '"'


def quote_unless_plain(name: str) -> str:
    """Quote a name unless it is a plain word in lowercase. A keyword is not quoted."""
    return ".".join(each if _PLAIN_NAME.fullmatch(each) else quote_identifier(each) for each in name.split(SEPARATOR))


def comment_end(text: str, start: int) -> int:
    """Return the end of the comment that opens at `start`. Comments nest. Raises 42601."""
    depth = 0
    for delimiter in _COMMENT_DELIMITER.finditer(text, start):
        depth += 1 if delimiter[0] == "/*" else -1
        if not depth:
            return delimiter.end()
    raise unterminated(start)


def join_surrogates(text: str) -> str:
    """Combine pairs of UTF-16 surrogates into characters. Raises `UnicodeError` if one is unpaired."""
    return text.encode("utf-16", "surrogatepass").decode("utf-16")


def _unescape(body: str, location: int) -> str:
    """Decode the backslash escapes of `E'…'`. Octal and hexadecimal escapes are bytes of UTF-8."""
    try:
        return join_surrogates(_ESCAPE.sub(_escaped_bytes, body.encode()).decode("utf-8", "surrogatepass"))
    except ValueError, OverflowError:
        raise SqlError("42601", "the escapes in this string do not form valid characters", location) from None


def _escaped_bytes(match: re.Match[bytes]) -> bytes:
    octal, hexadecimal, short, long, other = match.groups()
    if octal or hexadecimal:
        return bytes([int(octal, 8) if octal else int(hexadecimal, 16)])
    if short or long:
        return chr(int(short or long, 16)).encode("utf-8", "surrogatepass")
    if other in (b"u", b"U"):
        raise ValueError
    return b"'" if other is None else _ESCAPED_LETTERS.get(other, other)
