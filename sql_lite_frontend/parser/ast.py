"""Statements and expressions as they were written: what the parser hands on, before any name is looked up.

Owns their forms; `at` is where one stands in the text, -1 if that is not known. Read next: sql_lite_frontend/parser/parser.py.
"""

from dataclasses import dataclass
from typing import Any

from argosy.sql.base.types import Type


@dataclass(frozen=True, slots=True)
class Constant:
    """A literal value."""

    value: Any
    type: Type
    location: int = -1


@dataclass(frozen=True, slots=True)
class Parameter:
    """`?` by its number from 0, or `:name` by its name."""

    name: int | str
    location: int = -1


@dataclass(frozen=True, slots=True)
class ParsedStatement:
    """A text's one statement, and all parameters that stand in the text, in their order, needed or not."""

    statement: Any
    parameters: tuple[Parameter, ...]


@dataclass(frozen=True, slots=True)
class Column:
    """`name` or `table.name`."""

    table: str
    name: str
    location: int = -1


@dataclass(frozen=True, slots=True)
class Star:
    """`*` or `table.*`."""

    table: str
    location: int = -1


@dataclass(frozen=True, slots=True)
class ResolvedColumn:
    """A column that `*` stands for, found already: another one may have the same name."""

    field: Any
    location: int = -1


@dataclass(frozen=True, slots=True)
class Call:
    """An operator or a function, by its lower name, and its arguments.

    Operators: `and` `or` `not` `=` `<>` `<` `<=` `>` `>=` `+` `-` `*` `/` `%` `||` `neg` `is_null` `is_true`
    `is_false` `distinct_from` `in` `like` `ilike` `case` (condition, value, …, else).
    """

    name: str
    arguments: tuple[Any, ...]
    location: int = -1
    distinct: bool = False


@dataclass(frozen=True, slots=True)
class Cast:
    """`CAST(… AS type)`. `bytea` is true if the type is spelled BYTEA, which decodes text instead of copying it."""

    argument: Any
    type: Type
    location: int = -1
    bytea: bool = False


@dataclass(frozen=True, slots=True)
class Subquery:
    """A query in an expression. Forms: `scalar`, its one value; `exists`; `in`, with the `test` that is looked for."""

    kind: str
    query: "Query"
    test: Any | None = None
    location: int = -1


@dataclass(frozen=True, slots=True)
class TableName:
    """A table of FROM, and the name that its columns go by."""

    name: str
    alias: str
    location: int = -1


@dataclass(frozen=True, slots=True)
class DerivedTable:
    """A query of FROM, and the name that its columns go by; `columns`: their own names, as far as given.

    `closed`: it was named by WITH, and sees no columns from outside.
    """

    query: "Query"
    alias: str
    columns: tuple[str, ...]
    is_cte: bool
    location: int = -1


@dataclass(frozen=True, slots=True)
class Join:
    """A join to what stands before it. `using`: names instead of a condition."""

    kind: str  # "inner", "left" or "right"
    table: TableName | DerivedTable
    condition: Any | None
    using: tuple[Column, ...] = ()


@dataclass(frozen=True, slots=True)
class SelectItem:
    """A column of the result."""

    expression: Any
    alias: str


@dataclass(frozen=True, slots=True)
class OrderByItem:
    """An item of ORDER BY."""

    expression: Any
    descending: bool
    nulls_first: bool


@dataclass(frozen=True, slots=True)
class Select:
    """A query of one SELECT."""

    outputs: tuple[SelectItem, ...]
    source: TableName | DerivedTable | None
    joins: tuple[Join, ...] = ()
    where: Any | None = None
    group_by: tuple[Any, ...] = ()
    having: Any | None = None
    order_by: tuple[OrderByItem, ...] = ()
    limit: Any | None = None
    offset: Any | None = None
    distinct: bool = False


@dataclass(frozen=True, slots=True)
class Values:
    """A query whose rows are listed."""

    rows: tuple[tuple[Any, ...], ...]
    order_by: tuple[OrderByItem, ...] = ()
    limit: Any | None = None
    offset: Any | None = None
    location: int = -1


@dataclass(frozen=True, slots=True)
class SetOperation:
    """One query made of several by `union`, `intersect` or `except`, from the left. `all`: equal rows are not one."""

    operator: str
    all: bool
    operands: tuple[Any, ...]
    order_by: tuple[OrderByItem, ...] = ()
    limit: Any | None = None
    offset: Any | None = None
    location: int = -1


Query = Select | Values | SetOperation


@dataclass(frozen=True, slots=True)
class OnConflict:
    """ON CONFLICT. `target` empty: none was given. `changes` None: DO NOTHING."""

    target: tuple[Column, ...]
    assignments: tuple[tuple[Column, Any], ...] | None
    where: Any | None
    location: int = -1


@dataclass(frozen=True, slots=True)
class Insert:
    """Rows into a table: listed, or those of a query. `columns` empty: all, in their order; None: DEFAULT VALUES."""

    table: TableName
    columns: tuple[Column, ...] | None
    rows: tuple[tuple[Any, ...], ...]
    query: Query | None = None
    conflict: OnConflict | None = None
    returning: tuple[SelectItem, ...] = ()


@dataclass(frozen=True, slots=True)
class Update:
    """New values in the rows that a condition finds."""

    table: TableName
    assignments: tuple[tuple[Column, Any], ...]
    where: Any | None
    returning: tuple[SelectItem, ...] = ()


@dataclass(frozen=True, slots=True)
class Delete:
    """The rows that a condition finds, away."""

    table: TableName
    where: Any | None
    returning: tuple[SelectItem, ...] = ()


@dataclass(frozen=True, slots=True)
class ColumnDef:
    """A column of CREATE TABLE. `digits` and `scale` of a NUMERIC, 0 and 0 if it has none."""

    name: str
    type: Type
    not_null: bool
    default: Any | None
    digits: int = 0
    scale: int = 0
    location: int = -1


@dataclass(frozen=True, slots=True)
class IndexDef:
    """A UNIQUE constraint or an index. The name may be empty where it is a constraint."""

    name: str
    columns: tuple[Column, ...]
    unique: bool
    location: int = -1


@dataclass(frozen=True, slots=True)
class CheckDef:
    """A CHECK constraint, whose name may be empty, and its text with the brackets around it."""

    name: str
    condition: Any
    text: str
    location: int = -1


@dataclass(frozen=True, slots=True)
class CreateTable:
    """A new table."""

    table: TableName
    columns: tuple[ColumnDef, ...]
    primary_key: tuple[Column, ...]
    if_not_exists: bool
    indexes: tuple[IndexDef, ...] = ()
    checks: tuple[CheckDef, ...] = ()


@dataclass(frozen=True, slots=True)
class DropTable:
    """A table away, with its rows."""

    table: TableName
    if_exists: bool


@dataclass(frozen=True, slots=True)
class CreateIndex:
    """A new index on a table."""

    table: TableName
    index: IndexDef
    if_not_exists: bool


@dataclass(frozen=True, slots=True)
class DropIndex:
    """An index away."""

    name: str
    if_exists: bool
    location: int = -1


@dataclass(frozen=True, slots=True)
class Explain:
    """How a statement would be carried out; `analyze`: how it was, since it is."""

    statement: Any
    analyze: bool = False


@dataclass(frozen=True, slots=True)
class Show:
    """What there is: `tables`, `nodes` or `ranges`, maybe those of one table."""

    subject: str
    table: TableName | None = None


@dataclass(frozen=True, slots=True)
class TransactionStmt:
    """`begin`, `commit` or `rollback`."""

    action: str
