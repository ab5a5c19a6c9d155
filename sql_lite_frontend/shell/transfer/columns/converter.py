"""Conversion of a file's raw values to the SQL values of a table's columns.

A column in SQL's own format is converted in bulk, which is fast. Otherwise it is converted value by value.

An empty CSV field is NULL. Empty text is NULL too, except in TEXT and BLOB columns. A key that a JSON object lacks is
the column's default, or stays MISSING if the INSERT has to compute that.
A timestamp with a time zone is converted to UTC. A value that does not fit rejects its row.
"""

import base64
import json
import re
from collections.abc import Callable, Sequence
from datetime import time
from decimal import Decimal
from math import isfinite

from argosy.node.base.dates import date, datetime, hide_date_classes
from argosy.sql.base import json_text
from argosy.sql.base.datatypes.builtin.fractions import precision_of, value_type
from argosy.sql.base.datatypes.pg_types import data_type
from argosy.sql.base.datatypes.registry import CASTS, SQL_TYPES, to_text
from argosy.sql.base.datatypes.text_search.queries import TsQuery
from argosy.sql.base.datatypes.text_search.vectors import TsVector
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.types import JSON_TYPES, NUMBER_TYPES, Type
from argosy.sql.base.values import INTEGER_MAX, INTEGER_MIN, NUMERIC_DIGITS_MAX, check_integer, check_real
from argosy.sql.planner.dml import column_default
from argosy.sql.shell.transfer.batch import EMPTY_TEXT, MISSING, QUOTED_NULL, SHOWN_CHARS_MAX, RowBatch, show
from argosy.sql.shell.transfer.columns.dates import ISO_DATES, read_timestamp, to_utc
from argosy.sql.shell.transfer.columns.formats import ColumnFormat
from argosy.sql.shell.transfer.columns.numbers import REAL_DIGITS, read_number
from argosy.sql.shell.transfer.columns.profile import SQL_FORMAT_TYPES, TIME_TYPES, untyped_value
from argosy.sql.storage.catalog import Column

__dir__ = hide_date_classes(globals())

# Matches Argosy's x'00ff' and PostgreSQL's \x00ff.
BLOB_PATTERN = re.compile(r"[xX]'((?:[0-9a-fA-F]{2})*)'|\\x((?:[0-9a-fA-F]{2})*)")
# In a column with missing values, pandas writes 1 as 1.0. Three zeros do not match, because 1.000 may mean 1000.
ZERO_FRACTION = re.compile(r"(?<=[0-9])\.(?:00?|0{4,})\Z")
ISO_TIMESTAMPS = re.compile(r"(?>[0-9]{4}-[0-9]{2}-[0-9]{2}[ T].*+\n)*+")
BOOLEAN_WORDS = dict.fromkeys(("true", "t", "yes", "y", "on", "1", "1.0"), True) | dict.fromkeys(
    ("false", "f", "no", "n", "off", "0", "0.0"), False
)
MAY_BE_EMPTY = (TsVector.storage, TsQuery.storage)
INFINITE_TIMES = ("infinity", "-infinity")
Report = Callable[[int, str], None]  # Receives a line and a message about it.


