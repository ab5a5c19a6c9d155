"""The first pass of an import, which reads the whole file and writes nothing.

It collects the evidence for each column's format. A value anywhere in the file can contradict what the first rows
suggest, so nothing is imported until all of them have been seen.
"""

import re
from collections.abc import Callable, Iterator
from decimal import Decimal
from pathlib import Path

from argosy.sql.base.types import Type
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.transfer.batch import RowBatch, show
from argosy.sql.shell.transfer.columns.keys import KeyFinder
from argosy.sql.shell.transfer.columns.names import column_names, match_columns
from argosy.sql.shell.transfer.columns.numbers import read_number
from argosy.sql.shell.transfer.columns.profile import ColumnProfile
from argosy.sql.shell.transfer.options import Options
from argosy.sql.shell.transfer.reading.csv_reader import CsvReader
from argosy.sql.shell.transfer.reading.json_reader import JsonReader
from argosy.sql.storage.catalog import Table

RowReader = CsvReader | JsonReader
TOTAL_LABEL = re.compile(r"\s*(?:(?:grand )?totals?|sum|summe|gesamt|totale|totaal|合计|合計):?\s*", re.IGNORECASE)


class Scan:
    """The evidence of a whole file.

    For an existing table all rows count, so that a resumed import reads values as the interrupted one did. For a new
    table only the rows to import count.
    """

    def __init__(self, path: Path, reader: RowReader, options: Options, table: Table | None) -> None:
        self._path, self._reader, self._options, self._table = path, reader, options, table
        self.profiles: list[ColumnProfile] = []
        self.keys = KeyFinder(reader.typed, options.null)
        self.row_count = 0
        self.first_rejected: tuple[int, str] | None = None
        self.empty_row_count = self.first_empty_line = self.empty_rows_at_end = self.last_line = 0
        self._last_row: list[str] = []

    def run(self, on_batch: Callable[[RowBatch], None]) -> None:
        """Read the file. Raises `ShellError` if its structure is ambiguous."""
        for batch in self._batches():
            on_batch(batch)
            self._observe(batch)
        self._add_profiles()
        if not self._reader.typed and "TO LINE" not in self._options.given:
            self._check_total_row(on_batch)

    def names(self) -> list[str | None]:
        """Return the column name for each field. It is None if the existing table has no such column."""
        fields = self._reader.fields
        if self._table is not None:
            return match_columns(fields, [each.name for each in self._table.writable_columns])
        given = self._options.columns or []
        return [*given, *column_names(fields)[len(given) :]]

    def _batches(self) -> Iterator[RowBatch]:
        first = self._options.from_line if self._table is None else 0
        reader = self._reader
        # The digits of JSON numbers matter only for the types of a new table.
        batches = reader.batches(exact=self._table is None) if isinstance(reader, JsonReader) else reader.batches()
        return (each.between(first, self._options.to_line) for each in batches)

    def _observe(self, batch: RowBatch) -> None:
        self._add_profiles()
        self.first_rejected = self.first_rejected or next(iter(batch.rejected), None)
        if batch.lines:
            for profile, values in zip(self.profiles, batch.columns, strict=True):
                profile.observe(values, batch.lines)
            if self._table is None and self._options.primary_key is None:
                self.keys.observe(batch)
            self.row_count += len(batch.lines)
            self.last_line, self._last_row = batch.lines[-1], [each[-1] for each in batch.columns]
            self.empty_rows_at_end = 0
        self.empty_row_count += len(batch.empty_lines)
        self.first_empty_line = self.first_empty_line or next(iter(batch.empty_lines), 0)
        self.empty_rows_at_end += sum(each > self.last_line for each in batch.empty_lines)

    def _add_profiles(self) -> None:
        """Add a profile for each new field. A JSON file can have new keys in any batch."""
        reader = self._reader
        if len(self.profiles) == len(reader.fields):
            return
        types: dict[str, Type] = self._options.types
        if self._table is not None:
            types = {each.name: each.type for each in self._table.writable_columns}
        for name in self.names()[len(self.profiles) :]:
            declared = types.get(name or "")
            self.profiles.append(ColumnProfile(declared, reader.typed, self._options.null, reader.quotes_everything))

    def _check_total_row(self, on_batch: Callable[[RowBatch], None]) -> None:
        """Raise `ShellError` if the last row is labelled as a total and holds the sum of a column."""
        label = next((each for each in self._last_row if TOTAL_LABEL.fullmatch(each)), None)
        if label is None or self.row_count < 2:
            return
        # The total is half of the sum that includes it. Each column is summed with either decimal mark.
        remainders = {
            (position, mark): 2 * Decimal(number)
            for position, text in enumerate(self._last_row)
            for mark in ".,"
            if (number := read_number(text, mark))
        }
        tolerances = {key: abs(total) / 10**6 for key, total in remainders.items()}
        for batch in self._batches():
            on_batch(batch)
            for position, mark in remainders if batch.lines else ():
                numbers = (read_number(each, mark) for each in batch.columns[position])
                remainders[position, mark] -= sum(Decimal(each) for each in numbers if each)
        if any(abs(remainders[key]) <= tolerance for key, tolerance in tolerances.items()):
            raise ShellError(
                f"line {self.last_line:,} of {self._path} may be a row of totals: it has {show(label)} and the sum of "
                "the rows above",
                f"add TO LINE {self.last_line - 1} to leave it out, or TO LINE {self.last_line} to import it",
            )
