"""The command `\\copy`, which copies rows between a file and a table or query.

A file may be larger than a transaction, so it cannot always be loaded atomically, as PostgreSQL would. It is therefore
read twice: nothing is inserted unless every row is well-formed and has valid values.
"""

from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from argosy.node.base.files import exists
from argosy.node.base.terminal import escape_control_chars
from argosy.sql.base.errors import SqlError
from argosy.sql.base.lexical import quote_identifier
from argosy.sql.copying.decoder import RowDecoder
from argosy.sql.copying.encoder import RowWriter
from argosy.sql.copying.options import CopyOptions
from argosy.sql.parser import ast
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.console.formats import format_row_count
from argosy.sql.shell.console.progress import lazy_progress
from argosy.sql.shell.console.splitter import CopyData
from argosy.sql.shell.psql_copy.inline import InlineCopy
from argosy.sql.shell.psql_copy.syntax import Copy, parse_copy
from argosy.sql.shell.psql_copy.target import Batch, Target, find_target, read_batches
from argosy.sql.shell.transfer.context import TransferContext
from argosy.sql.shell.transfer.exporter import atomic_write
from argosy.sql.shell.transfer.formula_guard import FormulaGuard

BLOCK_CHARS = 1 << 18


def copy_rows(context: TransferContext, argument: str, data: CopyData | None = None, is_command: bool = True) -> None:
    """Run `\\copy` or COPY. `data` holds the lines that follow it. Raises `ShellError`, `ArgosyError` or `OSError`."""
    copy = parse_copy(argument)
    path = checked_path(copy, data, is_command)
    if not copy.is_from:
        count = _copy_to(context, copy, path)
    elif path is not None:
        count = _copy_from(context, copy, path)
    else:
        assert data is not None, "a copy without a file has inline rows"
        count = InlineCopy(context, copy, data).run()
    context.screen.print_status(f"COPY: {format_row_count(count)}")


def checked_path(copy: Copy, data: CopyData | None, is_command: bool) -> Path | None:
    """Check the source or the destination of a copy, and return its file if it has one."""
    if copy.file is None:
        if copy.is_from and data is None:
            raise ShellError("FROM STDIN is not supported here, because no rows follow", "name a file in single quotes")
        if copy.is_from and copy.options.encoding != "utf-8":
            hint = "put SET client_encoding = 'NAME'; before COPY"
            raise ShellError("the rows have the encoding of the script", hint)
        return None
    path = Path(copy.file).expanduser()
    if not is_command:
        raise SqlError("0A000", "COPY cannot use a file of the server", hint="use \\copy for a file on this machine")
    if exists(path) and not path.is_file():
        raise ShellError(f"{path} is not a regular file")
    if not copy.is_from and not path.parent.is_dir():
        raise ShellError(f"directory {path.parent} does not exist")
    return path


def _copy_to(context: TransferContext, copy: Copy, path: Path | None) -> int:
    """Write the rows to a file, which appears only when it is complete, or to the shell's output."""
    columns = ", ".join(map(quote_identifier, copy.columns)) or "*"
    text = copy.query or f"SELECT {columns} FROM {quote_identifier(copy.table)}"
    if not isinstance(context.engine.parse(text).statement, ast.Query):
        raise ShellError("only the rows of a table or a query can be copied")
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
    target = find_target(context, copy)
    total = count = 0
    with lazy_progress(context.screen, "checking") as progress:
        for batch in _read_file(context, path, target, copy.options):
            total += len(batch.rows)
            progress(total, None)
    with lazy_progress(context.screen, "copying") as progress:
        try:
            for batch in _read_file(context, path, target, copy.options):
                context.run(context.session.execute_many(target.insert, batch.rows, is_copy=True))
                count += len(batch.rows)
                progress(count, total)
        except SqlError, ShellError, OSError:
            if count:
                _report_partial_copy(context, path, count)
            raise
    return count


def _report_partial_copy(context: TransferContext, path: Path, count: int) -> None:
    if context.session.transaction is not None:
        context.session.abort()  # A part of the file must not be committed.
        outcome = "the transaction holds a part of the file, so it needs ROLLBACK"
    else:
        outcome = f"the first {format_row_count(count)} had already been committed"
    context.screen.write_error(escape_control_chars(f"{path}: the copy stopped early; {outcome}.") + "\n")


def _read_file(context: TransferContext, path: Path, target: Target, options: CopyOptions) -> Iterator[Batch]:
    with path.open(encoding="utf-8-sig" if options.encoding == "utf-8" else options.encoding, newline="") as stream:
        decoder = RowDecoder(target.columns, options)
        try:
            yield from read_batches(context, target, decoder, iter(partial(stream.read, BLOCK_CHARS), ""))
        except SqlError as error:
            if error.state == "57014":
                raise
            raise ShellError(f"{path}:{decoder.line}: {error.message}", error.hint) from None
        except UnicodeError:
            hint = "name its encoding, as in (ENCODING 'WIN1252')"
            raise ShellError(f"{path} is not valid {options.encoding}", hint) from None
