"""The conversion of arrays to the lists that a cursor returns."""

from typing import Any

from argosy.sql.base.arrays import Array


def with_lists(rows: list[tuple[Any, ...]]) -> list[tuple[Any, ...]]:
    """Return the rows with a new list in the place of each array."""
    return [tuple(each.to_lists() if type(each) is Array else each for each in row) for row in rows]
