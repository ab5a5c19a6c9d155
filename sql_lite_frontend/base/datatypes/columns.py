"""Conversion of a whole column of COPY's fields to PostgreSQL's values.

A column of a common type usually has only fields of the plainest form, which one pattern recognizes in all of them at
once. Those need none of the checks of the type's reader. Any other column goes through that reader field by field.
"""

import re
from collections.abc import Callable, Iterator
from datetime import tzinfo
from decimal import Decimal
from functools import partial
from itertools import repeat
from operator import methodcaller

from argosy.node.base.dates import date, datetime, hide_date_classes
from argosy.sql.base.datatypes.builtin.boolean import BOOLEAN
from argosy.sql.base.datatypes.builtin.fractions import REAL, Numeric
from argosy.sql.base.datatypes.builtin.integers import INT4, INTEGER, SMALLINT
from argosy.sql.base.datatypes.builtin.text import TEXT, Char, Varchar
from argosy.sql.base.datatypes.definition import DataType
from argosy.sql.base.datatypes.registry import PLAIN_TYPES
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type
from argosy.sql.base.values import DECIMAL_CONTEXT

__dir__ = hide_date_classes(globals())

ColumnReader = Callable[[list[str]], list[Value]]
_DATE = r"\d{4}-\d\d-\d\d"
_NO_NEGATIVE_ZERO = r"(?:-(?=[0.]*+[1-9]))?"  # NUMERIC has no such value.


def _plain_form(kind: DataType) -> tuple[str, Callable[[list[str]], Iterator[Value]]] | None:
    """Return a pattern, and a function that reads texts that match as the type's reader does, or raises ValueError."""
    if kind is INTEGER or kind is INT4 or kind is SMALLINT:
        return rf"-?\d{{1,{len(str(kind.limits[1])) - 1}}}+", partial(map, int)
    if kind is TEXT:
        return r"[^\0\n]*+", iter
    if type(kind) is Varchar:
        return rf"[^\0\n]{{0,{kind.length or ''}}}+", iter
    if type(kind) is Char and kind.length:
        return rf"[^\0\n]{{0,{kind.length}}}+", partial(map, methodcaller("rstrip", kind.padding))
    if kind is BOOLEAN:
        return "[tf]", partial(map, "t".__eq__)
    if kind is REAL:
        return r"-?\d{1,30}+(?>\.\d{1,30}+)?+", partial(map, float)
    if type(kind) is Numeric and not kind.digits:
        return _NO_NEGATIVE_ZERO + r"\d{1,18}+(?>\.\d{1,18}+)?+", partial(map, Decimal)
    if type(kind) is Numeric and kind.scale < kind.digits:
        places = rf"(?>\.\d{{1,{kind.scale}}}+)?+" if kind.scale else ""
        return rf"{_NO_NEGATIVE_ZERO}\d{{1,{kind.digits - kind.scale}}}+{places}", partial(_with_places, kind.scale)
    if kind == PLAIN_TYPES[Type.DATE]:
        return _DATE, partial(map, date.fromisoformat)
    if kind == PLAIN_TYPES[Type.TIMESTAMP]:
        return _DATE + r"[ T][0-2]\d:\d\d:\d\d(?>\.\d{1,6}+)?+", partial(map, datetime.fromisoformat)
    return None


def _with_places(scale: int, texts: list[str]) -> Iterator[Decimal]:
    return map(DECIMAL_CONTEXT.quantize, map(Decimal, texts), repeat(Decimal((0, (1,), -scale))))


def column_reader(kind: DataType, zone: tzinfo) -> ColumnReader:
    """Return a function that applies the type's reader to each text. That function raises SqlError."""
    read, form = kind.reader(zone), _plain_form(kind)
    if form is None:
        return lambda texts: list(map(read, texts))
    pattern, convert = re.compile(f"(?>{form[0]}\n)*+", re.ASCII), form[1]

    def read_column(texts: list[str]) -> list[Value]:
        joined = "\n".join(texts) + "\n"
        if pattern.fullmatch(joined) and joined.count("\n") == len(texts):
            try:
                return list(convert(texts))
            except ValueError:
                pass
        return list(map(read, texts))

    return read_column
