"""Detection of the titles, comments and header at the start of a CSV file.

A line is skipped as a title only if the line after the titles is evidently the start of the table. If the first line
can be a header, a title or a row, `ShellError` names the options that settle it.
"""

import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from difflib import get_close_matches
from itertools import pairwise
from pathlib import Path

from argosy.sql.base.types import Type
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.transfer.batch import EMPTY_TEXT, QUOTED_NULL, show
from argosy.sql.shell.transfer.columns.names import find_column, is_line_column, loose_name, name_words
from argosy.sql.shell.transfer.columns.profile import NULL_MARKERS, looks_like_value
from argosy.sql.shell.transfer.options import Options
from argosy.sql.shell.transfer.reading.dialect import COMMENT_PREFIXES, common_width
from argosy.sql.shell.transfer.reading.records import FIELDS_MAX, Record, is_blank
from argosy.sql.storage.catalog import Table

EXAMINED_ROWS = 50  # The number of rows that are compared with a possible header.
# Words that are common in headers and rare as values, as `name_words` splits them.
HEADER_WORDS = re.compile(
    r"(?:\w+ ){0,2}(?:id|name)|(?:sur|first|last|full|user|f|l|vor|nach)name|e ?mail(?: address)?|address|title"
    r"|description|date|city|country|phone|code|category|status"
)
# The forms of text that the values of a column may share.
SHAPE = re.compile(r"(?P<code>[A-Z0-9_./+-]+\Z)|(?P<address>\S+(?:@|://)\S+\Z)|(?P<stem>[^0-9]*)[0-9]")
CAPITALIZED = "capitalized"
YEAR = re.compile(r"\s*(?:1[89]|2[01])[0-9]{2}\s*")


@dataclass(frozen=True, slots=True)
class Layout:
    """The start of a table in a file.

    `first` is the header or, without one, the first row. `comment` is the prefix of the comments above it.
    """

    first: Record
    has_header: bool
    comment: str
    rows: Sequence[Record]  # The records of the sample after `first`.


def detect_layout(path: Path, records: Sequence[Record], options: Options, table: Table | None) -> Layout:
    """Find the start of the table among the records of the sample. Raises `ShellError` if it is ambiguous."""
    records = [each._replace(fields=each.fields[: FIELDS_MAX + 1]) for each in records if not is_blank(each)]
    if not records:
        raise ShellError(f"cannot read the columns from the first line of {path}: the file is empty")
    names = options.columns or ([each.name for each in table.writable_columns] if table else [])
    start = 0 if options.skip is not None else _skip_preamble(path, records, options, names)
    first, rows = records[start], [each for each in records[start + 1 :] if not each.error]
    if first.error:
        message = f"cannot read the columns from {_line(first)} of {path}: {first.error}"
        raise ShellError(message, "if its quotes are part of the text, add QUOTE NONE; if it is a title, add SKIP N")
    has_header = options.header
    if has_header is None and table is None:
        _check_new_header(path, first, rows, options)
        has_header = True
    elif has_header is None and table is not None:
        has_header = any(find_column(each, names) for each in first.fields)
        if not has_header:
            _check_first_row(path, first, rows, table, positional_names(len(first.fields), table, options))
    comment = next(filter(None, map(_comment_prefix, records[:start])), "")
    return Layout(first, bool(has_header), comment, rows)


def positional_names(count: int, table: Table | None, options: Options) -> list[str]:
    """Return the columns that the fields of a file without a header go to.

    For an existing table these are its columns, except for a line number key that the file lacks.
    """
    if options.columns or table is None:
        return options.columns or [f"column{number}" for number in range(1, count + 1)]
    names = [each.name for each in table.writable_columns]
    return names[1:] if count < len(names) and is_line_column(table, names[0]) else names


