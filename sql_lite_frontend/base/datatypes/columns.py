"""Conversion of a whole column of COPY's fields to PostgreSQL's values.

A column of a common type usually has only fields of the plainest form, which one pattern recognizes in all of them at
once. Those need none of the checks of the type's reader. Any other column goes through that reader field by field.
"""

import re
from collections.abc import Callable
from datetime import date, datetime, tzinfo
from decimal import Decimal

from argosy.sql.base.datatypes.builtin.fractions import REAL, Numeric
from argosy.sql.base.datatypes.builtin.integers import INT4, INTEGER, SMALLINT
from argosy.sql.base.datatypes.builtin.text import TEXT, Varchar
from argosy.sql.base.datatypes.definition import DataType, Reader
from argosy.sql.base.datatypes.registry import PLAIN_TYPES
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type
from argosy.sql.base.values import NUMERIC_DIGITS_MAX

ColumnReader = Callable[[list[str]], list[Value]]
_DATE = r"\d{4}-\d\d-\d\d"
_NO_NEGATIVE_ZERO = r"(?:-(?=[0.]*+[1-9]))?"  # NUMERIC has no such value.


def _plain_form(kind: DataType) -> tuple[str, Reader] | None:
    """Return a pattern, and a function that equals the type's reader on text that matches, or raises ValueError."""
    if kind is INTEGER or kind is INT4 or kind is SMALLINT:
        return rf"-?\d{{1,{len(str(kind.limits[1])) - 1}}}+", int
    if kind is TEXT:
        return r"[^\0\n]*+", str
    if type(kind) is Varchar:
        return rf"[^\0\n]{{0,{kind.length or ''}}}+", str
    if kind is REAL:
        return r"-?\d{1,30}+(?:\.\d{1,30}+)?+", float
    if type(kind) is Numeric and not kind.digits:
        return _NO_NEGATIVE_ZERO + r"\d{1,18}+(?:\.\d{1,18}+)?+", Decimal
    if type(kind) is Numeric and kind.scale < kind.digits <= NUMERIC_DIGITS_MAX:
        places = rf"\.\d{{{kind.scale}}}" if kind.scale else ""
        return rf"{_NO_NEGATIVE_ZERO}\d{{1,{kind.digits - kind.scale}}}+{places}", Decimal
    if kind == PLAIN_TYPES[Type.DATE]:
        return _DATE, date.fromisoformat
    if kind == PLAIN_TYPES[Type.TIMESTAMP]:
        return _DATE + r"[ T][0-2]\d:\d\d:\d\d(?:\.\d{1,6}+)?+", datetime.fromisoformat
    return None


def column_reader(kind: DataType, zone: tzinfo) -> ColumnReader:
    """Return a function that applies the type's reader to each text. That function raises SqlError."""
    read, form = kind.reader(zone), _plain_form(kind)
    if form is None:
        return lambda texts: list(map(read, texts))
    pattern, convert = re.compile(f"(?:{form[0]}\n)*+", re.ASCII), form[1]

    def read_column(texts: list[str]) -> list[Value]:
        joined = "\n".join(texts) + "\n"
        if pattern.fullmatch(joined) and joined.count("\n") == len(texts):
            try:
                return texts if convert is str else list(map(convert, texts))
            except ValueError:
                pass
        return list(map(read, texts))

    return read_column
