"""Readers for CSV, TSV and JSON lines, which yield batches of raw rows with their line numbers.

The readers reject rows with bad syntax or the wrong number of fields. They know nothing of column types.

In CSV, an empty field is NULL and `""` is empty text. The `csv` module returns the same for both, so `""` is replaced
by a marker before the line is parsed. Invalid UTF-8 is decoded to lone surrogates. No SQL value may contain those, so
the error is found later and reported with its row.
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

BATCH_ROWS = 4_000  # Each batch is written in one transaction.
BATCH_BYTES = 8 << 20
READ_CHUNK_ROWS = 100
LINE_CHARACTERS_MAX = 16 << 20  # Far above the size limit of a row.
EMPTY_TEXT = "\ud800"  # The marker for `""`. Decoding a file never produces this surrogate.
CSV_SUFFIXES = (".csv", ".tsv")
JSON_SUFFIXES = (".jsonl", ".ndjson", ".json")
EXCEL_SEP_LINE = re.compile(r"sep=([^\w\s\"]|\t)\s*", re.IGNORECASE)
QUOTED_REMAINDER = re.compile(r'(?:[^"]|"")*"?')  # The rest of a quoted field that began on an earlier line.

RawRow = tuple[int, Any, str]  # A row's first line, its values (None if it is malformed), and the reason if it is.


@dataclass(slots=True)
class RowBatch:
    """A batch of rows with their first lines, the malformed rows as (line, reason), and the file position."""

    lines: list[int] = field(default_factory=list)
    rows: list[Any] = field(default_factory=list)
    rejected: list[tuple[int, str]] = field(default_factory=list)
    bytes_read: int = 0


class CsvReader:
    """A reader for CSV and TSV, whose rows are lists of strings.

    A blank line is a row if the file has one column, and is skipped otherwise. Lines such as `,,,`, which spreadsheets
    write, are skipped too. The first line is the header, unless `set_headerless` is called.

    `dot_groups_digits` is true if 1.234 may mean 1234, as in spreadsheets that use a decimal comma.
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
            _, header, reason = next(self._read_rows(file, 0), (0, None, "the file is empty"))
        if not header:
            raise ShellError(f"cannot read the columns from the first line of {path}: {reason or 'the line is blank'}")
        self.columns = ["" if each == EMPTY_TEXT else each for each in header]
        check_names(self.columns, path)

    def set_headerless(self, columns: list[str]) -> None:
        """Treat the first line as a row, and use these column names."""
        assert len(columns) == len(self.columns), "there must be one name for each field of the first line"
        self.columns, self._has_header = columns, False

    def batches(self, first_line: int = 0, _: bool = False) -> Iterator[RowBatch]:
        """Yield the rows that start at or after `first_line`. Raises `ShellError` if a line is too long."""
        with _open_text(self._path) as file:
            rows = self._read_rows(file, len(self.columns))
            if self._has_header:
                next(rows)
            yield from _batches(rows, file, first_line)

    def _read_rows(self, file: TextIO, width: int) -> Iterator[RawRow]:
        """Yield the first line and then the rows. A row that does not have `width` fields is malformed."""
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
                yield first, None, f"the row has {len(row)} fields, but the first line has {width}"
            else:
                yield first, [""], ""

    def _marked_lines(self, file: TextIO) -> Iterator[str]:
        """Yield the lines with each `""` field replaced by the marker. `_in_quotes` tracks fields that span lines."""
        delimiter = re.escape(self._delimiter)
        fields = re.compile(rf'(?<![^{delimiter}])""(?=[{delimiter}\r\n]|$)|(?<![^{delimiter}])"(?:[^"]|"")*(?:"|$)')
        for line in _read_lines(file):
            if '"' in line:
                remainder = QUOTED_REMAINDER.match(line) if self._in_quotes else None
                start = remainder.end() if remainder else 0
                if '""' in line:
                    line = line[:start] + fields.sub(_mark_empty_text, line[start:])
                self._in_quotes ^= line.count('"') % 2 == 1
            yield line


def _detect_delimiter(path: Path) -> tuple[str, int]:
    """Return the delimiter and the number of lines before the header, which is 1 if there is Excel's `sep=` line.

    Spreadsheets that use a decimal comma separate fields with `;`, so the CSV delimiter is the candidate that is most
    frequent in the header. A candidate that occurs equally often in the next line takes precedence: the semicolons in
    the header `id,color (red;green;blue)` do not separate fields.
    """
    if path.suffix.lower() == ".tsv":
        return "\t", 0
    with _open_text(path) as file:
        lines = _read_lines(file)
        header, row = next(lines, ""), next(lines, "")
    if declared := EXCEL_SEP_LINE.fullmatch(header):
        return declared[1], 1
    header, row = (re.sub(r'"[^"]*"?', "", each) for each in (header, row))
    return max(
        ",;\t", key=lambda candidate: (0 < header.count(candidate) == row.count(candidate), header.count(candidate))
    ), 0


