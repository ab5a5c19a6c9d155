"""Plan nodes: an immutable tree that describes how a statement produces or writes rows.

A node that produces rows lists their columns in `fields`. `Insert`, `Update` and `Delete` appear only at the root,
where they consume the rows of their source. The optimizer rewrites the tree, and the executor compiles it into
operators.
"""

from collections.abc import Callable, Collection, Container, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, is_dataclass, replace
from typing import Literal

from argosy.node.base.records import Record
from argosy.sql.base.datatypes.builtin.fractions import precision_of, value_type
from argosy.sql.base.memory import estimate_row_bytes
from argosy.sql.base.pausing import allow_pause
from argosy.sql.base.rows import Row, Value
from argosy.sql.base.session_use import NO_USE, SessionUse
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation, Parameter
from argosy.sql.functions.accumulators import Count
from argosy.sql.storage.catalog import Check, Index, Table
from argosy.sql.storage.descriptors import FIRST_EXPRESSION
from argosy.sql.storage.statistics.model import TableStatistics

NULL = Constant(None, Type.NULL)  # As a value of a span, it selects the rows in which the column is NULL.
# The name of the operation that represents all values of an IN subquery, or all elements of an array, in a span.
NORMALIZED = "normalized"  # the operation that applies `DataType.normalizer`
SUBQUERY_VALUES = "all of"
PREFIX = "prefix of"  # the lower bound from a LIKE pattern that is not constant
PREFIX_END = "end of prefix of"  # its upper bound, whose NULL means that there is none


class Bound(Record):
    """A lower or upper bound of a span, on the column that follows the equality columns.

    `further` has inclusive bounds on the next columns for the rows that equal `value`, as in `(a, b) >= (1, 2)`.
    """

    value: Expression
    inclusive: bool
    further: tuple[Expression, ...] = ()


ABOVE_NULL = Bound(NULL, inclusive=False)  # the lower bound that selects all values other than NULL


def is_subquery_values(value: Expression) -> bool:
    """Return whether a span value represents all values of a subquery."""
    return isinstance(value, Operation) and value.name == SUBQUERY_VALUES


def is_single(values: Sequence[Expression]) -> bool:
    """Return whether `values` is exactly one value."""
    return len(values) == 1 and not is_subquery_values(values[0])


class Span(Record):
    """The parts of an index to read: the allowed values of each leading column, and bounds on the next column."""

    equal: tuple[tuple[Expression, ...], ...] = ()
    low: Bound | None = None
    high: Bound | None = None

    @property
    def is_full(self) -> bool:
        """Whether the span covers the whole index."""
        return not (self.equal or self.low or self.high)

    @property
    def is_single(self) -> bool:
        """Whether the span is at most one contiguous run of keys."""
        return all(map(is_single, self.equal))

    @property
    def has_subquery(self) -> bool:
        """Whether a subquery supplies values. If so, the scan may also read the keys between those values."""
        return any(is_subquery_values(value) for values in self.equal for value in values)

    @property
    def has_null(self) -> bool:
        """Whether the span selects NULLs, which any number of rows can share even in a unique index."""
        return any(NULL in values for values in self.equal)


class TermTest(Record):
    """The condition `key operator operand` on the key at `offset` of a GIN index. The operand uses no field."""

    offset: int
    operator: str
    operand: Expression


class InvertedLookup(Record):
    """A search of a GIN index for the primary keys of the rows that may satisfy all `conjuncts`."""

    index: Index
    conjuncts: tuple[Expression, ...]
    tests: tuple[TermTest, ...]  # one for each conjunct


