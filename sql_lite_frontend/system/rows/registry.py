"""The registry of the functions that compute the rows of system tables."""

from collections.abc import Callable, Iterable, Mapping
from enum import Enum, auto
from typing import Any, NamedTuple

from argosy.sql.system.context import SystemContext

# A row by column name. A column that it leaves out is NULL, or else zero, false or empty if it cannot be NULL. Names
# that the table does not have are ignored, so that similar tables can share a source.
Row = Mapping[str, Any]
Compute = Callable[[SystemContext], Iterable[Row]]


class Lifetime(Enum):
    """The inputs of a table's rows, which decide how long they can be cached."""

    CATALOG = auto()  # the catalog version
    USER = auto()  # the catalog version, and the names of the user and the database
    STATEMENT = auto()  # anything else


class RowSource(NamedTuple):
    """The function that computes a table's rows, and their lifetime."""

    compute: Compute
    lifetime: Lifetime


ROW_SOURCES: dict[str, RowSource] = {}


def rows_of(names: str, lifetime: Lifetime = Lifetime.CATALOG) -> Callable[[Compute], Compute]:
    """Return a decorator that registers the row source of the tables in `names`, which are separated by spaces."""

    def register(compute: Compute) -> Compute:
        ROW_SOURCES.update(dict.fromkeys(names.split(), RowSource(compute, lifetime)))
        return compute

    return register
