"""The arguments of `\\copy` and COPY. Every option is either honored or refused."""

import re
from collections import deque
from typing import Any

from argosy.node.base.records import Record
from argosy.sql.copying.options import (
    ALL_COLUMNS,
    COLUMN_OPTIONS,
    TEXT_OPTIONS,
    CopyOptions,
    build_options,
    decode_backslashes,
)
from argosy.sql.shell.console.arguments import parse_name, parse_table_name
from argosy.sql.shell.console.errors import ShellError

USAGE = "TABLE|(QUERY) FROM|TO FILE [OPTIONS]"
OPTIONS = "FORMAT text|csv, HEADER, DELIMITER, NULL, ENCODING, QUOTE, ESCAPE, FORCE_QUOTE, FORCE_NOT_NULL, FORCE_NULL"
USAGE_HINT = f"usage: \\copy {{TABLE [(COLUMN, …)] | (QUERY)}} {{FROM | TO}} 'FILE' [WITH] (OPTION, …), with {OPTIONS}"
TOKEN = re.compile(r"""[eE]'(?>[^'\\]|\\.|'')*+'|'(?>[^']|'')*+'|"(?>[^"]|"")*+"|[^\s(),'"]+|\S""")
QUERY_TOKEN = re.compile(r"""'[^']*'|"[^"]*"|/\*.*?\*/|[()]""")


class Copy(Record):
    """A parsed command, which has either a `table` or a `query`. `file` is None for standard input or output."""

    table: str
    columns: tuple[str, ...]
    query: str
    is_from: bool
    file: str | None
    options: CopyOptions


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

    def table_name(self) -> str:
        """Consume the name of a table, which may be qualified."""
        name = self.word()
        while self.rest and (name.endswith(".") or self.rest[0].startswith(".")):
            name += self.word()
        return parse_table_name(name)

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
    table = "" if query else tokens.table_name()
    columns = tokens.names() if table and tokens.rest and tokens.rest[0] == "(" else ()
    is_from = (tokens.expect("to") if query else tokens.expect("from", "to")) == "from"
    stream = tokens.accept("stdin", "pstdin", "stdout", "pstdout", "program")
    if stream and stream != ("stdin" if is_from else "stdout"):
        message = f"\\copy {'FROM' if is_from else 'TO'} {stream.upper()} is not supported"
        raise ShellError(message, "name a file in single quotes")
    file = None if stream else tokens.text()
    tokens.accept("with")
    given = _new_syntax(tokens) if tokens.accept("(") else _old_syntax(tokens)
    if tokens.rest:
        raise tokens.unexpected()
    options = build_options(given, is_from)
    if file is None and not is_from and options.encoding != "utf-8":
        raise ShellError("standard output is always UTF-8", "write to a file to use another ENCODING")
    return Copy(table, columns, query, is_from, file, options)


def stream_statement(argument: str) -> str:
    """Return the COPY statement for valid arguments, with STDIN or STDOUT in the place of any file."""
    _, rest = _split_query(argument)
    tokens = TOKEN.finditer(argument, len(argument) - len(rest))
    direction = next(each for each in tokens if each[0].lower() in ("from", "to"))
    stream = "STDIN" if direction[0].lower() == "from" else "STDOUT"
    return f"COPY {argument[: direction.end()]} {stream} {argument[next(tokens).end() :]}"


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
