"""Plans: what is to be done with rows, as a tree of nodes that say which fields their rows have.

Owns the nodes that give rows. Does not own those that write them (sql_lite_frontend/planner/plan.py). The rules
(sql_lite_frontend/optimizer/optimizer.py) turn a tree into a better one; sql_lite_frontend/executor/operators.py carries it out.
Read next: sql_lite_frontend/planner/select.py.

Plans of writes: what becomes of the rows that a source gives, in a table and its indexes.

Owns the nodes that stand at the root of a plan that writes. Does not own those below them (sql_lite_frontend/planner/plan.py)
nor how they are carried out. Read next: sql_lite_frontend/executor/write.py.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from argosy.sql.base.types import Type
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation
from argosy.sql.storage.catalog import Check, Index, Table
from argosy.sql.storage.key_encoding import index_prefix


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


NULL = Constant(None, Type.NULL)  # among the values of a span: rows in which the column is NULL
# the name of an operation that stands among the values of a span for all that a subquery gives
SUBQUERY_VALUES = "all of"


@dataclass(frozen=True, slots=True)
class Bound:
    """An end of a span, on the column behind the equal ones."""

    value: Expression
    inclusive: bool


def is_subquery_values(value: Expression) -> bool:
    """Does it stand for any number of values?"""
    return isinstance(value, Operation) and value.name == SUBQUERY_VALUES


def is_single(values: Sequence[Expression]) -> bool:
    """Is it one value?"""
    return len(values) == 1 and not is_subquery_values(values[0])


@dataclass(frozen=True, slots=True)
class Span:
    """Parts of a table or an index: values that each of its leading columns may have, and ends on the next column."""

    equal: tuple[tuple[Expression, ...], ...] = ()
    low: Bound | None = None
    high: Bound | None = None

    @property
    def is_full(self) -> bool:
        """Is it the whole table?"""
        return not (self.equal or self.low or self.high)

    @property
    def is_single(self) -> bool:
        """Is it one part at most?"""
        return all(map(is_single, self.equal))

    @property
    def has_subquery(self) -> bool:
        """Does a subquery say how many parts there are? Then what lies between them may be read, too."""
        return any(is_subquery_values(value) for values in self.equal for value in values)

    @property
    def has_null(self) -> bool:
        """Are there columns that may be NULL? Any number of rows may have that in common."""
        return any(NULL in values for values in self.equal)


@dataclass(frozen=True, slots=True)
class Scan:
    """Rows of a table for which `condition` holds, found by an index and in its order, or in reverse.

    `few`: about so many are wanted, the rest is not asked for at once. `said`: the condition as it was before the span
    took its part.
    """

    table: Table
    alias: str
    fields: tuple[Field, ...]
    index: Index
    span: Span = Span()
    condition: Expression | None = None
    reverse: bool = False
    limit_hint: Expression | None = None
    original_condition: Expression | None = None

    @property
    def prefix(self) -> bytes:
        """What all keys of the index begin with."""
        return index_prefix(self.table.id, self.index.id)

    @property
    def is_point(self) -> bool:
        """Is it one row at most for each combination of values?"""
        return self.index.is_unique_prefix(len(self.span.equal)) and not self.span.has_null

    @property
    def is_covering(self) -> bool:
        """Does the index hold all that is needed?"""
        stored = self.table.stored_columns(self.index)
        return all(each.position in stored for each in (*self.fields, *nodes.referenced_fields(self.condition)))


def table_fields(table: Table, alias: str = "", nullable: bool = False) -> tuple[Field, ...]:
    """The columns of a whole row; `nullable`: the row itself may be missing."""
    return tuple(
        Field(each.name, each.type, nullable or not each.not_null, alias, position)
        for position, each in enumerate(table.columns)
    )


@dataclass(frozen=True, slots=True)
class Values:
    """Rows that the statement lists."""

    fields: tuple[Field, ...]
    rows: tuple[tuple[Expression, ...], ...]


class PassThrough:
    """A node that hands on rows of its source, as they are."""

    __slots__ = ()
    source: Any

    @property
    def fields(self) -> tuple[Field, ...]:
        """Its rows' fields."""
        return tuple(self.source.fields)


@dataclass(frozen=True, slots=True)
class Filter(PassThrough):
    """The rows for which a condition is true."""

    source: Any
    condition: Expression


def with_filter(source: Any, condition: Expression | None) -> Any:
    """The rows for which a condition is true; all, if there is none."""
    return source if condition is None else Filter(source, condition)


