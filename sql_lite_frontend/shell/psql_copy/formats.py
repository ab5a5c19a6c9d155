"""PostgreSQL's text and CSV formats, as its manual describes them under COPY.

The `csv` module is not used, because it cannot tell a quoted field from an unquoted one, and so NULL from text.
"""

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any, TextIO

from argosy.sql.base.declared import make_fit
from argosy.sql.base.errors import SqlError
from argosy.sql.base.temporal import read_timestamp
from argosy.sql.base.types import TEMPORAL_TYPES, Type
from argosy.sql.base.values import CASTS, fit_numeric, parse_bytea, to_text
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.psql_copy.syntax import ALL_COLUMNS, CopyOptions, decode_backslashes
from argosy.sql.storage.catalog import Column

RECORD_CHARS_MAX = 16 << 20
END_OF_DATA = "\\."
TEXT_ESCAPES = {"\\": "\\\\", "\b": "\\b", "\f": "\\f", "\n": "\\n", "\r": "\\r", "\t": "\\t", "\v": "\\v"}
BOOLEAN_WORDS = {"yes": True, "y": True, "on": True, "no": False, "n": False, "off": False}  # CAST knows the others.


def _selected(names: Sequence[str], option: tuple[str, ...]) -> list[bool]:
    """Return for each column whether a FORCE option names it. Raises `ShellError` if it names another column."""
    if option != ALL_COLUMNS and (unknown := [each for each in option if each not in names]):
        raise ShellError(f"a FORCE option names {unknown[0]}, which is not one of the copied columns")
    return [option == ALL_COLUMNS or each in option for each in names]


class RowWriter:
    """A formatter of rows as the lines of a file."""

    def __init__(self, names: Sequence[str], options: CopyOptions) -> None:
        self._names = names
        self._options = options
        self._force_quote = _selected(names, options.force_quote)
        self._needs_quotes = re.compile(f"[{re.escape(options.delimiter + options.quote)}\r\n]").search
        csv_escapes = {each: options.escape + each for each in (options.quote, options.escape)}
        text_escapes = {options.delimiter: "\\" + options.delimiter} | TEXT_ESCAPES
        self._escapes = str.maketrans(csv_escapes if options.is_csv else text_escapes)

    def header(self) -> str:
        """Return the line of column names."""
        return self._options.delimiter.join(self._field(each, False) for each in self._names) + "\n"

    def line(self, row: Sequence[Any]) -> str:
        """Return the line of a row. Raises `ShellError` if a value would be read back as NULL."""
        return self._options.delimiter.join(map(self._field, row, self._force_quote)) + "\n"

    def _field(self, value: Any, force_quote: bool) -> str:
        options = self._options
        if value is None:
            return options.null
        if isinstance(value, bool):
            value = "t" if value else "f"
        text = f"\\x{value.hex()}" if isinstance(value, bytes) else to_text(value)
        if options.is_csv:
            is_quoted = force_quote or text in (options.null, END_OF_DATA) or self._needs_quotes(text)
            return options.quote + text.translate(self._escapes) + options.quote if is_quoted else text
        text = text.translate(self._escapes)
        if text == options.null:
            raise ShellError(f"the value {text[:40]!r} would be read back as NULL", "use another NULL, or FORMAT csv")
        return text


