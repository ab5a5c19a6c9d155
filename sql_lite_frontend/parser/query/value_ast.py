"""The AST of literals, parameters, columns, casts and window frames. Other modules use it through `ast`."""

from dataclasses import dataclass
from typing import Any

from argosy.sql.base.datatypes.definition import DataType
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.types import Type


@dataclass(frozen=True, slots=True)
class Constant:
    """A literal value."""

    value: Any
    type: Type
    location: int = -1
    declared: DataType | None = None


@dataclass(frozen=True, slots=True)
class Parameter:
    """A parameter: `?` with its 0-based position, or `:name` with its name."""

    name: int | str
    location: int = -1


@dataclass(frozen=True, slots=True)
class Column:
    """A column reference: `name` or `table.name`."""

    table: str
    name: str
    location: int = -1
    dialect: Dialect = Dialect.ARGOSY  # PostgreSQL's names match only exactly.


@dataclass(frozen=True, slots=True)
class Star:
    """A wildcard: `*` or `table.*`."""

    table: str
    location: int = -1


@dataclass(frozen=True, slots=True)
class WholeRow:
    """A row where it is converted to JSON: `table.*`, the expressions of ROW, or a name that may be a table's."""

    reference: Star | Column | tuple[Any, ...]
    location: int = -1


@dataclass(frozen=True, slots=True)
class ResolvedColumn:
    """A column from the expansion of `*`. It is already resolved, because its name may be ambiguous."""

    field: Any
    location: int = -1


@dataclass(frozen=True, slots=True)
class Cast:
    """`CAST(… AS type)`. `bytea` is true if the type is spelled BYTEA, which decodes text instead of copying it."""

    argument: Any
    type: Type
    location: int = -1
    bytea: bool = False
    declared: DataType | None = None
    dialect: Dialect = Dialect.ARGOSY


@dataclass(frozen=True, slots=True)
class FrameBound:
    """A bound of a window frame. `direction` is -1 for PRECEDING, 0 for CURRENT ROW and 1 for FOLLOWING.

    PRECEDING or FOLLOWING without an `offset` is UNBOUNDED.
    """

    direction: int
    offset: Any | None = None


@dataclass(frozen=True, slots=True)
class Frame:
    """A window frame. `unit` is `rows`, `range` or `groups`. `exclude` is `current row`, `group`, `ties` or empty."""

    unit: str
    start: FrameBound
    end: FrameBound
    exclude: str = ""
