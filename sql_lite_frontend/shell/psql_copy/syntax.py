"""The arguments of `\\copy`. Every option is either honored or refused."""

import codecs
import re
from collections import deque
from dataclasses import dataclass
from typing import Any

from argosy.sql.shell.console.arguments import parse_name
from argosy.sql.shell.console.errors import ShellError

USAGE = "TABLE|(QUERY) FROM|TO FILE [OPTIONS]"
OPTIONS = "FORMAT text|csv, HEADER, DELIMITER, NULL, ENCODING, QUOTE, ESCAPE, FORCE_QUOTE, FORCE_NOT_NULL, FORCE_NULL"
USAGE_HINT = f"usage: \\copy {{TABLE [(COLUMN, …)] | (QUERY)}} {{FROM | TO}} 'FILE' [WITH] (OPTION, …), with {OPTIONS}"
TOKEN = re.compile(r"""[eE]'(?:[^'\\]|\\.|'')*+'|'(?:[^']|'')*+'|"(?:[^"]|"")*+"|[^\s(),'"]+|\S""")
QUERY_TOKEN = re.compile(r"""'[^']*'|"[^"]*"|/\*.*?\*/|[()]""")
BACKSLASH_ESCAPE = re.compile(rb"\\(?:([0-7]{1,3})|x([0-9a-fA-F]{1,2})|(.))", re.DOTALL)
ESCAPED_LETTERS = {b"b": b"\b", b"f": b"\f", b"n": b"\n", b"r": b"\r", b"t": b"\t", b"v": b"\v"}
HEADER_VALUES = {"true": "on", "on": "on", "1": "on", "false": "", "off": "", "0": "", "match": "match"}
TEXT_OPTIONS = ("format", "header", "delimiter", "null", "encoding", "quote", "escape")
COLUMN_OPTIONS = ("force_quote", "force_not_null", "force_null")
ALL_COLUMNS = ("",)  # Stands for `*`, since no column has an empty name.


@dataclass(frozen=True, slots=True)
class CopyOptions:
    """The format of a file. `header` is empty, `on` or `match`."""

    is_csv: bool
    delimiter: str
    null: str
    header: str
    encoding: str
    quote: str
    escape: str
    force_quote: tuple[str, ...]
    force_not_null: tuple[str, ...]
    force_null: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Copy:
    """A parsed command, which has either a `table` or a `query`. `file` is None for standard output."""

    table: str
    columns: tuple[str, ...]
    query: str
    is_from: bool
    file: str | None
    options: CopyOptions


def decode_backslashes(text: str) -> str:
    """Decode PostgreSQL's backslash escapes. Raises `ValueError` if the escaped bytes are not UTF-8."""

    def decode(match: re.Match[bytes]) -> bytes:
        if match[3] is not None:
            return ESCAPED_LETTERS.get(match[3], match[3])
        return bytes([int(match[1], 8) if match[1] else int(match[2], 16)])

    return BACKSLASH_ESCAPE.sub(decode, text.encode()).decode()


class _Tokens:
    """The unread tokens of the arguments."""

    def __init__(self, text: str) -> None:
        self.rest = deque[str](TOKEN.findall(text))

    def accept(self, *words: str) -> str:
        """Consume and return the next token in lower case if it is one of `words`. Otherwise return empty text."""
        return self.rest.popleft().lower() if self.rest and self.rest[0].lower() in words else ""

    def expect(self, *words: str) -> str:
        """Consume one of `words`. Raises `ShellError` if the next token is another."""
        if word := self.accept(*words):
            return word
        raise self.unexpected()

    def unexpected(self) -> ShellError:
        """Return the error for the next token."""
        problem = f"unexpected {self.rest[0][:40]} in \\copy" if self.rest else "the \\copy command is incomplete"
        return ShellError(problem, USAGE_HINT)

    def word(self) -> str:
        """Consume a token that is not punctuation."""
        if not self.rest or self.rest[0] in "(),'\"":
            raise self.unexpected()
        return self.rest.popleft()

    def text(self) -> str:
        """Consume a word or a quoted string, and return its value."""
        token = self.word()
        if token[0] in "'\"":
            return token[1:-1].replace(token[0] * 2, token[0])
        if not token.endswith("'"):
            return token
        try:
            return decode_backslashes(re.sub(r"(\\.)|''", lambda match: match[1] or "'", token[2:-1]))
        except ValueError:
            raise ShellError(f"{token[:40]} is not valid UTF-8") from None

    def names(self) -> tuple[str, ...]:
        """Consume a list of names, whose parentheses are optional."""
        is_enclosed = self.accept("(")
        names = [parse_name(self.word())]
        while self.accept(","):
            names.append(parse_name(self.word()))
        if is_enclosed:
            self.expect(")")
        return tuple(names)


def parse_copy(argument: str) -> Copy:
    """Parse the arguments of `\\copy`. Raises `ShellError` if they are invalid or not supported."""
    query, rest = _split_query(argument)
    tokens = _Tokens(rest)
    table = "" if query else parse_name(tokens.word())
    columns = tokens.names() if table and tokens.rest and tokens.rest[0] == "(" else ()
    is_from = (tokens.expect("to") if query else tokens.expect("from", "to")) == "from"
    stream = tokens.accept("stdin", "pstdin", "stdout", "pstdout", "program")
    if stream and (is_from or stream != "stdout"):
        message = f"\\copy {'FROM' if is_from else 'TO'} {stream.upper()} is not supported"
        raise ShellError(message, "name a file in single quotes")
    file = None if stream else tokens.text()
    tokens.accept("with")
    given = _new_syntax(tokens) if tokens.accept("(") else _old_syntax(tokens)
    if tokens.rest:
        raise tokens.unexpected()
    options = _build_options(given, is_from)
    if file is None and options.encoding != "utf-8":
        raise ShellError("standard output is always UTF-8", "write to a file to use another ENCODING")
    return Copy(table, columns, query, is_from, file, options)


