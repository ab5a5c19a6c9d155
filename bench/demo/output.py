"""How the demo tells its story: a line per step, a progress bar at a terminal, tables.

Owns the form only; in a pipe it prints plain lines. Read next: bench/demo/__main__.py.
"""

import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import TypeVar

from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeElapsedColumn
from rich.text import Text

from argosy.cli.ranges import range_cells
from argosy.cli.support import output
from argosy.ranges.placement.protocol.admin import RangeStatus

T = TypeVar("T")
PROGRESS_SECONDS = 1.0


class Printer:
    """Prints the story, with the seconds since it began before each line."""

    def __init__(self) -> None:
        self._console = output.console()
        self._started = self._last_printed_at = time.monotonic()
        self._last_line = ""

    def print_line(self, text: str) -> None:
        """One line."""
        self._last_line, self._last_printed_at = text, time.monotonic()
        line = Text(f"{self._last_printed_at - self._started:5.1f} s  ", style="dim")
        self._console.print(line.append(text, style="not dim"))

    def print_progress(self, text: str) -> None:
        """One line of progress, unless it says nothing new or the last line is a moment old."""
        if text != self._last_line and time.monotonic() - self._last_printed_at >= PROGRESS_SECONDS:
            self.print_line(text)

    def print_ranges(self, title: str, statuses: Sequence[RangeStatus]) -> None:
        """The ranges as a table."""
        columns = ("range", "from", "to", "replicas on", "leader", "size", "load/s")
        self._console.print(output.make_table(title, columns, (range_cells(each) for each in statuses)))

    def print_histories(self, title: str, histories: dict[int, list[tuple[float, str]]]) -> None:
        """What became of each range, one row each."""
        rows = (
            (group_id, " · ".join(f"{seconds:.0f} s {text}" for seconds, text in history))
            for group_id, history in sorted(histories.items())
        )
        self._console.print(output.make_table(title, ("range", "story"), rows))

    @contextmanager
    def progress(self, text: str, total: int) -> Iterator["ProgressCounter"]:
        """A bar at a terminal; nothing in a pipe."""
        columns = (TextColumn("         {task.description}"), BarColumn(), MofNCompleteColumn(), TimeElapsedColumn())
        with Progress(*columns, console=self._console, transient=True, disable=not self._console.is_terminal) as bar:
            yield ProgressCounter(bar, text, total)


class ProgressCounter:
    """A bar that counts what passes through it."""

    def __init__(self, bar: Progress, text: str, total: int) -> None:
        self._bar = bar
        self._task = bar.add_task(text, total=total)

    def track(self, items: Iterable[T]) -> Iterator[T]:
        """The same items, counted."""
        for each in items:
            self._bar.advance(self._task)
            yield each
