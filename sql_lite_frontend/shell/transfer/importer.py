"""The command `.import`, which loads a file into a table with one transaction per batch.

If the table does not exist, the whole file is read first to infer its schema, and the CREATE TABLE statement is
printed. Rows are inserted in file order, so a single line number tells where to resume an interrupted import.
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
    """Run `.import`. Raises `ShellError` on failure, and also after loading if any rows were rejected."""
    file, rest = split_word(argument)
    match = ARGUMENTS_PATTERN.fullmatch(rest)
    if match is None:
        raise ShellError("missing or invalid arguments for .import", f"usage: .import FILE TABLE {OPTIONS}")
    if context.session.transaction is not None:
        raise ShellError(
            ".import cannot run inside a transaction, because it commits each batch", "run COMMIT or ROLLBACK first"
        )
    path, null = Path(file).expanduser(), (match["null"] or "").replace("''", "'")
    table_name, key = parse_name(match["table"]), None if match["key"] is None else parse_names(match["key"])
    reader = open_reader(path)
    table = context.committed_tables().get(table_name)
    if isinstance(reader, CsvReader):
        _detect_header(context, path, reader, table, (match["header"] or "").upper())
    elif match["null"] or match["header"]:
        raise ShellError(
            "NULL 'TEXT' and HEADER apply only to CSV and TSV",
            "omit them; JSON has its own null and names the columns in each line",
        )
    if table is None:
        table = _create_table(context, path, reader, table_name, key, null)
    elif key is not None and key != [table.columns[position].name for position in table.primary_key]:
        raise ShellError(
            f"table {table_name} already exists with a different primary key ({table.column_names(table.primary_key)})"
        )
    with progress_bar(context.screen, f"{path.name} → {table_name}", path.stat().st_size) as progress:
        Loader(context, path, reader, table, null, progress).run(int(match["line"] or 0))


def _detect_header(
    context: TransferContext, path: Path, reader: CsvReader, table: Table | None, header_option: str
) -> None:
    """Decide whether the first line is a header or a row, and configure the reader.

    Without `header_option`, the decision for an existing table is printed. For a new table, an ambiguous first line
    raises `ShellError`.
    """
    first_fields, has_header = reader.columns, header_option == "HEADER"
    if not header_option and table is None:
        if value := next(filter(looks_like_value, first_fields), ""):
            hint = "add HEADER after the table name if the line names the columns, or NO HEADER if it is a row"
            raise ShellError(f"the first line of {path} may be a row: {value} does not look like a column name", hint)
        if len(first_fields) > 2 and len(list(filter(str.strip, first_fields))) == 1:
            hint = "remove the line from the file, or add HEADER after the table name if it names the columns"
            raise ShellError(
                f"the first line of {path} may be a title: only one of its {len(first_fields)} fields has text", hint
            )
        has_header = True
    elif not header_option and table is not None:
        column_names = {each.name for each in table.columns}
        has_header = any(each in column_names or normalize_name(each) in column_names for each in first_fields)
        decision = "columns of {}, so it is a header" if has_header else "no column of {}, so it is a row"
        context.screen.write_error(
            escape_control_chars(f"{path.name}: the first line names {decision.format(table.name)}.") + "\n"
        )
    if not has_header:
        reader.set_headerless(_positional_columns(path, len(first_fields), table))


def _positional_columns(path: Path, count: int, table: Table | None) -> list[str]:
    """Return the column names for a headerless file with `count` fields.

    For an existing table these are its columns, except for a line number key that the file lacks.
    """
    if table is None:
        return [f"column{number}" for number in range(1, count + 1)]
    names = [each.name for each in table.columns]
    if count == len(names) - 1 and is_line_column(table, names[0]):
        return names[1:]
    if count != len(names):
        message = f"{path} has {count} fields in its first line, but table {table.name} has {len(names)} columns"
        raise ShellError(message, f"add a header line that names some of these columns: {', '.join(names)}")
    return names


def _create_table(
    context: TransferContext, path: Path, reader: RowReader, table: str, key: Sequence[str] | None, null: str
) -> Table:
    """Create a table with the schema inferred from the file, and print its definition."""
    inference = _infer_schema(context, path, reader, null)
    columns = dict(zip(inference.names, map(str, inference.types()), strict=True))
    note = ""
    if key is None:
        position = inference.key_column()
        if position is None:
            key = [_unused_name(LINE_COLUMN, columns)]
            note = "No column is suitable as a primary key, so the line number is used."
            columns = {key[0]: "INTEGER"} | columns
        else:
            key, note = [inference.names[position]], "The primary key was inferred."
    if unknown := [each for each in key if each not in columns]:
        raise ShellError(f"{path} has no column {', '.join(unknown)}", f"the file's columns are: {', '.join(columns)}")
    definitions = "".join(f"  {quote_name(each)} {sql_type},\n" for each, sql_type in columns.items())
    text = f"CREATE TABLE {quote_name(table)} (\n{definitions}  PRIMARY KEY ({', '.join(map(quote_name, key))})\n)"
    context.run(context.session.execute(text))
    context.screen.write_error("\n".join(map(escape_control_chars, text.split("\n"))) + ";\n")
    if note:
        context.screen.write_error(f"{note} To choose another, add PRIMARY KEY (COLUMN, …) after the table name.\n")
    if marker_columns := inference.null_marker_columns():
        message = f"These columns are TEXT only because they contain markers such as NA: {', '.join(marker_columns)}."
        context.screen.write_error(
            escape_control_chars(message)
            + " If the markers mean NULL, drop the table and import again with NULL 'NA'.\n"
        )
    return context.committed_tables()[table]


def _infer_schema(context: TransferContext, path: Path, reader: RowReader, null: str) -> SchemaInference:
    """Read the whole file and infer its schema. Raises `ShellError` if it has no valid row."""
    inference = SchemaInference(reader.columns, reader.typed, null, reader.dot_groups_digits)
    count = 0
    rejected: list[tuple[int, str]] = []
    with progress_bar(context.screen, f"reading {path.name}", path.stat().st_size) as progress:
        for batch in reader.batches():
            context.raise_if_cancelled()
            inference.observe(batch)
            count += len(batch.rows)
            rejected = rejected or batch.rejected
            progress.update(batch.bytes_read, format_row_count(count))
    if not count:
        hint = "line {:,}: {}".format(*rejected[0]) if rejected else ""
        raise ShellError(f"cannot infer the column types, because {path} has no valid rows", hint)
    return inference


def _unused_name(preferred: str, taken: Container[str]) -> str:
    return preferred if preferred not in taken else _unused_name(f"{preferred}_", taken)
