"""Plans of writes: what becomes of the rows that a source gives, in a table and its indexes.

Owns the nodes that stand at the root of a plan that writes. Does not own those below them (sql_lite_frontend/planner/plan.py)
nor how they are carried out. Read next: sql_lite_frontend/executor/write.py.
"""

from dataclasses import dataclass
from typing import Any

from argosy.sql.expression.nodes import Expression, Field
from argosy.sql.storage.catalog import Check, Index, Table


@dataclass(frozen=True, slots=True)
class CheckConstraints:
    """What no row that is written may make false; conditions are over `fields`, the columns of a whole row."""

    fields: tuple[Field, ...]
    conditions: tuple[tuple[Check, Expression], ...]


@dataclass(frozen=True, slots=True)
class OnConflictUpdate:
    """How a row changes that is in the way of one to be inserted, where `condition` holds.

    `fields` are the columns of the row that is there, then those of the other. `row`, `old` and `indexes`: as what the
    source of an Update gives, and as there. `places`: the columns that change.
    """

    fields: tuple[Field, ...]
    condition: Expression | None
    row: tuple[Expression, ...]
    old_positions: tuple[int, ...]
    set_positions: tuple[int, ...]
    indexes: tuple[Index, ...]
    checks: CheckConstraints | None


@dataclass(frozen=True, slots=True)
class OnConflict:
    """What becomes of a row whose key is taken: it is left out, or the row that is there is renewed.

    `targets`: the keys that are meant.
    """

    targets: tuple[Index, ...]
    update: OnConflictUpdate | None = None


@dataclass(frozen=True, slots=True)
class Returning:
    """What a write gives of each row: `expressions` over `fields`, the row as it is then, or was where it went.

    `names` are those of the result's columns.
    """

    fields: tuple[Field, ...]
    expressions: tuple[Expression, ...]
    names: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Insert:
    """Whole rows of a table, in the order of its columns."""

    table: Table
    source: Any
    checks: CheckConstraints | None = None
    conflict: OnConflict | None = None
    returning: Returning | None = None

    @property
    def indexes(self) -> tuple[Index, ...]:
        """The indexes whose entries change."""
        return self.table.indexes


@dataclass(frozen=True, slots=True)
class Update:
    """The source's rows are: columns as they are, in the places `old`, then the whole row as it will be.

    `old` begins with the primary key, and has what entries of `indexes`, those that change, hold.
    """

    table: Table
    source: Any
    old_positions: tuple[int, ...]
    indexes: tuple[Index, ...]
    checks: CheckConstraints | None = None
    returning: Returning | None = None


@dataclass(frozen=True, slots=True)
class Delete:
    """The source's rows are columns in the places `old`: the primary key, what entries of indexes hold, then others."""

    table: Table
    source: Any
    old_positions: tuple[int, ...]
    returning: Returning | None = None

    @property
    def indexes(self) -> tuple[Index, ...]:
        """The indexes whose entries change."""
        return self.table.indexes