@dataclass(frozen=True, slots=True)
class Scan:
    """A scan that produces the rows of a table that satisfy `condition`, in the order of `index` or its reverse.

    `limit_hint` estimates how many rows are needed, and sets the size of the first page. `original_condition` is the
    condition before part of it was turned into `span`. `index_expressions` holds the expressions of the index.
    `all_fields` has a field for each column of the table, by position. A new scan produces them all.

    With `key_sources`, a scan of the whole primary index reads only the rows whose keys one of them finds. They only
    save work, since `condition` is complete.
    """

    table: Table
    alias: str
    fields: tuple[Field, ...]
    index: Index
    span: Span = Span()  # noqa: RUF009  (it is immutable)
    condition: Expression | None = None
    reverse: bool = False
    limit_hint: Expression | None = None
    original_condition: Expression | None = None
    index_expressions: tuple[Expression, ...] = ()
    all_fields: tuple[Field, ...] = ()
    key_sources: "tuple[Scan | InvertedLookup, ...]" = ()

    def __post_init__(self) -> None:
        if not self.all_fields:
            object.__setattr__(self, "all_fields", self.fields)

    def producing(self, wanted: Container[Expression]) -> "Scan":
        """Return the scan whose rows have those of its table's fields that are `wanted`, in the table's order."""
        fields = tuple(each for each in self.all_fields if each in wanted)
        return self if fields == self.fields else replace(self, fields=fields)

    def has_unique_key(self, values: Iterable[Expression]) -> bool:
        """Return whether `values` include all columns of a unique index."""
        positions = {each.position for each in values if isinstance(each, Field)}
        return any(each.unique and positions.issuperset(each.columns) for each in self.table.readable_indexes)

    def key_expression(self, position: int) -> Expression:
        """Return the field or expression at one of `index.entry_columns`."""
        return (
            self.all_fields[position]
            if position < FIRST_EXPRESSION
            else self.index_expressions[position - FIRST_EXPRESSION]
        )

    @property
    def visible_fields(self) -> tuple[Field, ...]:
        """The fields that have a name in SQL."""
        return self.all_fields[: len(self.table.visible_columns)]

    @property
    def prefix(self) -> bytes:
        """The prefix of all keys of the index."""
        return self.table.index_prefix(self.index)

    @property
    def is_point(self) -> bool:
        """Whether each combination of equality values matches at most one row."""
        return self.index.is_unique_prefix(len(self.span.equal)) and not self.span.has_null

    @property
    def is_covering(self) -> bool:
        """Whether the index holds all columns that the scan needs."""
        stored = self.table.stored_columns(self.index)
        return all(each.position in stored for each in (*self.fields, *nodes.referenced_fields(self.condition)))


def table_fields(table: Table, alias: str = "", nullable: bool = False) -> tuple[Field, ...]:
    """Return new fields for all columns of a table. `nullable` makes them all nullable, for an outer join."""
    return tuple(
        Field(
            each.name,
            each.type,
            nullable or not each.not_null,
            alias,
            position,
            declared=value_type(each).declared,
            precision=precision_of(each),
        )
        for position, each in enumerate(table.columns)
    )


class SystemKeySource(Record):
    """A query for the values that matter in a column of a system table. It may give them in arrays or IN sets."""

    column: str
    query: "Node"


class SystemScan(Record):
    """The rows of a system table in which the columns `keys` equal `values`.

    `environment` is the parameter through which the scan reaches the session. `key_sources` only save work, since a
    filter or a join drops the rows that they exclude.
    """

    schema: str
    name: str
    fields: tuple[Field, ...]
    environment: Expression
    keys: tuple[Field, ...] = ()
    values: tuple[Expression, ...] = ()
    key_sources: tuple[SystemKeySource, ...] = ()

    def __str__(self) -> str:
        pairs = " and ".join(f"{key} = {value}" for key, value in zip(self.keys, self.values, strict=True))
        columns = ", ".join(dict.fromkeys(each.column for each in self.key_sources))
        return f"scan {self.schema}.{self.name}{columns and f' by {columns}'}{pairs and f' where {pairs}'}"


class Values(Record):
    """The rows of a VALUES list."""

    fields: tuple[Field, ...]
    rows: tuple[tuple[Expression, ...], ...]


NO_ROWS = Values((), ())  # the source of a node that gets its rows later or from elsewhere


class PassThrough:
    """The base class of nodes whose output has the same fields as their source."""

    __slots__ = ()
    source: "Node"

    @property
    def fields(self) -> tuple[Field, ...]:
        """The output fields."""
        return self.source.fields


class Filter(PassThrough, Record):
    """The source rows for which `condition` is true."""

    source: "Node"
    condition: Expression


def with_filter(source: "Node", condition: Expression | None) -> "Node":
    """Return `source` under a Filter, or unchanged if `condition` is None."""
    return source if condition is None else Filter(source, condition)


JoinKind = Literal["inner", "left", "full", "semi", "anti"]