class ColumnConverter:
    """A converter from the file's column at `position` to a column of the table.

    `typed` is true if the file's values have types, as in JSON. `null` is an additional text that stands for NULL.
    With `is_nested`, a string for a JSON column is a JSON string. Otherwise it is that only if it holds no JSON text.
    """

    def __init__(
        self, position: int, column: Column, column_format: ColumnFormat, typed: bool, null: str, is_nested: bool
    ) -> None:
        self.position, self.column = position, column
        self._format, self._typed, self._is_nested = column_format, typed, is_nested
        is_computed = column.has_default and not column.default
        self._default = MISSING if is_computed else column_default(column).value
        if isinstance(self._default, tuple):  # A value of type ANY.
            self._default = self._default[1]
        self._special_values: dict[str, str | None] = dict.fromkeys(("", null, EMPTY_TEXT, QUOTED_NULL))
        if column.type in (Type.TEXT, Type.BLOB, Type.ANY, *MAY_BE_EMPTY):
            self._special_values |= {EMPTY_TEXT: "", QUOTED_NULL: null}
        self._rounding_reported = False
        self._fit = data_type(value_type(column)).fit(column.name)
        self._precision = precision_of(column)

    def convert(self, raw: Sequence[Value], errors: dict[int, str]) -> Sequence[Value]:
        """Return the SQL values. The reason for each bad value is stored in `errors` under its position."""
        special = self._special_values
        if not self._typed and not special.keys().isdisjoint(raw):
            raw = list(map(special.get, raw, raw))
        try:
            return self._convert_in_bulk(raw)
        except ValueError, KeyError, SqlError:
            pass
        values = []
        for position, each in enumerate(raw):
            try:
                values.append(self._convert_cell(each))
            except SqlError as error:
                errors.setdefault(position, error.message)
                values.append(None)
        return values

    def report_rounding(self, batch: RowBatch, values: Sequence[Value], warn: Report) -> None:
        """Warn, once, of a number that has more digits than its REAL or NUMERIC(p, s) column keeps."""
        column, raw = self.column, batch.columns[self.position]
        if self._rounding_reported or column.type.element:
            return
        if not (self._precision or (column.type is Type.REAL and self._may_round(raw))):
            return
        for line, each, value in zip(batch.lines, raw, values, strict=True):
            if value is not None and each is not MISSING and self._is_rounded(str(each), value):
                self._rounding_reported = True
                kept = f"{self._precision.scale} decimal places" if self._precision else "the precision of REAL"
                warn(line, f"column {column.name} rounds {str(each)[:SHOWN_CHARS_MAX]} and any later values to {kept}")
                return

    def _may_round(self, raw: Sequence[Value]) -> bool:
        # A JSON number is a float only if that keeps its digits.
        texts = [str(each) for each in raw if type(each) is not float] if self._typed else raw
        return max(map(len, texts), default=0) > REAL_DIGITS

    def _is_rounded(self, text: str, value: Value) -> bool:
        if self._precision:
            _, digits, exponent = value.as_tuple()
            return -exponent > self._precision.scale and any(digits[self._precision.scale + exponent :])
        if len(text) <= REAL_DIGITS or text == repr(value):
            return False
        number = read_number(text, "." if self._typed else self._format.mark or ".")
        return number is not None and Decimal(number) != Decimal(repr(value))

    def _convert_in_bulk(self, values: Sequence[Value]) -> Sequence[Value]:
        """Convert values in SQL's own format. Raises an error if one needs `_convert_cell`."""
        sql_type, non_null = self.column.type, values
        python_types = set(map(type, values))
        if type(None) in python_types:
            if self.column.not_null:
                raise ValueError
            python_types.remove(type(None))
            non_null = [each for each in values if each is not None]
        if python_types == {str} and sql_type in COLUMN_PARSERS and self._format.mark != ",":
            converted = COLUMN_PARSERS[sql_type](non_null)
        elif python_types == {int} and sql_type is Type.INTEGER:
            converted = _check_integers(non_null)
        elif python_types == {float} and sql_type is Type.REAL:
            converted = non_null  # The JSON decoder returns only finite floats.
        elif python_types == {bool} and sql_type is Type.BOOLEAN:
            converted = non_null
        elif python_types <= {float, Decimal} and sql_type is Type.REAL:
            converted = list(map(check_real, map(float, non_null)))
        else:
            raise ValueError
        if self._fit is not None:
            converted = list(map(self._fit, converted))
        if len(non_null) == len(values):
            return converted
        remaining = iter(converted)
        return [None if each is None else next(remaining) for each in values]

    def _convert_cell(self, raw: Value) -> Value:
        """Convert one value. Raises a `SqlError` that names the column."""
        column = self.column
        if raw is MISSING and self._default is MISSING:
            return MISSING
        try:
            value = self._default if raw is MISSING else None if raw is None else self._convert_value(raw)
            if value is not None and self._fit is not None:
                value = self._fit(value)
        except SqlError as error:
            raise SqlError(error.state, f"column {column.name}: {error.message}") from None
        if value is None and column.not_null:
            raise SqlError("23502", f"column {column.name} cannot be NULL")
        return value

    def _convert_value(self, value: Value) -> Value:
        sql_type = self.column.type
        if isinstance(value, str):
            return self._parse_text(json.dumps(value, ensure_ascii=False) if self._is_nested else value)
        if isinstance(value, (list, dict)):
            return self._parse_text(_json_text(value))
        source_type = SQL_TYPES[type(value)]
        if sql_type is Type.ANY:
            return CASTS[sql_type](value)[1]
        if sql_type in (Type.TEXT, *JSON_TYPES):
            return to_text(value)
        if source_type in NUMBER_TYPES and sql_type in NUMBER_TYPES:
            if source_type is Type.REAL:
                check_real(value)
            elif source_type is Type.INTEGER and sql_type is not Type.NUMERIC:
                check_integer(value)
            converted = _to_numeric(str(value)) if sql_type is Type.NUMERIC else CASTS[sql_type](value)
            if converted == value or (source_type is not Type.INTEGER and sql_type is not Type.INTEGER):
                return converted
        elif source_type in NUMBER_TYPES and sql_type in TIME_TYPES:
            return self._parse_text(str(value))
        elif sql_type is Type.BOOLEAN and value in (0, 1):
            return bool(value)
        raise SqlError("22P02", f"{str(value)[:SHOWN_CHARS_MAX]} is not a valid {sql_type} value")

    def _parse_text(self, text: str) -> Value:
        sql_type = self.column.type
        try:
            text.encode()
            if sql_type in (Type.TEXT, Type.ANY):
                return text if self._typed or sql_type is Type.TEXT else untyped_value(text)
            if sql_type is Type.BLOB:
                return base64.b64decode(text, validate=True) if self._typed else _parse_blob(text)
            if self._typed and sql_type in JSON_TYPES and not json_text.is_valid(text):
                return json_text.quote(text)
            if not text.strip() and sql_type not in MAY_BE_EMPTY:
                return None
            if sql_type in SQL_FORMAT_TYPES or sql_type.element or (sql_type in TIME_TYPES and text in INFINITE_TIMES):
                return CASTS[sql_type](text)
            if sql_type is Type.BOOLEAN:
                return BOOLEAN_WORDS[text.strip().lower()]
            return self._parse_time(text) if sql_type in TIME_TYPES else self._parse_number(text)
        except UnicodeEncodeError:
            raise SqlError("22P02", "the text is not valid UTF-8") from None
        except ValueError, KeyError:
            raise SqlError("22P02", f"{show(text)} is not a valid {sql_type} value") from None

    def _parse_number(self, text: str) -> Value:
        sql_type, mark = self.column.type, self._format.mark
        number = read_number(text, mark or ".") or (None if mark else read_number(text, ","))
        if number is None and mark == ",":
            raise SqlError("22P02", f"{show(text)} is not a valid {sql_type} value with a decimal comma")
        if sql_type is Type.NUMERIC:
            return _to_numeric(number or text)
        try:
            return CASTS[sql_type](
                ZERO_FRACTION.sub("", number) if number and sql_type is Type.INTEGER else number or text
            )
        except SqlError as error:
            if error.state == "22P02":
                raise ValueError from None
            raise

    def _parse_time(self, text: str) -> date:
        timestamp = read_timestamp(text, self._format.order, self._format.epoch)
        if timestamp is None:
            raise ValueError
        if self.column.type is not Type.DATE:
            return to_utc(timestamp)
        if timestamp.time() != time() and (":" in text or not self._format.epoch):
            raise SqlError("22P02", f"{show(text)} is not a valid DATE value, because it has a time of day")
        return timestamp.date()


