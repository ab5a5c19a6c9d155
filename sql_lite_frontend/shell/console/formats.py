"""The output formats of query results.

Each formatter takes the column names, an iterator of row batches, and whether the output is a terminal. It yields text,
so that results stream. Control characters are escaped in all formats, except in CSV that goes to a file or a pipe.
"""

import base64
import json
import re
from collections.abc import Callable, Container, Iterator, Sequence
from decimal import Decimal
from io import StringIO
lazy import html
lazy import shutil
lazy import textwrap

lazy from rich.cells import cell_len
lazy from rich.console import Console
lazy from rich.table import Table
lazy from rich.text import Text

from argosy.node.base.terminal import escape_control_chars
from argosy.sql.base.datatypes.registry import to_text
from argosy.sql.base.rows import Rows, Value

TABLE_ROWS = 500  # The rows per table. A longer result is printed as several tables.
CELL_CHARS_MAX = 1_000  # The table format cuts longer values. The other formats do not.
CONSOLE_WIDTH = 1_000_000  # Effectively unlimited, because the pager scrolls sideways.
PLAN_CONTINUATION = "  … "  # The mark tells the rest of a line from the line of an input.
PLAN_CHARS_MIN = 30  # A deeply indented line keeps this much room, even beyond the edge of the terminal.
NUMBERS = (int, float, Decimal)
NULL = "NULL"
# Readers detect the delimiter, so all common ones are quoted. PostgreSQL's COPY can take a bare `\.` as the end.
NEEDS_QUOTES = re.compile(r'[",;|\t\r\n]|^\s|\s$|^$|^\\\.$')
# An underscore inside a word is not emphasis, and a dollar sign starts a formula only if another one follows.
MARKDOWN_MARKUP = re.compile(r"[\\`*\[\]|~]|(?<![^\W_])_|_(?![^\W_])|\$(?=[^$]*\$)")

Formatter = Callable[[Sequence[str], Iterator[Rows], bool], Iterator[str]]


def format_row_count(count: int) -> str:
    """Format a row count, as in "1,000 rows"."""
    return f"{count:,} row{'' if count == 1 else 's'}"


def format_value(value: Value) -> str:
    """Format a value for display. None becomes the word NULL."""
    if value is None:
        return NULL
    return f"x'{value.hex()}'" if isinstance(value, bytes) else to_text(value)


def format_table(columns: Sequence[str], batches: Iterator[Rows], terminal: bool) -> Iterator[str]:
    """Format rows as bordered tables, with numbers aligned to the right."""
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
        is_numeric = any(type(each) in NUMBERS for each in values) and all(
            each is None or type(each) in NUMBERS for each in values
        )
        table.add_column(Text(escape_control_chars(name)), justify="right" if is_numeric else "left", no_wrap=True)
    for row in rows:
        table.add_row(*(Text(NULL, style="dim italic") if each is None else Text(_cell(each)) for each in row))
    console = Console(file=StringIO(), width=CONSOLE_WIDTH, force_terminal=terminal, highlight=False)
    with console.capture() as captured:
        console.print(table)
    return captured.get()


def _cell(value: Value) -> str:
    text = format_value(value)
    if len(text) > CELL_CHARS_MAX:
        text = f"{text[:CELL_CHARS_MAX]}… ({len(text)} characters)"
    return escape_control_chars(text)


def format_plan(batches: Iterator[Rows], terminal: bool) -> Iterator[str]:
    """Format the result of EXPLAIN without borders. On a terminal, a long line continues below its own start."""
    width = shutil.get_terminal_size().columns
    for text in (format_value(value) for batch in batches for (value,) in batch):
        for line in map(escape_control_chars, text.split("\n")):
            indent = " " * (len(line) - len(line.lstrip())) + PLAN_CONTINUATION
            if terminal:
                line = _fill(line, max(width, len(indent) + PLAN_CHARS_MIN), indent)
            yield line + "\n"


def _fill(line: str, room: int, indent: str) -> str:
    """Wrap a line that has no control characters. While it is wrapped, a NUL holds a wide character's second cell."""
    padded = line if line.isascii() else "".join(each + "\0" * (cell_len(each) - 1) for each in line)
    room -= padded != line  # A break can part a character from its NUL.
    return textwrap.fill(padded, room, subsequent_indent=indent, break_on_hyphens=False).replace("\0", "")


def format_expanded(columns: Sequence[str], batches: Iterator[Rows], _: bool) -> Iterator[str]:
    """Format rows with one line per value, which suits wide rows and long values."""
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
    """Format rows as tab-separated values without a header, for tools such as `cut` and `awk`."""
    for batch in batches:
        yield "".join("\t".join(escape_control_chars(format_value(each)) for each in row) + "\n" for row in batch)


def format_markdown(columns: Sequence[str], batches: Iterator[Rows], _: bool) -> Iterator[str]:
    """Format rows as a Markdown table."""
    yield f"| {' | '.join(map(_escape_markdown, columns))} |\n|{' --- |' * len(columns)}\n"
    for batch in batches:
        yield "".join(f"| {' | '.join(_escape_markdown(format_value(each)) for each in row)} |\n" for row in batch)


def _escape_markdown(text: str) -> str:
    """Escape text so that it renders as itself. HTML gets entities, because not every renderer accepts `\\<`."""
    return escape_control_chars(html.escape(MARKDOWN_MARKUP.sub(r"\\\g<0>", text), quote=False))


def format_csv(columns: Sequence[str], batches: Iterator[Rows], terminal: bool, delimiter: str = ",") -> Iterator[str]:
    """Format rows as CSV with a header.

    NULL is an empty field, and empty text is `""`. The `csv` module cannot make this distinction, so it is not used.
    As in PostgreSQL's COPY, a NULL in the only column is therefore a blank line. Any other spelling would be text.
    """
    yield _csv_line(delimiter.join(map(_csv_field, columns)), terminal)
    for batch in batches:
        yield "".join(_csv_line(delimiter.join(map(_csv_field, row)), terminal) for row in batch)


def _csv_field(value: Value) -> str:
    if value is None:
        return ""
    text = value if type(value) is str else format_value(value)
    return '"' + text.replace('"', '""') + '"' if NEEDS_QUOTES.search(text) else text


def _csv_line(line: str, terminal: bool) -> str:
    return (escape_control_chars(line) if terminal else line) + "\n"


def format_json_lines(
    columns: Sequence[str], batches: Iterator[Rows], terminal: bool, nested: Container[int] = ()
) -> Iterator[str]:
    """Format each row as a JSON object on one line. Duplicate column names are kept, as in the sqlite3 shell.

    The columns at the `nested` positions hold JSON text, in which a line break can only be white space.
    """
    encode = json.JSONEncoder(ensure_ascii=terminal).encode
    names = [encode(each) + ": " for each in columns]

    def member(position: int, value: Value) -> str:
        if position in nested and isinstance(value, str):
            return names[position] + value.replace("\n", " ").replace("\r", " ")
        return names[position] + encode(_json_value(value))

    for batch in batches:
        rows = [[member(position, value) for position, value in enumerate(row)] for row in batch]
        yield "".join(["{" + ", ".join(row) + "}\n" for row in rows])


def _json_value(value: Value) -> Value:
    if isinstance(value, bytes):
        return base64.b64encode(value).decode("ascii")
    return value if value is None or isinstance(value, (int, float, str)) else to_text(value)


FORMATTERS: dict[str, Formatter] = {
    "table": format_table,
    "tabs": format_tabs,
    "csv": format_csv,
    "json": format_json_lines,
    "markdown": format_markdown,
    "line": format_expanded,
}