@dataclass(frozen=True, slots=True)
class Join:
    """A join, in which a pair of rows matches if `left_keys` equal `right_keys` and `condition` holds.

    A left join pads the left rows without a match with NULLs, and a full join also the right ones. A semi-join produces
    the left rows that have a match, and an anti-join those that have none. These two have only the left fields.

    With `lookup`, the right side is a scan of an index that starts with the right keys. Its rows are fetched on demand,
    and the output has the order of the left side. Otherwise the right side is stored in a hash table, and that order is
    certain only with `keeps_order`.

    After `lookups_max` left rows, a hash join takes over from the lookups. With `shares_right`, all runs of the
    enclosing correlated subquery have the same right rows.
    """

    left: "Node"
    right: "Node"
    kind: JoinKind
    condition: Expression | None
    left_keys: tuple[Expression, ...] = ()
    right_keys: tuple[Expression, ...] = ()
    lookup: bool = False
    keeps_order: bool = False
    lookups_max: int | None = None
    shares_right: bool = False
    fields: tuple[Field, ...] = field(init=False, compare=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "fields", self.left.fields + (() if self.only_filters else self.right.fields))

    @property
    def outer(self) -> bool:
        """Whether the join pads left rows."""
        return self.kind in ("left", "full")

    @property
    def full(self) -> bool:
        """Whether the join also pads right rows."""
        return self.kind == "full"

    @property
    def only_filters(self) -> bool:
        """Whether the join is a semi-join or an anti-join."""
        return self.kind in ("semi", "anti")


@dataclass(frozen=True, slots=True)
class Aggregate:
    """An aggregate call. `argument` is None for COUNT(*), and `separator` is set for string aggregates.

    `order` holds (descending, NULL first) for each key of ORDER BY. The argument then includes the values of the keys.
    `accumulator` creates the state of a group, if the aggregate is not one of sql_lite_frontend/functions/aggregate.py.
    `copy` distinguishes equal calls whose argument is volatile.
    `distinct_keys` means that DISTINCT compares the keys of ORDER BY, in which the jsonb values 1 and 1.0 are equal.
    """

    name: str
    argument: Expression | None
    distinct: bool
    separator: str | None = None
    order: tuple[tuple[bool, bool], ...] = ()
    accumulator: Callable[[], Count] | None = field(default=None, compare=False)
    copy: int = 0
    distinct_keys: bool = False


class GroupBy(Record):
    """An aggregation with one row per group: the keys, then the aggregates. Without keys it has exactly one row.

    With an `order`, the source is sorted by those keys, and their groups are emitted as soon as they are complete.
    """

    source: "Node"
    keys: tuple[Expression, ...]
    aggregates: tuple[Aggregate, ...]
    fields: tuple[Field, ...]
    order: "tuple[SortKey, ...]" = ()


class Project(Record):
    """A projection, which evaluates `expressions` for each source row."""

    source: "Node"
    expressions: tuple[Expression, ...]
    fields: tuple[Field, ...]


class Distinct(PassThrough, Record):
    """The source rows without duplicates, in order of first appearance if they fit in memory.

    With an `order`, the source is sorted by those keys, and so is the output.
    """

    source: "Node"
    order: "tuple[SortKey, ...]" = ()


class Apply(Record):
    """A correlated subquery, whose result is appended to each source row as `result_field`.

    The plan `query` receives `arguments`, which are evaluated on the source row, as the parameters at `positions`.
    """

    source: "Node"
    kind: str  # as in `ast.Subquery`
    query: "Node"
    arguments: tuple[Expression, ...]
    positions: tuple[int, ...]
    result_field: Field
    is_lazy: bool = False  # whether it waits for a `SubqueryRun`
    guard: Expression | None = None  # Only the source rows for which it is true need the result.

    @property
    def fields(self) -> tuple[Field, ...]:
        """The output fields: those of the source, then the subquery result."""
        return (*self.source.fields, self.result_field)


class Materialize(PassThrough, Record):
    """A cached scan inside a correlated subquery, which produces the rows whose `keys` equal `values`.

    `values` may depend on the outer row, but `source` does not, so it is read once for all outer rows. `condition` is
    the scan's complete condition, which is used if the rows cannot be cached.
    """

    source: Scan
    keys: tuple[Expression, ...]
    values: tuple[Expression, ...]
    condition: Expression | None


class AdaptiveScan(PassThrough, Record):
    """A scan by key inside a correlated subquery. After `probes_max` outer rows, `cached` produces its rows instead."""

    source: Scan
    cached: Project
    probes_max: int


