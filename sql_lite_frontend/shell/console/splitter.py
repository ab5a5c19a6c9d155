"""Where statements end: text comes in lines, statements go out, each with the line that it begins in.

A statement ends with `;` or `\\g`, outside of quotes and comments. Looks at each character once, so a script of any
length and a statement of many lines cost no more than their letters. Owns what quotes and comments are, as the parser
reads them (sql_lite_frontend/parser/parser.py). Read next: sql_lite_frontend/shell/shell.py.
"""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from io import StringIO

TOKEN_PATTERN = re.compile(r"['\"]|--[^\n]*|/\*|;|\\g(?!\w)")
COMMAND_PATTERN = re.compile(r"\\\S|\.[a-z]")
COMMENT_DELIMITER = re.compile(r"/\*|\*/")


@dataclass(frozen=True, slots=True)
class Statement:
    """A statement without its end, and the number of its first line."""

    text: str
    line: int


class StatementSplitter:
    """Takes lines, each with its line break.

    1. `_inside` is the quote that is open, `*` in a comment, else empty; `_depth` counts comments in each other.
    2. `_filled`: there is more than space and comments since the last statement.
    """

    def __init__(self) -> None:
        self._parts: list[str] = []
        self._open_delimiter = ""
        self._comment_depth = 0
        self._has_content = False
        self._line = self._first_line = 1

    @property
    def is_idle(self) -> bool:
        """Is nothing begun?"""
        return not self._has_content and not self._open_delimiter

    def feed(self, line: str) -> list[Statement]:
        """The statements that end in this line; or, where none is begun, the command that it is."""
        if self.is_idle and is_command(line.strip()):
            self._parts.clear()
            self._line += 1
            return [Statement(line.strip(), self._line - 1)]
        statements: list[Statement] = []
        position = start = 0
        while position < len(line):
            if self._open_delimiter:
                position = self._skip_delimited(line, position)
                continue
            match = TOKEN_PATTERN.search(line, position)
            if line[position : match.start() if match else None].strip():
                self._mark_content()
            if match is None:
                break
            position = match.end()
            token = match[0]
            if token in (";", "\\g"):
                self._parts.append(line[start : match.start()])
                statements += self._end_statement()
                start = position
            elif token == "/*":
                self._open_delimiter, self._comment_depth = "*", 1
            elif token in ("'", '"'):
                self._open_delimiter = token
                self._mark_content()
        self._parts.append(line[start:])
        self._line += line.count("\n")
        return statements

    def flush(self) -> list[Statement]:
        """The statement that has no end."""
        return self._end_statement()

    def _mark_content(self) -> None:
        if not self._has_content:
            self._has_content, self._first_line = True, self._line - "".join(self._parts).lstrip().count("\n")

    def _skip_delimited(self, line: str, position: int) -> int:
        """Where what is open ends, or the line."""
        if self._open_delimiter != "*":
            end = line.find(self._open_delimiter, position)
            if end < 0:
                return len(line)
            self._open_delimiter = ""
            return end + 1
        match = COMMENT_DELIMITER.search(line, position)
        if match is None:
            return len(line)
        self._comment_depth += 1 if match[0] == "/*" else -1
        if not self._comment_depth:
            self._open_delimiter = ""
        return match.end()

    def _end_statement(self) -> list[Statement]:
        text, has_content, first = "".join(self._parts).lstrip(), self._has_content, self._first_line
        self._parts.clear()
        self._has_content, self._open_delimiter, self._comment_depth = False, "", 0
        return [Statement(text, first)] if has_content else []


def split_statements(lines: Iterable[str]) -> Iterator[Statement]:
    """All statements and commands of some lines, the last one maybe without its end."""
    splitter = StatementSplitter()
    for line in lines:
        yield from splitter.feed(line)
    yield from splitter.flush()


def is_complete(text: str) -> bool:
    """Does the last statement in a text have its end?"""
    splitter = StatementSplitter()
    for line in StringIO(text):
        splitter.feed(line)
    return splitter.is_idle


def is_command(text: str) -> bool:
    """Does a text begin as the shell's own commands do?"""
    return COMMAND_PATTERN.match(text) is not None
