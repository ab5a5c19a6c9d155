"""The command `\\copy`, which copies rows between a file and a table or query.

A file may be larger than a transaction, so it cannot always be loaded atomically, as PostgreSQL would. It is therefore
read twice: nothing is inserted unless every row is well-formed and has valid values.
"""

from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from argosy.node.base.terminal import escape_control_chars
from argosy.sql.base.errors import SqlError
from argosy.sql.parser import ast
from argosy.sql.session.result import translate_errors
from argosy.sql.shell.console.arguments import find_table, quote_name
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.console.formats import Rows, format_row_count
from argosy.sql.shell.console.progress import lazy_progress
from argosy.sql.shell.psql_copy.formats import RowReader, RowWriter
from argosy.sql.shell.psql_copy.syntax import Copy, CopyOptions, parse_copy
from argosy.sql.shell.transfer.context import TransferContext
from argosy.sql.shell.transfer.exporter import atomic_write
from argosy.sql.shell.transfer.formula_guard import FormulaGuard
from argosy.sql.storage.catalog import Column, Table, all_tables

BATCH_KEYS_MAX = 10_000  # This many rows and index entries fit a transaction even with the longest keys.
BATCH_CHARS_MAX = 8 << 20


def copy_rows(context: TransferContext, argument: str) -> None:
    """Run `\\copy`. Raises `ShellError`, `ArgosyError` or `OSError`."""
    copy = parse_copy(argument)
    path = None if copy.file is None else Path(copy.file).expanduser()
    if path is not None and path.exists() and not path.is_file():
        raise ShellError(f"{path} is not a regular file")
    count = _copy_from(context, copy, path) if copy.is_from and path is not None else _copy_to(context, copy, path)
    context.screen.print_status(f"COPY: {format_row_count(count)}")


def _copy_to(context: TransferContext, copy: Copy, path: Path | None) -> int:
    """Write the rows to a file, which appears only when it is complete, or to the shell's output."""
    text = copy.query or f"SELECT {', '.join(map(quote_name, copy.columns)) or '*'} FROM {quote_name(copy.table)}"
    if not isinstance(context.engine.parse(text).statement, ast.Query):
        raise ShellError("only the rows of a table or a query can be copied")
    if path is not None and not path.parent.is_dir():
        raise ShellError(f"directory {path.parent} does not exist")
    result = context.run(context.session.execute(text))
    writer, guard, count = RowWriter(result.columns, copy.options), FormulaGuard(False), 0

    def chunks(progress: Callable[[int, int | None], None]) -> Iterator[str]:
        nonlocal count
        if copy.options.header:
            guard.check_row(result.columns)
            yield writer.header()
        for rows in context.batches(result):
            yield "".join([writer.line(guard.check_row(row)) for row in rows])
            count += len(rows)
            progress(count, None)

    if path is None:
        context.screen.show_script(chunks(lambda *_: None))
        return count
    with atomic_write(path) as output, lazy_progress(context.screen, "writing") as progress:
        output.reconfigure(encoding=copy.options.encoding)  # type: ignore[attr-defined]
        try:
            output.writelines(chunks(progress))
        except UnicodeEncodeError as error:
            raise ShellError(f"{copy.options.encoding} has no {error.object[error.start]!r}", "use UTF8") from None
    if copy.options.is_csv and guard.count:
        context.screen.write_error(guard.message())
    return count


def _copy_from(context: TransferContext, copy: Copy, path: Path) -> int:
    """Check the whole file, and then insert its rows. Each batch is a transaction, unless one is already open."""
    session = context.session
    tables = context.run(translate_errors(all_tables(session.transaction or context.engine.database.begin())))
    table = find_table({each.name: each for each in tables}, copy.table)
    columns = _target_columns(table, copy.columns)
    names = ", ".join(quote_name(each.name) for each in columns)
    placeholders = ", ".join("?" * len(columns))
    insert = f"INSERT INTO {quote_name(table.name)} ({names}) OVERRIDING SYSTEM VALUE VALUES ({placeholders})"
    batch_rows = BATCH_KEYS_MAX // (1 + len(table.indexes))
    total = count = 0
    with lazy_progress(context.screen, "checking") as progress:
        for rows in _read_batches(context, path, columns, copy.options, batch_rows):
            total += len(rows)
            progress(total, None)
    with lazy_progress(context.screen, "copying") as progress:
        try:
            for rows in _read_batches(context, path, columns, copy.options, batch_rows):
                context.run(session.execute_many(insert, rows))
                count += len(rows)
                progress(count, total)
        except (SqlError, ShellError, OSError):
            if count:
                _report_partial_copy(context, path, count)
            raise
    return count


def _report_partial_copy(context: TransferContext, path: Path, count: int) -> None:
    if context.session.transaction is not None:
        context.session.failed = True  # A part of the file must not be committed.
        outcome = "the transaction holds a part of the file, so it needs ROLLBACK"
    else:
        outcome = f"the first {format_row_count(count)} had already been committed"
    context.screen.write_error(escape_control_chars(f"{path}: the copy stopped early; {outcome}.") + "\n")


def _target_columns(table: Table, names: Sequence[str]) -> Sequence[Column]:
    by_name = {each.name: each for each in table.writable_columns}
    if unknown := [each for each in names if each not in by_name]:
        raise ShellError(f"table {table.name} has no column {unknown[0]}", f"its columns are: {', '.join(by_name)}")
    return [by_name[each] for each in names] or table.writable_columns


def _read_batches(
    context: TransferContext, path: Path, columns: Sequence[Column], options: CopyOptions, batch_rows: int
) -> Iterator[Rows]:
    with path.open(encoding="utf-8-sig" if options.encoding == "utf-8" else options.encoding, newline="") as stream:
        reader = RowReader(stream, columns, options)
        rows: Rows = []
        start = 0
        try:
            for row in reader.rows():
                context.raise_if_cancelled()
                rows.append(row)
                if len(rows) == batch_rows or reader.chars_read - start > BATCH_CHARS_MAX:
                    yield rows
                    rows, start = [], reader.chars_read
        except ShellError as error:
            raise ShellError(f"{path}:{reader.line}: {error}", error.hint) from None
        except UnicodeError:
            hint = "name its encoding, as in (ENCODING 'WIN1252')"
            raise ShellError(f"{path} is not valid {options.encoding}", hint) from None
        if rows:
            yield rows