def value_columns(rows: Sequence[Record], width: int) -> list[int]:
    """Return the positions of the columns that hold only numbers, dates or booleans in the first rows."""
    columns = zip(*(each.fields[:width] for each in rows[:EXAMINED_ROWS] if len(each.fields) >= width), strict=True)
    filled = map(_present, columns)
    return [position for position, values in enumerate(filled) if values and all(map(looks_like_value, values))]


def _filled(fields: Sequence[str]) -> list[str]:
    return [each.strip() for each in fields if each.strip() and each not in (EMPTY_TEXT, QUOTED_NULL)]


def _present(fields: Sequence[str]) -> list[str]:
    return [each for each in _filled(fields) if each not in NULL_MARKERS]


def _used_width(record: Record) -> int:
    return max((position for position, each in enumerate(record.fields, 1) if each.strip()), default=0)


def _line(record: Record) -> str:
    return "the first line" if record.first == 1 else f"line {record.first:,}"


def _comment_prefix(record: Record) -> str:
    return next((each for each in COMMENT_PREFIXES if record.fields and record.fields[0].startswith(each)), "")


def _skip_preamble(path: Path, records: Sequence[Record], options: Options, names: Sequence[str]) -> int:
    """Return the position of the first record after the titles and comments."""
    width, last = common_width([each for each in records if not _comment_prefix(each)] or records), len(records) - 1
    start = 0
    while start < last and options.comment is None and _is_comment(records, start, width, names):
        start += 1
    first = records[start]
    # Empty fields at the end of every row do not make the header look short.
    width = max((_used_width(each) for each in records if len(each.fields) == width), default=width)
    if options.header is False or (len(first.fields) >= width and _names_columns(first, names)):
        return start
    end = start
    while end < last and _is_title(records[end], width, options.header is None):
        end += 1
    if end == start:
        return start
    return end if _ends_titles(path, records, start, end, options, names) else start


def _ends_titles(
    path: Path, records: Sequence[Record], start: int, end: int, options: Options, names: Sequence[str]
) -> bool:
    """Return whether the record at `end` is the header, so that the short ones from `start` on are titles."""
    header, after_gap = records[end], records[end].first > records[end - 1].last + 1
    all_text = len(header.fields) > 1 and not any(map(looks_like_value, header.fields))
    may_be_header = all_text and not names and len(records) > end + 1
    if _is_header(records, end, names) or (after_gap and may_be_header):
        return True
    if options.header is None and may_be_header:
        _refuse_possible_title(path, records[start], header)
    return False


def _refuse_possible_title(path: Path, first: Record, header: Record) -> None:
    """Raise `ShellError` if the first record has one field with text, unless it looks like a column's name."""
    is_name = len(first.fields) == 1 and first.fields[0].isidentifier() and first.fields[0].islower()
    if not is_name and len(_filled(first.fields)) == 1:
        raise ShellError(
            f"{_line(first)} of {path} may be a title: it has only {show(_filled(first.fields)[0])}, but line "
            f"{header.first:,} has {len(header.fields)} fields",
            f"add SKIP {header.first - 1} if it is a title, or HEADER if it names the columns",
        )


def _is_comment(records: Sequence[Record], position: int, width: int, names: Sequence[str]) -> bool:
    """Return whether a record is a comment. A header such as `#,name` or a row such as `#fff,white` is not."""
    record = records[position]
    if not _comment_prefix(record) or (width > 1 and _names_columns(record, names)):
        return False
    spaced = re.match(r"(?:#+|//)\s", record.fields[0]) is not None
    if width == 1:
        return spaced and (":" in record.fields[0] or _names_columns(records[position + 1], names))
    if len(record.fields) != width or (spaced and len(_filled(record.fields)) == 1):
        return True
    following = next((each for each in range(position, len(records)) if not _comment_prefix(records[each])), None)
    return spaced and following is not None and _is_header(records, following, names)


