"""Rows on their way into a table: each batch a transaction, what is refused, and how far it came.

A row that the table cannot take is refused alone, by its line and the reason: a batch that fails is carried out in
halves, until it is one row. Owns which rows are to blame, and what is said of an import that ends in the middle. Does
not own how values are made (sql_lite_frontend/shell/transfer/converter.py). Read next: sql_lite_frontend/shell/transfer/converter.py.
"""

from collections import Counter
from collections.abc import Sequence
from pathlib import Path

from argosy.node.base.errors import NodeError
from argosy.sql.base.errors import SQLSTATE_NAMES, SqlError
from argosy.sql.base.types import Type
from argosy.sql.shell.console.arguments import quote_name
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.console.formats import format_row_count
from argosy.sql.shell.console.progress import ProgressBar
from argosy.sql.shell.transfer.context import TransferContext
from argosy.sql.shell.transfer.converter import RowConverter, Rows
from argosy.sql.shell.transfer.file_readers import RowBatch, RowReader
from argosy.sql.shell.transfer.schema_inference import is_line_column, normalize_name
from argosy.sql.storage.catalog import Column, Table
from argosy.sql.storage.index_entries import format_key, is_key_too_long
from argosy.sql.storage.key_encoding import encode_tuple
from argosy.txn.protocol.errors import ArgosyError

ROW_ERROR_CLASSES = ("21", "22", "23", "54")  # classes of errors that a row is to blame for
REPORTED_REJECTS_MAX = 20  # refused rows; more are counted


