"""Conversion of a file's raw fields to the SQL values of a table's columns.

A batch is converted column by column, which is fast. If that fails, it is converted row by row to find the bad rows.

An empty CSV field is NULL. Empty text is NULL too, except in TEXT and BLOB columns. A timestamp with a time zone is
converted to UTC. A value that does not fit rejects its row. Nothing is rounded or truncated except as CAST does it:
NUMERIC digits after the 38th, and fractions of a microsecond.
"""

import base64
import json
import re
from collections.abc import Callable, Sequence
from datetime import UTC, date, datetime
from math import isfinite
from typing import Any

from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import NUMBER_TYPES, Type
from argosy.sql.base.values import (
    CASTS,
    INTEGER_MAX,
    INTEGER_MIN,
    SQL_TYPES,
    check_integer,
    check_parameter,
    check_real,
    to_text,
)
from argosy.sql.shell.transfer.file_readers import EMPTY_TEXT, RowBatch
from argosy.sql.storage.catalog import Column

# Matches Argosy's x'00ff' and PostgreSQL's \x00ff.
BLOB_PATTERN = re.compile(r"[xX]'((?:[0-9a-fA-F]{2})*)'|\\x((?:[0-9a-fA-F]{2})*)")
# In a column with missing values, pandas writes 1 as 1.0. Three zeros do not match, because 1.000 may mean 1000.
ZERO_FRACTION = re.compile(r"(?<=[0-9])\.00?(?=\s*\Z)")
BOOLEAN_LITERALS = {"true": True, "false": False, "True": True, "False": False, "TRUE": True, "FALSE": False}
SHOWN_CHARS_MAX = 40  # The maximum length of a value in an error message.
RejectCallback = Callable[[int, str], None]
Rows = list[tuple[Any, ...]]


class RowConverter:
    """A converter for the given columns of a table.

    `typed` is true if the file's values have types, as in JSON. `null` is an additional text that stands for NULL.
    """

    def __init__(self, columns: Sequence[Column], typed: bool, null: str) -> None:
        self._columns = columns
        self._typed = typed
        self._nulls = {"", null}

    def convert(self, batch: RowBatch, reject: RejectCallback) -> tuple[list[int], Rows]:
        """Return the line numbers and values of the valid rows. Calls `reject(line, reason)` for the others."""
        if not batch.rows:
            return [], []
        try:
            columns = [
                self._convert_column(*each) for each in zip(self._columns, zip(*batch.rows, strict=True), strict=True)
            ]
        except (ValueError, SqlError):
            return self._convert_row_by_row(batch, reject)
        return batch.lines, list(zip(*columns, strict=True))

    def _convert_column(self, column: Column, raw: Sequence[Any]) -> Sequence[Any]:
        """Convert one column of a batch. Raises `ValueError` or `SqlError` if a value needs the row-by-row path."""
        values = self._map_nulls(column.type, raw)
        non_null = [each for each in values if each is not None] if None in values else values
        if len(non_null) < len(values) and column.not_null:
            raise ValueError
        python_types = set(map(type, non_null))
        if python_types == {str} and not (self._typed and column.type is Type.BLOB):
            converted = COLUMN_PARSERS[column.type](non_null)
        elif len(python_types) == 1 and SQL_TYPES.get(*python_types) is column.type:
            converted = list(map(check_parameter, non_null))
        else:
            converted = [_convert_value(column.type, each, self._typed) for each in non_null]
        if len(non_null) == len(values):
            return converted
        remaining = iter(converted)
        return [None if each is None else next(remaining) for each in values]

    def _map_nulls(self, sql_type: Type, raw: Sequence[Any]) -> Sequence[Any]:
        """Return the raw values with every representation of NULL replaced by None."""
        if self._typed:
            return raw
        if EMPTY_TEXT in raw:
            empty = "" if sql_type in (Type.TEXT, Type.BLOB) else None
            return [None if each in self._nulls else empty if each == EMPTY_TEXT else each for each in raw]
        if any(each in raw for each in self._nulls):
            return [None if each in self._nulls else each for each in raw]
        return raw

    def _convert_row_by_row(self, batch: RowBatch, reject: RejectCallback) -> tuple[list[int], Rows]:
        lines: list[int] = []
        rows: Rows = []
        for line, row in zip(batch.lines, batch.rows, strict=True):
            try:
                converted = tuple(map(self._convert_cell, self._columns, row))
            except SqlError as error:
                reject(line, error.message)
                continue
            lines.append(line)
            rows.append(converted)
        return lines, rows

    def _convert_cell(self, column: Column, raw: Any) -> Any:
        """Convert one field. Raises a `SqlError` that names the column."""
        value = self._map_nulls(column.type, (raw,))[0]
        if value is None:
            if column.not_null:
                raise SqlError("23502", f"column {column.name} cannot be NULL")
            return None
        try:
            return _convert_value(column.type, value, self._typed)
        except SqlError as error:
            raise SqlError(error.state, f"column {column.name}: {error.message}") from None