def _is_title(record: Record, width: int, may_be_padded: bool) -> bool:
    """Return whether a record has too few fields to be the header. Spreadsheets pad a title with empty fields."""
    if record.error or len(record.fields) < width:
        return True
    filled = len(_filled(record.fields))
    return may_be_padded and width > 1 and bool(record.fields[0].strip()) and filled <= max(1, min(2, width // 2))


def _names_columns(record: Record, names: Sequence[str]) -> bool:
    filled = _filled(record.fields)
    return bool(names and filled) and all(find_column(each, names) for each in filled)


def _is_header(records: Sequence[Record], position: int, names: Sequence[str]) -> bool:
    """Return whether a record names the table's columns, or has text above a column of numbers or dates."""
    record = records[position]
    if names:
        return _names_columns(record, names)
    filled = _filled(record.fields)
    if len(filled) < 2 or any(looks_like_value(each) or each in NULL_MARKERS for each in filled):
        return False
    return any(record.fields[each].strip() for each in value_columns(records[position + 1 :], len(record.fields)))


def _check_new_header(path: Path, first: Record, rows: Sequence[Record], options: Options) -> None:
    """Raise `ShellError` unless the record is clearly the only header line of a new table."""
    line, width = _line(first), len(first.fields)
    if (value := next(filter(looks_like_value, first.fields), "")) and not _names_years(first, rows):
        raise ShellError(
            f"{line} of {path} may be a row: {value.strip()} does not look like a column name",
            "add HEADER after the table name if the line names the columns, NO HEADER if it is a row, or SKIP N if "
            "N title lines come before the header",
        )
    hint = f"add SKIP {first.last} if it is a title, or HEADER after the table name if it names the columns"
    if width > 2 and len(_filled(first.fields)) == 1:
        raise ShellError(f"{line} of {path} may be a title: only one of its {width} fields has text", hint)
    if value := _value_like_rows(first, rows):
        raise ShellError(
            f"{line} of {path} may be a row: {show(value)} looks like the values below it",
            "add HEADER after the table name if the line names the columns, or NO HEADER if it is a row",
        )
    if len(rows) < 2 or options.from_line > rows[0].first or any(map(looks_like_value, rows[0].fields)):
        return
    second = rows[0]
    typed = [second.fields[each].strip() for each in value_columns(rows[1:], len(second.fields))]
    texts = [each for each in _filled(typed) if each not in NULL_MARKERS or (each == "-" and not second.fields[0])]
    sparse = not second.fields[0].strip() or len(_filled(first.fields)) < len(_filled(second.fields))
    repeated = list(map(loose_name, second.fields)) == list(map(loose_name, first.fields))
    if texts and not repeated and (len(set(texts)) > 1 or second.first > first.last + 1 or sparse):
        raise ShellError(
            f"the header of {path} may have two lines: line {second.first:,} has {show(texts[0])} "
            "above numbers or dates",
            f"add SKIP {second.first - 1} if {line} is a title, FROM LINE {second.last + 1} if line {second.first:,} "
            "holds units, or HEADER if it is a row",
        )


def _value_like_rows(first: Record, rows: Sequence[Record]) -> str:
    """Return a field that makes a line of text look like the rows below it, or an empty string.

    A single field is enough if it recurs in its column, or has the column's form of code or address. Capitalized words
    count only if the line has nothing else. Text above a column of numbers or dates shows a header, unless it
    marks a missing value.
    """
    names = list(map(loose_name, first.fields))
    rows = [each for each in rows[:EXAMINED_ROWS] if list(map(loose_name, each.fields)) != names]
    typed = value_columns(rows, len(first.fields))
    if typed and all(first.fields[each].strip() in NULL_MARKERS for each in typed):
        return first.fields[typed[0]].strip()
    shared: dict[str, str] = {}  # The shape that each field shares with its column, if there is one.
    for position, field in enumerate(first.fields):
        text = field.strip()
        below = _present([each.fields[position] for each in rows if position < len(each.fields)])
        if not below or not _present([field]):
            continue
        shape, shapes = _shape(text), Counter(map(_shape, below))
        is_uniform = len(shapes) == 1 and len(below) > 2 and shapes.keys().isdisjoint(("", CAPITALIZED))
        if position in typed or (is_uniform and shape in ("", CAPITALIZED) and text not in below):
            return ""
        is_repeated = len(first.fields) > 1 and text in below
        shared[text] = "repeated" if is_repeated else shape if 2 * shapes[shape] > len(below) else ""
    if all(shared.values()) and not any(_resembles_name(each, ()) for each in shared):
        return next(iter(shared), "")
    return next((text for text, shape in shared.items() if shape not in ("", CAPITALIZED)), "")


def _shape(text: str) -> str:
    if match := SHAPE.match(text):
        return f"code of {len(text)}" if match["code"] else f"{match.lastgroup} {match['stem']}"
    return CAPITALIZED if text[0].isupper() else ""


def _names_years(first: Record, rows: Sequence[Record]) -> bool:
    """Return whether a record has names and then evenly spaced years, which the rows below it do not have."""
    positions = [position for position, each in enumerate(first.fields) if looks_like_value(each)]
    texts = [first.fields[each] for each in positions]
    if len(texts) < 2 or not positions[0] or not all(map(YEAR.fullmatch, texts)):
        return False
    steps = {int(later) - int(earlier) for earlier, later in pairwise(texts)}
    below = [row.fields[each] for row in rows[:EXAMINED_ROWS] for each in positions if each < len(row.fields)]
    is_even = len(steps) == 1 and abs(steps.pop()) in (1, 2, 5, 10)
    return is_even and 2 * sum(bool(YEAR.fullmatch(each)) for each in below) < len(below)


def _check_first_row(path: Path, first: Record, rows: Sequence[Record], table: Table, names: Sequence[str]) -> None:
    """Raise `ShellError` if a record that names no column of the table may still be a header or a title."""
    all_names = [each.name for each in table.writable_columns]
    after_gap = [each for before, each in pairwise((first, *rows)) if each.first > before.last + 1]
    candidates = [each for each in rows if len(_filled(each.fields)) > 1] + after_gap
    if header := next((each for each in candidates if _names_columns(each, all_names)), None):
        raise ShellError(
            f"line {header.first:,} of {path} looks like the header, but {_line(first)} comes before it",
            f"add SKIP {header.first - 1} if the lines before the header are titles, or NO HEADER if all are rows",
        )
    if not any(map(looks_like_value, first.fields)):
        _refuse_possible_header(path, first, rows, table, names)


def _refuse_possible_header(
    path: Path, first: Record, rows: Sequence[Record], table: Table, names: Sequence[str]
) -> None:
    """Raise `ShellError` if a field of the first record does not fit the values below it, or resembles a name."""
    types = {each.name: each.type for each in table.writable_columns}
    all_names = list(types)
    typed = value_columns(rows, len(first.fields))
    for position, (text, name) in enumerate(zip(first.fields, names, strict=False)):
        if not _filled([text]) or text in NULL_MARKERS:
            continue
        below = [each.fields[position] for each in rows[:EXAMINED_ROWS] if len(each.fields) > position]
        misfit = position in typed and (len(below) > 2 or types.get(name) not in (Type.TEXT, Type.BLOB))
        if misfit or (_resembles_name(text, all_names) and not any(_resembles_name(each, all_names) for each in below)):
            raise ShellError(
                f"{_line(first)} of {path} may be a header: it names no column of {table.name}, but {show(text)} "
                "looks like a column name",
                f"add HEADER COLUMNS ({', '.join(names)}) to load the fields in this order, "
                "or NO HEADER if it is a row",
            )


def _resembles_name(text: str, names: Sequence[str]) -> bool:
    words = name_words(text)
    if not 0 < len(words) <= 3 or "@" in text:
        return False
    if HEADER_WORDS.fullmatch(" ".join(words)):
        return True
    return len(text) > 2 and bool(get_close_matches(loose_name(text), map(loose_name, names), 1, 0.8))
