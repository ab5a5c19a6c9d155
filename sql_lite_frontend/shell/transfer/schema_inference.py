"""What a file's columns are, where there is no table yet: names, types, and which one is a key.

All rows are looked at, so that no later one is refused for a type that was guessed from the first ones; and no guess
changes a value: leading zeros, whole numbers that REAL would round and times of other zones than UTC stay TEXT. Owns
the guesses. Does not own how values are made (sql_lite_frontend/shell/transfer/converter.py).
Read next: sql_lite_frontend/shell/transfer/converter.py.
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

SEEN_MAX = 2_000_000  # values that are kept to see whether one comes again
KEY_CHARS_MAX = 100  # of a value of a column that is taken for a key
NULL_MARKERS = ("NA", "N/A", "NULL", "null", "\\N", "-")  # what files write for NULL beside numbers
LINE_COLUMN = "line"  # the key's column where no other one is a key
EXACT_MAX = 10**15  # whole numbers below this are the same as REAL
SHORT_INTEGER_PATTERN = r"0|-?[1-9][0-9]{0,14}"
REAL_PATTERN = r"-?(?:0|[1-9][0-9]{0,17})?\.[0-9]{1,17}(?:[eE][+-]?[0-9]{1,2})?"
COLUMN_PATTERNS = {
    Type.INTEGER: re.compile(rf"(?:(?:{SHORT_INTEGER_PATTERN})(?:\n|\Z))*"),
    Type.REAL: re.compile(rf"(?:{REAL_PATTERN}(?:\n|\Z))*"),
}
VALUE_PATTERN = re.compile(
    rf"(?P<INTEGER>{SHORT_INTEGER_PATTERN})|(?P<NUMERIC>-?[1-9][0-9]{{15,18}})"
    r"|(?P<REAL>-?(?:0|[1-9][0-9]*)?(?:\.[0-9]+(?:[eE][+-]?[0-9]+)?|e[+-]?[0-9]+|E[+-][0-9]+))"
    r"|(?P<BOOLEAN>(?i:true|false))"
    r"|(?P<DATE>[0-9]{4}-[0-9]{2}-[0-9]{2})"
    r"|(?P<TIMESTAMP>[0-9]{4}-[0-9]{2}-[0-9]{2}[ T][0-9]{2}:[0-9]{2}(?::[0-9]{2}(?:\.[0-9]{1,6})?)?(?:Z|\+00:00)?)"
)
# 12E4 is a code, and no REAL: programs write that number as 12E+4, 1.2E5 or 12e4.
DOT_GROUPED_NUMBER = re.compile(r"-?[1-9][0-9]{0,2}\.[0-9]{3}")
# NUMERIC stands for a whole number that has more digits than REAL keeps, NULL for one that may be 1.234 or 1234: other
# numbers with a point tell what it is.
COMMON_TYPES = {
    frozenset({Type.NUMERIC}): Type.INTEGER,
    frozenset({Type.INTEGER, Type.NUMERIC}): Type.INTEGER,
    frozenset({Type.INTEGER, Type.REAL}): Type.REAL,
    frozenset({Type.NULL, Type.REAL}): Type.REAL,
    frozenset({Type.NULL, Type.INTEGER, Type.REAL}): Type.REAL,
    frozenset({Type.DATE, Type.TIMESTAMP}): Type.TIMESTAMP,
}


class SchemaInference:
    """What the rows so far say.

    1. `kinds` has the types of a column's values, NULL apart, and `besides` the same without those in MISSING.
    2. `unique` has what was seen of each column that may be a key still, at most SEEN_MAX in all: then the last column
       is given up, and of the only one left no more is looked at.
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
        """More rows."""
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
            return  # it stays TEXT, whatever else comes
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
        """The type of each column."""
        return [_common_type(seen_types) for seen_types in self.seen_types]

    def key_column(self) -> int | None:
        """The first column whose values never repeat; no REAL, which only measures something."""
        types = self.types()
        return next((position for position in self.key_candidates if types[position] is not Type.REAL), None)

    def null_marker_columns(self) -> list[str]:
        """Columns that would be no TEXT if a word for what is missing were NULL."""
        both = zip(self.names, self.seen_types, self.non_marker_types, strict=True)
        return [
            name
            for name, seen_types, non_marker_types in both
            if non_marker_types and _common_type(seen_types) is not _common_type(non_marker_types)
        ]


def is_line_column(table: Table, column: str) -> bool:
    """Is this the key of a table that was made for a file without one?"""
    return column.rstrip("_") == LINE_COLUMN and table.column_names(table.primary_key) == column


def column_names(columns: Iterable[str]) -> list[str]:
    """Names that need no quotes, as far as a word of SQL is none of them. Raises ShellError where two are one."""
    made: list[str] = []
    for number, column in enumerate(columns, 1):
        name = normalize_name(column) or f"column{number}"
        if name in made:
            message = f"two columns of the file have the name {name}: {made.index(name) + 1} and {number}"
            raise ShellError(message, "rename one of them in the file")
        made.append(name)
    return made


def normalize_name(column: str) -> str:
    """The name of one column; empty if the file has none for it.

    Of a long one it is the beginning and the end: questions of one survey may differ in either.
    """
    name = re.sub(r"\W+", "_", column.strip().lower()).strip("_")
    whole = (f"_{name}" if name[:1].isdigit() else name).encode()
    half = NAME_BYTES_MAX // 2
    return (whole if len(whole) <= NAME_BYTES_MAX else whole[:half] + whole[-half:]).decode(errors="ignore")


def looks_like_value(text: str) -> bool:
    """Is it a number, a time or a truth, and so hardly a name?"""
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
