"""The command `.export`, which writes a table or a query's result to a file in the format of its extension.

The rows go to a temporary file in the same directory, which is renamed when it is complete. A partial file therefore
never appears under the target name, and an existing file survives any failure.
"""

import json
import os
import re
from collections.abc import Callable, Container, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from math import isfinite
from operator import itemgetter
from pathlib import Path
from stat import S_IMODE
from tempfile import mkstemp
from typing import TextIO

from argosy.node.base.files import exists, sync_file
from argosy.sql.base.errors import SqlError
from argosy.sql.base.lexical import quote_identifier
from argosy.sql.base.rows import Row, Rows, Value
from argosy.sql.base.types import JSON_TYPES, Type
from argosy.sql.parser import ast
from argosy.sql.session.result import Result
from argosy.sql.shell.console.arguments import NAME_PATTERN, parse_table_name, split_word
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.console.formats import Formatter, format_csv, format_json_lines, format_markdown, format_row_count
from argosy.sql.shell.console.progress import progress_bar
from argosy.sql.shell.transfer.columns.profile import is_json_text, untyped_value
from argosy.sql.shell.transfer.context import TransferContext
from argosy.sql.shell.transfer.formula_guard import FormulaGuard, refuse_formulas

USAGE = "[OVERWRITE] [NESTED] [GUARD FORMULAS|EXACT] FILE TABLE|SELECT …"
FORMULA_OPTION = re.compile(r"\b(?:GUARD\s+FORMULAS|EXACT\s*$)", re.IGNORECASE)
LEADING_OPTIONS = re.compile(r"^(?:(?:OVERWRITE|NESTED|EXACT|GUARD\s+FORMULAS)\s+)*", re.IGNORECASE)
SPREADSHEET_SUFFIXES = (".csv", ".tsv")
FORMATTERS_BY_SUFFIX: dict[str, Formatter] = {
    ".csv": format_csv,
    ".tsv": partial(format_csv, delimiter="\t"),
    ".jsonl": format_json_lines,
    ".ndjson": format_json_lines,
    ".json": format_json_lines,
    ".md": format_markdown,
}
RowCheck = Callable[[Sequence[Value]], Row]


def export_rows(context: TransferContext, argument: str) -> None:
    """Run `.export`. On `ShellError`, `ArgosyError` or `OSError`, no file is created."""
    rest = LEADING_OPTIONS.sub("", argument)
    options = argument.removesuffix(rest).upper().split()
    file, source = split_word(rest)
    if not source:
        raise ShellError(".export needs a file, and a table or query", f"usage: .export {USAGE}")
    path = Path(file).expanduser()
    formatter = FORMATTERS_BY_SUFFIX.get(path.suffix.lower())
    if formatter is None:
        raise ShellError(f"{path} has an unsupported extension; use one of {', '.join(FORMATTERS_BY_SUFFIX)}")
    guard = FormulaGuard(True)
    check_row = _row_check(path, options, guard)
    is_nested = "NESTED" in options
    if is_nested and formatter is not format_json_lines:
        raise ShellError("NESTED applies only to JSON files", f"omit it to write {path}")
    if not exists(path) and not path.parent.is_dir():
        raise ShellError(f"directory {path.parent} does not exist")
    if path.exists() and not path.is_file():
        raise ShellError(f"{path} is {'a directory' if path.is_dir() else 'not a regular file'}")
    if path.exists() and "OVERWRITE" not in options:
        raise ShellError(f"{path} already exists", f"to replace it, run .export OVERWRITE {argument[:60]}")
    query = _query_text(context, source)
    result = context.run(context.session.execute(query))
    if duplicates := [each for each in result.columns if result.columns.count(each) > 1]:
        raise ShellError(f"two columns are named {duplicates[0]}", "give them different names with SELECT … AS …")
    if is_nested:
        nested = {position for position, each in enumerate(result.column_types) if each.type in JSON_TYPES}
        formatter = partial(format_json_lines, nested=nested)
    if query != source and "EXACT" not in options and formatter is not format_markdown:
        types = JSON_TYPES if is_nested else (Type.ANY,) if path.suffix.lower() in SPREADSHEET_SUFFIXES else ()
        formatter = partial(_refusing_changes, formatter, types, result)
    with atomic_write(path) as output:
        count = _write(context, output, formatter, result, check_row)
    context.screen.print_status(f"exported {format_row_count(count)} to {path}")
    context.screen.write_error(guard.message())


