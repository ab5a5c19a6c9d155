"""Insertion of imported rows, with one transaction per batch.

A bad row is rejected on its own and reported with its line and reason. To find it, a failed batch is split in half
repeatedly until a single row fails.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from itertools import groupby
from pathlib import Path

from argosy.node.base.errors import NodeError
from argosy.node.base.records import Record
from argosy.sql.base.errors import SQLSTATE_NAMES, SqlError
from argosy.sql.base.lexical import quote_identifier
from argosy.sql.base.rows import Rows
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.console.formats import format_row_count
from argosy.sql.shell.console.progress import ProgressBar
from argosy.sql.shell.transfer.batch import MISSING, RowBatch
from argosy.sql.shell.transfer.columns.converter import ColumnConverter, convert_batch
from argosy.sql.shell.transfer.context import TransferContext
from argosy.sql.storage.catalog import Table
from argosy.sql.storage.index_entries import format_key, is_key_too_long
from argosy.txn.protocol.errors import ArgosyError

ROW_ERROR_CLASSES = ("21", "22", "23", "54")  # The SQLSTATE classes of errors that a single row can cause.
REPORTED_REJECTS_MAX = 20  # Further rejected rows are only counted.


class Destination(Record):
    """The table of an import, and a converter for each column that the file fills.

    If `key_offset` is not None, the key is not in the file, and is the line number plus this offset.
    """

    table: Table
    converters: Sequence[ColumnConverter]
    key_offset: int | None


class Loader:
    """The state of one running import.

    Every row that starts at or before `last_line` has been inserted or rejected. `ambiguous_lines` holds the first and
    last line of a batch whose commit outcome is unknown.
    """

    def __init__(self, context: TransferContext, path: Path, destination: Destination, progress: ProgressBar) -> None:
        self._context = context
        self._path = path
        self._table = table = destination.table
        self._converters = destination.converters
        self._key_offset = destination.key_offset
        self._progress = progress
        insert_columns = [each.column.name for each in self._converters]
        if self._key_offset is not None:
            insert_columns.insert(0, table.column_names(table.primary_key))
        column_names = [each.name for each in table.columns]
        self._key_positions = [
            insert_columns.index(column_names[position]) if column_names[position] in insert_columns else -1
            for position in table.primary_key
        ]
        self._insert_columns = insert_columns
        computed = {each.name for each in table.columns if each.has_default and not each.default}
        self._computed_positions = [position for position, name in enumerate(insert_columns) if name in computed]
        self.imported = self.last_line = 0
        self.ambiguous_lines: tuple[int, int] | None = None
        self.rejected: Counter[str] = Counter()

    def run(self, batches: Iterable[RowBatch], first_line: int) -> None:
        """Load the batches, which start at `first_line`.

        Raises `ShellError` at the end if rows were rejected. An error that interrupts the import is re-raised after the
        progress has been reported.
        """
        clock = self._context.clock
        started = clock.now()
        self.last_line = max(first_line - 1, 0)
        try:
            for batch in batches:
                self._context.raise_if_cancelled()
                self._load_batch(batch)
                self._progress.update(batch.bytes_read, format_row_count(self.imported))
        except ArgosyError, NodeError, OSError, ShellError, KeyboardInterrupt:
            self._report_interruption()
            raise
        seconds = max(clock.now() - started, 1e-9)
        if self._context.screen.err.isatty() or self.rejected:
            self._progress.log(
                f"imported {format_row_count(self.imported)} in {seconds:.1f} s ({self.imported / seconds:,.0f} rows/s)"
            )
        if self.rejected:
            reasons = ", ".join(f"{count:,} {category}" for category, count in self.rejected.most_common())
            raise ShellError(f"{self._path}: {format_row_count(self.rejected.total())} rejected: {reasons}")

    def _report_interruption(self) -> None:
        """Print how far the import got and how to resume it."""
        self._progress.log(
            f"{self._path}: the import stopped early. Imported {format_row_count(self.imported)}, up to line "
            f"{self.last_line:,}."
        )
        if self.rejected:
            self._progress.log(f"Rejected {format_row_count(self.rejected.total())} up to that line.")
        if self.ambiguous_lines is not None:
            first, last = self.ambiguous_lines
            self._progress.log(
                f"Lines {first:,} to {last:,} may have been imported too. If so, resuming rejects them as duplicates."
            )
        offset = "" if self._key_offset is None else f" KEY OFFSET {self._key_offset}"
        self._progress.log(f"To resume, repeat the command with FROM LINE {self.last_line + 1}{offset}.")

    def _warn(self, line: int, message: str) -> None:
        self._progress.log(f"{self._path}:{line}: warning: {message}")

    def _reject(self, line: int, reason: str, category: str = "invalid value") -> None:
        self.rejected[category] += 1
        count = self.rejected.total()
        if count <= REPORTED_REJECTS_MAX:
            self._progress.log(f"{self._path}:{line}: rejected: {reason}")
        elif count == REPORTED_REJECTS_MAX + 1:
            self._progress.log("Further rejected rows are counted but not listed.")

    def _load_batch(self, batch: RowBatch) -> None:
        for line, reason in batch.rejected:
            self._reject(line, reason, "malformed row")
        if not batch.lines:
            return
        lines, columns = convert_batch(self._converters, batch, self._reject, self._warn)
        if (offset := self._key_offset) is not None:
            columns.insert(0, [line + offset for line in lines])
        rows, start = list(zip(*columns, strict=True)), 0
        incomplete = [position for position in self._computed_positions if MISSING in columns[position]]
        # Each run of rows that leave the same columns to their computed defaults has its own INSERT.
        runs = (list(run) for _, run in groupby(rows, lambda row: [row[each] is MISSING for each in incomplete]))
        for part in runs if incomplete else [rows]:
            self._write(lines[start : start + len(part)], part)
            start += len(part)

    def _insert(self, rows: Rows) -> int:
        """Insert rows that are MISSING the same values, in one transaction."""
        values = ["DEFAULT" if each is MISSING else "?" for each in rows[0]]
        if "DEFAULT" in values:
            rows = [tuple(each for each in row if each is not MISSING) for row in rows]
        names = ", ".join(map(quote_identifier, self._insert_columns))
        table = quote_identifier(self._table.name)
        text = f"INSERT INTO {table} ({names}) OVERRIDING SYSTEM VALUE VALUES ({', '.join(values)})"
        count: int = self._context.run(self._context.session.execute_many(text, rows, is_copy=True))
        return count

    def _write(self, lines: Sequence[int], rows: Rows) -> None:
        """Insert the rows in line order, rejecting bad ones. Raises errors that no row caused."""
        if not rows:
            return
        self.ambiguous_lines = lines[0], lines[-1]
        try:
            self.imported += self._insert(rows)
        except SqlError as error:
            if error.state != "40003":
                self.ambiguous_lines = None
            if error.state[:2] not in ROW_ERROR_CLASSES:
                raise
            self._isolate_bad_rows(lines, rows, error)
        else:
            self.last_line, self.ambiguous_lines = lines[-1], None

    def _isolate_bad_rows(self, lines: Sequence[int], rows: Rows, error: SqlError) -> None:
        """Reject the bad rows of a batch that failed with `error`, and insert the others."""
        if error.state == "23505":
            remaining = self._reject_duplicates(lines, rows)
            if len(remaining) < len(rows):
                self._write([lines[each] for each in remaining], [rows[each] for each in remaining])
                self.last_line = lines[-1]
                return
        if len(rows) == 1:
            self._reject(lines[0], error.message, SQLSTATE_NAMES[error.state])
            self.last_line = lines[0]
            return
        half = len(rows) // 2
        self._write(lines[:half], rows[:half])
        self._write(lines[half:], rows[half:])

    def _reject_duplicates(self, lines: Sequence[int], rows: Rows) -> list[int]:
        """Reject the rows with a duplicate primary key, and return the positions of the others."""
        if any(each < 0 or rows[0][each] is MISSING for each in self._key_positions):
            return list(range(len(rows)))
        keys = [self._table.row_key([row[each] for each in self._key_positions]) for row in rows]
        lookup_keys = [each for each in dict.fromkeys(keys) if not is_key_too_long(each)]
        values = self._context.run(self._context.engine.database.begin().get_many(lookup_keys))
        existing = {key for key, value in zip(lookup_keys, values, strict=True) if value is not None}
        remaining = []
        for position, key in enumerate(keys):
            if key in existing:
                key_text = format_key(
                    self._table, self._table.primary_key, tuple(rows[position][each] for each in self._key_positions)
                )
                self._reject(lines[position], f"a row with {key_text} already exists", SQLSTATE_NAMES["23505"])
            else:
                remaining.append(position)
                existing.add(key)
        return remaining
