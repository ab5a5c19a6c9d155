"""The shell's output streams, with paging of results that do not fit the terminal."""

import os
import re
import shlex
import shutil
import sys
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import TextIO
lazy import subprocess

from rich.cells import cell_len

from argosy.node.base.terminal import escape_control_chars

ANSI_STYLE = re.compile(r"\x1b\[[0-9;]*m")
DEFAULT_PAGER = "less"
LESS_OPTIONS = "-SR"  # Scroll long lines instead of wrapping them, and show colors.


class Screen:
    """The shell's standard output and standard error.

    `is_terminal` is true if the output is a terminal, and `interactive` if the input is one too. Only interactive
    output is paged. `_file` receives the results in place of standard output, after `\\o FILE`.
    """

    def __init__(self, out: TextIO | None = None, err: TextIO | None = None, interactive: bool | None = None) -> None:
        self.out = out or sys.stdout
        self.err = err or sys.stderr
        self.is_terminal = self.out.isatty()
        self.interactive = self.is_terminal and sys.stdin.isatty() if interactive is None else interactive
        self._file: TextIO | None = None

    @property
    def shows_on_terminal(self) -> bool:
        """Whether the text that is passed to `show` reaches a terminal."""
        return self.is_terminal if self._file is None else self._file.isatty()

    def redirect(self, path: Path | None) -> None:
        """Send results to a file, which is emptied, or to standard output again. On `OSError`, nothing changes."""
        previous, self._file = self._file, None if path is None else path.open("w", encoding="utf-8", newline="")
        if previous is not None:
            with suppress(OSError):  # `show` flushes, so it has already raised any write error.
                previous.close()

    def print_status(self, text: str) -> None:
        """Print a status line on standard output, unless that is a pipe or a file."""
        if self.is_terminal or self.interactive:
            print(text, file=self.out, flush=True)

    def write_error(self, text: str) -> None:
        """Write text to standard error, after flushing standard output. No newline is added."""
        self.out.flush()
        self.err.write(text)
        self.err.flush()

    def warn(self, message: str) -> None:
        """Write a warning to standard error."""
        self.write_error(f"WARNING: {escape_control_chars(message)}\n")

    def show_script(self, chunks: Iterable[str]) -> None:
        """Write lines of SQL. Control characters are escaped on a terminal only, so that a saved script is exact."""
        if self.shows_on_terminal:
            chunks = ("\n".join(map(escape_control_chars, chunk.split("\n"))) for chunk in chunks)
        self.show(chunks)

    def show(self, chunks: Iterable[str]) -> None:
        """Write a result to the file that `redirect` has opened, or else to standard output."""
        if self._file is None:
            self.page(chunks)
            return
        try:
            self._file.writelines(chunks)
        finally:
            self._file.flush()

    def page(self, chunks: Iterable[str]) -> None:
        """Write text to the output, switching to a pager if it outgrows the terminal. Stops when the pager exits."""
        if not (self.is_terminal and self.interactive):
            for chunk in chunks:
                self.out.write(chunk)
            self.out.flush()
            return
        size = shutil.get_terminal_size()
        buffered: list[str] = []
        pager: subprocess.Popen[str] | None = None
        height = 0
        try:
            for chunk in chunks:
                if pager is None:
                    buffered.append(chunk)
                    height += chunk.count("\n")
                    if height < size.lines - 1 and _display_width(chunk) <= size.columns:
                        continue
                    pager = _start_pager()
                    chunk = "".join(buffered)
                    if pager is None:
                        self.out.write(chunk)
                        buffered.clear()
                        continue
                assert pager.stdin is not None, "the pager's stdin must be a pipe"
                pager.stdin.write(chunk)
            if pager is None:
                self.out.write("".join(buffered))
        except BrokenPipeError:
            pass  # The user has quit the pager.
        finally:
            self.out.flush()
            if pager is not None:
                _close_pager(pager)


def _display_width(text: str) -> int:
    return max((cell_len(line) for line in ANSI_STYLE.sub("", text).split("\n")), default=0)


def _start_pager() -> "subprocess.Popen[str] | None":
    """Start `$PAGER`. Returns None if the variable is empty or the program cannot be started."""
    try:
        words = shlex.split(os.environ.get("PAGER", DEFAULT_PAGER))
        return subprocess.Popen(
            words, stdin=subprocess.PIPE, text=True, encoding="utf-8", env={"LESS": LESS_OPTIONS, **os.environ}
        )
    except OSError, ValueError, IndexError:
        return None


def _close_pager(pager: "subprocess.Popen[str]") -> None:
    assert pager.stdin is not None, "the pager's stdin must be a pipe"
    try:
        pager.stdin.close()
    except BrokenPipeError:
        pass
    pager.wait()