class InitPlan(Record):
    """An uncorrelated subquery, whose result becomes the statement's parameter at `position`."""

    name: str
    kind: str
    query: "Root"
    position: int
    is_lazy: bool = False  # whether its first use starts it


@dataclass(frozen=True, slots=True)
class SetOperation:
    """A `union`, `intersect` or `except` of two inputs.

    Without `all`, each row appears once. With `all`, its count is the sum, the minimum or the difference of its counts
    in the two inputs. If there is a `key`, a left row matches the right rows for which it returns the same.
    A union has the left rows and then the right ones, unless it merges two inputs that have its `order`.
    """

    operator: str
    all: bool
    left: "Node"
    right: "Node"
    fields: tuple[Field, ...]
    key: Callable[[Row], Row] | None = field(default=None, compare=False)
    order: "tuple[SortKey, ...]" = ()


class SortKey(Record):
    """One key of a sort."""

    field: Field
    descending: bool
    nulls_first: bool


class Sort(PassThrough, Record):
    """A sort. If `limit_hint` is set, only that many leading rows are needed.

    The source is already sorted by the first `presorted` keys.
    """

    source: "Node"
    keys: tuple[SortKey, ...]
    limit_hint: Expression | None = None
    presorted: int = 0


class Limit(PassThrough, Record):
    """LIMIT and OFFSET. A limit that is None or evaluates to NULL means no limit."""

    source: "Node"
    limit: Expression | None
    offset: Expression | None


class LockTarget(Record):
    """A table whose rows a query locks, with the fields of its primary key. The rest is as in `ast.LockClause`."""

    table: Table
    key: tuple[Field, ...]
    mode: str
    policy: str


class Lock(PassThrough, Record):
    """The source rows, once they are locked. The `limit` and `offset` of the query bound their number."""

    source: "Node"
    targets: tuple[LockTarget, ...]
    limit: Expression | None = None
    offset: Expression | None = None
    is_ordered: bool = False  # whether ORDER BY gives the order of the locks, which is otherwise that of the keys
    may_stop_early: bool = False  # whether a limit further up may leave rows unread


class DistinctOn(PassThrough, Record):
    """The first of each run of source rows with equal `keys`."""

    source: "Node"
    keys: tuple[Field, ...]


class FrameBound(Record):
    """A bound of a window frame, as in `ast.FrameBound`.

    For ROWS and GROUPS, `offset` holds the offset. For RANGE it holds the row's sort key plus or minus the offset, and
    `key` holds the sort key in a type that compares with that.
    """

    direction: int
    offset: Field | None = None
    key: Field | None = None


class Frame(Record):
    """A window frame, as in `ast.Frame`."""

    unit: str
    start: FrameBound
    end: FrameBound
    exclude: str


class WindowCall(Record):
    """A call of a window function with `arguments`, or of `aggregate`."""

    name: str
    arguments: tuple[Field, ...]
    frame: Frame
    aggregate: Aggregate | None = None


class Window(Record):
    """Window calls, whose `results` are appended to each row. The source is sorted by `partition`, then by `order`."""

    source: "Node"
    partition: tuple[Field, ...]
    order: tuple[SortKey, ...]
    calls: tuple[WindowCall, ...]
    results: tuple[Field, ...]

    @property
    def fields(self) -> tuple[Field, ...]:
        """The output fields: those of the source, then the results."""
        return (*self.source.fields, *self.results)

    @property
    def looks_only_back(self) -> bool:
        """Whether no result depends on the rows that follow its own."""
        return all(
            each.frame.unit == "rows" and each.frame.end.direction <= 0
            if each.aggregate
            else each.name in ("row_number", "rank", "dense_rank")
            for each in self.calls
        )


@dataclass(frozen=True, slots=True)
class Recursive:
    """A recursive query: the rows of `left`, then those of `right` for the latest rows, until there are no more.

    The latest rows are the parameter at `position`. Without `all`, a row that has appeared before is dropped.
    """

    name: str
    all: bool
    left: "Node"
    right: "Node"
    position: int
    fields: tuple[Field, ...]
    key: Callable[[Row], Row] | None = field(default=None, compare=False)  # as in `SetOperation`


@dataclass(frozen=True, slots=True)
class WorkTable:
    """The rows in the parameter at `position`, such as the latest rows of the enclosing recursive query."""

    name: str
    position: int
    fields: tuple[Field, ...]