def _split_query(argument: str) -> tuple[str, str]:
    """Return the query in the leading parentheses, if there is one, and the rest."""
    if not argument.startswith("("):
        return "", argument
    depth = 0
    for match in QUERY_TOKEN.finditer(argument):
        depth += (match[0] == "(") - (match[0] == ")")
        if not depth:
            return argument[1 : match.start()], argument[match.end() :]
    raise ShellError("the query of \\copy has no closing parenthesis", "write the whole command on one line")


def _new_syntax(tokens: _Tokens) -> dict[str, Any]:
    """Parse `FORMAT csv, HEADER)`."""
    given: dict[str, Any] = {}
    while True:
        name = tokens.word().lower()
        is_bare_header = name == "header" and bool(tokens.rest) and tokens.rest[0] in ",)"
        _add_option(given, name, tokens, "on" if is_bare_header else "")
        if tokens.expect(",", ")") == ")":
            return given


def _old_syntax(tokens: _Tokens) -> dict[str, Any]:
    """Parse `DELIMITER AS ';' CSV HEADER FORCE NOT NULL a, b`."""
    given: dict[str, Any] = {}
    while tokens.rest:
        name, value = tokens.word().lower(), ""
        if name in ("csv", "binary"):
            name, value = "format", name
        elif name == "header":
            value = "on"
        elif name == "force":
            name = f"force_not_{tokens.expect('null')}" if tokens.accept("not") else f"force_{tokens.word().lower()}"
        tokens.accept("as")
        _add_option(given, name, tokens, value)
    return given


def _add_option(given: dict[str, Any], name: str, tokens: _Tokens, implied_value: str) -> None:
    if name in given:
        raise ShellError(f"the \\copy option {name.upper()} is given twice")
    if name in COLUMN_OPTIONS:
        given[name] = ALL_COLUMNS if tokens.accept("*") else tokens.names()
    elif name in TEXT_OPTIONS:
        given[name] = implied_value or tokens.text()
    else:
        raise ShellError(f"the \\copy option {name.upper()[:40]} is not supported", f"the options are {OPTIONS}")


def _build_options(given: dict[str, Any], is_from: bool) -> CopyOptions:
    file_format = given.get("format", "text").lower()
    if file_format not in ("text", "csv"):
        raise ShellError(f"the \\copy format {file_format[:40]} is not supported", "use text or csv")
    is_csv = file_format == "csv"
    for name in given:
        if not is_csv and name in ("quote", "escape", *COLUMN_OPTIONS):
            raise ShellError(f"{name.upper()} applies only to CSV", "add FORMAT csv")
        if name in COLUMN_OPTIONS and is_from == (name == "force_quote"):
            raise ShellError(f"{name.upper()} does not apply to \\copy {'FROM' if is_from else 'TO'}")
    header = HEADER_VALUES.get(given.get("header", "off").lower())
    if header is None or (header == "match" and not is_from):
        raise ShellError(f"invalid value {given['header'][:40]} for HEADER", "use true or false, or match with FROM")
    quote = given.get("quote", '"')
    options = CopyOptions(
        is_csv,
        given.get("delimiter", "," if is_csv else "\t"),
        given.get("null", "" if is_csv else "\\N"),
        header,
        _codec(given.get("encoding", "utf-8")),
        quote,
        given.get("escape", quote),
        *(given.get(name, ()) for name in COLUMN_OPTIONS),
    )
    _check_characters(options)
    return options


def _check_characters(options: CopyOptions) -> None:
    """Raise `ShellError` for special characters with which a file could be read in two ways."""
    for name, char in (("DELIMITER", options.delimiter), ("QUOTE", options.quote), ("ESCAPE", options.escape)):
        if len(char) != 1 or char in "\r\n":
            raise ShellError(f"{name} must be one character, and not a line break", "write a tab as E'\\t'")
    if options.delimiter == options.quote if options.is_csv else re.match(r"[\\.a-z0-9]", options.delimiter):
        raise ShellError(f"DELIMITER cannot be {options.delimiter}, which has another meaning in this format")
    if not set(options.null).isdisjoint("\r\n" + options.delimiter + options.quote * options.is_csv):
        raise ShellError("the text for NULL cannot contain the delimiter, the quote or a line break")


def _codec(name: str) -> str:
    """Return Python's name for an encoding, which may have PostgreSQL's spelling, such as WIN1252."""
    try:
        codec = codecs.lookup(re.sub(r"(?i)^win(?=[0-9])", "cp", name)).name
        if "\\é\n".encode(codec, "ignore").decode(codec) in ("\\é\n", "\\\n") and not re.search("escape|puny", codec):
            return codec
    except (LookupError, ValueError):
        pass
    raise ShellError(f"unknown encoding {name[:40]}", "use a name such as UTF8, LATIN1 or WIN1252")
