"""Detection of a CSV file's delimiter, quoting and padding from a sample of its lines."""

import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from itertools import dropwhile

from argosy.sql.shell.transfer.columns.names import find_column
from argosy.sql.shell.transfer.columns.profile import looks_like_value
from argosy.sql.shell.transfer.options import Options
from argosy.sql.shell.transfer.reading.records import FIELDS_MAX, UNCLOSED, Dialect, Record, is_blank

DELIMITERS = ",;\t|"  # In order of preference.
EXCEL_SEP_LINE = re.compile(r'"?sep=([^\w\s"]|\t)"?[,;\s]*', re.IGNORECASE)
SCORED_RECORDS = 30  # The number of records whose fields are examined to choose between delimiters.
COMMENT_PREFIXES = ("#", "//")


def detect_dialect(lines: list[str], options: Options, delimiter: str | None, names: Sequence[str]) -> Dialect:
    """Return the dialect that reads the lines best. `names` holds the columns of the table, if it exists."""
    text = "".join(lines)
    candidates = delimiter or [each for each in DELIMITERS if each in text and each != options.quote] or ","
    dialects = [_detect_quoting(lines, each, options) for each in candidates]
    return max(dialects, key=lambda dialect: _score(dialect, lines, names))


def common_width(records: Sequence[Record]) -> int:
    """Return the most frequent number of fields. Of equally frequent numbers, the first one above 1 wins.

    Leading records with one field do not count if a table follows, because a table can have more titles than rows.
    """
    widths = [len(each.fields) for each in records if each.fields]
    rest = list(dropwhile(lambda width: width == 1, widths))
    counts = Counter(rest if len(rest) > 1 and len(set(rest)) == 1 else widths)
    return max(counts, key=lambda width: (counts[width], width > 1), default=0)


def _content(dialect: Dialect, lines: list[str]) -> list[Record]:
    """Return the records of the lines that are neither blank nor comments."""
    records = [each for each in dialect.records(lines, 1) if not is_blank(each)]
    return [each for each in records if not lines[each.first - 1].startswith(("# ", "//"))] or records


def _score(dialect: Dialect, lines: list[str], names: Sequence[str]) -> tuple[float, ...]:
    """Rate a dialect. A delimiter is good if it gives all records, including the header, the same number of fields.

    If two delimiters do so, the better one leaves fewer delimiters in fields that are not numbers: `1;9,5` is 1 and
    9,5 rather than `1;9` and 5.
    """
    records = _content(dialect, lines)
    width = common_width(records)
    first = records[0].fields if records else []
    # A header with fewer fields than the rows counts if the rows only add empty ones.
    fitting = sum(
        len(each.fields) == width or (1 < len(each.fields) < width and each is records[0]) for each in records
    )
    head = [each.fields[:FIELDS_MAX] for each in records[:SCORED_RECORDS]]
    named = sum(find_column(each, names) is not None for each in first[:FIELDS_MAX])
    stray = sum(any(mark in each for mark in DELIMITERS) and not looks_like_value(each) for row in head for each in row)
    share = fitting / max(len(records), 1)
    split = width > 1 or len(first) > 1
    return named > 1, split, share if width > 1 else 0, len(first) == width, -stray, dialect.delimiter != "|", width


def _detect_quoting(lines: list[str], delimiter: str, options: Options) -> Dialect:
    quote = options.quote
    if quote is None:
        single = rf"'[^']*'(?:{re.escape(delimiter)} ?'[^']*')+\s*"
        quote = "'" if lines and re.fullmatch(single, lines[0]) else '"'
    escape = options.escape if options.escape and options.escape != quote and quote else ""
    dialect = Dialect(delimiter, quote, escape, bool(options.trim) and delimiter != " ", options.null)
    if options.trim is None and delimiter != " " and _is_padded(dialect, lines):
        dialect = replace(dialect, trim=True)
    return _with_other_quoting(dialect, lines, options) if quote and _errors(dialect, lines) else dialect


def _with_other_quoting(dialect: Dialect, lines: list[str], options: Options) -> Dialect:
    """Return a dialect with escapes or without quotes if that reads the lines better than `dialect` does."""
    text, quote = "".join(lines), dialect.quote
    if options.escape is None and f"\\{quote}" in text and not _errors(replace(dialect, escape="\\"), lines):
        return replace(dialect, escape="\\")
    if options.quote is None and dialect.delimiter == "\t" and quote * 2 not in text:
        # Many programs write TSV without quoting, so a field can start with a quote that is part of the text.
        unquoted = replace(dialect, quote="")
        records = _content(unquoted, lines)
        rows = [each for each in records if len(each.fields) > 1] or records
        if len({len(each.fields) for each in rows}) == 1 and not rows[0].fields[0].startswith(quote):
            return unquoted
    return dialect


def _errors(dialect: Dialect, lines: list[str]) -> int:
    """Count the records with bad quoting. The sample may end inside a quoted field, which is no error."""
    return sum(
        "expected after" in each.error or _is_stray_quote(each, dialect, lines) for each in dialect.records(lines, 1)
    )


def _is_stray_quote(record: Record, dialect: Dialect, lines: list[str]) -> bool:
    """Return whether a quote is never closed although the lines after it have the shape of rows."""
    if record.error != UNCLOSED:
        return False
    counts = {each.count(dialect.delimiter) for each in lines[max(record.first - 2, 0) :] if each.strip()}
    return len(counts) == 1 and counts != {0}


def _is_padded(dialect: Dialect, lines: list[str]) -> bool:
    """Return whether the spaces around delimiters are layout rather than data.

    They are if the header and most rows have them, or if they precede a quoted field.
    """
    delimiter = dialect.delimiter
    parts = replace(dialect, trim=True).split_quoted("".join(lines))
    if delimiter != "\t" and len(parts) > len(dialect.split_quoted("".join(lines))):
        records = _content(replace(dialect, trim=True), lines)
        widths = {len(each.fields) for each in records[len(records) // 2 :]}
        if len(widths) == 1 and not any(each.error for each in records):
            return True
    bare = "q".join(dialect.split_quoted("".join(lines))[::2]).splitlines()
    rows = [each for each in bare if delimiter in each and each.strip(delimiter + " ") and not each.startswith("# ")]
    padded = [f"{delimiter} " in each or f" {delimiter}" in each for each in rows]
    mark = re.escape(delimiter)
    if not rows or not padded[0] or re.search(rf"(?<=[^ ]){mark}(?=[^ ])", rows[0]):
        return False
    return sum(padded[1:]) * 2 > len(padded[1:])
