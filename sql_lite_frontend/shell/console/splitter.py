"""Splitting of input lines into statements and meta-commands.

A statement ends with `;` or `\\g` outside quotes and comments. A line ends with LF, CRLF or CR, and line ends are never
translated, so a string literal keeps its bytes. The rules for quotes and comments must match those of
`sql_lite_frontend/parser/parser.py` and `sql_lite_frontend/base/lexical.py`.

Each character is scanned once, and memory is bounded by the limit on a statement. A longer statement is refused as soon
as it passes the limit. Its remainder is still scanned, but not kept, so that no text inside its quotes is ever taken
for a statement or a command.

The rows that follow COPY ... FROM STDIN, and the statements in the body of a trigger, are never taken for statements
either, even if the COPY or the trigger fails.
"""

import re
from collections.abc import Iterable, Iterator
from dataclasses import replace
from io import StringIO
from itertools import chain
from typing import NamedTuple, TextIO

from argosy.node.base.records import Record
from argosy.sql.base.errors import SqlError, count_line_breaks
from argosy.sql.base.lexical import BRACKETED_NAME, DOLLAR_QUOTE, ESCAPE_STRING_START
from argosy.sql.base.limits import STATEMENT_BYTES_MAX, statement_too_long

TOKEN_PATTERN = re.compile(rf"""['"`]|--|/\*|;|\\g(?!\w)|{ESCAPE_STRING_START}|{DOLLAR_QUOTE}|{BRACKETED_NAME}""")
ESCAPE_STRING = "E'"
ESCAPE_STRING_TOKEN = re.compile(r"\\.|''?", re.DOTALL)
COMMAND_PATTERN = re.compile(r"\\\S|\.[a-z]")
COMMENT_DELIMITER = re.compile(r"/\*|\*/")
LINE_ENDS = ("\n", "\r")
BYTE_ORDER_MARK = "\ufeff"
PIECE_CHARS = STATEMENT_BYTES_MAX + 256  # A longer line is read in pieces, the first of which exceeds the limit.
LOOKAHEAD_CHARS = 129  # A token is recognized by at most this many characters after its first.
# The first and last line of a dump. A script that has the first but not the last was cut short.
DUMP_START = "-- Argosy SQL dump"
DUMP_END = "-- End of Argosy SQL dump"
POSTGRES_DUMP_END = "-- PostgreSQL database dump complete"
DUMP_ENDS = {DUMP_START: DUMP_END, "-- PostgreSQL database dump": POSTGRES_DUMP_END}
COPY_END = "\\."
COPY_BLOCK_CHARS = 1 << 16
_SPACE = re.compile(r"(?>\s+|--[^\r\n]*)*+")
# A line that is one INSERT without a comment or an unusual quote, as most lines of a dump are.
_INSERT_LINE = re.compile(r"""(INSERT (?>[^'"`;\\/$\[-]++|(?<![eE])'[^']*+'|"[^"]*+"|-(?!-))*+);\r?\n""")
_ONLY_LINE_END = (["\n"], ["\r\n"])
_COPY_FROM_STDIN = re.compile(r"""\\?COPY(?=[\s"])(?>"[^"]*"|--.*|[^"'])*?\bFROM\s+STDIN\b""", re.IGNORECASE)
# A trigger of SQLite or a function of PostgreSQL, up to the start of a body that has semicolons outside quotes.
_BODY_START = re.compile(
    r"CREATE\s+(?:(?:TEMP|TEMPORARY|OR\s+REPLACE)\s+)?(?:TRIGGER|FUNCTION|PROCEDURE)\b"
    r"""(?>'[^']*'|"[^"]*"|--.*|[^'"$])*?\bBEGIN\s+(?:ATOMIC|INSERT|UPDATE|DELETE|SELECT|REPLACE|WITH|--|/\*)""",
    re.IGNORECASE,
)


class CopyData(NamedTuple):
    """The rows of a COPY ... FROM STDIN in pieces of text, and the number of their first line."""

    pieces: Iterable[str]
    first_line: int


