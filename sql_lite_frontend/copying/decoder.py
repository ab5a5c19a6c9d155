"""Conversion of COPY's text and CSV formats to rows.

The `csv` module is not used, because it cannot tell a quoted field from an unquoted one, and so NULL from text.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from io import StringIO
from itertools import repeat

from argosy.sql.base.datatypes.columns import ColumnReader
from argosy.sql.base.datatypes.pg_types import data_type
from argosy.sql.base.datatypes.registry import CASTS
from argosy.sql.base.errors import SqlError
from argosy.sql.base.infinity import INFINITIES
from argosy.sql.base.limits import RECORD_CHARS_MAX
from argosy.sql.base.rows import Row, Rows, Value
from argosy.sql.base.temporal import read_timestamp
from argosy.sql.base.types import TEMPORAL_TYPES, Type
from argosy.sql.base.values import parse_bytea
from argosy.sql.copying.options import END_OF_DATA, CopyOptions, decode_backslashes, selected_columns
from argosy.sql.storage.catalog import Column

_EXPORTED_BLOB = re.compile("[xX]'[0-9a-fA-F]*'")  # The spelling of `.export`.
_STARTS_WITH_YEAR = re.compile(r"\s*[0-9]{4}[-/]")


def _malformed(message: str, hint: str = "") -> SqlError:
    return SqlError("22P04", message, hint=hint)


class RowDecoder:
    """An incremental decoder, which takes the data in pieces that may end anywhere.

    `line` is the first line of the latest row or error, and `chars_read` counts the characters up to that row's end.
    The rows are parameters for an INSERT into `columns`. `parsers` replace the standard conversions of their fields.
    """

    def __init__(
        self, columns: Sequence[Column], options: CopyOptions, parsers: Sequence[Callable[[str], Value]] = ()
    ) -> None:
        self._columns = columns
        self._options = options
        self._names = [each.name for each in columns]
        self._parsers = parsers or list(map(_value_parser, columns))
        self._force_null = selected_columns(self._names, options.force_null)
        self._force_not_null = selected_columns(self._names, options.force_not_null)
        self.line = self.chars_read = self._lines_read = self._size = 0
        self._unfinished_line = self._first_line_end = ""
        self._parts: list[str] = []  # the lines so far of a row that has several
        self._pieces = StringIO(newline="")  # what follows `_unfinished_line` without a line end
        self._expects_header, self._ended = bool(options.header), False
        delimiter, quote, escape = map(re.escape, (options.delimiter, options.quote, options.escape))
        self._escaped = re.compile(f"{escape}([{quote}{escape}])")
        self._quoted = re.compile(f"{quote}((?>{escape}[{quote}{escape}]|[^{quote}])*+){quote}")
        self._balanced = re.compile(f"(?>[^{quote}]++|{self._quoted.pattern})*+")
        part = f"[^{delimiter}{quote}]++|{self._quoted.pattern}" if options.is_csv else rf"[^{delimiter}\\]++|\\."
        self._field = re.compile(f"(?>{part})*+", re.DOTALL)
        self._escaped_separator = re.compile(rf"\\[\r\n{delimiter}]")

    def feed(self, text: str) -> Iterator[Row]:
        """Yield the rows that this piece completes. Raises `SqlError` at the first invalid one."""
        if not ("\n" in text or "\r" in text or self._unfinished_line.endswith("\r")):
            self._pieces.write(text)  # A long line is not copied again for each of its pieces.
            if self._pieces.tell() <= RECORD_CHARS_MAX:
                return
            text = ""
        lines = StringIO(self._unfinished() + text, newline="").readlines()
        # A CR may be the first half of a line end.
        self._unfinished_line = lines.pop() if lines and not lines[-1].endswith("\n") else ""
        for line in lines:
            if (row := self._take_line(line)) is not None:
                yield row
        if len(self._unfinished_line) > RECORD_CHARS_MAX:
            self._take_line(self._unfinished_line)

    def _unfinished(self) -> str:
        """Return all of the unfinished line."""
        if self._pieces.tell():
            self._unfinished_line += self._pieces.getvalue()
            self._pieces = StringIO(newline="")
        return self._unfinished_line

    def feed_columns(self, text: str, readers: Sequence[ColumnReader]) -> Rows | None:
        """Return the rows of `feed`, but convert them by columns, which is several times faster.

        Returns None, and takes nothing, if the piece has an error or anything but rows of one line each.
        """
        end = self._first_line_end
        if self._parts or self._ended or end not in ("\n", "\r\n") or any(self._force_null + self._force_not_null):
            return None
        if "\n" not in text or not readers:
            return None
        block, _, rest = (self._unfinished() + text).rpartition(end)
        lines = block.split(end)
        breaks = block.count("\n") + block.count("\r") + rest.count("\n") + rest.count("\r", 0, -1)
        if not block or breaks != len(end) * (len(lines) - 1) or len(block) + len(end) + len(rest) > RECORD_CHARS_MAX:
            return None
        try:
            fields = self._split_lines(block, lines)
            if fields is None:
                return None
            columns = [self._read_column(fields[at :: len(readers)], read) for at, read in enumerate(readers)]
        except SqlError:
            return None
        self._unfinished_line, self.chars_read = rest, self.chars_read + len(block) + len(end)
        self.line = self._lines_read = self._lines_read + len(lines)
        return list(zip(*columns, strict=True))

    def _split_lines(self, block: str, lines: list[str]) -> list[str] | None:
        """Return the undecoded fields of all lines of a block, or None unless each is a whole row. Raises SqlError."""
        options = self._options
        if END_OF_DATA in lines:
            return None
        if options.is_csv:
            is_plain = options.quote not in block
        else:  # A delimiter or a line end can be data only after a backslash.
            is_plain = not block.endswith("\\") and not self._escaped_separator.search(block)
        if is_plain:
            is_whole = set(map(str.count, lines, repeat(options.delimiter))) == {len(self._columns) - 1}
            return options.delimiter.join(lines).split(options.delimiter) if is_whole else None
        fields: list[str] = []
        for line in lines:
            if self._continues(line, is_continued=False):
                return None
            fields += self._split(line)
        return fields

    def _read_column(self, fields: list[str], read: ColumnReader) -> list[Value]:
        options = self._options
        null = options.null
        texts = [each for each in fields if each != null] if null in fields else fields
        if (options.quote if options.is_csv else "\\") in "".join(texts):
            texts = list(map(self._decode, texts))
        if len(texts) == len(fields):
            return read(texts)
        values = iter(read(texts))
        return [None if each == null else next(values) for each in fields]

    def finish(self) -> Iterator[Row]:
        """Yield the last row if it has no line end. Raises `SqlError` if the data ends inside a row."""
        if self._unfinished() and (row := self._take_line(self._unfinished_line)) is not None:
            yield row
        if self._parts:
            raise _malformed("the file ends inside quotes" if self._options.is_csv else "the file ends in a backslash")
        if self._expects_header:
            self._take_record("")

    def _take_line(self, line: str) -> Row | None:
        """Return the row that ends with this line, if there is one. A quoted or escaped line end is data."""
        self._lines_read += 1
        self.line = self._lines_read - len(self._parts)
        self._size += len(line)
        if self._size > RECORD_CHARS_MAX:
            raise _malformed(f"the row has more than {RECORD_CHARS_MAX:,} characters", "check its quotes")
        body = line.rstrip("\r\n")
        if self._continues(body, is_continued=bool(self._parts)):
            self._parts.append(line)
            return None
        end = line[len(body) :]
        self._first_line_end = self._first_line_end or end
        if end not in ("", self._first_line_end):  # A stray CR would otherwise split a value into two rows.
            raise _malformed("the line ends differ", "quote or escape a line break that is part of a value")
        record = "".join(self._parts) + body
        self.chars_read += self._size
        self._parts, self._size = [], 0
        return self._take_record(record)

    def _take_record(self, record: str) -> Row | None:
        if self._expects_header:
            self._expects_header = False
            if self._options.header == "match" and list(map(self._decode, self._split(record))) != self._names:
                raise _malformed(f"the header does not match the columns {', '.join(self._names)}")
        elif self._ended:
            if record:
                raise _malformed(f"data follows the end marker {END_OF_DATA}", "remove the marker or that data")
        elif record == END_OF_DATA and not self._options.is_csv:
            self._ended = True
        else:
            return tuple(map(self._value, self._split(record), range(len(self._columns))))
        return None

    def _continues(self, line: str, is_continued: bool) -> bool:
        """Return whether the row continues after this line."""
        if not self._options.is_csv:
            return (len(line) - len(line.rstrip("\\"))) % 2 == 1
        # The space keeps the reopened quote from pairing up with a quote at the start of the line.
        return self._balanced.fullmatch(f"{self._options.quote} {line}" if is_continued else line) is None

    def _split(self, record: str) -> list[str]:
        """Return the undecoded fields of a row."""
        options, count = self._options, len(self._columns)
        if not count and not record:
            return []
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
            raise _malformed(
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
            raise _malformed(f"the escapes in {field[:40]!r} are not valid UTF-8") from None

    def _value(self, field: str, position: int) -> Value:
        null, column = self._options.null, self._columns[position]
        if field == null:
            is_null = not self._force_not_null[position]
        else:
            is_null = self._force_null[position] and self._decode(field) == null
        if is_null and column.not_null:
            raise SqlError("23502", f"column {column.name} cannot be NULL")
        try:
            return None if is_null else self._parsers[position](self._decode(field))
        except SqlError as error:
            hint = "if this line names the columns, add the option HEADER" if self.line == 1 else error.hint
            raise SqlError(error.state, f"column {column.name}: {error.message}", hint=hint) from None


def _value_parser(column: Column) -> Callable[[str], Value]:
    """Return the function that converts a field as CAST does, with PostgreSQL's further spellings."""
    parse: Callable[[str], Value] = CASTS[column.type]
    if column.type is Type.BLOB:
        parse = _parse_blob
    elif column.type in TEMPORAL_TYPES:
        parse = partial(_parse_moment, column.type)
    elif column.type in (Type.TEXT, Type.ANY):
        parse = str
    fit = data_type(column).fit(column.name)
    return parse if fit is None else lambda text: fit(parse(text))


def _parse_blob(text: str) -> bytes:
    return parse_bytea("\\x" + text[2:-1] if _EXPORTED_BLOB.fullmatch(text) else text)


def _parse_moment(sql_type: Type, text: str) -> Value:
    """Convert a date or a timestamp. A time zone is converted to UTC."""
    # Python alone would read digits without hyphens, such as epoch seconds, as a date.
    if not _STARTS_WITH_YEAR.match(text) and text not in INFINITIES:
        raise SqlError("22P02", f"{text[:40]!r} is not a valid {sql_type} value", hint="use .import for other forms")
    value: Value = text
    if sql_type is Type.TIMESTAMP:
        with suppress(ValueError, OverflowError):  # The cast raises the error.
            value = read_timestamp(text.strip())
    return CASTS[sql_type](value)
