"""Prints results to standard output and progress to standard error."""

import json
import os
import re
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import asdict
from statistics import median
from typing import Any

from rich.console import Console
from rich.progress import Progress, SpinnerColumn, TextColumn, TimeElapsedColumn
from rich.text import Text

from argosy.bench.results.compare import MetricChange
from argosy.bench.results.statistics import ResultRow
from argosy.cli.support import output

ProgressFn = Callable[[str], None]
NUMBER_PATTERN = re.compile(r"[\d,.]+")


def print_rows(rows: Iterable[ResultRow], as_json: bool) -> None:
    """Print rows as complete JSON lines, or as name=value pairs without the individual runs."""
    for row in rows:
        if as_json:
            print(json.dumps(row, default=os.fspath), flush=True)
        elif "about" not in row:
            print("  ".join(f"{name}={_format_value(value)}" for name, value in flatten_row(row).items()), flush=True)


def print_notice(text: str) -> None:
    """Print a line to standard error that stays on the screen, unlike progress."""
    print(text, file=sys.stderr, flush=True)


def flatten_row(row: ResultRow) -> ResultRow:
    """Return a row for display, with its parameters inlined and without the individual runs and the timeline."""
    fields = {name: value for name, value in row.items() if name not in ("shape", "runs", "timeline")}
    identity: ResultRow = {name: fields.pop(name) for name in ("peer", "ratio", "operation") if name in fields}
    shape: ResultRow = row.get("shape", {})
    return identity | shape | fields


def format_ranges(count: int) -> str:
    """Return "1 range" or, for example, "100 ranges"."""
    return f"{count} range{'' if count == 1 else 's'}"


def _format_value(value: Any) -> str:
    return json.dumps(value) if isinstance(value, (dict, list)) else str(value)


def print_changes(changes: Sequence[MetricChange], as_json: bool, include_unchanged: bool) -> None:
    """Print the changed metrics and the count of each verdict. JSON and `include_unchanged` print all metrics."""
    if as_json:
        for each in changes:
            print(
                json.dumps(asdict(each) | {"part": round(each.relative_change, 4), "verdict": each.verdict}), flush=True
            )
        return
    rows = [
        (
            each.verdict,
            each.what,
            each.figure,
            _format_spread(each.old),
            _format_spread(each.new),
            f"{each.relative_change:+.0%}",
        )
        for each in changes
        if include_unchanged or each.verdict in ("better", "worse")
    ]
    if rows:
        columns = ("verdict", "benchmark", "metric", "old median (range)", "new median (range)", "change")
        output.console().print(output.make_table("", columns, rows))
    counts = Counter(each.verdict for each in changes)
    print(
        f"{counts['better']} better, {counts['worse']} worse, {counts['same']} unchanged within noise, "
        f"{counts['few']} with too few runs to judge"
    )


def _format_spread(values: Sequence[float]) -> str:
    return f"{median(values):,g} ({min(values):,g} to {max(values):,g})"


@contextmanager
def progress_reporter() -> Iterator[ProgressFn]:
    """Yield a function that reports progress: on one updating line in a terminal, and as timed lines elsewhere.

    Outside a terminal, consecutive lines that differ only in their numbers are limited to one per second.
    """
    console = Console(stderr=True, highlight=False)
    if not console.is_terminal:
        started, last_pattern, due = time.monotonic(), "", 0.0

        def report(text: str) -> None:
            nonlocal last_pattern, due
            elapsed, pattern = time.monotonic() - started, NUMBER_PATTERN.sub("", text)
            if pattern != last_pattern or elapsed >= due:
                last_pattern, due = pattern, elapsed + 1.0
                console.print(Text(f"{elapsed:6.1f} s  {text}"), soft_wrap=True)

        yield report
        return
    columns = (SpinnerColumn(), TextColumn("{task.description}", markup=False), TimeElapsedColumn())
    # Results that go to a file or a pipe must not be diverted to the terminal of the progress line.
    with Progress(*columns, console=console, transient=True, redirect_stdout=sys.stdout.isatty()) as bar:
        task = bar.add_task("starting", total=None)
        yield lambda text: bar.update(task, description=text)
