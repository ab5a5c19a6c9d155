"""The tables in which a terminal shows the rows of any benchmark."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby

from rich import box
from rich.console import RenderableType
from rich.table import Table
from rich.text import Text

from argosy.bench.results.console import flatten_row
from argosy.bench.results.statistics import ResultRow

COLUMN_GAP = 2
WRAPPED_WIDTH = 24  # A longer cell is wrapped if its table would not fit otherwise.


def format_cell(value: object) -> str:
    """Format a field of a row for people."""
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, (int, float)):
        return f"{value:,}"
    if isinstance(value, (list, tuple)):
        return ", ".join(map(format_cell, value))
    if isinstance(value, dict):
        return ", ".join(f"{heading_of(str(name))}: {format_cell(each)}" for name, each in value.items())
    return "" if value is None else str(value)


def heading_of(field: str) -> str:
    """Return the heading for a field of a row."""
    return "system" if field == "peer" else field.replace("_", " ")


def plain_table(headings: Sequence[str], lines: Iterable[Sequence[str]]) -> Table:
    """Return a table whose first column names its lines. No cell is cut off or read as markup."""
    table = Table(box=box.SIMPLE_HEAD, show_edge=False, pad_edge=False, padding=(0, 0, 0, COLUMN_GAP - 1))
    for position, heading in enumerate(headings):
        table.add_column(Text(heading), justify="right" if position else "left", overflow="fold")
    for line in lines:
        table.add_row(*map(Text, line))
    return table


def result_tables(rows: Sequence[ResultRow], width: int) -> Iterator[RenderableType]:
    """Yield tables with all fields of the rows: first of the measurements, and then of the ratios."""
    for _, group in groupby(sorted(rows, key=_is_ratio), key=_is_ratio):
        yield from _fitting_tables([flatten_row(row) for row in group], width)


def _is_ratio(row: ResultRow) -> bool:
    return "ratio" in row


def _fitting_tables(rows: Sequence[ResultRow], width: int) -> Iterator[Table]:
    """Give each row a line if that fits. Otherwise give each a column, in as many tables as that takes."""
    grid = _grid(rows)
    if _width(grid, width) <= width:
        yield plain_table(grid[0], grid[1:])
        return
    while rows:
        count = 1
        while count < len(rows) and _width(_turned(rows[: count + 1]), WRAPPED_WIDTH) <= width:
            count += 1
        headings, *lines = _turned(rows[:count])
        yield plain_table(headings, lines)
        rows = rows[count:]


def _grid(rows: Sequence[ResultRow]) -> list[Sequence[str]]:
    """Return the headings, and then the cells of each row."""
    fields = dict.fromkeys(field for row in rows for field in row)
    return [list(map(heading_of, fields)), *([format_cell(row.get(field)) for field in fields] for row in rows)]


def _turned(rows: Sequence[ResultRow]) -> list[Sequence[str]]:
    return list(zip(*_grid(rows), strict=True))


def _width(grid: Sequence[Sequence[str]], cell_width_max: int) -> int:
    return sum(min(cell_width_max, max(map(len, column))) + COLUMN_GAP for column in zip(*grid, strict=True))