def _convert_value(sql_type: Type, value: Any, typed: bool) -> Any:
    if isinstance(value, list | dict):
        value = json.dumps(value, ensure_ascii=False, default=float)
    if isinstance(value, str):
        return _parse_text(sql_type, value, typed)
    source_type = SQL_TYPES[type(value)]
    if sql_type is Type.TEXT:
        return to_text(value)
    if source_type in NUMBER_TYPES and sql_type in NUMBER_TYPES:
        if source_type is Type.REAL:
            check_real(value)
        elif source_type is Type.INTEGER and sql_type is not Type.NUMERIC:
            check_integer(value)
        converted = CASTS[sql_type](value)
        if converted == value or (source_type is not Type.INTEGER and sql_type is not Type.INTEGER):
            return converted
    elif source_type is sql_type:
        return value
    raise SqlError("22P02", f"{str(value)[:SHOWN_CHARS_MAX]} is not a valid {sql_type} value")


def _parse_text(sql_type: Type, text: str, typed: bool) -> Any:
    try:
        text.encode()
        if sql_type is Type.TIMESTAMP:
            return _to_utc(datetime.fromisoformat(text.strip()))
        if sql_type is Type.BLOB and typed:
            return base64.b64decode(text, validate=True)
    except UnicodeEncodeError:
        raise SqlError("22P02", "the text is not valid UTF-8") from None
    except ValueError:
        raise SqlError("22P02", f"{text[:SHOWN_CHARS_MAX]!r} is not a valid {sql_type} value") from None
    if sql_type is Type.INTEGER:
        text = ZERO_FRACTION.sub("", text)
    match = BLOB_PATTERN.fullmatch(text) if sql_type is Type.BLOB else None
    return bytes.fromhex(match[1] or match[2] or "") if match else CASTS[sql_type](text)


def _to_utc(timestamp: datetime) -> datetime:
    """Convert a timestamp with a time zone to naive UTC. Raises `ValueError` if the year leaves 1 to 9999."""
    try:
        return timestamp if timestamp.tzinfo is None else timestamp.astimezone(UTC).replace(tzinfo=None)
    except OverflowError:
        raise ValueError from None


def _check_number_syntax(values: Sequence[str]) -> Sequence[str]:
    """Return `values`. Raises `ValueError` for characters that Python accepts in numbers but SQL does not."""
    joined = "".join(values)
    if "_" in joined or not joined.isascii():
        raise ValueError
    return values


def _parse_integers(values: Sequence[str]) -> list[int]:
    converted = list(map(int, _check_number_syntax(values)))
    if min(converted) < INTEGER_MIN or max(converted) > INTEGER_MAX:
        raise ValueError
    return converted


def _parse_reals(values: Sequence[str]) -> list[float]:
    converted = list(map(float, _check_number_syntax(values)))
    if not all(map(isfinite, converted)):
        raise ValueError
    return converted


def _check_texts(values: Sequence[str]) -> Sequence[str]:
    joined = "".join(values)
    if not joined.isascii():
        joined.encode()
    return values


def _parse_booleans(values: Sequence[str]) -> list[bool]:
    try:
        return [BOOLEAN_LITERALS[each] for each in values]
    except KeyError:
        raise ValueError from None


COLUMN_PARSERS: dict[Type, Callable[[Sequence[str]], Sequence[Any]]] = {
    Type.INTEGER: _parse_integers,
    Type.REAL: _parse_reals,
    Type.TEXT: _check_texts,
    Type.BOOLEAN: _parse_booleans,
    Type.DATE: lambda values: list(map(date.fromisoformat, values)),
    Type.TIMESTAMP: lambda values: [_to_utc(datetime.fromisoformat(each)) for each in values],
    Type.NUMERIC: lambda values: list(map(CASTS[Type.NUMERIC], values)),
    Type.BLOB: lambda values: [_parse_text(Type.BLOB, each, typed=False) for each in values],
}
