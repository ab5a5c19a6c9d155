"""The plan nodes of INSERT, UPDATE and DELETE, and their parts. Other modules use them through `plan`."""

from dataclasses import dataclass
from typing import Any

from argosy.sql.expression.nodes import Expression, Field
from argosy.sql.storage.catalog import Check, Index, Table


@dataclass(frozen=True, slots=True)
class CheckConstraints:
    """The CHECK constraints for written rows. The conditions use `fields`, the columns of a complete row."""

    fields: tuple[Field, ...]
    conditions: tuple[tuple[Check, Expression], ...]


@dataclass(frozen=True, slots=True)
class OnConflictUpdate:
    """The DO UPDATE action, which updates a conflicting row if `condition` holds.

    `fields` holds the columns of the existing row, followed by those of the proposed row. `row` has the layout of an
    `Update`'s source rows, and `old_positions` and `indexes` mean the same as there. `set_positions` lists the assigned
    columns.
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
    """An ON CONFLICT clause on the unique indexes in `targets`. `update` is None for DO NOTHING.

    `alternative` is `replace` or `ignore` for INSERT OR REPLACE and INSERT OR IGNORE.
    """

    targets: tuple[Index, ...]
    update: OnConflictUpdate | None = None
    alternative: str = ""


@dataclass(frozen=True, slots=True)
class Returning:
    """A RETURNING clause with the result column names `names`.

    `expressions` use `fields`, which hold the new row, or the old row for a DELETE. They end with `others`, the
    columns of the tables in FROM or USING, with which each source row ends too.
    """

    fields: tuple[Field, ...]
    expressions: tuple[Expression, ...]
    names: tuple[str, ...]
    others: tuple[Field, ...] = ()


@dataclass(frozen=True, slots=True)
class GeneratedValue:
    """A column in which the NULLs of an INSERT's source stand for values from `sequence`, or from the table's counter.

    If `is_row_key` is true, the values also avoid the keys that were given explicitly.
    """

    position: int
    sequence: str
    is_row_key: bool


@dataclass(frozen=True, slots=True)
class Insert:
    """An INSERT. The source produces complete rows in table column order."""

    table: Table
    source: Any
    checks: CheckConstraints | None = None
    conflict: OnConflict | None = None
    returning: Returning | None = None
    generated: tuple[GeneratedValue, ...] = ()

    @property
    def indexes(self) -> tuple[Index, ...]:
        """The indexes whose entries change."""
        return self.table.indexes


@dataclass(frozen=True, slots=True)
class Update:
    """An UPDATE. Each source row has the old values at `old_positions`, followed by the complete new row.

    `indexes` lists the indexes whose entries change. `old_positions` has the primary key, then their columns. If
    the source is `joined` with other tables, it can produce a row more than once, and only the first counts.
    """

    table: Table
    source: Any
    old_positions: tuple[int, ...]
    indexes: tuple[Index, ...]
    checks: CheckConstraints | None = None
    returning: Returning | None = None
    joined: bool = False


@dataclass(frozen=True, slots=True)
class Delete:
    """A DELETE. Each source row has the values at `old_positions`: primary key, index and RETURNING columns."""

    table: Table
    source: Any
    old_positions: tuple[int, ...]
    returning: Returning | None = None
    joined: bool = False

    @property
    def indexes(self) -> tuple[Index, ...]:
        """The indexes whose entries change."""
        return self.table.indexes