class Loader:
    """One import at work.

    1. All rows that begin in line `last` or before are in, or were refused. Those of `doubtful` are perhaps in.
    """

    def __init__(
        self, context: TransferContext, path: Path, reader: RowReader, table: Table, null: str, progress: ProgressBar
    ) -> None:
        """Raises ShellError if the file's columns are not those of the table."""
        self._context = context
        self._path = path
        self._reader = reader
        self._table = table
        self._progress = progress
        columns, self._line_columns = _match_columns(reader.columns, table)
        self._converter = RowConverter(columns, reader.typed, null)
        listed = [*self._line_columns, *(each.name for each in columns)]
        column_names = [each.name for each in table.columns]
        self._key_positions = [
            listed.index(column_names[position]) if column_names[position] in listed else -1
            for position in table.primary_key
        ]
        marks = ", ".join("?" * len(listed))
        self._insert_sql = (
            f"INSERT INTO {quote_name(table.name)} ({', '.join(map(quote_name, listed))}) VALUES ({marks})"
        )
        self.imported = self.last_line = 0
        self.ambiguous_lines: tuple[int, int] | None = None
        self.rejected: Counter[str] = Counter()

    def run(self, first_line: int) -> None:
        """All of the file from a line on. Raises ShellError if rows were refused, and whatever ends it before."""
        clock = self._context.clock
        started = clock.now()
        self.last_line = max(first_line - 1, 0)
        exact = any(each.type is Type.NUMERIC for each in self._table.columns)
        try:
            for batch in self._reader.batches(first_line, exact):
                self._load_batch(batch)
                self._progress.update(batch.bytes_read, format_row_count(self.imported))
        except (ArgosyError, NodeError, OSError, ShellError, KeyboardInterrupt):
            self._report_interruption()
            raise
        seconds = max(clock.now() - started, 1e-9)
        if self._context.screen.err.isatty() or self.rejected:
            self._progress.log(
                f"{format_row_count(self.imported)} taken in {seconds:.1f} s ({self.imported / seconds:,.0f} rows/s)"
            )
        if self.rejected:
            reasons = ", ".join(f"{count:,} {category}" for category, count in self.rejected.most_common())
            raise ShellError(f"{self._path}: {format_row_count(self.rejected.total())} refused: {reasons}")

    def _report_interruption(self) -> None:
        """How far it came, and how to go on."""
        self._progress.log(
            f"{self._path}: not all was read. {format_row_count(self.imported)} came in, up to line {self.last_line:,}."
        )
        if self.rejected:
            self._progress.log(f"{format_row_count(self.rejected.total())} up to there: refused.")
        if self.ambiguous_lines is not None:
            first, last = self.ambiguous_lines
            self._progress.log(f"The rows of the lines {first:,} to {last:,} may be in, too: those are refused then.")
        self._progress.log(f"The same command with FROM LINE {self.last_line + 1} goes on.")

    def _reject(self, line: int, reason: str, category: str = "not a value of its column") -> None:
        self.rejected[category] += 1
        count = self.rejected.total()
        if count <= REPORTED_REJECTS_MAX:
            self._progress.log(f"{self._path}:{line}: refused: {reason}")
        elif count == REPORTED_REJECTS_MAX + 1:
            self._progress.log("More refused rows are only counted.")

    def _load_batch(self, batch: RowBatch) -> None:
        for line, reason in batch.rejected:
            self._reject(line, reason, "not a row of the file")
        lines, rows = self._converter.convert(batch, self._reject)
        if self._line_columns:
            rows = [(line, *row) for line, row in zip(lines, rows, strict=True)]
        self._write(lines, rows)

    def _write(self, lines: Sequence[int], rows: Rows) -> None:
        """In the order of the lines. Raises what is no row's fault."""
        if not rows:
            return
        self.ambiguous_lines = lines[0], lines[-1]
        try:
            self.imported += self._context.run(self._context.session.execute_many(self._insert_sql, rows))
        except SqlError as error:
            if error.state != "40003":
                self.ambiguous_lines = None
            if error.state[:2] not in ROW_ERROR_CLASSES:
                raise
            self._isolate_bad_rows(lines, rows, error)
        else:
            self.last_line, self.ambiguous_lines = lines[-1], None

    def _isolate_bad_rows(self, lines: Sequence[int], rows: Rows, error: SqlError) -> None:
        """Rows of which one at least is to blame: the others go in."""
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
        """The places of rows whose primary key is new; the others are refused."""
        if min(self._key_positions) < 0:
            return list(range(len(rows)))
        keys = [self._table.prefix + encode_tuple([row[each] for each in self._key_positions]) for row in rows]
        asked = [each for each in dict.fromkeys(keys) if not is_key_too_long(each)]
        values = self._context.run(self._context.engine.database.begin().get_many(asked))
        existing = {key for key, value in zip(asked, values, strict=True) if value is not None}
        remaining = []
        for position, key in enumerate(keys):
            if key in existing:
                key_text = format_key(
                    self._table, self._table.primary_key, tuple(rows[position][each] for each in self._key_positions)
                )
                self._reject(lines[position], f"there is a row with {key_text}", SQLSTATE_NAMES["23505"])
            else:
                remaining.append(position)
                existing.add(key)
        return remaining


def _match_columns(header: Sequence[str], table: Table) -> tuple[list[Column], list[str]]:
    """The table's columns that a file has, in its order; and the one, if any, that the line's number is for.

    Raises ShellError.
    """
    known = {each.name: each for each in table.columns}
    found: list[Column] = []
    for number, own in enumerate(header, 1):
        plain = normalize_name(own) or f"column{number}"
        column = known.get(own) or known.get(plain)
        if column is None:
            hint = f"it has: {', '.join(known)}; NO HEADER behind TABLE takes the first line of CSV for a row"
            raise ShellError(f"table {table.name} has no column {plain}", hint)
        found.append(column)
    if len(set(map(id, found))) < len(found):
        raise ShellError(f"two columns of the file are the same one of table {table.name}")
    missing = [each.name for each in table.columns if each not in found and each.not_null and not each.default]
    if len(missing) == 1 and is_line_column(table, missing[0]):
        return found, missing
    if missing:
        raise ShellError(f"column {missing[0]} is NOT NULL, and the file has no such column")
    return found, []
