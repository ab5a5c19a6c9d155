"""How results look: tables for a person, and forms for programs.

Each form is a generator of text from columns and batches of rows, so that rows stream. What a terminal might obey is
written out where the text is for a terminal or a person. Owns the forms and how a value is written in each. Does not
own where text goes (sql_lite_frontend/shell/console/pager.py). Read next: sql_lite_frontend/shell/console/pager.py.
"""

import base64
import json
import re
from collections.abc import Callable, Iterator, Sequence
from datetime import date
from decimal import Decimal
from io import StringIO
from typing import Any

from rich.console import Console
from rich.table import Table
from rich.text import Text

from argosy.node.base.terminal import escape_control_chars
from argosy.sql.base.values import to_text

TABLE_ROWS = 500  # of one table; more rows begin another one
CELL_CHARS_MAX = 1_000  # of a value in a table; the other forms show all
CONSOLE_WIDTH = 1_000_000  # nothing is wrapped or cut to a width: a pager moves sideways
NUMBERS = (int, float, Decimal)
NULL = "NULL"
NEEDS_QUOTES = re.compile(r'[",;\t\r\n]|^\s|\s$|^$')

Rows = list[tuple[Any, ...]]
Formatter = Callable[[Sequence[str], Iterator[Rows], bool], Iterator[str]]


def format_row_count(count: int) -> str:
    """How many rows there are."""
    return f"{count:,} row{'' if count == 1 else 's'}"


def format_value(value: Any) -> str:
    """A value for a person; NULL is a word."""
    if value is None:
        return NULL
    return f"x'{value.hex()}'" if isinstance(value, bytes) else to_text(value)


def format_table(columns: Sequence[str], batches: Iterator[Rows], terminal: bool) -> Iterator[str]:
    """Tables with lines; numbers stand to the right."""
    rows: Rows = []
    first = True
    for batch in batches:
        rows += batch
        while len(rows) >= TABLE_ROWS:
            yield _render_table(columns, rows[:TABLE_ROWS], terminal)
            rows, first = rows[TABLE_ROWS:], False
    if rows or first:
        yield _render_table(columns, rows, terminal)


def _render_table(columns: Sequence[str], rows: Rows, terminal: bool) -> str:
    table = Table()
    for name, values in zip(columns, zip(*rows, strict=True) if rows else [()] * len(columns), strict=True):
        right = any(type(each) in NUMBERS for each in values) and all(
            each is None or type(each) in NUMBERS for each in values
        )
        table.add_column(Text(escape_control_chars(name)), justify="right" if right else "left", no_wrap=True)
    for row in rows:
        table.add_row(*map(_cell, row))
    console = Console(file=StringIO(), width=CONSOLE_WIDTH, force_terminal=terminal, highlight=False)
    with console.capture() as captured:
        console.print(table)
    return captured.get()


def _cell(value: Any) -> Text:
    if value is None:
        return Text(NULL, style="dim italic")
    text = format_value(value)
    if len(text) > CELL_CHARS_MAX:
        text = f"{text[:CELL_CHARS_MAX]}… ({len(text)} characters)"
    return Text(escape_control_chars(text))


def format_expanded(columns: Sequence[str], batches: Iterator[Rows], _: bool) -> Iterator[str]:
    """A line for each value, rows one below another: for wide rows and long values."""
    names = [escape_control_chars(each) for each in columns]
    width = max(map(len, names), default=0)
    number = 0
    for batch in batches:
        text = []
        for row in batch:
            number += 1
            text.append(f"-[ row {number} ]-{'-' * max(0, width - len(str(number)))}\n")
            for name, value in zip(names, row, strict=True):
                text.append(f"{name:<{width}} | {escape_control_chars(format_value(value))}\n")
        yield "".join(text)


def format_tabs(_: Sequence[str], batches: Iterator[Rows], __: bool) -> Iterator[str]:
    """Values between tabs, no names: for `cut` and `awk`."""
    for batch in batches:
        yield "".join("\t".join(escape_control_chars(format_value(each)) for each in row) + "\n" for row in batch)


def format_markdown(columns: Sequence[str], batches: Iterator[Rows], _: bool) -> Iterator[str]:
    """A table as Markdown."""
    yield f"| {' | '.join(map(_escape_markdown, columns))} |\n|{' --- |' * len(columns)}\n"
    for batch in batches:
        yield "".join(f"| {' | '.join(_escape_markdown(format_value(each)) for each in row)} |\n" for row in batch)


def _escape_markdown(text: str) -> str:
    return escape_control_chars(text).replace("|", "\\|")


def format_csv(columns: Sequence[str], batches: Iterator[Rows], terminal: bool, delimiter: str = ",") -> Iterator[str]:
    """CSV with names: NULL is an empty field, and empty text an empty field in quotes, which no library tells apart."""
    yield _csv_line(delimiter.join(map(_csv_field, columns)), terminal)
    for batch in batches:
        yield "".join(_csv_line(delimiter.join(map(_csv_field, row)), terminal) for row in batch)


def _csv_field(value: Any) -> str:
    if value is None:
        return ""
    text = value if type(value) is str else format_value(value)
    return '"' + text.replace('"', '""') + '"' if NEEDS_QUOTES.search(text) else text


def _csv_line(line: str, terminal: bool) -> str:
    return (escape_control_chars(line) if terminal else line) + "\n"


def format_json_lines(columns: Sequence[str], batches: Iterator[Rows], terminal: bool) -> Iterator[str]:
    """One object a line. Of two columns with one name it holds both, as in the shell of sqlite3."""
    encode = json.JSONEncoder(ensure_ascii=terminal).encode
    names = [encode(each) + ": " for each in columns]
    for batch in batches:
        rows = [[name + encode(_json_value(value)) for name, value in zip(names, row, strict=True)] for row in batch]
        yield "".join(["{" + ", ".join(row) + "}\n" for row in rows])


def _json_value(value: Any) -> Any:
    if isinstance(value, bytes):
        return base64.b64encode(value).decode("ascii")
    return to_text(value) if isinstance(value, Decimal | date) else value


FORMATTERS: dict[str, Formatter] = {
    "table": format_table,
    "tabs": format_tabs,
    "csv": format_csv,
    "json": format_json_lines,
    "markdown": format_markdown,
    "line": format_expanded,
}
