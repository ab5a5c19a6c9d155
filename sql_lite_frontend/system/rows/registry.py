"""The entry that describes the function that computes the rows of system tables."""

from collections.abc import Callable, Iterable, Mapping
from enum import Enum, auto
from typing import NamedTuple

from argosy.sql.base.rows import Value
from argosy.sql.system.context import SystemContext
from argosy.sql.system.groups import ObjectGroup

# A row by column name. A column that it leaves out is NULL, or else zero, false or empty if it cannot be NULL. Names
# that the table does not have are ignored, so that similar tables can share a source.
Row = Mapping[str, Value]
Compute = Callable[[SystemContext], Iterable[Row]]


class Lifetime(Enum):
    """The inputs of a table's rows, which decide how long they can be cached."""

    CATALOG = auto()  # the catalog version
    ROLES = auto()  # the catalog version and, except for the built-in objects, the users and the session's own
    USER = auto()  # the catalog version, the users, and the names of the user, database and temporary schema
    STATEMENT = auto()  # anything else


class RowSource(NamedTuple):
    """The function that computes the rows of the tables in `names`. A module lists its entries in `ROW_SOURCES`."""

    names: str  # separated by spaces
    compute: Compute
    lifetime: Lifetime = Lifetime.CATALOG


class KeyedSource(NamedTuple):
    """A `RowSource` for tables in `TABLE_KEYS`. It computes the rows of one group of objects."""

    names: str
    compute: Callable[[SystemContext, ObjectGroup], Iterable[Row]]
    lifetime: Lifetime = Lifetime.CATALOG
