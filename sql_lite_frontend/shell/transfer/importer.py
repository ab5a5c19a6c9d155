"""The command `.import`, which loads a file into a table with one transaction per batch.

The file is read twice. The first pass decides how to read each column, and refuses the file if that is ambiguous. The
second pass inserts the rows in file order, so a single line number tells where to resume an interrupted import.
"""

import sys
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory

from argosy.node.base.records import Record
from argosy.node.base.terminal import escape_control_chars
from argosy.sql.base.lexical import quote_identifier
from argosy.sql.base.limits import COLUMNS_MAX
from argosy.sql.base.types import JSON_TYPES, Type
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.console.formats import format_row_count
from argosy.sql.shell.console.progress import progress_bar
from argosy.sql.shell.transfer.batch import RowBatch
from argosy.sql.shell.transfer.columns.converter import ColumnConverter
from argosy.sql.shell.transfer.columns.formats import ColumnFormat, FormatChooser
from argosy.sql.shell.transfer.columns.names import LINE_COLUMN, column_names, is_line_column, unused_name
from argosy.sql.shell.transfer.columns.profile import ColumnProfile
from argosy.sql.shell.transfer.context import TransferContext
from argosy.sql.shell.transfer.loader import Destination, Loader
from argosy.sql.shell.transfer.options import NO_LAST_LINE, SYNTAX, Options, parse_arguments
from argosy.sql.shell.transfer.reading.csv_reader import CsvReader
from argosy.sql.shell.transfer.reading.json_reader import JsonReader
from argosy.sql.shell.transfer.reading.source import Source, open_source
from argosy.sql.shell.transfer.scan import RowReader, Scan
from argosy.sql.storage.catalog import Table

CHUNK_BYTES = 1 << 20
STANDARD_INPUT = ("-", "/dev/stdin")
USAGE = "FILE TABLE [OPTIONS]"
HELP = f"""\
.import reads CSV, TSV, JSON and JSON lines, also compressed. It prints the dialect and the formats that it found.
  The file must be UTF-8, unless ENCODING names another encoding.
  If the file can be read in two ways, nothing is imported, and the message names the option that settles it.
  OPTIONS, in any order, are {SYNTAX}.
  A missing table is created with inferred types. Its key is the first unique column, or else the line number.
  An empty field is NULL, and "" is empty text. With NULL 'NA', the unquoted field NA is NULL too.
  Each batch of rows is its own transaction. The FILE - is standard input, which is CSV unless FORMAT is given.
  A bad row is skipped and reported with its line and reason. The exit status is then 1."""

TYPE_NOTES_MAX = 5  # The maximum number of columns whose TEXT type is explained.


def import_rows(context: TransferContext, argument: str) -> None:
    """Run `.import`. Raises `ShellError` on failure, and also after loading if any rows were rejected."""
    path, table_name, options = parse_arguments(argument)
    if context.session.transaction is not None:
        raise ShellError(
            ".import cannot run inside a transaction, because it commits each batch", "run COMMIT or ROLLBACK first"
        )
    if str(path) not in STANDARD_INPUT:
        return _import_file(context, path, table_name, options)
    if sys.stdin.isatty():
        raise ShellError("standard input is a terminal", "pipe the rows into argosy sql, or name a file")
    with TemporaryDirectory(prefix="argosy-") as folder:  # A pipe cannot be read twice.
        path = Path(folder, f"stdin.{options.format or 'csv'}")
        with path.open("wb") as copy, progress_bar(context.screen, "reading standard input", None) as progress:
            while chunk := sys.stdin.buffer.read(CHUNK_BYTES):
                copy.write(chunk)
                progress.update(copy.tell(), "")
                context.raise_if_cancelled()
        context.raise_if_cancelled()  # Ctrl-C also ends the program that writes the pipe.
        return _import_file(context, path, table_name, options)


def _import_file(context: TransferContext, path: Path, table_name: str, options: Options) -> None:
    table = context.committed_tables().get(table_name)
    if table is not None:
        _check_options(table, options)
    source, reader, scan = _scan_file(context, path, options, table)
    if not reader.fields:
        context.screen.write_error(escape_control_chars(f"{path.name}: no records.") + "\n")
        return
    columns = _file_columns(path, reader, scan, options, table)
    findings = [*_describe_formats(columns), *_settle_empty_rows(reader, scan, columns, options, table)]
    documents = [each for each in columns if reader.typed and each.profile.declared in JSON_TYPES]
    nested = {each.name for each in documents if (each.profile.is_nested if options.nested is None else options.nested)}
    if options.nested is None and (texts := [each.name for each in documents if each.name not in nested]):
        findings.append(f"strings read as JSON text ({', '.join(texts)}; see NESTED)")
    summary = ", ".join([*source.describe(), *findings, *reader.describe()])
    context.screen.write_error(escape_control_chars(f"{path.name}: {summary}.") + "\n")
    if table is None:
        has_null_row = isinstance(reader, CsvReader) and 0 < scan.first_empty_line <= reader.keep_empty_until
        position = None if has_null_row else scan.keys.first({each.position: each.format.type for each in columns})
        inferred = next((each.name for each in columns if each.position == position), None)
        table = _create_table(context, table_name, columns, options.primary_key, inferred)
    by_name = {each.name: each for each in table.writable_columns}
    converters = [
        ColumnConverter(each.position, by_name[each.name], each.format, reader.typed, options.null, each.name in nested)
        for each in columns
    ]
    offset = _key_offset(context, table, options) if _has_line_key(table, columns) else None
    batches = (each.between(options.from_line, options.to_line) for each in reader.batches())
    with progress_bar(context.screen, f"{path.name} → {table_name}", path.stat().st_size) as progress:
        Loader(context, path, Destination(table, converters, offset), progress).run(batches, options.from_line)


