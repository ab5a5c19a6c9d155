"""Reading of lines in batches of bounded size. A line ends with LF, CRLF or CR."""

import io
from collections.abc import Callable
from typing import TextIO

from argosy.sql.base.limits import RECORD_CHARS_MAX
from argosy.sql.shell.console.errors import ShellError

BATCH_ROWS = 4_000  # Each batch is written in one transaction.
BATCH_CHARACTERS = 8 << 20
BLOCK_CHARACTERS = 1 << 16
LINE_CHARACTERS_MAX = RECORD_CHARS_MAX


class LineReader:
    """The lines of an open file. `line` is the number of the next line, and `position` returns the bytes read."""

    def __init__(self, file: TextIO, position: Callable[[], int]) -> None:
        self.file = file
        self.position = position
        self.line = 1
        self._pending: list[str] = []

    def take(self, count: int = 0) -> list[str]:
        """Return up to `count` lines with their line ends, by default a batch. Returns none only at the end."""
        count, size = count or BATCH_ROWS, 0
        while len(self._pending) < count and size < BATCH_CHARACTERS and (block := self._read_block()):
            size += block
        lines, self._pending = self._pending[:count], self._pending[count:]
        self.line += len(lines)
        return lines

    def put_back(self, lines: list[str]) -> None:
        """Make the last lines that were taken available again."""
        self._pending = lines + self._pending
        self.line -= len(lines)

    def skip(self, count: int) -> None:
        """Discard `count` lines."""
        while count > 0 and (lines := self.take(min(count, BATCH_ROWS))):
            count -= len(lines)

    def at_end(self) -> bool:
        """Return whether all lines have been taken."""
        return not self._pending and not self._read_block()

    def _read_block(self) -> int:
        """Read some whole lines, and return their length. Raises `ShellError` if a line is too long."""
        text = self.file.read(BLOCK_CHARACTERS) + self.file.readline(LINE_CHARACTERS_MAX + 1)
        lines = split_lines(text)
        if len(text) > LINE_CHARACTERS_MAX:
            for number, line in enumerate(lines, self.line + len(self._pending)):
                if len(line) > LINE_CHARACTERS_MAX:
                    raise ShellError(f"line {number:,} has more than {LINE_CHARACTERS_MAX:,} characters")
        self._pending += lines
        return len(text)


def split_lines(text: str) -> list[str]:
    """Split text into lines with their line ends. Unlike `str.splitlines`, this ignores form feeds and the like."""
    return io.StringIO(text, newline="").readlines()
