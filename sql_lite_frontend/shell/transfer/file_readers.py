"""Files of rows: CSV or TSV, and JSON with an object a line. They are read in batches, by line numbers.

An empty field of CSV is NULL, and `""` is empty text. Python's reader gives the same for both, so `""` is marked before
the reader sees its line. Bytes that are no UTF-8 are read as halves of surrogate pairs, which no value may have, and so
are found with their row. Owns what a row is before it has types, and what is wrong with it as such: its number of
fields, its syntax. Does not own types (sql_lite_frontend/shell/transfer/schema_inference.py, converting.py).
Read next: sql_lite_frontend/shell/transfer/schema_inference.py.
"""

import csv
import json
import re
from codecs import BOM_UTF16_BE, BOM_UTF16_LE
from collections.abc import Iterator
from dataclasses import dataclass, field
from decimal import Decimal, InvalidOperation
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Any, TextIO

from argosy.ranges.base.config import VALUE_BYTES_MAX
from argosy.sql.base.values import NUMERIC_PLACES_MAX
from argosy.sql.shell.console.errors import ShellError

BATCH_ROWS = 4_000  # a batch is written in one transaction
BATCH_BYTES = 8 << 20
READ_CHUNK_ROWS = 100
LINE_CHARACTERS_MAX = 16 << 20  # a row holds much less
EMPTY_TEXT = "\ud800"  # stands for `""`; no file is read as this
CSV_SUFFIXES = (".csv", ".tsv")
JSON_SUFFIXES = (".jsonl", ".ndjson", ".json")
EXCEL_SEP_LINE = re.compile(r"sep=([^\w\s\"]|\t)\s*", re.IGNORECASE)
QUOTED_REMAINDER = re.compile(r'(?:[^"]|"")*"?')  # what closes quotes that were open before

RawRow = tuple[int, Any, str]  # its first line, what it holds, or without that why it is none


@dataclass(slots=True)
class RowBatch:
    """Some rows and the lines that they begin in, those that are none with the reason, and how far the file is read."""

    lines: list[int] = field(default_factory=list)
    rows: list[Any] = field(default_factory=list)
    rejected: list[tuple[int, str]] = field(default_factory=list)
    bytes_read: int = 0


class CsvReader:
    """Rows are lists of text. A blank line is a row of a file with one column, and no row of others; nor is `,,,`, as
    spreadsheets write it.

    The first line is a header, which names the columns, until `without_header` says that it is a row. `grouped`: 1.234
    may be 1234, as spreadsheets write it where their numbers have a decimal comma.
    """

    typed = False

    def __init__(self, path: Path) -> None:
        self._path = path
        self._delimiter, self._skipped_lines = _detect_delimiter(path)
        self.dot_groups_digits = self._delimiter == ";"
        self._in_quotes = False
        self._has_header = True
        csv.field_size_limit(VALUE_BYTES_MAX)
        with _open_text(path) as file:
            _, header, reason = next(self._read_rows(file, 0), (0, None, "it is empty"))
        if not header:
            raise ShellError(f"{path} has no first line with columns: {reason or 'it is blank'}")
        self.columns = ["" if each == EMPTY_TEXT else each for each in header]
        check_names(self.columns, path)

    def set_headerless(self, columns: list[str]) -> None:
        """The first line is a row, and the columns have these names."""
        assert len(columns) == len(self.columns), "a name for each field of the first line"
        self.columns, self._has_header = columns, False

    def batches(self, first_line: int = 0, _: bool = False) -> Iterator[RowBatch]:
        """All rows that do not begin before this line. Raises ShellError for an endless line."""
        with _open_text(self._path) as file:
            rows = self._read_rows(file, len(self.columns))
            if self._has_header:
                next(rows)
            yield from _batches(rows, file, first_line)

    def _read_rows(self, file: TextIO, width: int) -> Iterator[RawRow]:
        """The first line, and rows of so many fields."""
        lines, skipped_lines = self._marked_lines(file), self._skipped_lines
        if skipped_lines:
            next(lines)
        reader = csv.reader(lines, delimiter=self._delimiter, strict=True)
        while True:
            first, self._in_quotes = skipped_lines + reader.line_num + 1, False
            try:
                row = next(reader)
            except StopIteration:
                return
            except csv.Error as error:
                yield first, None, _describe_csv_error(str(error), first, skipped_lines + reader.line_num)
                continue
            if width > 1 and not any(row) and first > skipped_lines + 1:
                continue
            if len(row) == width or first == skipped_lines + 1:
                yield first, row, ""
            elif row:
                yield first, None, f"it has {len(row)} fields, the first line {width}"
            else:
                yield first, [""], ""

    def _marked_lines(self, file: TextIO) -> Iterator[str]:
        """Lines in which a field of two quotes holds a mark. `_within`: quotes are open where the line begins."""
        delimiter = re.escape(self._delimiter)
        fields = re.compile(rf'(?<![^{delimiter}])""(?=[{delimiter}\r\n]|$)|(?<![^{delimiter}])"(?:[^"]|"")*(?:"|$)')
        for line in _read_lines(file):
            if '"' in line:
                closed = QUOTED_REMAINDER.match(line) if self._in_quotes else None
                start = closed.end() if closed else 0
                if '""' in line:
                    line = line[:start] + fields.sub(_mark_empty_text, line[start:])
                self._in_quotes ^= line.count('"') % 2 == 1
            yield line


