"""The command `.export`, which writes a table or a query's result to a file in the format of its extension.

The rows go to a temporary file in the same directory, which is renamed when it is complete. A partial file therefore
never appears under the target name, and an existing file survives any failure.
"""

import os
import re
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import TextIO

from argosy.node.base.files import sync_file
from argosy.sql.base.errors import SqlError
from argosy.sql.base.lexical import quote_identifier
from argosy.sql.base.rows import Rows
from argosy.sql.base.types import JSON_TYPES
from argosy.sql.parser import ast
from argosy.sql.session.result import Result
from argosy.sql.shell.console.arguments import NAME_PATTERN, parse_table_name, split_word
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.console.formats import Formatter, format_csv, format_json_lines, format_markdown, format_row_count
from argosy.sql.shell.console.progress import progress_bar
from argosy.sql.shell.transfer.context import TransferContext
from argosy.sql.shell.transfer.formula_guard import FormulaGuard

USAGE = "[OVERWRITE] [NESTED] [GUARD FORMULAS] FILE TABLE|SELECT …"
OVERWRITE = re.compile(r"\bOVERWRITE\s+", re.IGNORECASE)
GUARD_FORMULAS = re.compile(r"\bGUARD\s+FORMULAS\b", re.IGNORECASE)
LEADING_OPTIONS = re.compile(r"^(?:(?:OVERWRITE|NESTED|GUARD\s+FORMULAS)\s+)*", re.IGNORECASE)
SPREADSHEET_SUFFIXES = (".csv", ".tsv")
FORMATTERS_BY_SUFFIX: dict[str, Formatter] = {
    ".csv": format_csv,
    ".tsv": partial(format_csv, delimiter="\t"),
    ".jsonl": format_json_lines,
    ".ndjson": format_json_lines,
    ".json": format_json_lines,
    ".md": format_markdown,
}


def export_rows(context: TransferContext, argument: str) -> None:
    """Run `.export`. On `ShellError`, `ArgosyError` or `OSError`, no file is created."""
    rest = LEADING_OPTIONS.sub("", argument)
    options = argument.removesuffix(rest)
    overwrite, guard_formulas = bool(OVERWRITE.search(options)), bool(GUARD_FORMULAS.search(options))
    file, source = split_word(rest)
    if not source:
        raise ShellError(".export needs a file, and a table or query", f"usage: .export {USAGE}")
    path = Path(file).expanduser()
    formatter = FORMATTERS_BY_SUFFIX.get(path.suffix.lower())
    if formatter is None:
        raise ShellError(f"{path} has an unsupported extension; use one of {', '.join(FORMATTERS_BY_SUFFIX)}")
    guard = FormulaGuard(guard_formulas) if path.suffix.lower() in SPREADSHEET_SUFFIXES else None
    if guard_formulas and guard is None:
        raise ShellError("GUARD FORMULAS applies only to .csv and .tsv files", f"omit it to write {path}")
    is_nested = "NESTED" in options.upper()
    if is_nested and formatter is not format_json_lines:
        raise ShellError("NESTED applies only to JSON files", f"omit it to write {path}")
    if not path.parent.is_dir():
        raise ShellError(f"directory {path.parent} does not exist")
    if path.exists() and not path.is_file():
        raise ShellError(f"{path} is {'a directory' if path.is_dir() else 'not a regular file'}")
    if path.exists() and not overwrite:
        raise ShellError(f"{path} already exists", f"to replace it, run .export OVERWRITE {argument[:60]}")
    result = context.run(context.session.execute(_query_text(context, source)))
    if duplicates := [each for each in result.columns if result.columns.count(each) > 1]:
        raise ShellError(f"two columns are named {duplicates[0]}", "give them different names with SELECT … AS …")
    if is_nested:
        nested = {position for position, each in enumerate(result.column_types) if each.type in JSON_TYPES}
        formatter = partial(format_json_lines, nested=nested)
    with atomic_write(path) as output:
        count = _write(context, output, formatter, result, guard)
    context.screen.print_status(f"exported {format_row_count(count)} to {path}")
    if guard is not None:
        context.screen.write_error(guard.message())


def _query_text(context: TransferContext, source: str) -> str:
    """Return the query for a table name or a query. Raises `ShellError` or `SqlError` for anything else."""
    is_name = re.fullmatch(rf"{NAME_PATTERN.pattern}(?:\.{NAME_PATTERN.pattern})?", source)
    text = f"SELECT * FROM {quote_identifier(parse_table_name(source))}" if is_name else source
    try:
        statement = context.engine.parse(text).statement
    except SqlError:
        if GUARD_FORMULAS.search(source):
            raise ShellError("GUARD FORMULAS must come before the file", f"usage: .export {USAGE}") from None
        raise
    if not isinstance(statement, ast.Query):
        raise ShellError("only the rows of a table or a query can be exported")
    return text


def _write(
    context: TransferContext, output: TextIO, formatter: Formatter, result: Result, guard: FormulaGuard | None
) -> int:
    count = 0
    with progress_bar(context.screen, "writing", None) as progress:

        def counted() -> Iterator[Rows]:
            nonlocal count
            for rows in context.batches(result):
                count += len(rows)
                progress.update(count, format_row_count(count))
                yield rows if guard is None else [guard.check_row(row) for row in rows]

        columns = result.columns if guard is None else guard.check_row(result.columns)
        output.writelines(formatter(columns, counted(), False))
    return count


@contextmanager
def atomic_write(path: Path) -> Iterator[TextIO]:
    """Yield a temporary file that replaces `path` if the block succeeds, and is deleted otherwise."""
    target = path.resolve()
    temporary = target.with_name(f".{target.name}.{os.getpid()}")
    try:
        with temporary.open("x", encoding="utf-8", newline="") as output:
            yield output
            output.flush()
            sync_file(output.fileno())
        if target.exists():
            shutil.copymode(target, temporary)
        temporary.replace(target)
    finally:
        temporary.unlink(missing_ok=True)
