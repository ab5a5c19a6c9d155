"""The rows of a dump of SQLite, whose columns can hold numbers that their types would round here."""

import re
from contextlib import suppress
from math import isclose

from argosy.sql.base.datatypes.builtin.fractions import precision_of
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.parser import ast
from argosy.sql.parser.parser import parse

_HEAD = re.compile(r"""INSERT INTO (?:"((?:[^"]|"")+)"|(\S+)) VALUES\(""")
_PLAIN = r"'[^']*+'|[^'()]++"
# A value may be a call of replace() or char(), nested three deep. Anything else ends the search.
_VALUE = re.compile(rf"((?:'[^']*+'|[^'(),]++|\((?:{_PLAIN}|\((?:{_PLAIN}|\(\d+\))*+\))*+\))++)[,)]|.+", re.DOTALL)
_FLOAT = re.compile(r"-?[0-9]+(?:\.[0-9]+)?e[+-]?[0-9]+|-?[0-9]+\.[0-9]+")
_LONG_FLOAT = re.compile(r"""'[^']*'|"[^"]*"|(?<=[(,-])([0-9]++\.[0-9]++(?:e[+-]?[0-9]+)?)(?=[,)])""")
_NOISE = 1e-6  # Arithmetic with floats leaves such errors, as in 0.1 + 0.2.


class SqliteRows:
    """The rows of one dump. For each column that an INSERT fills, it keeps the name and the digits after the point."""

    def __init__(self) -> None:
        self._scales: dict[str, list[tuple[str, int | None]]] = {}

    def define(self, text: str) -> None:
        """Take note of a CREATE statement."""
        with suppress(SqlError):  # Its execution reports the error.
            if isinstance(table := parse(text).statement, ast.CreateTable):
                columns = [(each.name, _scale(each)) for each in table.columns if each.generated is None]
                self._scales[table.table.name.lower()] = columns

    def rewrite(self, text: str) -> str:
        """Return an INSERT with its floats as they were written. Raises 22003 if a column would round one."""
        if "." not in text:
            return text
        text = _LONG_FLOAT.sub(_shortest_float, text)
        if head := _HEAD.match(text):
            table = head[2] or head[1].replace('""', '"')
            values = _VALUE.findall(text, head.end())
            for (column, scale), value in zip(self._scales.get(table.lower(), ()), values, strict=False):
                if scale is not None and _FLOAT.fullmatch(value) and _is_rounded(float(value), scale):
                    message = f"{table}.{column} would round the value {value}"
                    raise SqlError("22003", message, hint="correct the value, or give the column the type REAL")
        return text


def _is_rounded(value: float, scale: int) -> bool:
    return not isclose(value, round(value, scale), rel_tol=1e-14, abs_tol=_NOISE)


def _shortest_float(match: re.Match[str]) -> str:
    """Undo SQLite's expansion of the float 19.99 to 19.989999999999998436, which a NUMERIC column would keep."""
    return repr(float(match[1])) if match[1] and len(match[1]) > 17 else match[0]


def _scale(column: ast.ColumnDef) -> int | None:
    numeric = precision_of(column)
    return 0 if column.type is Type.INTEGER else None if numeric is None else numeric.scale
