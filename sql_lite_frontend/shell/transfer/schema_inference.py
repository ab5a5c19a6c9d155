"""Inference of the column names, types and primary key of a new table from a file.

All rows are examined, so that no late row is rejected because of a type inferred from the first ones. Inference never
changes a value: numbers with leading zeros, integers that REAL would round, and timestamps in zones other than UTC stay
TEXT.
"""

import re
from collections.abc import Iterable, Sequence
from datetime import date, datetime
from math import isfinite
from typing import Any

from argosy.sql.base.limits import NAME_BYTES_MAX
from argosy.sql.base.types import Type
from argosy.sql.base.values import INTEGER_MAX, INTEGER_MIN, SQL_TYPES
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.transfer.file_readers import EMPTY_TEXT, RowBatch
from argosy.sql.storage.catalog import Table

SEEN_MAX = 2_000_000  # The maximum number of value hashes kept to detect duplicates.
KEY_CHARS_MAX = 100  # A column with a longer value is not chosen as the key.
NULL_MARKERS = ("NA", "N/A", "NULL", "null", "\\N", "-")  # Common spellings of a missing value.
LINE_COLUMN = "line"  # The key column that is added if no column of the file qualifies.
EXACT_MAX = 10**15  # REAL represents integers below this exactly.
SHORT_INTEGER_PATTERN = r"0|-?[1-9][0-9]{0,14}"
REAL_PATTERN = r"-?(?:0|[1-9][0-9]{0,17})?\.[0-9]{1,17}(?:[eE][+-]?[0-9]{1,2})?"
COLUMN_PATTERNS = {
    Type.INTEGER: re.compile(rf"(?:(?:{SHORT_INTEGER_PATTERN})(?:\n|\Z))*"),
    Type.REAL: re.compile(rf"(?:{REAL_PATTERN}(?:\n|\Z))*"),
}
# 12E4 is treated as a code and not as a REAL, because programs write that number as 12E+4, 1.2E5 or 12e4.
VALUE_PATTERN = re.compile(
    rf"(?P<INTEGER>{SHORT_INTEGER_PATTERN})|(?P<NUMERIC>-?[1-9][0-9]{{15,18}})"
    r"|(?P<REAL>-?(?:0|[1-9][0-9]*)?(?:\.[0-9]+(?:[eE][+-]?[0-9]+)?|e[+-]?[0-9]+|E[+-][0-9]+))"
    r"|(?P<BOOLEAN>(?i:true|false))"
    r"|(?P<DATE>[0-9]{4}-[0-9]{2}-[0-9]{2})"
    r"|(?P<TIMESTAMP>[0-9]{4}-[0-9]{2}-[0-9]{2}[ T][0-9]{2}:[0-9]{2}(?::[0-9]{2}(?:\.[0-9]{1,6})?)?(?:Z|\+00:00)?)"
)
DOT_GROUPED_NUMBER = re.compile(r"-?[1-9][0-9]{0,2}\.[0-9]{3}")
# The column type for each combination of value types; any other mix is TEXT. Two types serve as markers here. NUMERIC
# is an integer with more digits than REAL keeps. NULL is a number that may mean 1.234 or 1234, which is taken for a
# REAL only if the column has other numbers with a decimal point.
COMMON_TYPES = {
    frozenset({Type.NUMERIC}): Type.INTEGER,
    frozenset({Type.INTEGER, Type.NUMERIC}): Type.INTEGER,
    frozenset({Type.INTEGER, Type.REAL}): Type.REAL,
    frozenset({Type.NULL, Type.REAL}): Type.REAL,
    frozenset({Type.NULL, Type.INTEGER, Type.REAL}): Type.REAL,
    frozenset({Type.DATE, Type.TIMESTAMP}): Type.TIMESTAMP,
}