def _scan_file(
    context: TransferContext, path: Path, options: Options, table: Table | None
) -> tuple[Source, RowReader, Scan]:
    """Detect the file's structure and read all of it. Raises `ShellError` if it has nothing to import."""
    size = path.stat().st_size if path.is_file() else None
    with progress_bar(context.screen, f"reading {path.name}", size) as progress:

        def on_read(position: int, label: str = "") -> None:
            context.raise_if_cancelled()
            progress.update(position, label)

        def on_batch(batch: RowBatch) -> None:
            on_read(batch.bytes_read, format_row_count(scan.row_count))

        source = open_source(path, options, on_read)
        reader = (JsonReader if source.format.startswith("json") else CsvReader)(source, options, table)
        scan = Scan(path, reader, options, table)
        scan.run(on_batch)
    hint = "line {:,}: {}".format(*scan.first_rejected) if scan.first_rejected else ""
    if not reader.fields and (table is None or scan.first_rejected or scan.row_count):
        raise ShellError(f"{path} has no line with a JSON object, and no array of objects", hint)
    # A file with only a header gives an empty table.
    has_lines = scan.first_rejected or "FROM LINE" in options.given or "TO LINE" in options.given
    if table is None and not scan.row_count and has_lines and not (len(reader.fields) == 1 and scan.empty_row_count):
        raise ShellError(f"cannot infer the column types, because {path} has no valid rows", hint)
    return source, reader, scan


def _describe_formats(columns: Sequence[_FileColumn]) -> list[str]:
    names = defaultdict(list)
    for each in columns:
        names[each.format.summary].append(each.name)
    return [f"{summary} ({', '.join(each)})" for summary, each in names.items() if summary]


def _settle_empty_rows(
    reader: RowReader, scan: Scan, columns: Sequence[_FileColumn], options: Options, table: Table | None
) -> list[str]:
    """Tell the reader whether a row of only empty fields is a row of NULLs, and describe the decision.

    `.export` writes such a row for NULLs, but spreadsheets write it for spacing and for rows that once had content.
    With one column it is a blank line, which is a row. With more, it is a row in a file that looks like an export,
    unless the table cannot hold it, or several such lines end a file whose header is not exactly the table's.
    """
    if not isinstance(reader, CsvReader) or not scan.empty_row_count:
        return []
    required = (
        {each.name for each in table.writable_columns if each.not_null} if table else set(options.primary_key or ())
    )
    nullable = required.isdisjoint(each.name for each in columns)
    count = scan.empty_row_count
    if options.empty_rows is not None:
        keep = options.empty_rows == "keep"
    elif len(reader.fields) > 1:
        is_whole_table = table is not None and reader.fields == [each.name for each in table.visible_columns]
        keep = nullable and reader.resembles_export() and (is_whole_table or scan.empty_rows_at_end < 2)
    elif nullable:
        keep = True
    else:
        reader.keep_empty_until = scan.last_line  # Blank lines at the end cannot be rows, and the others are errors.
        return []
    reader.keep_empty_until = NO_LAST_LINE if keep else 0
    rows = f"{count:,} empty row{'s' * (count > 1)}"
    return [f"{rows} read as NULL (see EMPTY ROWS SKIP)" if keep else f"{rows} skipped (see EMPTY ROWS KEEP)"]


class _FileColumn(Record):
    """A column of the file that is imported: its position, its name in the table, and how it is read."""

    position: int
    name: str
    format: ColumnFormat
    profile: ColumnProfile


