"""How the bench prints: results on standard output, what is going on just now on standard error.

Owns the form only. Read next: bench/results/statistics.py.
"""

import json
import re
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
    """Print results: JSON lines with all there is, or name and value without the single runs."""
    for row in rows:
        if as_json:
            print(json.dumps(row), flush=True)
        elif "about" not in row:
            print("  ".join(f"{name}={_format_value(value)}" for name, value in flatten_row(row).items()), flush=True)


def flatten_row(row: ResultRow) -> ResultRow:
    """A row as people read it: the shape beside the figures, no single runs and no timeline."""
    left = {name: value for name, value in row.items() if name not in ("shape", "runs", "timeline")}
    first: ResultRow = {name: left.pop(name) for name in ("peer", "ratio", "operation") if name in left}
    shape: ResultRow = row.get("shape", {})
    return first | shape | left


def _format_value(value: Any) -> str:
    return json.dumps(value) if isinstance(value, dict | list) else str(value)


def print_changes(changes: Sequence[MetricChange], as_json: bool, include_unchanged: bool) -> None:
    """Print what changed between two files, and how many figures did not; or all figures."""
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
        columns = ("verdict", "of", "figure", "old median (range)", "new median (range)", "change")
        output.console().print(output.make_table("", columns, rows))
    counts = Counter(each.verdict for each in changes)
    print(
        f"{counts['better']} better, {counts['worse']} worse, {counts['same']} the same within noise, "
        f"{counts['few']} with too few runs to say"
    )


def _format_spread(values: Sequence[float]) -> str:
    return f"{median(values):,g} ({min(values):,g} to {max(values):,g})"


@contextmanager
def progress_reporter() -> Iterator[ProgressFn]:
    """Tell what is going on: one moving line at a terminal, elsewhere lines with their seconds.

    Of those that differ in numbers only there is one a second.
    """
    console = Console(stderr=True, highlight=False)
    if not console.is_terminal:
        began, last, due = time.monotonic(), "", 0.0

        def tell(text: str) -> None:
            nonlocal last, due
            passed, form = time.monotonic() - began, NUMBER_PATTERN.sub("", text)
            if form != last or passed >= due:
                last, due = form, passed + 1.0
                console.print(Text(f"{passed:6.1f} s  {text}"), soft_wrap=True)

        yield tell
        return
    columns = (SpinnerColumn(), TextColumn("{task.description}", markup=False), TimeElapsedColumn())
    with Progress(*columns, console=console, transient=True) as bar:
        task = bar.add_task("begins", total=None)
        yield lambda text: bar.update(task, description=text)
