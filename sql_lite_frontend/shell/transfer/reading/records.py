"""Splitting of CSV lines into fields.

The `csv` module does not tell whether a field was quoted, but only an unquoted field can be NULL or padded. The lines
are therefore rewritten first: padding is removed, and a quoted field that would read as NULL gets a marker.
"""

import csv
import re
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import repeat
from typing import Any, NamedTuple

from argosy.ranges.base.config import VALUE_BYTES_MAX
from argosy.sql.base.limits import COLUMNS_MAX
from argosy.sql.shell.transfer.batch import EMPTY_TEXT, QUOTED_NULL
from argosy.sql.shell.transfer.reading.lines import split_lines

FIELDS_MAX = 4 * COLUMNS_MAX  # Spreadsheets add empty columns, which are not imported.
FIELD_CHARS_MAX = 2 * VALUE_BYTES_MAX  # A BLOB is exported in hexadecimal.
UNCLOSED = "unexpected end of data"  # The message of the `csv` module for a quote that is still open at the end.
TOO_LONG = f"a field has more than {FIELD_CHARS_MAX:,} characters"


class Record(NamedTuple):
    """The fields from line `first` to line `last`. A record with bad syntax has an error and no fields."""

    first: int
    last: int
    fields: list[str]
    error: str = ""


@dataclass(frozen=True, slots=True)
class Dialect:
    """The syntax of a CSV file. `quote` and `escape` are empty if there is none, and `null` is the NULL option."""

    delimiter: str
    quote: str = '"'
    escape: str = ""
    trim: bool = False
    null: str = ""

    def split_quoted(self, text: str) -> list[str]:
        """Split text so that the odd positions hold the quoted fields, with their quotes."""
        if not self.quote or self.quote not in text:
            return [text]
        delimiter, quote, escape = map(re.escape, (self.delimiter, self.quote, self.escape))
        content = rf"[^{quote}{escape}]++|{quote}{quote}" + (rf"|{escape}(?s:.|\Z)" if escape else "")
        start = rf"(?<![^{delimiter}\r\n]){' *+' if self.trim else ''}"
        return re.split(rf"{start}({quote}(?>{content})*+(?:{quote}|\Z))", text)

    def columns(self, lines: list[str], width: int) -> Sequence[Sequence[str]] | None:
        """Return the columns if every line is a record of `width` fields, and otherwise None. This is the fast path."""
        plain = not (self.trim or self.escape) and max(map(len, lines)) <= FIELD_CHARS_MAX
        if plain and (fields := self._split_simple(lines, width)):
            return [fields[position::width] for position in range(width)]
        try:
            rows = list(self._reader(self._rewrite(lines)))
        except csv.Error:
            return None
        regular = len(rows) == len(lines) and set(map(len, rows)) == {width}
        return list(zip(*rows, strict=True)) if regular else None

    def _split_simple(self, lines: list[str], width: int) -> list[str] | None:
        """Return the fields of all lines in one list, unless a quoted field contains a quote or a line end.

        Each quoted field is reduced to one quote while the text is split. This is several times as fast as `csv`.
        """
        text, quote = "".join(lines), self.quote
        parts = text.split(quote) if quote else [text]
        text = quote.join(parts[::2])
        if "\r" in text:
            text = text.replace("\r\n", "\n").replace("\r", "\n")
        rows = text.removesuffix("\n").split("\n")
        if len(parts) % 2 == 0 or len(rows) != len(lines):
            return None
        if set(map(str.count, rows, repeat(self.delimiter))) != {width - 1}:
            return None
        fields = self.delimiter.join(rows).split(self.delimiter)
        if not (quoted := parts[1::2]):
            return fields
        if fields.count(quote) != len(quoted):
            return None
        contents = map({self.null: QUOTED_NULL, "": EMPTY_TEXT}.get, quoted, quoted)
        return [next(contents) if each == quote else each for each in fields]

    def records(self, lines: list[str], first_line: int) -> list[Record]:
        """Parse lines, of which the first has the number `first_line`."""
        reader, records, offset = self._reader(self._rewrite(lines)), [], first_line - 1
        while True:
            first = first_line + reader.line_num
            try:
                for fields in reader:
                    last = offset + reader.line_num
                    records.append(Record(first, last, fields))
                    first = last + 1
            except csv.Error as error:
                reason = TOO_LONG if "field larger" in str(error) else str(error)
                records.append(Record(first, offset + reader.line_num, [], reason))
            else:
                return records

    def _reader(self, lines: list[str]) -> Any:
        csv.field_size_limit(FIELD_CHARS_MAX)
        if not self.quote:
            return csv.reader(lines, delimiter=self.delimiter, quoting=csv.QUOTE_NONE, quotechar=None)
        return csv.reader(lines, delimiter=self.delimiter, quotechar=self.quote, strict=True)

    def _rewrite(self, lines: list[str]) -> list[str]:
        text, quote = "".join(lines), self.quote
        markers = {quote + self.null + quote: quote + QUOTED_NULL + quote, quote * 2: quote + EMPTY_TEXT + quote}
        if not (self.trim or self.escape or (quote and any(each in text for each in markers))):
            return lines
        parts = self.split_quoted(text)
        if self.trim:
            ends = rf"{re.escape(self.delimiter)}\r\n"
            padding = re.compile(rf"(?<![^{ends}]) +|(?<! ) ++(?![^{ends}])")
            parts[::2] = [padding.sub("", each) for each in parts[::2]]
        if self.escape:
            escaped = re.compile(rf"{re.escape(self.escape)}([{re.escape(self.escape + quote)}])")
            parts[1::2] = [escaped.sub(lambda match: match[1].replace(quote, quote * 2), each) for each in parts[1::2]]
        parts[1::2] = map(markers.get, parts[1::2], parts[1::2])
        return split_lines("".join(parts))


def is_blank(record: Record) -> bool:
    """Return whether the record has nothing but delimiters and white space."""
    return not record.error and not any(map(str.strip, record.fields))
