"""How values look to a person: tables, keys, sizes. Text that comes from data is made harmless first (traps 39).

Owns the form only. Read next: argosy/cli/admin.py.
"""

import json
import sys
from collections.abc import Iterable, Sequence
from typing import Any

from rich.console import Console
from rich.table import Table
from rich.text import Text

from argosy.node.base.terminal import escape_control_chars

PIPE_WIDTH = 140  # characters, so that a pipe gets whole rows


def console() -> Console:
    """Where tables go: the terminal at its width, or a pipe without colours."""
    return Console(width=None if sys.stdout.isatty() else PIPE_WIDTH, highlight=False)


def parse_key(text: str) -> bytes:
    """What a person typed as a key: UTF-8, or bytes after 0x. Raises ValueError."""
    return bytes.fromhex(text[2:]) if text.startswith("0x") else text.encode("utf-8")


def format_size(size: int) -> str:
    """Bytes with a unit that fits."""
    value = float(size)
    for unit in ("B", "KiB", "MiB", "GiB"):
        if value < 1024:
            return f"{value:.0f} {unit}" if unit == "B" else f"{value:.1f} {unit}"
        value /= 1024
    return f"{value:.1f} TiB"


def format_count(count: int, noun: str) -> str:
    """So many of a thing."""
    return f"{count} {noun}{'' if count == 1 else 's'}"


def format_ids(noun: str, ids: Sequence[int]) -> str:
    """Some of a thing, by their numbers."""
    return f"{noun}{'' if len(ids) == 1 else 's'} {', '.join(map(str, ids))}"


def format_duration(milliseconds: int) -> str:
    """A length of time, roughly."""
    if milliseconds < 10_000:
        return f"{milliseconds / 1000:.1f} s"
    seconds = milliseconds // 1000
    return f"{seconds} s" if seconds < 180 else f"{seconds // 60} min"


def make_table(title: str, columns: Sequence[str], rows: Iterable[Sequence[object]]) -> Table:
    """A table; numbers stand to the right. No cell is read as markup, and none is cut off where it is narrow."""
    result = Table(title=title, title_justify="left")
    body = [list(row) for row in rows]
    for index, column in enumerate(columns):
        numeric = bool(body) and all(isinstance(row[index], int) for row in body)
        result.add_column(column, justify="right" if numeric else "left", overflow="fold")
    for row in body:
        result.add_row(*(Text(escape_control_chars(str(cell))) for cell in row))
    return result


def print_json(value: Any) -> None:
    """One JSON document, indented, keys in the order given."""
    print(json.dumps(value, indent=2, ensure_ascii=console().options.ascii_only))
