"""The demo's output: a line per step, tables, a progress bar and the summary. No line is wider than `WIDTH_MAX`."""

import textwrap
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager

from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeElapsedColumn
from rich.text import Text

from argosy import Trace
from argosy.bench.demo.range_watcher import RangeHistory
from argosy.bench.demo.summary import DemoResult, summary_sections
from argosy.cli.ranges import range_cells
from argosy.cli.support import output
from argosy.ranges.placement.protocol.admin import RangeStatus

PROGRESS_SECONDS = 1.0
WIDTH_MAX = 100


class Printer:
    """Prints the demo's output. Each step is prefixed with the seconds since the start."""

    def __init__(self) -> None:
        self._console = output.console()
        self._console.width = min(self._console.width, WIDTH_MAX)
        self._started = self._last_printed_at = time.monotonic()
        self._last_line = ""

    def print_line(self, text: str) -> None:
        """Print a step. Text that does not fit continues on indented lines."""
        self._last_line, self._last_printed_at = text, time.monotonic()
        prefix = f"{self._last_printed_at - self._started:5.1f} s  "
        for line in textwrap.wrap(text, max(1, self._console.width - len(prefix))):
            self._console.print(Text.assemble((prefix, "dim"), line))
            prefix = " " * len(prefix)

    def print_progress(self, text: str) -> None:
        """Print a step, unless it repeats the previous one or follows it within `PROGRESS_SECONDS`."""
        if text != self._last_line and time.monotonic() - self._last_printed_at >= PROGRESS_SECONDS:
            self.print_line(text)

    def print_trace(self, title: str, trace: Trace) -> None:
        """Print a step, and a waterfall below it."""
        self.print_line(title)
        self._console.print(Text(f"\n{trace}\n"), soft_wrap=True)

    def print_ranges(self, title: str, statuses: Sequence[RangeStatus]) -> None:
        """Print a table of ranges."""
        columns = ("range", "from", "to", "replicas on", "leader", "size", "load/s")
        self._console.print(output.make_table(title, columns, (range_cells(each) for each in statuses)))

    def print_histories(self, title: str, histories: Mapping[int, RangeHistory]) -> None:
        """Print a table with each range's first and last replicas, and its successive leaders."""
        rows = (
            (
                group_id,
                f"{history.first_seen_at - self._started:.0f} s",
                " ".join(map(str, history.voters[0])),
                " ".join(map(str, history.voters[-1])),
                ", ".join(map(str, history.leaders)),
            )
            for group_id, history in sorted(histories.items())
        )
        columns = ("range", "first seen", "first replicas", "final replicas", "leaders in order")
        self._console.print(output.make_table(title, columns, rows))

    def print_summary(self, result: DemoResult) -> None:
        """Print the final screen."""
        for heading, lines in summary_sections(result):
            self._console.print()
            self._console.print(Text(heading, style="bold"))
            for line in lines:
                self._console.print(Text(f"  {line}"))

    @contextmanager
    def progress(self, text: str, total: int) -> Iterator["ProgressCounter"]:
        """Show a progress bar in a terminal, and nothing in a pipe."""
        columns = (TextColumn("         {task.description}"), BarColumn(), MofNCompleteColumn(), TimeElapsedColumn())
        with Progress(*columns, console=self._console, transient=True, disable=not self._console.is_terminal) as bar:
            yield ProgressCounter(bar, text, total)


class ProgressCounter:
    """A progress bar that counts the items of an iterable."""

    def __init__(self, bar: Progress, text: str, total: int) -> None:
        self._bar = bar
        self._task = bar.add_task(text, total=total)

    def track[T](self, items: Iterable[T]) -> Iterator[T]:
        """Yield the items, and advance the bar for each."""
        for each in items:
            self._bar.advance(self._task)
            yield each