class Statement(Record):
    """A statement without its terminator, or a command, and the number of its first line.

    If `error` is set, the input cannot be run and `text` is empty. `data` must be read before the next statement is.
    `in_pg_dump` is true between the first and the last comment that pg_dump writes.
    """

    text: str
    line: int
    error: SqlError | None = None
    data: CopyData | None = None
    in_pg_dump: bool = False


class StatementSplitter:
    """An incremental splitter that is fed one line at a time, including the line break, or a long line in pieces.

    - `_open_delimiter` is the open quote, such as `'`, `E'` or `$$`, `*` inside a block comment, `-` inside a line
      comment, and otherwise empty. `_comment_depth` counts nested block comments.
    - `_has_content` is true if there has been anything but whitespace and comments since the last statement.
    - `_refused` is true while the remainder of an oversized statement is skipped, and `_in_long_command` while that
      of an oversized command is.
    - `_unscanned` is the end of the last piece, which may be the start of a token.
    - `_last_char` is the last character that was fed.
    - `_dump_end` is the line that ends the dump that has started, and empty outside one.
    - `_open_copies` counts the COPY statements whose rows have not ended.
    - `_body_part` is the position in `_parts` after the last semicolon in the body of a trigger, and 0 outside one.
    """

    def __init__(self) -> None:
        self._parts: list[str] = []
        self._size = self._comment_depth = self._open_copies = self._body_part = 0
        self._open_delimiter = self._unscanned = self._dump_end = ""
        self._last_char = "\n"
        self._has_content = self._refused = self._in_long_command = False
        self._line = self._first_line = 1

    @property
    def is_idle(self) -> bool:
        """Whether no statement, block comment or copy is in progress."""
        return not (self._has_content or self._open_copies) and self._open_delimiter in ("", "-")

    @property
    def is_in_quotes_or_comment(self) -> bool:
        """Whether the input so far ends inside a string, a quoted name or a comment."""
        return bool(self._open_delimiter)

    def feed(self, line: str) -> list[Statement]:
        """Return the statements that end in this line, or the line itself if it is a command between statements."""
        previous, self._last_char = self._last_char, line[-1:]
        if previous == "\r" and line == "\n":  # The end of a piece has separated CR from LF.
            return self._keep(line)
        if self._open_copies:
            self._line += line.endswith(LINE_ENDS)
            self._open_copies -= previous in LINE_ENDS and line.rstrip("\r\n") == COPY_END
            return []
        if self._in_long_command:
            self._line += line.endswith(LINE_ENDS)
            self._in_long_command = _is_piece(line)
            return []
        if (insert := self._take_insert(line)) is not None:
            return [insert]
        statements: list[Statement] = []
        if self.is_idle and previous in LINE_ENDS:
            line = line.removeprefix(BYTE_ORDER_MARK)  # Concatenated files have one at the start of each.
            if is_command(line.strip()):
                return [self._take_command(line)]
            statements += self._track_dump(line.rstrip())
        statements += self._scan(self._unscanned + line, _is_piece(line))
        if line.endswith(LINE_ENDS):
            self._line += 1
            if self._open_delimiter == "-":
                self._open_delimiter = ""
        return statements

    def flush(self) -> list[Statement]:
        """Return the unterminated last statement, if there is one, or an error if a dump has no end."""
        if self._dump_end:  # The last statement may have been cut anywhere, so it must not run.
            return [self._incomplete_dump()]
        return self._scan(self._unscanned, is_piece=False) + self._end_statement()

    def _take_insert(self, line: str) -> Statement | None:
        """Return the statement of an `_INSERT_LINE` that follows the end of another, without scanning its tokens."""
        is_between = self._parts in _ONLY_LINE_END and self.is_idle and len(line) < STATEMENT_BYTES_MAX
        if not is_between or (match := _INSERT_LINE.fullmatch(line)) is None:
            return None
        self._line += 1
        return Statement(match[1], self._line - 1, in_pg_dump=self._dump_end == POSTGRES_DUMP_END)

    def _take_command(self, line: str) -> Statement:
        number = self._line
        self._end_statement()
        self._line += line.endswith(LINE_ENDS)
        self._in_long_command = _is_piece(line)
        if len(line) > STATEMENT_BYTES_MAX:
            return Statement("", number, statement_too_long())
        return self._statement(line.strip(), number)

    def _statement(self, text: str, line: int) -> Statement:
        data = CopyData((), 0) if _COPY_FROM_STDIN.match(text, content_start(text)) else None
        self._open_copies += data is not None
        return Statement(text, line, data=data, in_pg_dump=self._dump_end == POSTGRES_DUMP_END)

    def copy_data(self, lines: Iterator[str]) -> CopyData:
        """Return the rows of the COPY that was just returned, which are taken from `lines` as they are read."""
        return CopyData(self._copy_pieces(lines), self._line)

    def _copy_pieces(self, lines: Iterator[str]) -> Iterator[str]:
        open_copies, block, size = self._open_copies, list[str](), 0
        for line in lines:
            self.feed(line)
            if self._open_copies < open_copies:
                yield "".join(block)
                return
            block.append(line)
            size += len(line)
            if size > COPY_BLOCK_CHARS:
                yield "".join(block)
                block, size = [], 0
        hint = f"if the script is complete, put a line with {COPY_END} after the last row"
        raise SqlError("42601", f"the script ends before the line {COPY_END} that ends the rows of COPY", hint=hint)

    def _track_dump(self, line: str) -> list[Statement]:
        """Note the start or end of a dump. Returns an error if a dump starts before the previous one has ended."""
        errors = [self._incomplete_dump()] if self._dump_end and line in DUMP_ENDS else []
        self._dump_end = "" if line == self._dump_end else DUMP_ENDS.get(line, self._dump_end)
        return errors

    def _incomplete_dump(self) -> Statement:
        message = f"the dump is incomplete: its last line, {self._dump_end!r}, is missing"
        hint = "only a part of the data was loaded; drop the loaded tables and make a new dump"
        return Statement("", self._line, SqlError("42601", message, hint=hint))

    def _scan(self, text: str, is_piece: bool) -> list[Statement]:
        """Scan a line. If it continues in another piece, leave the characters that need lookahead for that one."""
        statements: list[Statement] = []
        end = len(text) - LOOKAHEAD_CHARS if is_piece else len(text)
        position = start = 0
        while position < end:
            if self._open_delimiter:
                position = self._skip_delimited(text, position, end)
                continue
            match = TOKEN_PATTERN.search(text, position)
            token_start = min(match.start(), end) if match else end
            if not self._has_content and text[position:token_start].strip():
                self._mark_content()
            if match is None or token_start == end:
                position = end
                break
            position, token = match.end(), match[0]
            if token in (";", "\\g"):
                statements += self._keep(text[start:token_start])
                statements += self._keep_semicolon() if self._is_in_body() else self._end_statement()
                start = position
            elif token == "/*":
                self._open_delimiter, self._comment_depth = "*", 1
            elif token == "--":
                self._open_delimiter = "-"
            else:
                self._open_delimiter = "" if token[0] == "[" else ESCAPE_STRING if token[0] in "eE" else token
                self._mark_content()
        self._unscanned = text[position:]
        return statements + self._keep(text[start:position])

    def _keep(self, text: str) -> list[Statement]:
        """Add text to the current statement. Returns an error if that takes the statement over the limit."""
        if self._refused:
            return []
        self._parts.append(text)
        self._size += len(text)
        if self._size <= STATEMENT_BYTES_MAX:
            return []
        self._parts.clear()
        self._size = 0
        if self._has_content:
            self._refused = True
            return [Statement("", self._first_line, statement_too_long())]
        # Only comments were dropped. Reopen the one that is still in progress.
        in_line_comment = self._open_delimiter == "-" and not text.endswith(LINE_ENDS)
        self._parts.append("--" if in_line_comment else "/* " * self._comment_depth)
        return []

    def _is_in_body(self) -> bool:
        """Return whether the semicolon after the text so far is inside the body of a trigger or a function."""
        text = "".join(self._parts[self._body_part :])
        start = content_start(text)
        if self._body_part:
            return not self._refused and text[start : start + 3].upper() != "END"
        return _BODY_START.match(text, start) is not None

    def _keep_semicolon(self) -> list[Statement]:
        errors = self._keep(";")
        self._body_part = len(self._parts)
        return errors

    def _mark_content(self) -> None:
        if not self._has_content:
            self._has_content, self._first_line = True, self._line - count_line_breaks("".join(self._parts).lstrip())

    def _skip_delimited(self, text: str, position: int, end: int) -> int:
        """Return the position after the open quote's end or the next comment delimiter, or else `end`."""
        if self._open_delimiter == "-":
            return end
        if self._open_delimiter == ESCAPE_STRING:
            token = ESCAPE_STRING_TOKEN.search(text, position)
            if token is None or token.start() >= end:
                return end
            self._open_delimiter = "" if token[0] == "'" else ESCAPE_STRING
            return token.end()
        if self._open_delimiter != "*":
            quote = text.find(self._open_delimiter, position)
            if quote < 0:
                return end
            after, self._open_delimiter = quote + len(self._open_delimiter), ""
            return after
        match = COMMENT_DELIMITER.search(text, position)
        if match is None:
            return end
        self._comment_depth += 1 if match[0] == "/*" else -1
        if not self._comment_depth:
            self._open_delimiter = ""
        return match.end()

    def _end_statement(self) -> list[Statement]:
        text, is_runnable = "".join(self._parts).lstrip(), self._has_content and not self._refused
        self._parts.clear()
        self._has_content, self._refused, self._open_delimiter = False, False, ""
        self._size = self._comment_depth = self._body_part = 0
        return [self._statement(text, self._first_line)] if is_runnable else []


