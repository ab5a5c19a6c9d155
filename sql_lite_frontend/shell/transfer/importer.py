"""`.import`: a file's rows into a table, in batches that are a transaction each.

A table that is not there is made after all of the file has been looked at, and what was guessed is told. Rows go in in
the file's order, so whatever ends an import in the middle, one line says how far it came and where to go on. Owns the
command and the table that is made. Does not own the batches (sql_lite_frontend/shell/transfer/loader.py), what a row is
(records.py) nor its types (guessing.py, converting.py). Read next: sql_lite_frontend/shell/transfer/loader.py.
"""

import re
from collections.abc import Container, Sequence
from pathlib import Path

from argosy.node.base.terminal import escape_control_chars
from argosy.sql.shell.console.arguments import parse_name, parse_names, quote_name, split_word
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.console.formats import format_row_count
from argosy.sql.shell.console.progress import progress_bar
from argosy.sql.shell.transfer.context import TransferContext
from argosy.sql.shell.transfer.file_readers import CsvReader, RowReader, open_reader
from argosy.sql.shell.transfer.loader import Loader
from argosy.sql.shell.transfer.schema_inference import (
    LINE_COLUMN,
    SchemaInference,
    is_line_column,
    looks_like_value,
    normalize_name,
)
from argosy.sql.storage.catalog import Table

USAGE = "FILE TABLE [OPTIONS]"
OPTIONS = "[PRIMARY KEY (COLUMN, …)] [NULL 'TEXT'] [HEADER|NO HEADER] [FROM LINE N]"
ARGUMENTS_PATTERN = re.compile(
    r"""(?P<table>"(?:[^"]|"")+"|\S+)(?:\s+PRIMARY\s+KEY\s*\((?P<key>[^)]*)\))?"""
    r"""(?:\s+NULL\s+'(?P<null>(?:[^']|'')*)')?(?:\s+(?P<header>(?:NO\s+)?HEADER))?(?:\s+FROM\s+LINE\s+(?P<line>[0-9]{1,12}))?""",
    re.IGNORECASE,
)


def import_rows(context: TransferContext, argument: str) -> None:
    """Carry the command out. Raises ShellError also if rows were refused, after that has been told."""
    file, rest = split_word(argument)
    match = ARGUMENTS_PATTERN.fullmatch(rest)
    if match is None:
        raise ShellError("what is to be imported, and where to?", f".import FILE TABLE {OPTIONS}")
    if context.session.transaction is not None:
        raise ShellError("an import commits batch by batch, and a transaction is open", "COMMIT or ROLLBACK first")
    path, null = Path(file).expanduser(), (match["null"] or "").replace("''", "'")
    table_name, key = parse_name(match["table"]), None if match["key"] is None else parse_names(match["key"])
    reader = open_reader(path)
    table = context.committed_tables().get(table_name)
    if isinstance(reader, CsvReader):
        _detect_header(context, path, reader, table, (match["header"] or "").upper())
    elif match["null"] or match["header"]:
        raise ShellError("NULL 'TEXT' and HEADER are for CSV and TSV", "JSON has null, and names in each line")
    if table is None:
        table = _create_table(context, path, reader, table_name, key, null)
    elif key is not None and key != [table.columns[position].name for position in table.primary_key]:
        raise ShellError(
            f"table {table_name} is there and has the primary key ({table.column_names(table.primary_key)})"
        )
    with progress_bar(context.screen, f"{path.name} → {table_name}", path.stat().st_size) as progress:
        Loader(context, path, reader, table, null, progress).run(int(match["line"] or 0))