def _mark_empty_text(match: "re.Match[str]") -> str:
    return f'"{EMPTY_TEXT}"' if match[0] == '""' else match[0]


def _describe_csv_error(reason: str, first: int, last: int) -> str:
    """Return the message for an error of the `csv` module, with the last line read if the row spans lines."""
    if "field larger" in reason:
        reason = f"a field has more than {VALUE_BYTES_MAX:,} characters"
    return f"{reason} (read up to line {last:,}; check for an unclosed quote)" if last > first else reason


class JsonLinesReader:
    """A reader for files with one JSON object per line, whose rows are lists of JSON values in column order.

    The columns are the keys of all objects, so the constructor reads the whole file.
    """

    typed = True
    dot_groups_digits = False

    def __init__(self, path: Path) -> None:
        self._path = path
        keys: dict[str, None] = {}
        with _open_text(path) as file:
            for _, value, _ in _read_objects(file, exact=False):
                if value is not None:
                    keys.update(dict.fromkeys(value))
        self.columns = list(keys)
        if not keys:
            raise ShellError(
                f"{path} has no line with a JSON object", "convert a JSON array to one object per line with jq -c '.[]'"
            )
        check_names(self.columns, path)

    def batches(self, first_line: int = 0, exact: bool = False) -> Iterator[RowBatch]:
        """Yield the rows from `first_line` on. A missing key is NULL. With `exact`, fractions are `Decimal`."""
        with _open_text(self._path) as file:
            objects = _read_objects(file, exact)
            rows = (
                (line, None if value is None else list(map(value.get, self.columns)), reason)
                for line, value, reason in objects
            )
            yield from _batches(rows, file, first_line)


RowReader = CsvReader | JsonLinesReader


def open_reader(path: Path) -> RowReader:
    """Return the reader for the file's extension. Raises `ShellError` or `OSError`."""
    suffix = path.suffix.lower()
    if suffix not in (*CSV_SUFFIXES, *JSON_SUFFIXES):
        raise ShellError(
            f"{path} has an unsupported extension; use one of {', '.join((*CSV_SUFFIXES, *JSON_SUFFIXES))}"
        )
    path.stat()  # Raises OSError if the file is missing.
    if not path.is_file():
        raise ShellError(f"{path} is {'a directory' if path.is_dir() else 'not a regular file'}")
    return CsvReader(path) if suffix in CSV_SUFFIXES else JsonLinesReader(path)


def check_names(names: list[str], path: Path) -> None:
    """Raise `ShellError` if a column name is not valid UTF-8."""
    try:
        "".join(names).encode()
    except UnicodeEncodeError:
        raise ShellError(f"{path} is not valid UTF-8", "convert it with iconv -f ENCODING -t UTF-8") from None


def _open_text(path: Path) -> TextIO:
    """Open the file as UTF-8, or as UTF-16 if it starts with that byte order mark, as Windows files often do."""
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
        raise ShellError(f"{file.name} starts with a UTF-16 byte order mark but is not valid UTF-16") from None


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
    """Read rows until the batch reaches its row or byte limit."""
    start, raw_rows = _bytes_read(file), list[RawRow]()
    while len(raw_rows) < BATCH_ROWS and _bytes_read(file) - start < BATCH_BYTES:
        chunk = list(islice(rows, READ_CHUNK_ROWS))
        if not chunk:
            break
        raw_rows += chunk
    return raw_rows


def _bytes_read(file: TextIO) -> int:
    """Return the number of bytes read from the file so far."""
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
            yield number, None, f"invalid JSON: {str(error)[:80]}"
            continue
        if isinstance(value, dict) and end == len(text):
            yield number, value, ""
        else:
            yield number, None, "the line is not a single JSON object"


def _parse_decimal(text: str) -> Decimal:
    """Parse a JSON fraction exactly. Raises `ValueError` if its exponent is out of range for NUMERIC."""
    try:
        if abs((number := Decimal(text)).adjusted()) <= NUMERIC_PLACES_MAX:
            return number
    except InvalidOperation:
        pass
    raise ValueError(f"{text} is too large or too small")


def _reject_duplicate_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    """Build a JSON object. Raises `ValueError` for a duplicate key, because one of its values would be lost."""
    members = dict(pairs)
    if len(members) < len(pairs):
        names = [name for name, _ in pairs]
        raise ValueError(f"duplicate key {next(each for each in members if names.count(each) > 1)}")
    return members


def _reject_constant(text: str) -> Any:
    raise ValueError(f"{text} is not a valid JSON number")
