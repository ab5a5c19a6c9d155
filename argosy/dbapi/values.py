"""The conversion of SQL values to those that a cursor returns."""

from itertools import chain

from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.builtin.records import RowValue
from argosy.sql.base.guard_digits import Guarded, without_guard_digits
from argosy.sql.base.rows import Rows

_CONVERTED = frozenset((Array, Guarded, RowValue))


def python_values(rows: Rows) -> Rows:
    """Return the rows with a new list in the place of each array, and with plain Decimals."""
    if _CONVERTED.isdisjoint(map(type, chain.from_iterable(rows))):
        return rows
    return [tuple([_python_value(each) if type(each) in _CONVERTED else each for each in row]) for row in rows]


def _python_value(value: object) -> object:
    plain = without_guard_digits(value)
    return plain.to_lists() if type(plain) is Array else plain