def content_start(text: str) -> int:
    """Return the position after the whitespace and the comments at the start of a statement."""
    position = 0
    while (space := _SPACE.match(text, position)) and text.startswith("/*", position := space.end()):
        depth = 0
        for delimiter in COMMENT_DELIMITER.finditer(text, position):
            depth += 1 if delimiter[0] == "/*" else -1
            position = delimiter.end()
            if not depth:
                break
    return position


def _is_piece(line: str) -> bool:
    """Return whether the line may continue in another piece. It may have lost a byte order mark."""
    return len(line) >= PIECE_CHARS - len(BYTE_ORDER_MARK) and not line.endswith(LINE_ENDS)


def read_lines(script: TextIO | str) -> Iterator[str]:
    """Yield the lines of a script, and a long line in pieces. A stream must have been opened with `newline=""`."""
    stream = StringIO(script, newline="") if isinstance(script, str) else script
    while line := stream.readline(PIECE_CHARS):
        yield line


def split_statements(lines: Iterable[str]) -> Iterator[Statement]:
    """Yield the statements and commands in the output of `read_lines`. The last statement needs no terminator."""
    splitter, remaining = StatementSplitter(), iter(lines)

    for line in chain(remaining, [None]):
        for each in splitter.flush() if line is None else splitter.feed(line):
            yield each if each.data is None else replace(each, data=splitter.copy_data(remaining))


def _fed(text: str) -> StatementSplitter:
    splitter = StatementSplitter()
    for line in read_lines(text):
        splitter.feed(line)
    return splitter


def is_complete(text: str) -> bool:
    """Return whether the last statement in `text` is terminated."""
    return _fed(text).is_idle


def unfinished_before(text: str, command: str) -> str | None:
    """Return the text before `command`, if that follows an unterminated statement at the end of `text`."""
    before = text.rstrip().removesuffix(command)
    if before == text.rstrip():
        return None
    splitter = _fed(before)
    return None if splitter.is_idle or splitter.is_in_quotes_or_comment else before.rstrip()


def is_command(text: str) -> bool:
    """Return whether `text` starts like a meta-command."""
    return COMMAND_PATTERN.match(text) is not None