def _detect_delimiter(path: Path) -> tuple[str, int]:
    """What stands between fields, and how many lines stand before the header: one, if it tells Excel the same.

    In CSV it is what the header has most of, as spreadsheets write `;` where 1,5 is 1.5; or rather, if there is such a
    one, of what the next line has as often: in `id,colour (red;green;blue)` two semicolons stand between no fields.
    """
    if path.suffix.lower() == ".tsv":
        return "\t", 0
    with _open_text(path) as file:
        lines = _read_lines(file)
        header, row = next(lines, ""), next(lines, "")
    if declared := EXCEL_SEP_LINE.fullmatch(header):
        return declared[1], 1
    header, row = (re.sub(r'"[^"]*"?', "", each) for each in (header, row))
    return max(",;\t", key=lambda sign: (0 < header.count(sign) == row.count(sign), header.count(sign))), 0


def _mark_empty_text(match: "re.Match[str]") -> str:
    return f'"{EMPTY_TEXT}"' if match[0] == '""' else match[0]


def _describe_csv_error(reason: str, first: int, last: int) -> str:
    """What the reader of CSV says, and how far it went."""
    if "field larger" in reason:
        reason = f"a field has more than {VALUE_BYTES_MAX:,} characters"
    return f"{reason} (up to line {last:,}: is a quote open?)" if last > first else reason


class JsonLinesReader:
    """Rows are values of JSON in the order of the columns; which columns there are shows when all has been read."""

    typed = True
    dot_groups_digits = False

    def __init__(self, path: Path) -> None:
        self._path = path
        found: dict[str, None] = {}
        with _open_text(path) as file:
            for _, value, _ in _read_objects(file, exact=False):
                if value is not None:
                    found.update(dict.fromkeys(value))
        self.columns = list(found)
        if not found:
            raise ShellError(f"{path} has no object in a line", "jq -c '.[]' makes lines of an array")
        check_names(self.columns, path)

    def batches(self, first_line: int = 0, exact: bool = False) -> Iterator[RowBatch]:
        """All rows; what a line lacks is NULL. `exact`: numbers with a point are Decimal."""
        with _open_text(self._path) as file:
            objects = _read_objects(file, exact)
            rows = (
                (line, None if value is None else list(map(value.get, self.columns)), reason)
                for line, value, reason in objects
            )
            yield from _batches(rows, file, first_line)


RowReader = CsvReader | JsonLinesReader


