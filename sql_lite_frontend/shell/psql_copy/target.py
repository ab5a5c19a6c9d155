"""The table that a copy fills, and the division of its rows into batches."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import chain

from argosy.node.base.records import Record
from argosy.sql.base.lexical import quote_identifier
from argosy.sql.base.rows import Rows
from argosy.sql.copying.decoder import RowDecoder
from argosy.sql.session.result import translate_errors
from argosy.sql.shell.console.arguments import find_table
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.psql_copy.syntax import Copy
from argosy.sql.shell.transfer.context import TransferContext
from argosy.sql.storage.catalog import Column, Table, all_tables

BATCH_KEYS_MAX = 10_000  # This many rows and index entries fit a transaction even with the longest keys.
BATCH_CHARS_MAX = 8 << 20


class Target(Record):
    """A table and the columns that the data has."""

    table: Table
    columns: Sequence[Column]

    @property
    def insert(self) -> str:
        """The statement that inserts one row."""
        names = ", ".join(quote_identifier(each.name) for each in self.columns)
        placeholders = ", ".join("?" * len(self.columns))
        table = quote_identifier(self.table.name)
        return f"INSERT INTO {table} ({names}) OVERRIDING SYSTEM VALUE VALUES ({placeholders})"


@dataclass(slots=True)
class Batch:
    """Rows, and the first line of each. `is_last` means that no batch follows."""

    rows: Rows = field(default_factory=list)
    lines: list[int] = field(default_factory=list)
    is_last: bool = False


def find_target(context: TransferContext, copy: Copy) -> Target:
    """Look up the table and the columns of a copy. Raises `ShellError` if one does not exist."""
    tables = context.run(translate_errors(all_tables(context.session.transaction or context.engine.database.begin())))
    table = find_table({each.name: each for each in tables}, copy.table)
    by_name = {each.name: each for each in table.writable_columns}
    if unknown := [each for each in copy.columns if each not in by_name]:
        raise ShellError(f"table {table.name} has no column {unknown[0]}", f"its columns are: {', '.join(by_name)}")
    return Target(table, [by_name[each] for each in copy.columns] or table.writable_columns)


def read_batches(context: TransferContext, target: Target, decoder: RowDecoder, data: Iterable[str]) -> Iterator[Batch]:
    """Decode the pieces of `data` into batches that each fit a transaction. Raises the decoder's `SqlError`."""
    rows_max = BATCH_KEYS_MAX // (1 + len(target.table.indexes))
    batch, start, end = Batch(), 0, 0
    for row in chain(chain.from_iterable(map(decoder.feed, data)), decoder.finish()):
        context.raise_if_cancelled()
        if len(batch.rows) == rows_max or end - start > BATCH_CHARS_MAX:
            yield batch
            batch, start = Batch(), end
        batch.rows.append(row)
        batch.lines.append(decoder.line)
        end = decoder.chars_read
    batch.is_last = True
    if batch.rows:
        yield batch