class LazyWorkTable(WorkTable):
    """The rows of a WITH query with an effect, which the first read computes."""

    __slots__ = ()


class Series(Record):
    """The values from `start` to `stop`. `successor` computes the next from `successor_fields`: a value and `step`."""

    fields: tuple[Field, ...]
    start: Expression
    stop: Expression
    step: Expression
    successor: Expression
    successor_fields: tuple[Field, Field]


@dataclass(frozen=True, slots=True)
class SetCall:
    """A call of a set-returning function. `function` takes the values of `arguments`, and returns rows of `fields`.

    A `strict` function has no rows, and is not called, if an argument is NULL. A field without a name takes that of the
    function or of its alias.
    """

    name: str
    arguments: tuple[Expression, ...]
    fields: tuple[Field, ...]
    function: Callable[..., Iterable[Row]] = field(compare=False)
    strict: bool = True
    is_scalar: bool = False  # The only row holds the only argument, which is the call of an ordinary function.
    stored: Operation | None = None  # for a stored function, its call without the arguments, which shows its effects
    reads_keys: bool = False  # In place of its rows, `function` returns the `KeyScan` that reads them.

    def __str__(self) -> str:
        return f"{self.name}({', '.join(map(str, self.arguments))})"


class ProjectSet(Record):
    """Each source row, combined with the first rows of all `calls`, then with their second rows, and so on.

    A call that has run out of rows is padded with NULLs. `ordinality`, if set, numbers the rows of each source row.
    """

    source: "Node"
    calls: tuple[SetCall, ...]
    ordinality: Field | None = None

    @property
    def arguments(self) -> tuple[Expression, ...]:
        """The arguments of all calls."""
        return tuple(each for call in self.calls for each in call.arguments)

    @property
    def results(self) -> tuple[Field, ...]:
        """The fields of the calls, then the ordinality."""
        results = (each for call in self.calls for each in call.fields)
        return (*results, *(() if self.ordinality is None else (self.ordinality,)))

    @property
    def fields(self) -> tuple[Field, ...]:
        """The output fields: those of the source, then the results."""
        return (*self.source.fields, *self.results)


class Lateral(Record):
    """A join of each source row with the rows that `query` has for it. With `outer`, NULLs stand in if it has none.

    `query` receives `arguments`, which are evaluated on the source row, as the parameters at `positions`. If the node
    stands for a join, `equal_fields` has the equalities of its condition, which has moved into `query`.
    """

    source: "Node"
    query: "Node"
    arguments: tuple[Expression, ...]
    positions: tuple[int, ...]
    outer: bool
    equal_fields: tuple[tuple[Field, Field], ...] = ()

    @property
    def fields(self) -> tuple[Field, ...]:
        """The output fields: those of the source, then those of the query."""
        return (*self.source.fields, *self.query.fields)


class CheckConstraints(Record):
    """The CHECK constraints for written rows. The conditions use `fields`, the columns of a complete row."""

    fields: tuple[Field, ...]
    conditions: tuple[tuple[Check, Expression], ...]


class OnConflictUpdate(Record):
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


class OnConflict(Record):
    """An ON CONFLICT clause on the unique indexes in `targets`. `update` is None for DO NOTHING.

    `alternative` is `replace` or `ignore` for INSERT OR REPLACE and INSERT OR IGNORE.
    """

    targets: tuple[Index, ...]
    update: OnConflictUpdate | None = None
    alternative: str = ""


class Returning(Record):
    """A RETURNING clause with the result column names `names`.

    `expressions` use `fields`, which hold the new row, or the old row for a DELETE. They end with `others`, the
    columns of the tables in FROM or USING, with which each source row ends too. An upsert can have `xmax` there.
    """

    fields: tuple[Field, ...]
    expressions: tuple[Expression, ...]
    names: tuple[str, ...]
    others: tuple[Field, ...] = ()


@dataclass(frozen=True, slots=True)
class GeneratedValue:
    """A column in which the NULLs of an INSERT's source stand for values from `sequence`, or from the table's counter.

    If `is_row_key` is true, the values also avoid the keys that were given explicitly. `sets_lastval` is false if
    a later column draws too.
    """

    position: int
    sequence: str
    is_row_key: bool
    sets_lastval: bool = True


