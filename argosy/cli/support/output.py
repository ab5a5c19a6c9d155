"""Formatting of tables, sizes and durations for the user.

Stored data may contain terminal control sequences, so table cells are escaped before they are printed.
"""

import json
import sys
from collections.abc import Iterable, Sequence
from typing import Any

from rich.console import Console
from rich.table import Table
from rich.text import Text

from argosy.node.base.terminal import escape_control_chars

PIPE_WIDTH = 140  # The table width in a pipe, in characters. It is wide enough that rows do not wrap.


def console() -> Console:
    """Return the console for tables: the terminal at its own width, or a pipe without colors."""
    return Console(width=None if sys.stdout.isatty() else PIPE_WIDTH, highlight=False)


def format_count(count: int, noun: str) -> str:
    """Format a count with its noun, as in "1 range" or "3 ranges"."""
    return f"{count} {noun}{'' if count == 1 else 's'}"


def format_ids(noun: str, ids: Sequence[int]) -> str:
    """Format ids with their noun, as in "node 1" or "nodes 1, 2"."""
    return f"{noun}{'' if len(ids) == 1 else 's'} {', '.join(map(str, ids))}"


def format_duration(milliseconds: int) -> str:
    """Format a duration approximately, in seconds or minutes."""
    if milliseconds < 10_000:
        return f"{milliseconds / 1000:.1f} s"
    seconds = milliseconds // 1000
    return f"{seconds} s" if seconds < 180 else f"{seconds // 60} min"


def make_table(title: str, columns: Sequence[str], rows: Iterable[Sequence[object]]) -> Table:
    """Build a table with right-aligned numbers. Cells are never read as markup, and wrap instead of being cut."""
    table = Table(title=title, title_justify="left")
    body = [list(row) for row in rows]
    for index, column in enumerate(columns):
        numeric = bool(body) and all(isinstance(row[index], int) for row in body)
        table.add_column(column, justify="right" if numeric else "left", overflow="fold")
    for row in body:
        table.add_row(*(Text(escape_control_chars(str(cell))) for cell in row))
    return table


def print_json(value: Any) -> None:
    """Print one indented JSON document, keeping the order of the keys."""
    print(json.dumps(value, indent=2, ensure_ascii=console().options.ascii_only))


def format_failure(level: str) -> str:
    """Return the words that follow "survives" for a value of `ClusterStatusResponse.survives`."""
    return "no further failure" if level == "nothing" else f"the loss of any one {level}"