def _refusing_changes(
    formatter: Formatter, types: Container[Type], result: Result, names: Sequence[str], batches: Iterator[Rows], _: bool
) -> Iterator[str]:
    """Format a table. Raises `ShellError` if `.import` would read a value of one of the `types` as another one.

    It does so too for a number that is not finite.
    """
    numbers = [position for position, each in enumerate(result.column_types) if each.type is Type.REAL]
    positions = [position for position, each in enumerate(result.column_types) if each.type in types]
    only_json_text: dict[int, bool] = {}

    def refusal(position: int, problem: str) -> ShellError:
        hint = "export a .jsonl file without NESTED, or add EXACT before the file to write it anyway"
        return ShellError(f"column {names[position]} has {problem}", hint)

    def checked(rows: Rows) -> Rows:
        for position in numbers:
            if not all(map(isfinite, filter(None, map(itemgetter(position), rows)))):
                hint = "use \\copy with --dialect postgres, or add EXACT before the file to write it anyway"
                raise ShellError(f"column {names[position]} has NaN or infinity, which .import cannot read", hint)
        for position, value in ((at, row[at]) for at in positions for row in rows if isinstance(row[at], str)):
            if Type.ANY in types:
                if untyped_value(value) != value:
                    raise refusal(position, f"the text {value}, which .import would read as a number")
            elif value.strip() == "null":
                raise refusal(position, "a JSON null, which .import would read as NULL")
            elif only_json_text.get(position, True):
                only_json_text[position] = value.lstrip().startswith('"') and is_json_text(json.loads(value))
        return rows

    yield from formatter(names, map(checked, batches), False)
    for position in filter(only_json_text.get, only_json_text):
        raise refusal(position, "only strings that hold JSON, which .import would read as that JSON")


def _row_check(path: Path, options: Sequence[str], guard: FormulaGuard) -> RowCheck:
    """Return the function that treats the formulas in a row as the options ask. Raises `ShellError`."""
    is_spreadsheet = path.suffix.lower() in SPREADSHEET_SUFFIXES
    if "GUARD" not in options:
        return refuse_formulas if is_spreadsheet and "EXACT" not in options else tuple
    if "EXACT" in options:
        raise ShellError("GUARD FORMULAS and EXACT exclude each other")
    if not is_spreadsheet:
        raise ShellError("GUARD FORMULAS applies only to .csv and .tsv files", f"omit it to write {path}")
    return guard.check_row


def _query_text(context: TransferContext, source: str) -> str:
    """Return the query for a table name or a query. Raises `ShellError` or `SqlError` for anything else."""
    is_name = re.fullmatch(rf"{NAME_PATTERN.pattern}(?:\.{NAME_PATTERN.pattern})?", source)
    text = f"SELECT * FROM {quote_identifier(parse_table_name(source))}" if is_name else source
    try:
        statement = context.engine.parse(text).statement
    except SqlError:
        if option := FORMULA_OPTION.search(source):
            raise ShellError(f"{option[0].upper()} must come before the file", f"usage: .export {USAGE}") from None
        raise
    if not isinstance(statement, ast.Query):
        raise ShellError("only the rows of a table or a query can be exported")
    return text


def _write(context: TransferContext, output: TextIO, formatter: Formatter, result: Result, check_row: RowCheck) -> int:
    count = 0
    with progress_bar(context.screen, "writing", None) as progress:

        def counted() -> Iterator[Rows]:
            nonlocal count
            for rows in context.batches(result):
                count += len(rows)
                progress.update(count, format_row_count(count))
                yield list(map(check_row, rows))

        output.writelines(formatter(check_row(result.columns), counted(), False))
    return count


@contextmanager
def atomic_write(path: Path) -> Iterator[TextIO]:
    """Yield a private temporary file that replaces `path` if the block succeeds, and is deleted otherwise.

    The complete file gets the permissions of the one that it replaces, or else those of any new file.
    """
    target = path.resolve()
    descriptor, name = mkstemp(prefix=f".{target.name}.", dir=target.parent)
    temporary = Path(name)
    try:
        with open(descriptor, "w", encoding="utf-8", newline="") as output:
            yield output
            output.flush()
            sync_file(descriptor)
            mode = S_IMODE(target.stat().st_mode) if exists(target) else _new_file_mode()
            temporary.replace(target)
            with suppress(PermissionError):  # Some file systems have no permissions.
                os.fchmod(descriptor, mode)
    finally:
        temporary.unlink(missing_ok=True)


def _new_file_mode() -> int:
    umask = os.umask(0o077)  # The mask can be read only by setting it.
    os.umask(umask)
    return 0o666 & ~umask