class Insert(Record):
    """An INSERT. The source produces complete rows in table column order."""

    table: Table
    source: "Node"
    checks: CheckConstraints | None = None
    conflict: OnConflict | None = None
    returning: Returning | None = None
    generated: tuple[GeneratedValue, ...] = ()

    @property
    def indexes(self) -> tuple[Index, ...]:
        """The indexes whose entries change."""
        return self.table.indexes


class Update(Record):
    """An UPDATE. Each source row has the old values at `old_positions`, followed by the complete new row.

    `indexes` lists the indexes whose entries change. `old_positions` has the primary key, then their columns. If
    the source is `joined` with other tables, it can produce a row more than once, and only the first counts.
    """

    table: Table
    source: "Node"
    old_positions: tuple[int, ...]
    indexes: tuple[Index, ...]
    checks: CheckConstraints | None = None
    returning: Returning | None = None
    joined: bool = False
    set_positions: tuple[int, ...] = ()


class Delete(Record):
    """A DELETE. Each source row has the values at `old_positions`: primary key, index and RETURNING columns."""

    table: Table
    source: "Node"
    old_positions: tuple[int, ...]
    returning: Returning | None = None
    joined: bool = False

    @property
    def indexes(self) -> tuple[Index, ...]:
        """The indexes whose entries change."""
        return self.table.indexes


class Merge(Record):
    """A MERGE. Its source has one column, which is NULL for a row that causes no change.

    Any other value is a tuple: a position in `actions`, followed by a source row for that write. The sources of the
    actions are empty, and only describe those rows.
    """

    table: Table
    source: "Node"
    actions: tuple[Insert | Update | Delete, ...]
    returning: None = None


Leaf = Scan | Values | SystemScan | Series | WorkTable
CachedScan = Materialize | AdaptiveScan
Unary = Project | Filter | Sort | Limit | Lock | GroupBy | Window | Distinct | DistinctOn | ProjectSet | CachedScan
Binary = Join | SetOperation | Recursive
Correlated = Apply | Lateral
Node = Leaf | Unary | Binary | Correlated  # the nodes that produce rows
RowWrite = Insert | Update | Delete
Write = RowWrite | Merge
Root = Node | Write


def children(node: Root) -> list[Node]:
    """Return the child nodes of `node`."""
    allow_pause()
    if isinstance(node, Leaf):
        return []
    if isinstance(node, Binary):
        return [node.left, node.right]
    return [node.source, node.query] if isinstance(node, Correlated) else [node.source]


def row_expressions(node: Unary | Correlated) -> Iterable[Expression | None]:
    """Return the expressions that a node evaluates on the rows of its source."""
    match node:
        case Project():
            return node.expressions
        case Filter():
            return (node.condition,)
        case Limit() | AdaptiveScan():
            return ()
        case Sort():
            return (key.field for key in node.keys)
        case GroupBy():
            return (*node.keys, *(each.argument for each in node.aggregates))
        case Distinct():
            return (key.field for key in node.order)
        case Lock():
            return (field for each in node.targets for field in each.key)
        case Materialize() | DistinctOn():
            return node.keys
        case Window():
            return _window_inputs(node)
        case Apply():
            return (*node.arguments, node.guard)
    return node.arguments


def _window_inputs(node: Window) -> list[Expression | None]:
    inputs: list[Expression | None] = [*node.partition, *(each.field for each in node.order)]
    for call in node.calls:
        start, end = call.frame.start, call.frame.end
        inputs += (*call.arguments, start.offset, start.key, end.offset, end.key)
        inputs.append(None if call.aggregate is None else call.aggregate.argument)
    return inputs


def walk(node: Root) -> Iterator[Root]:
    """Yield `node` and all nodes below it."""
    stack: list[Root] = [node]
    while stack:
        yield (node := stack.pop())
        stack += children(node)


def contains(node: Root, kind: type[Node]) -> bool:
    """Return whether a plan has a node of some kind."""
    return any(isinstance(each, kind) for each in walk(node))


def contents(part: object, within_expressions: bool = True) -> Iterator[object]:
    """Yield the nodes of a plan, or of any part of one, and its expressions other than fields."""
    stack = [part]
    while stack:
        allow_pause()
        each = stack.pop()
        if isinstance(each, tuple):
            stack += each
        elif isinstance(each, Operation):
            yield each
            stack += each.arguments if within_expressions else ()
        elif isinstance(each, (Parameter, Constant)):
            yield each
        elif not isinstance(each, _OPAQUE) and is_dataclass(each):
            yield each
            stack += [getattr(each, name) for name in each.__dataclass_fields__ if not name.endswith("fields")]


