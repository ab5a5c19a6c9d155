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
from argosy.sql.parser import ast
from argosy.sql.session.result import Result
from argosy.sql.shell.console.arguments import NAME_PATTERN, parse_name, quote_name, split_word
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.console.formats import (
    Formatter,
    Rows,
    format_csv,
    format_json_lines,
    format_markdown,
    format_row_count,
)
from argosy.sql.shell.console.progress import progress_bar
from argosy.sql.shell.transfer.context import TransferContext

USAGE = "[OVERWRITE] FILE TABLE|SELECT …"
OVERWRITE = re.compile(r"^OVERWRITE\s+", re.IGNORECASE)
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
    overwrite = OVERWRITE.match(argument)
    file, source = split_word(argument[overwrite.end() :] if overwrite else argument)
    if not source:
        raise ShellError(".export needs a file, and a table or query", f"usage: .export {USAGE}")
    path = Path(file).expanduser()
    formatter = FORMATTERS_BY_SUFFIX.get(path.suffix.lower())
    if formatter is None:
        raise ShellError(f"{path} has an unsupported extension; use one of {', '.join(FORMATTERS_BY_SUFFIX)}")
    if not path.parent.is_dir():
        raise ShellError(f"directory {path.parent} does not exist")
    if path.exists() and not path.is_file():
        raise ShellError(f"{path} is {'a directory' if path.is_dir() else 'not a regular file'}")
    if path.exists() and not overwrite:
        raise ShellError(f"{path} already exists", f"to replace it, run .export OVERWRITE {argument[:60]}")
    text = f"SELECT * FROM {quote_name(parse_name(source))}" if NAME_PATTERN.fullmatch(source) else source
    if not isinstance(context.engine.parse(text).statement, ast.Query):
        raise ShellError("only the rows of a table or a query can be exported")
    result = context.run(context.session.execute(text))
    if duplicates := [each for each in result.columns if result.columns.count(each) > 1]:
        raise ShellError(f"two columns are named {duplicates[0]}", "give them different names with SELECT … AS …")
    with _atomic_write(path) as output:
        count = _write(context, output, formatter, result)
    context.screen.print_status(f"exported {format_row_count(count)} to {path}")


def _write(context: TransferContext, output: TextIO, formatter: Formatter, result: Result) -> int:
    count = 0
    with progress_bar(context.screen, "writing", None) as progress:

        def counted() -> Iterator[Rows]:
            nonlocal count
            for rows in context.batches(result):
                count += len(rows)
                progress.update(count, format_row_count(count))
                yield rows

        output.writelines(formatter(result.columns, counted(), False))
    return count


@contextmanager
def _atomic_write(path: Path) -> Iterator[TextIO]:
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
