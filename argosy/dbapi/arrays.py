"""The conversion of arrays to the lists that a cursor returns."""

from argosy.sql.base.arrays import Array
from argosy.sql.base.rows import Rows


def with_lists(rows: Rows) -> Rows:
    """Return the rows with a new list in the place of each array."""
    return [tuple(each.to_lists() if type(each) is Array else each for each in row) for row in rows]