_OPAQUE = (Field, Table, Index)
NODE_BYTES = 1_500  # of a plan node or an aggregate, with its generated function
OPERATION_BYTES = 400  # with its generated code


def estimate_bytes(part: object) -> int:
    """Estimate the memory of a compiled plan. Views, WITH queries and folded constants make it far exceed its text."""
    size = 0
    for each in contents(part):
        if isinstance(each, (Constant, Parameter)):
            size += estimate_row_bytes((each.value,) if isinstance(each, Constant) else ())
        elif isinstance(each, Operation):
            size += OPERATION_BYTES
        else:
            fields = each.all_fields if isinstance(each, Scan) else each.fields if isinstance(each, Project) else ()
            size += NODE_BYTES + estimate_row_bytes(()) * len(fields)
    return size


def operations_in(part: object) -> Iterator[Operation]:
    """Yield the operations of a plan, or of any part of one, at all depths."""
    return (each for each in contents(part) if isinstance(each, Operation))


def parameters_in(part: object) -> set[int]:
    """Return the positions of the parameters that a plan, or any part of one, uses."""
    return {each.position for each in contents(part) if isinstance(each, Parameter)}


def uses_parameters(part: object, positions: Collection[int]) -> bool:
    """Return whether a plan, or any part of one, uses a parameter at one of `positions`."""
    return bool(positions) and not parameters_in(part).isdisjoint(positions)


def work_tables_read(node: Root) -> set[int]:
    """Return the parameter positions of the work tables that a plan reads."""
    return {each.position for each in walk(node) if isinstance(each, WorkTable)}


def reads_work_table(node: Root) -> bool:
    """Return whether the rows of `node` differ between the iterations of the enclosing recursive query."""
    if isinstance(node, (WorkTable, Recursive)):
        return isinstance(node, WorkTable) or reads_work_table(node.left)
    return any(map(reads_work_table, children(node)))


Measure = Callable[[Sequence[Value]], float | None]  # see sql_lite_frontend/optimizer/estimates/knowledge.py


@dataclass(frozen=True, slots=True)
class PreparedPlan:
    """An optimized plan, with the names of its result columns.

    `init_plans` are evaluated first. `extra_params` is the number of internal parameters that follow the caller's.
    `environment` is the position of the one that holds the `Environment`, if the plan reads the clock or is random.
    `statistics` holds those for which the plan was chosen, or None if unknown. `uses_session` means that it calls
    `nextval` or another function of the session. `param_types` includes the types inferred for UNKNOWN parameters.
    """

    root: Root
    columns: tuple[str, ...]
    init_plans: tuple[InitPlan, ...]
    extra_params: int
    environment: int | None = None
    statistics: tuple[tuple[Table, TableStatistics | None], ...] = ()
    uses_session: bool = False
    param_types: tuple[TypeInfo, ...] = ()
    may_wait: bool = True  # whether one of its calls of the session needs a stack
    takes_locks: bool = False  # whether it has a locking clause
    calls_routines: bool = False  # whether an expression calls a stored function
    runs_code: bool = False  # whether it does, or writes a table with triggers
    builtin_calls: frozenset[str] = frozenset()  # the names that were bound without a look at the stored functions
    tables: tuple[Table, ...] = ()  # those that it reads or writes
    targets: tuple[Table, ...] = ()  # the table of each of its writes
    calls_table_function: bool = False  # whether it calls a volatile function that may use tables
    calls_stable_reader: bool = False  # whether it calls any other function that may do so
    session_use: SessionUse = NO_USE  # that of all its expressions and their stored functions
    contested_settings: SessionUse = NO_USE  # the result of the function of that name in `effects`
    hidden_table: str = ""  # the name of a table whose rows row-level security hides
    names_user_type: bool = False  # whether a cast or a parameter has an enum type, a composite type or a domain
    measures: tuple[Measure, ...] = ()  # the estimates that depend on the values of the parameters
    held_bytes: int = 0  # the result of `estimate_bytes`, for the plan of a client's statement

    @property
    def write(self) -> Write:
        """The root of a statement that modifies rows."""
        assert isinstance(self.root, Write), "the statement must be a write"
        return self.root


NO_PLAN = PreparedPlan(NO_ROWS, (), (), 0)