@dataclass(frozen=True, slots=True)
class Join:
    """Pairs of rows for which `condition` holds; `outer`: left rows without a partner stand with NULLs.

    `left_keys` and `right_keys` are equal in a pair, beside the condition. `lookup`: the right side is a table, whose
    primary key or index begins with the right keys, and its rows are fetched as they are needed; else the right side is
    held in memory. `few`, where it could be either: the right side to fetch from, if the left one has few rows.
    `turned`: the left side to fetch from, if the right one has few.
    """

    left: Any
    right: Any
    outer: bool
    condition: Expression | None
    left_keys: tuple[Expression, ...] = ()
    right_keys: tuple[Expression, ...] = ()
    lookup: bool = False
    right_lookup: Scan | None = None
    left_lookup: Scan | None = None

    @property
    def fields(self) -> tuple[Field, ...]:
        """Its rows' fields."""
        return (*self.left.fields, *self.right.fields)


@dataclass(frozen=True, slots=True)
class Aggregate:
    """An aggregate of one expression; None: of rows, COUNT(*). `separator` of what joins texts."""

    name: str
    argument: Expression | None
    distinct: bool
    separator: str | None = None


@dataclass(frozen=True, slots=True)
class GroupBy:
    """One row for each combination of keys: the keys, then the aggregates. Without keys: exactly one row."""

    source: Any
    keys: tuple[Expression, ...]
    aggregates: tuple[Aggregate, ...]
    fields: tuple[Field, ...]


@dataclass(frozen=True, slots=True)
class Project:
    """Each row's values of expressions."""

    source: Any
    expressions: tuple[Expression, ...]
    fields: tuple[Field, ...]


@dataclass(frozen=True, slots=True)
class Distinct(PassThrough):
    """Each row once, as it first comes."""

    source: Any


@dataclass(frozen=True, slots=True)
class Apply:
    """Each row with a subquery's answer as one more field.

    The query's plan takes the `arguments`, values of the row, as parameters at `places`.
    """

    source: Any
    kind: str  # as that of a tree.Subquery
    query: Any
    arguments: tuple[Expression, ...]
    positions: tuple[int, ...]
    result_field: Field

    @property
    def fields(self) -> tuple[Field, ...]:
        """Its rows' fields."""
        return (*self.source.fields, self.result_field)


@dataclass(frozen=True, slots=True)
class Materialize(PassThrough):
    """Rows of a scan within a subquery, where `keys` equal `values`; the latter need rows around the subquery.

    The source needs none, so its rows are read once for all of them, and kept. `condition` is all that the scan's rows
    must fulfil, for when they cannot be kept.
    """

    source: Scan
    keys: tuple[Expression, ...]
    values: tuple[Expression, ...]
    condition: Expression | None


@dataclass(frozen=True, slots=True)
class InitPlan:
    """A subquery that needs no row around it: its answer is a parameter of the statement."""

    name: str
    kind: str
    query: Any
    position: int


@dataclass(frozen=True, slots=True)
class SetOperation:
    """`union`: rows of both sides; `intersect`, `except`: those of the left that are on the right, too, or are not.

    Without `all` each row is there once; with it as often as the sum, the least or the difference of its counts.
    """

    operator: str
    all: bool
    left: Any
    right: Any
    fields: tuple[Field, ...]


@dataclass(frozen=True, slots=True)
class SortKey:
    """What rows are sorted by."""

    field: Field
    descending: bool
    nulls_first: bool


@dataclass(frozen=True, slots=True)
class Sort(PassThrough):
    """Rows in order. `few`: no more than so many are wanted."""

    source: Any
    keys: tuple[SortKey, ...]
    limit_hint: Expression | None = None


@dataclass(frozen=True, slots=True)
class Limit(PassThrough):
    """Some rows from the start, after an offset. A limit of None or NULL is none."""

    source: Any
    limit: Expression | None
    offset: Expression | None


CHILD_ATTRIBUTES = ("source", "left", "right", "query")  # the attributes that hold other nodes


def children(node: Any) -> list[Any]:
    """The nodes that a node takes rows from."""
    return [getattr(node, name) for name in CHILD_ATTRIBUTES if hasattr(node, name)]


@dataclass(frozen=True, slots=True)
class PreparedPlan:
    """A statement that can be carried out: the plan, and the names of its result's columns, if it has one.

    `answers` are subqueries to be answered first; `more` is the number of parameters beside those that are given.
    """

    root: Any
    columns: tuple[str, ...]
    init_plans: tuple[InitPlan, ...]
    extra_params: int

    @property
    def is_write(self) -> bool:
        """Does it change rows?"""
        return isinstance(self.root, Insert | Update | Delete)