def _file_columns(
    path: Path, reader: RowReader, scan: Scan, options: Options, table: Table | None
) -> list[_FileColumn]:
    """Return the columns to import. Raises `ShellError` if they do not fit the table or are ambiguous.

    A column with neither a name nor values is left out, because it comes from a delimiter at the end of each line.
    So is a generated column, which the table computes again.
    """
    names = scan.names()
    used: dict[str, int] = {}
    for position, (field, name, profile) in enumerate(zip(reader.fields, names, scan.profiles, strict=True)):
        if not field.strip() and not profile.has_values and not reader.typed and (table is None or name is None):
            continue
        if name is None and table is not None and any(each.generated and each.name == field for each in table.columns):
            continue
        if not _is_valid_unicode(field):
            raise ShellError(f"a column name in {path} is not valid Unicode")
        if name is None:
            assert table is not None, "every field has a name in a new table"
            hint = f"the table's columns are: {', '.join(each.name for each in table.writable_columns)}"
            if not reader.typed:
                hint += "; add NO HEADER if the first line is a row, or COLUMNS (COLUMN, …) to name the fields in order"
            raise ShellError(f"table {table.name} has no column {column_names(reader.fields)[position]}", hint)
        if used.setdefault(name, position) != position:
            raise ShellError(f"columns {used[name] + 1} and {position + 1} of the file both map to column {name}")
    if len(used) > COLUMNS_MAX:
        raise ShellError(f"{path} has {len(used)} columns, but a table can have at most {COLUMNS_MAX}")
    if unknown := [each for each in (*(options.primary_key or ()), *options.types) if each not in used and not table]:
        raise ShellError(f"{path} has no column {', '.join(unknown)}", f"the file's columns are: {', '.join(used)}")
    # A file with one column has no delimiter that could tell anything about its commas.
    delimiter = reader.delimiter if reader.typed or len(reader.fields) > 1 else options.delimiter or ","
    chooser = FormatChooser(str(path), scan.profiles, options, delimiter)
    return [
        _FileColumn(position, name, chooser.choose(name, scan.profiles[position]), scan.profiles[position])
        for name, position in used.items()
    ]


def _check_options(table: Table, options: Options) -> None:
    """Raise `ShellError` if PRIMARY KEY or TYPES contradicts the existing table."""
    if options.primary_key not in (None, [table.columns[position].name for position in table.primary_key]):
        raise ShellError(
            f"table {table.name} already exists with a different primary key ({table.column_names(table.primary_key)})"
        )
    types = {each.name: each.type for each in table.writable_columns}
    for name, sql_type in options.types.items():
        if types.get(name) is not sql_type:
            raise ShellError(f"table {table.name} already exists, and has no {sql_type} column {name}", "omit TYPES")


def _has_line_key(table: Table, columns: Sequence[_FileColumn]) -> bool:
    """Return whether the line number must fill the key. Raises `ShellError` if the file lacks a required column."""
    names = {each.name for each in columns}
    absent = (each for each in table.writable_columns if each.name not in names)
    missing = [each.name for each in absent if each.not_null and not each.has_default]
    if required := [each for each in missing if not is_line_column(table, each)]:
        raise ShellError(f"column {required[0]} is NOT NULL and has no default, but the file does not have it")
    return bool(missing)


def _key_offset(context: TransferContext, table: Table, options: Options) -> int:
    """Return the number to add to line numbers, so that the keys follow those already in the table."""
    if options.key_offset is not None:
        return options.key_offset
    key = quote_identifier(table.column_names(table.primary_key))
    query = f"SELECT {key} FROM {quote_identifier(table.name)} ORDER BY {key} DESC LIMIT 1"
    rows = [row for batch in context.batches(context.run(context.session.execute(query))) for row in batch]
    return max(int(rows[0][0]) - max(options.from_line - 1, 0), 0) if rows else 0


def _create_table(
    context: TransferContext, name: str, columns: Sequence[_FileColumn], key: Sequence[str] | None, inferred: str | None
) -> Table:
    """Create a table and print its definition. The key is `key`, or else the column `inferred`, or else the line."""
    types = {each.name: each.format.type for each in columns}
    notes = []
    if key is None:
        key = [inferred or unused_name(LINE_COLUMN, types)]
        types = types if inferred else {key[0]: Type.INTEGER} | types
        choice = "No column is suitable as a primary key, so the line number is used."
        choice = "The primary key was inferred." if inferred else choice
        notes.append(f"{choice} To choose another, add PRIMARY KEY (COLUMN, …) after the table name.")
    definitions = "".join(f"  {quote_identifier(each)} {sql_type},\n" for each, sql_type in types.items())
    key_names = ", ".join(map(quote_identifier, key))
    text = f"CREATE TABLE {quote_identifier(name)} (\n{definitions}  PRIMARY KEY ({key_names})\n)"
    context.run(context.session.execute(text))
    for line in (*f"{text};".split("\n"), *notes, *_type_notes(columns)):
        context.screen.write_error(escape_control_chars(line) + "\n")
    return context.committed_tables()[name]


def _type_notes(columns: Sequence[_FileColumn]) -> list[str]:
    """Explain why columns that mostly hold numbers or dates are TEXT."""
    notes = [each.format.note for each in columns if each.format.note][:TYPE_NOTES_MAX]
    if notes:
        notes.append("To choose a type, drop the table and import again with TYPES (COLUMN TYPE, …).")
    if marked := [each for each in columns if each.profile.is_text_only_for_markers()]:
        marker, names = marked[0].profile.marker, ", ".join(each.name for each in marked)
        notes.append(
            f"These columns are TEXT only because they contain markers such as {marker}: {names}. If the markers mean "
            f"NULL, drop the table and import again with NULL '{marker}'."
        )
    return notes


def _is_valid_unicode(text: str) -> bool:
    return not any("\ud800" <= each <= "\udfff" for each in text)
