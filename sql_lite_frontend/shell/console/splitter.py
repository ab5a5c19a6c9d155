"""Splitting of input lines into statements and meta-commands.

A statement ends with `;` or `\\g` outside quotes and comments. The rules for quotes and comments must match those of
`sql_lite_frontend/parser/parser.py`. Each character is scanned once, so the cost is linear even for a statement of many
lines.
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
    """A statement without its terminator, or a command, and the number of its first line."""

    text: str
    line: int


class StatementSplitter:
    """An incremental splitter that is fed one line at a time, including the line break.

    `_open_delimiter` is the open quote character, `*` inside a block comment, and otherwise empty. `_comment_depth`
    counts nested block comments. `_has_content` is true if there has been anything but whitespace and comments since
    the last statement.
    """

    def __init__(self) -> None:
        self._parts: list[str] = []
        self._open_delimiter = ""
        self._comment_depth = 0
        self._has_content = False
        self._line = self._first_line = 1

    @property
    def is_idle(self) -> bool:
        """Whether no statement or block comment is in progress."""
        return not self._has_content and not self._open_delimiter

    def feed(self, line: str) -> list[Statement]:
        """Return the statements that end in this line, or the line itself if it is a command between statements."""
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
        """Return the unterminated last statement, if there is one."""
        return self._end_statement()

    def _mark_content(self) -> None:
        if not self._has_content:
            self._has_content, self._first_line = True, self._line - "".join(self._parts).lstrip().count("\n")

    def _skip_delimited(self, line: str, position: int) -> int:
        """Return the position after the open quote's end or the next comment delimiter, or else the line's end."""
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
    """Yield the statements and commands in `lines`. The last statement needs no terminator."""
    splitter = StatementSplitter()
    for line in lines:
        yield from splitter.feed(line)
    yield from splitter.flush()


def is_complete(text: str) -> bool:
    """Return whether the last statement in `text` is terminated."""
    splitter = StatementSplitter()
    for line in StringIO(text):
        splitter.feed(line)
    return splitter.is_idle


def is_command(text: str) -> bool:
    """Return whether `text` starts like a meta-command."""
    return COMMAND_PATTERN.match(text) is not None