def open_reader(path: Path) -> RowReader:
    """The file, by its ending. Raises ShellError or OSError."""
    suffix = path.suffix.lower()
    if suffix not in (*CSV_SUFFIXES, *JSON_SUFFIXES):
        raise ShellError(f"{path} ends with none of {', '.join((*CSV_SUFFIXES, *JSON_SUFFIXES))}")
    path.stat()  # whether it is there
    if not path.is_file():
        raise ShellError(f"{path} is {'a directory' if path.is_dir() else 'no file'}")
    return CsvReader(path) if suffix in CSV_SUFFIXES else JsonLinesReader(path)


def check_names(names: list[str], path: Path) -> None:
    """Raises ShellError if a header is not UTF-8."""
    try:
        "".join(names).encode()
    except UnicodeEncodeError:
        raise ShellError(f"{path} is not UTF-8", "iconv -f ENCODING -t UTF-8 makes it so") from None


def _open_text(path: Path) -> TextIO:
    """The file as UTF-8, or as UTF-16 if it has that mark, as Windows writes it."""
    with path.open("rb") as file:
        encoding = "utf-16" if file.read(2) in (BOM_UTF16_LE, BOM_UTF16_BE) else "utf-8-sig"
    return path.open(encoding=encoding, errors="surrogateescape", newline="")


def _read_lines(file: TextIO) -> Iterator[str]:
    try:
        for number, line in enumerate(iter(partial(file.readline, LINE_CHARACTERS_MAX), ""), 1):
            if len(line) == LINE_CHARACTERS_MAX:
                raise ShellError(f"line {number:,} has more than {LINE_CHARACTERS_MAX:,} characters")
            yield line
    except UnicodeDecodeError:
        raise ShellError(f"{file.name} begins as UTF-16 does, and then has bytes that are none") from None


def _batches(rows: Iterator[RawRow], file: TextIO, first_line: int) -> Iterator[RowBatch]:
    while raw_rows := _next_rows(rows, file):
        batch = RowBatch(bytes_read=_bytes_read(file))
        for line, row, reason in raw_rows:
            if line < first_line:
                continue
            if row is None:
                batch.rejected.append((line, reason))
            else:
                batch.lines.append(line)
                batch.rows.append(row)
        yield batch


def _next_rows(rows: Iterator[RawRow], file: TextIO) -> list[RawRow]:
    """The next rows, as many as a batch may have."""
    start, raw_rows = _bytes_read(file), list[RawRow]()
    while len(raw_rows) < BATCH_ROWS and _bytes_read(file) - start < BATCH_BYTES:
        part = list(islice(rows, READ_CHUNK_ROWS))
        if not part:
            break
        raw_rows += part
    return raw_rows


def _bytes_read(file: TextIO) -> int:
    """How many bytes of a file are read."""
    binary: Any = file.buffer
    return int(binary.tell())


def _read_objects(file: TextIO, exact: bool) -> Iterator[RawRow]:
    decoder = json.JSONDecoder(
        parse_float=_parse_decimal if exact else None,
        parse_constant=_reject_constant,
        object_pairs_hook=_reject_duplicate_keys,
    )
    for number, line in enumerate(_read_lines(file), 1):
        text = line.strip()
        if not text:
            continue
        try:
            value, end = decoder.raw_decode(text)
        except (ValueError, RecursionError) as error:
            yield number, None, f"it is no JSON: {str(error)[:80]}"
            continue
        if isinstance(value, dict) and end == len(text):
            yield number, value, ""
        else:
            yield number, None, "it is not one object of JSON"


def _parse_decimal(text: str) -> Decimal:
    """A number with a point, in all its digits. Raises ValueError for one that would have too many of them."""
    try:
        if abs((made := Decimal(text)).adjusted()) <= NUMERIC_PLACES_MAX:
            return made
    except InvalidOperation:
        pass
    raise ValueError(f"{text} is too large or too small")


def _reject_duplicate_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    """The object. Raises ValueError where a name stands twice in it: one of its values would be lost."""
    found = dict(pairs)
    if len(found) < len(pairs):
        names = [name for name, _ in pairs]
        raise ValueError(f"two values are called {next(each for each in found if names.count(each) > 1)}")
    return found


def _reject_constant(text: str) -> Any:
    raise ValueError(f"{text} is no number")