def _detect_header(
    context: TransferContext, path: Path, reader: CsvReader, table: Table | None, header_option: str
) -> None:
    """Is it a header or a row? What is not `said` is told. Raises ShellError where either would be a guess."""
    first, has_header = reader.columns, header_option == "HEADER"
    if not header_option and table is None:
        if value := next(filter(looks_like_value, first), ""):
            hint = "HEADER behind TABLE says that it names the columns, NO HEADER that it is a row"
            raise ShellError(f"the first line of {path} may be a row: {value} is hardly a column's name", hint)
        if len(first) > 2 and len(list(filter(str.strip, first))) == 1:
            hint = "take it out of the file; or HEADER behind TABLE says that it names the columns"
            raise ShellError(f"the first line of {path} may be a title: it names one of {len(first)} columns", hint)
        has_header = True
    elif not header_option and table is not None:
        known = {each.name for each in table.columns}
        has_header = any(each in known or normalize_name(each) in known for each in first)
        what = "columns of {}" if has_header else "no column of {}, so it is a row"
        context.screen.write_error(
            escape_control_chars(f"{path.name}: the first line names {what.format(table.name)}.") + "\n"
        )
    if not has_header:
        reader.set_headerless(_positional_columns(path, len(first), table))


def _positional_columns(path: Path, count: int, table: Table | None) -> list[str]:
    """The names of so many columns without a header: those of the table, but for a key that is the line."""
    if table is None:
        return [f"column{number}" for number in range(1, count + 1)]
    names = [each.name for each in table.columns]
    if count == len(names) - 1 and is_line_column(table, names[0]):
        return names[1:]
    if count != len(names):
        message = f"{path} has {count} fields in its first line, and table {table.name} {len(names)} columns"
        raise ShellError(message, f"a header would name some of: {', '.join(names)}")
    return names


def _create_table(
    context: TransferContext, path: Path, reader: RowReader, table: str, key: Sequence[str] | None, null: str
) -> Table:
    """Make a table as the file demands it, and say what it is."""
    inference = _infer_schema(context, path, reader, null)
    columns = dict(zip(inference.names, map(str, inference.types()), strict=True))
    note = ""
    if key is None:
        position = inference.key_column()
        if position is None:
            key, note = (
                [_unused_name(LINE_COLUMN, columns)],
                "No column differs in each row, so the key is the line in the file.",
            )
            columns = {key[0]: "INTEGER"} | columns
        else:
            key, note = [inference.names[position]], "The primary key is a guess."
    if unknown := [each for each in key if each not in columns]:
        raise ShellError(f"{path} has no column {', '.join(unknown)}", f"it has: {', '.join(columns)}")
    listed = "".join(f"  {quote_name(each)} {kind},\n" for each, kind in columns.items())
    text = f"CREATE TABLE {quote_name(table)} (\n{listed}  PRIMARY KEY ({', '.join(map(quote_name, key))})\n)"
    context.run(context.session.execute(text))
    context.screen.write_error("\n".join(map(escape_control_chars, text.split("\n"))) + ";\n")
    if note:
        context.screen.write_error(f"{note} PRIMARY KEY (COLUMN, …) behind TABLE names another one.\n")
    if missing := inference.null_marker_columns():
        message = f"TEXT for words like NA beside other values: {', '.join(missing)}."
        context.screen.write_error(
            escape_control_chars(message) + " If these are NULL: DROP TABLE, and import with NULL 'NA'.\n"
        )
    return context.committed_tables()[table]


def _infer_schema(context: TransferContext, path: Path, reader: RowReader, null: str) -> SchemaInference:
    """What all rows of the file say of its columns."""
    inference, count, rejected = (
        SchemaInference(reader.columns, reader.typed, null, reader.dot_groups_digits),
        0,
        list[tuple[int, str]](),
    )
    with progress_bar(context.screen, f"reading {path.name}", path.stat().st_size) as progress:
        for batch in reader.batches():
            context.raise_if_cancelled()
            inference.observe(batch)
            count += len(batch.rows)
            rejected = rejected or batch.rejected
            progress.update(batch.bytes_read, format_row_count(count))
    if not count:
        hint = "line {:,}: {}".format(*rejected[0]) if rejected else ""
        raise ShellError(f"{path} has no row to guess the columns of a table from", hint)
    return inference


def _unused_name(preferred: str, taken: Container[str]) -> str:
    return preferred if preferred not in taken else _unused_name(f"{preferred}_", taken)