def convert_batch(
    converters: Sequence[ColumnConverter], batch: RowBatch, reject: Report, warn: Report
) -> tuple[Sequence[int], list[Sequence[Value]]]:
    """Return the lines and the columns of the valid rows. Calls `reject` for the other rows."""
    errors: dict[int, str] = {}
    columns = [each.convert(batch.columns[each.position], errors) for each in converters]
    for converter, values in zip(converters, columns, strict=True):
        converter.report_rounding(batch, values, warn)
    if not errors:
        return batch.lines, columns
    for position in sorted(errors):
        reject(batch.lines[position], errors[position])
    valid = [each for each in range(len(batch.lines)) if each not in errors]
    return [batch.lines[each] for each in valid], [[values[each] for each in valid] for values in columns]


def _json_text(value: Value) -> str:
    """Return a nested JSON value as text. `json.dumps` cannot write a `Decimal` with all its digits."""
    try:
        return json.dumps(value, ensure_ascii=False)
    except TypeError:
        pass
    try:
        if isinstance(value, dict):
            return "{" + ", ".join([f"{_json_text(key)}: {_json_text(each)}" for key, each in value.items()]) + "}"
        return "[" + ", ".join(map(_json_text, value)) + "]" if isinstance(value, list) else str(value)
    except RecursionError:
        raise SqlError("54001", "the JSON value is nested too deeply") from None


def _parse_blob(text: str) -> bytes:
    match = BLOB_PATTERN.fullmatch(text)
    return bytes.fromhex(match[1] or match[2] or "") if match else text.encode()


def _to_numeric(text: str) -> Decimal:
    value: Decimal = CASTS[Type.NUMERIC](text)
    if len(text) > NUMERIC_DIGITS_MAX and value != Decimal(text):
        raise SqlError("22003", f"{show(text)} has more than the {NUMERIC_DIGITS_MAX} digits that NUMERIC keeps")
    return value


def _check_number_syntax(values: Sequence[str]) -> Sequence[str]:
    """Return `values`. Raises `ValueError` for characters that Python accepts in numbers but SQL does not."""
    joined = "".join(values)
    if "_" in joined or not joined.isascii():
        raise ValueError
    return values


def _check_integers(values: Sequence[int]) -> Sequence[int]:
    if min(values) < INTEGER_MIN or max(values) > INTEGER_MAX:
        raise ValueError
    return values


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


def _check_shape(pattern: re.Pattern[str], values: Sequence[str]) -> Sequence[str]:
    """Return `values`, or raise `ValueError` if they do not match. `fromisoformat` would misread epoch numbers."""
    if not pattern.fullmatch("\n".join(values) + "\n"):
        raise ValueError
    return values


COLUMN_PARSERS: dict[Type, Callable[[Sequence[str]], Sequence[Value]]] = {
    Type.INTEGER: lambda values: _check_integers(list(map(int, _check_number_syntax(values)))),
    Type.REAL: _parse_reals,
    Type.TEXT: _check_texts,
    Type.BOOLEAN: lambda values: list(map(BOOLEAN_WORDS.__getitem__, map(str.lower, values))),
    Type.DATE: lambda values: list(map(date.fromisoformat, _check_shape(ISO_DATES, values))),
    Type.TIMESTAMP: lambda values: list(map(to_utc, map(datetime.fromisoformat, _check_shape(ISO_TIMESTAMPS, values)))),
    Type.NUMERIC: lambda values: list(map(_to_numeric, values)),
}
