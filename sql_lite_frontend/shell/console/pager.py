"""Where text goes: a terminal, through a pager when it does not fit, or a pipe as it is.

Owns the pager and what the shell knows of its terminal. Does not own how results look
(sql_lite_frontend/shell/console/formats.py). Read next: sql_lite_frontend/shell/console/formats.py.
"""

import os
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterable
from typing import TextIO

from rich.cells import cell_len

ANSI_STYLE = re.compile(r"\x1b\[[0-9;]*m")
DEFAULT_PAGER = "less"
LESS_OPTIONS = "-SR"  # long lines are cut, not folded; colours are shown


class Screen:
    """Standard output and standard error.

    1. `terminal`: somebody looks at the output. `person`: somebody also types. Only then are there pages.
    """

    def __init__(self, out: TextIO | None = None, err: TextIO | None = None, interactive: bool | None = None) -> None:
        self.out = out or sys.stdout
        self.err = err or sys.stderr
        self.is_terminal = self.out.isatty()
        self.interactive = self.is_terminal and sys.stdin.isatty() if interactive is None else interactive

    def print_status(self, text: str) -> None:
        """A line for a person on standard output; nothing in a pipe."""
        if self.is_terminal or self.interactive:
            print(text, file=self.out, flush=True)

    def write_error(self, text: str) -> None:
        """Text for standard error, with its line breaks."""
        self.out.flush()
        self.err.write(text)
        self.err.flush()

    def show(self, chunks: Iterable[str]) -> None:
        """Text to the output; once it is larger than the terminal, to a pager, for as long as somebody reads there."""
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
                assert pager.stdin is not None, "a pager reads from a pipe"
                pager.stdin.write(chunk)
            if pager is None:
                self.out.write("".join(buffered))
        except BrokenPipeError:
            pass  # whoever read has seen enough
        finally:
            self.out.flush()
            if pager is not None:
                _close_pager(pager)


def _display_width(text: str) -> int:
    return max((cell_len(line) for line in ANSI_STYLE.sub("", text).split("\n")), default=0)


def _start_pager() -> "subprocess.Popen[str] | None":
    """The pager of PAGER; None where that is empty or cannot be started."""
    try:
        words = shlex.split(os.environ.get("PAGER", DEFAULT_PAGER))
        return subprocess.Popen(
            words, stdin=subprocess.PIPE, text=True, encoding="utf-8", env={"LESS": LESS_OPTIONS, **os.environ}
        )
    except (OSError, ValueError, IndexError):
        return None


def _close_pager(pager: "subprocess.Popen[str]") -> None:
    assert pager.stdin is not None, "a pager reads from a pipe"
    try:
        pager.stdin.close()
    except BrokenPipeError:
        pass
    pager.wait()