class RowReader:
    """A reader of the rows of a file, which must have been opened with `newline=""`.

    `line` is the first line of the latest row, and `chars_read` counts the characters up to its end.
    """

    def __init__(self, stream: TextIO, columns: Sequence[Column], options: CopyOptions) -> None:
        self._stream = stream
        self._columns = columns
        self._options = options
        self._names = [each.name for each in columns]
        self._force_null = _selected(self._names, options.force_null)
        self._force_not_null = _selected(self._names, options.force_not_null)
        self.line = self.chars_read = self._lines_read = 0
        delimiter, quote, escape = map(re.escape, (options.delimiter, options.quote, options.escape))
        self._escaped = re.compile(f"{escape}([{quote}{escape}])")
        self._quoted = re.compile(f"{quote}((?:{escape}[{quote}{escape}]|[^{quote}])*+){quote}")
        self._balanced = re.compile(f"(?:[^{quote}]++|{self._quoted.pattern})*+")
        part = f"[^{delimiter}{quote}]++|{self._quoted.pattern}" if options.is_csv else rf"[^{delimiter}\\]++|\\."
        self._field = re.compile(f"(?:{part})*+", re.DOTALL)

    def rows(self) -> Iterator[tuple[Any, ...]]:
        """Yield the values of each row. Raises `ShellError` at the first invalid one."""
        records = self._records()
        header = next(records, None) if self._options.header else None
        if self._options.header == "match" and list(map(self._decode, self._split(header or ""))) != self._names:
            raise ShellError(f"the header does not match the columns {', '.join(self._names)}")
        for record in records:
            if record == END_OF_DATA and not self._options.is_csv:
                if any(records):
                    raise ShellError(f"data follows the end marker {END_OF_DATA}", "remove the marker or that data")
                return
            yield tuple(map(self._value, self._split(record), self._columns, self._force_null, self._force_not_null))

    def _records(self) -> Iterator[str]:
        """Yield the text of each row without its line end. A quoted or escaped line end is data."""
        parts: list[str] = []
        size, first_end = 0, ""
        while line := self._stream.readline(RECORD_CHARS_MAX + 1):
            self._lines_read += 1
            self.line = self._lines_read - len(parts)
            size += len(line)
            if size > RECORD_CHARS_MAX:
                raise ShellError(f"the row has more than {RECORD_CHARS_MAX:,} characters", "check its quotes")
            body = line.rstrip("\r\n")
            if self._continues(body, is_continued=bool(parts)):
                parts.append(line)
                continue
            end = line[len(body) :]
            first_end = first_end or end
            if end not in ("", first_end):  # A stray CR would otherwise split a value into two rows.
                raise ShellError("the line ends differ", "quote or escape a line break that is part of a value")
            self.chars_read += size
            yield "".join(parts) + body
            parts, size = [], 0
        if parts:
            raise ShellError("the file ends inside quotes" if self._options.is_csv else "the file ends in a backslash")

    def _continues(self, line: str, is_continued: bool) -> bool:
        """Return whether the row continues after this line."""
        if not self._options.is_csv:
            return (len(line) - len(line.rstrip("\\"))) % 2 == 1
        # The space keeps the reopened quote from pairing up with a quote at the start of the line.
        return self._balanced.fullmatch(f"{self._options.quote} {line}" if is_continued else line) is None

    def _split(self, record: str) -> list[str]:
        """Return the undecoded fields of a row."""
        options, count = self._options, len(self._columns)
        if (options.quote if options.is_csv else "\\") not in record:
            fields = record.split(options.delimiter, count)
        else:
            fields, position = [], 0
            while position <= len(record) and len(fields) <= count:
                match = self._field.match(record, position)
                assert match is not None, "a field may be empty, so the pattern always matches"
                fields.append(match[0])
                position = match.end() + 1
        if len(fields) != count:
            hint = "check DELIMITER, or list the file's columns after the table name"
            raise ShellError(
                f"expected {count} fields, found {len(fields) if len(fields) < count else 'more'}",
                hint if options.is_csv else f"the default format has tabs; for CSV add (FORMAT csv), or else {hint}",
            )
        return fields

    def _decode(self, field: str) -> str:
        if self._options.is_csv:
            if self._options.quote not in field:
                return field
            return self._quoted.sub(lambda match: self._escaped.sub(r"\1", match[1]), field)
        try:
            return decode_backslashes(field) if "\\" in field else field
        except ValueError:
            raise ShellError(f"the escapes in {field[:40]!r} are not valid UTF-8") from None

    def _value(self, field: str, column: Column, force_null: bool, force_not_null: bool) -> Any:
        null = self._options.null
        is_null = not force_not_null if field == null else force_null and self._decode(field) == null
        if is_null and column.not_null:
            raise ShellError(f"column {column.name} cannot be NULL")
        try:
            return None if is_null else _parse_value(self._decode(field), column)
        except SqlError as error:
            hint = "if this line names the columns, add the option HEADER" if self.line == 1 else error.hint
            raise ShellError(f"column {column.name}: {error.message}", hint) from None


def _parse_value(text: str, column: Column) -> Any:
    """Convert a field as CAST does, with PostgreSQL's further spellings. A time zone is converted to UTC."""
    if column.type is Type.BLOB:
        if re.fullmatch("[xX]'[0-9a-fA-F]*'", text):  # The spelling of `.export`.
            text = "\\x" + text[2:-1]
        return parse_bytea(text)
    if column.type is Type.BOOLEAN and (word := text.strip().lower()) in BOOLEAN_WORDS:
        return BOOLEAN_WORDS[word]
    # Python alone would read digits without hyphens, such as epoch seconds, as a date.
    if column.type in TEMPORAL_TYPES and not re.match(r"\s*[0-9]{4}-", text):
        raise SqlError("22P02", f"{text[:40]!r} is not a valid {column.type} value", hint="use .import for other forms")
    value: Any = text
    if column.type is Type.TIMESTAMP:
        with suppress(ValueError, OverflowError):  # The cast raises the error.
            value = read_timestamp(text.strip())
    value = CASTS[column.type](value)
    if column.declared:
        return make_fit(column.declared, column.name)(value)
    return fit_numeric(value, column.digits, column.scale) if column.digits else value
