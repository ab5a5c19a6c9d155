"""The table of an import: the file's columns are matched to an existing table, or a new table is created for them."""

from collections.abc import Sequence
from pathlib import Path

from argosy.node.base.records import Record
from argosy.node.base.terminal import escape_control_chars
from argosy.sql.base.lexical import quote_identifier
from argosy.sql.base.limits import COLUMNS_MAX
from argosy.sql.base.types import Type
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.transfer.columns.formats import ColumnFormat, FormatChooser
from argosy.sql.shell.transfer.columns.names import LINE_COLUMN, column_names, is_line_column, unused_name
from argosy.sql.shell.transfer.columns.profile import ColumnProfile
from argosy.sql.shell.transfer.context import TransferContext
from argosy.sql.shell.transfer.options import Options
from argosy.sql.shell.transfer.scan import RowReader, Scan
from argosy.sql.storage.catalog import Table

NOTES_MAX = 5  # The maximum number of columns whose TEXT type is explained.


class FileColumn(Record):
    """A column of the file that is imported: its position, its name in the table, and how it is read."""

    position: int
    name: str
    format: ColumnFormat
    profile: ColumnProfile


def file_columns(path: Path, reader: RowReader, scan: Scan, options: Options, table: Table | None) -> list[FileColumn]:
    """Return the columns to import. Raises `ShellError` if they do not fit the table or are ambiguous.

    A column with neither a name nor values is left out, because it comes from a delimiter at the end of each line.
    """
    names = scan.names()
    used: dict[str, int] = {}
    for position, (field, name, profile) in enumerate(zip(reader.fields, names, scan.profiles, strict=True)):
        if not field.strip() and not profile.has_values and not reader.typed and (table is None or name is None):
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
        FileColumn(position, name, chooser.choose(name, scan.profiles[position]), scan.profiles[position])
        for name, position in used.items()
    ]


def check_options(table: Table, options: Options) -> None:
    """Raise `ShellError` if PRIMARY KEY or TYPES contradicts the existing table."""
    if options.primary_key not in (None, [table.columns[position].name for position in table.primary_key]):
        raise ShellError(
            f"table {table.name} already exists with a different primary key ({table.column_names(table.primary_key)})"
        )
    types = {each.name: each.type for each in table.writable_columns}
    for name, sql_type in options.types.items():
        if types.get(name) is not sql_type:
            raise ShellError(f"table {table.name} already exists, and has no {sql_type} column {name}", "omit TYPES")


def has_line_key(table: Table, columns: Sequence[FileColumn]) -> bool:
    """Return whether the line number must fill the key. Raises `ShellError` if the file lacks a required column."""
    names = {each.name for each in columns}
    absent = (each for each in table.writable_columns if each.name not in names)
    missing = [each.name for each in absent if each.not_null and not each.has_default]
    if required := [each for each in missing if not is_line_column(table, each)]:
        raise ShellError(f"column {required[0]} is NOT NULL and has no default, but the file does not have it")
    return bool(missing)


def key_offset(context: TransferContext, table: Table, options: Options) -> int:
    """Return the number to add to line numbers, so that the keys follow those already in the table."""
    if options.key_offset is not None:
        return options.key_offset
    key = quote_identifier(table.column_names(table.primary_key))
    query = f"SELECT {key} FROM {quote_identifier(table.name)} ORDER BY {key} DESC LIMIT 1"
    rows = [row for batch in context.batches(context.run(context.session.execute(query))) for row in batch]
    return max(int(rows[0][0]) - max(options.from_line - 1, 0), 0) if rows else 0


def create_table(
    context: TransferContext, name: str, columns: Sequence[FileColumn], key: Sequence[str] | None, inferred: str | None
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


def _type_notes(columns: Sequence[FileColumn]) -> list[str]:
    """Explain why columns that mostly hold numbers or dates are TEXT."""
    notes = [each.format.note for each in columns if each.format.note][:NOTES_MAX]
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