class SchemaInference:
    """The schema inferred from the rows seen so far.

    `seen_types` holds the types of each column's non-NULL values. `non_marker_types` is the same without the values in
    `NULL_MARKERS`.

    `key_candidates` holds the value hashes of each column that can still be the key. When they exceed `SEEN_MAX` in
    total, the last candidate is dropped. If a single candidate exceeds the limit, its remaining values are not checked.
    """

    def __init__(self, columns: Sequence[str], typed: bool, null: str, dot_groups_digits: bool = False) -> None:
        self.names = column_names(columns)
        self._typed = typed
        self._dot_groups_digits = dot_groups_digits
        self._nulls = {"", EMPTY_TEXT, null}
        self.seen_types: list[set[Type]] = [set() for _ in columns]
        self.non_marker_types: list[set[Type]] = [set() for _ in columns]
        self.key_candidates: dict[int, set[int]] = {position: set() for position in range(len(columns))}

    def observe(self, batch: RowBatch) -> None:
        """Update the inference with a batch of rows."""
        for position, values in enumerate(zip(*batch.rows, strict=True)):
            if self._typed:
                if Type.TEXT not in self.seen_types[position]:
                    self.seen_types[position].update(_infer_type(each) for each in values if each is not None)
                self.non_marker_types[position] = self.seen_types[position]
                self._track_uniqueness(position, ["" if each is None else str(each) for each in values])
            else:
                self._observe_texts(position, set(values) - self._nulls)
                self._track_uniqueness(position, values)
        while len(self.key_candidates) > 1 and sum(map(len, self.key_candidates.values())) > SEEN_MAX:
            self.key_candidates.popitem()

    def _observe_texts(self, position: int, texts: set[str]) -> None:
        seen_types, non_marker_types = self.seen_types[position], self.non_marker_types[position]
        if Type.TEXT in non_marker_types:
            return  # No further value can change the type from TEXT.
        pattern = COLUMN_PATTERNS.get(next(iter(seen_types))) if len(seen_types) == 1 else None
        if pattern is not None and pattern.fullmatch("\n".join(texts)):
            return
        for each in texts:
            sql_type = (
                Type.NULL if self._dot_groups_digits and DOT_GROUPED_NUMBER.fullmatch(each) else _infer_text_type(each)
            )
            seen_types.add(sql_type)
            if each not in NULL_MARKERS:
                non_marker_types.add(sql_type)

    def _track_uniqueness(self, position: int, values: Sequence[str]) -> None:
        seen = self.key_candidates.get(position)
        if seen is None or len(seen) > SEEN_MAX:
            return
        before = len(seen)
        seen.update(map(hash, values))
        repeated = len(seen) < before + len(values)
        if repeated or not self._nulls.isdisjoint(values) or max(map(len, values)) > KEY_CHARS_MAX:
            del self.key_candidates[position]

    def types(self) -> list[Type]:
        """Return the inferred type of each column."""
        return [_common_type(seen_types) for seen_types in self.seen_types]

    def key_column(self) -> int | None:
        """Return the position of the first unique column, or None. REAL columns are measurements, not keys."""
        types = self.types()
        return next((position for position in self.key_candidates if types[position] is not Type.REAL), None)

    def null_marker_columns(self) -> list[str]:
        """Return the columns that are TEXT only because they contain one of `NULL_MARKERS`."""
        columns = zip(self.names, self.seen_types, self.non_marker_types, strict=True)
        return [
            name
            for name, seen_types, non_marker_types in columns
            if non_marker_types and _common_type(seen_types) is not _common_type(non_marker_types)
        ]


def is_line_column(table: Table, column: str) -> bool:
    """Return whether `column` is the line number key that is added for a file without a unique column."""
    return column.rstrip("_") == LINE_COLUMN and table.column_names(table.primary_key) == column


def column_names(columns: Iterable[str]) -> list[str]:
    """Return the normalized column names. Raises `ShellError` if two of them collide.

    The names need no quotes, unless they are SQL keywords.
    """
    names: list[str] = []
    for number, column in enumerate(columns, 1):
        name = normalize_name(column) or f"column{number}"
        if name in names:
            message = f"columns {names.index(name) + 1} and {number} of the file are both named {name}"
            raise ShellError(message, "rename one of them in the file")
        names.append(name)
    return names


def normalize_name(column: str) -> str:
    """Turn a header field into a SQL identifier. Returns an empty string if the field has no usable characters.

    A long name keeps its start and its end, because long headers such as survey questions may differ in either.
    """
    name = re.sub(r"\W+", "_", column.strip().lower()).strip("_")
    encoded = (f"_{name}" if name[:1].isdigit() else name).encode()
    half = NAME_BYTES_MAX // 2
    return (encoded if len(encoded) <= NAME_BYTES_MAX else encoded[:half] + encoded[-half:]).decode(errors="ignore")


def looks_like_value(text: str) -> bool:
    """Return whether `text` is a number, date, timestamp or boolean, and so probably not a column name."""
    return _infer_text_type(text) is not Type.TEXT


def _common_type(seen_types: set[Type]) -> Type:
    if len(seen_types) == 1 and seen_types.isdisjoint({Type.NUMERIC, Type.NULL}):
        return next(iter(seen_types))
    return COMMON_TYPES.get(frozenset(seen_types), Type.TEXT)


def _infer_type(value: Any) -> Type:
    if isinstance(value, str):
        sql_type = _infer_text_type(value)
        return sql_type if sql_type in (Type.DATE, Type.TIMESTAMP) else Type.TEXT
    if type(value) is int and abs(value) >= EXACT_MAX:
        return Type.NUMERIC if INTEGER_MIN <= value <= INTEGER_MAX else Type.TEXT
    return SQL_TYPES.get(type(value), Type.TEXT)


def _infer_text_type(text: str) -> Type:
    match = VALUE_PATTERN.fullmatch(text)
    if match is None or match.lastgroup is None:
        return Type.TEXT
    sql_type = Type(match.lastgroup)
    try:
        if sql_type is Type.NUMERIC:
            return sql_type if INTEGER_MIN <= int(text) <= INTEGER_MAX else Type.TEXT
        if sql_type is Type.REAL:
            return sql_type if isfinite(float(text)) else Type.TEXT
        if sql_type is Type.DATE:
            date.fromisoformat(text)
        elif sql_type is Type.TIMESTAMP:
            datetime.fromisoformat(text)
    except ValueError:
        return Type.TEXT
    return sql_type
