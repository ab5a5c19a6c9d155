"""Operators: a plan's nodes at work. Each hands on rows in batches, when it is asked; all that may wait is a flow.

    rows = yield from operator.next()      # a list of tuples, maybe empty; None at the end

Owns filters, projections, sorts and limits; a node's functions are generated once, when its plan is prepared, and
shared by all of its executions. Does not own where rows come from (sql_lite_frontend/executor/scan.py), joins and groups
(sql_lite_frontend/executor/join.py, sql_lite_frontend/executor/aggregation.py). Read next: sql_lite_frontend/executor/scan.py.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from operator import itemgetter
from typing import Any, Protocol

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import BATCH_ROWS, OPERATOR_MEMORY_MAX, ROW_OVERHEAD_BYTES
from argosy.sql.expression.compiler import BatchFunction, Rows, compile_filter, compile_projection, compile_scalar
from argosy.sql.expression.nodes import Expression
from argosy.sql.planner import plan
from argosy.txn.client.transaction import KvTransaction


@dataclass(slots=True)
class ExecutionContext:
    """One execution of a plan: the transaction that it reads in, the parameters, and tables kept for subqueries."""

    transaction: KvTransaction
    params: Sequence[Any]
    materialized: dict[int, Any] = field(default_factory=dict)


class Operator(Protocol):
    """A node at work. `over`: nothing more will come, as far as it knows."""

    exhausted: bool

    def next(self) -> Coro[Rows | None]:
        """The next rows; None at the end."""
        ...


OperatorFactory = Callable[[ExecutionContext], Operator]


class MemoryTracker:
    """What an operator holds in memory, estimated: the first row of each batch stands for the others."""

    def __init__(self, label: str) -> None:
        self._label = label
        self._bytes = 0

    def add(self, rows: Sequence[tuple[Any, ...]]) -> None:
        """More rows are held. Raises 53200."""
        if rows:
            self._bytes += len(rows) * estimate_row_bytes(rows[0])
            if self._bytes > OPERATOR_MEMORY_MAX:
                hint = "narrow the statement, or order it by the primary key"
                raise SqlError(
                    "53200", f"{self._label} holds at most {OPERATOR_MEMORY_MAX >> 20} MiB of rows", hint=hint
                )


def estimate_row_bytes(row: tuple[Any, ...]) -> int:
    """About so many bytes are a row in memory."""
    return ROW_OVERHEAD_BYTES + sum(len(each) if isinstance(each, str | bytes) else 32 for each in row)


# -- one row after another -------------------------------------------------------------------------------------------


class MapOperator:
    """Each batch through a function: a filter, or a projection."""

    def __init__(self, execution: ExecutionContext, source: Operator, function: BatchFunction) -> None:
        self._params = execution.params
        self._source = source
        self._function = function
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """The function's rows."""
        rows = yield from self._source.next()
        self.exhausted = self._source.exhausted
        return None if rows is None else self._function(rows, self._params)


class HashDistinct:
    """Each row once."""

    def __init__(self, source: Operator) -> None:
        self._source = source
        self._seen: dict[tuple[Any, ...], None] = {}
        self._memory = MemoryTracker("DISTINCT")
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """The rows not seen before."""
        rows = yield from self._source.next()
        self.exhausted = self._source.exhausted
        if rows is None:
            return None
        seen = self._seen
        fresh = [row for row in dict.fromkeys(rows) if row not in seen]
        seen.update(dict.fromkeys(fresh))
        self._memory.add(fresh)
        return fresh


class Append:
    """All rows of the left side, then all of the right."""

    def __init__(self, left: Operator, right: Operator) -> None:
        self._inputs = [left, right]
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """The next rows."""
        while self._inputs:
            rows = yield from self._inputs[0].next()
            if rows is None or self._inputs[0].exhausted:
                del self._inputs[0]
                self.exhausted = not self._inputs
            if rows is not None:
                return rows
        return None


class HashSetOp:
    """Rows of the left side by how often they are on the right, which is held in memory.

    `among`: those that are there, else those that are not. `all`: each there stands for one of the left only.
    """

    def __init__(self, left: Operator, right: Operator, intersect: bool, all_rows: bool) -> None:
        self._left, self._right = left, right
        self._intersect, self._all = intersect, all_rows
        self._counts: Counter[tuple[Any, ...]] | None = None
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """The next rows."""
        if self._counts is None:
            self._counts = yield from self._count_right()
        rows = yield from self._left.next()
        self.exhausted = self._left.exhausted
        if rows is None:
            return None
        counts, intersect = self._counts, self._intersect
        if not self._all:
            return [row for row in rows if (row in counts) is intersect]
        made: Rows = []
        for row in rows:
            present = counts.get(row, 0) > 0
            if present:
                counts[row] -= 1
            if present is intersect:
                made.append(row)
        return made

    def _count_right(self) -> Coro[Counter[tuple[Any, ...]]]:
        memory, counts = MemoryTracker("INTERSECT or EXCEPT"), Counter[tuple[Any, ...]]()
        while (rows := (yield from self._right.next())) is not None:
            memory.add([row for row in dict.fromkeys(rows) if row not in counts])
            counts.update(rows)
        return counts


class LimitOperator:
    """Some rows from the start."""

    def __init__(self, source: Operator, limit: int | None, offset: int) -> None:
        self._source = source
        self._remaining = limit
        self._skip = offset
        self.exhausted = limit == 0

    def next(self) -> Coro[Rows | None]:
        """The next rows within the limit."""
        if self.exhausted:
            return None
        rows = yield from self._source.next()
        if rows is None:
            self.exhausted = True
            return None
        skipped = min(self._skip, len(rows))
        self._skip -= skipped
        rows = rows[skipped:] if self._remaining is None else rows[skipped : skipped + self._remaining]
        if self._remaining is not None:
            self._remaining -= len(rows)
        self.exhausted = self._source.exhausted or self._remaining == 0
        return rows


# -- sort ------------------------------------------------------------------------------------------------------------


def make_sorter(keys: Sequence[plan.SortKey], positions: Sequence[int]) -> Callable[[Rows], None]:
    """What sorts rows in place: by the last key first, as sorting is stable."""
    steps = []
    for key, position in reversed(list(zip(keys, positions, strict=True))):
        sort_key: Callable[[Any], Any] = itemgetter(position)
        if key.field.nullable:
            sort_key = _nullable_sort_key(position, key.nulls_first is not key.descending)
        steps.append((sort_key, key.descending))

    def sort(rows: Rows) -> None:
        for sort_key, reverse in steps:
            rows.sort(key=sort_key, reverse=reverse)

    return sort


def _nullable_sort_key(position: int, nulls_smallest: bool) -> Callable[[Any], Any]:
    null, other = ((0,), 1) if nulls_smallest else ((1,), 0)
    return lambda row: null if row[position] is None else (other, row[position])


class SortOperator:
    """All rows, in order; of few wanted ones only as many are kept."""

    def __init__(self, source: Operator, sort: Callable[[Rows], None], limit_hint: int | None) -> None:
        self._source = source
        self._sort = sort
        self._limit_hint = limit_hint if limit_hint is not None and limit_hint <= BATCH_ROWS else None
        self._rows: Rows | None = None
        self._position = 0
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """The next rows in order."""
        if self._rows is None:
            self._rows = yield from self._read_and_sort()
        some = self._rows[self._position : self._position + BATCH_ROWS]
        self._position += len(some)
        self.exhausted = self._position >= len(self._rows)
        return some or None

    def _read_and_sort(self) -> Coro[Rows]:
        memory, kept = MemoryTracker("a sort"), Rows()
        while (rows := (yield from self._source.next())) is not None:
            kept += rows
            if self._limit_hint is None:
                memory.add(rows)
            elif len(kept) > self._limit_hint + BATCH_ROWS:
                self._sort(kept)
                del kept[self._limit_hint :]
        self._sort(kept)
        return kept


# -- from plans ------------------------------------------------------------------------------------------------------


def compile_row_count(expression: Expression | None, clause: str) -> Callable[[Sequence[Any]], int | None]:
    """A LIMIT or OFFSET as a function of the parameters; None: there is none."""
    if expression is None:
        return lambda params: None
    function = compile_scalar(expression)

    def number(params: Sequence[Any]) -> int | None:
        value: int | None = function(params)
        if value is not None and value < 0:
            raise SqlError("22023", f"{clause} is {value}, below zero")
        return value

    return number


def compile_map(node: plan.Filter | plan.Project) -> BatchFunction | None:
    """What a filter or a projection does with each batch; None: nothing."""
    if isinstance(node, plan.Filter):
        return compile_filter(node.condition, node.source.fields)
    if node.expressions == node.source.fields:
        return None
    return compile_projection(node.expressions, node.source.fields)


def build_set_operation(node: plan.SetOperation, left: OperatorFactory, right: OperatorFactory) -> OperatorFactory:
    """A UNION ALL, INTERSECT or EXCEPT."""
    if node.operator == "union":
        return lambda execution: Append(left(execution), right(execution))
    intersect = node.operator == "intersect"

    def make(execution: ExecutionContext) -> Operator:
        chosen = HashSetOp(left(execution), right(execution), intersect, node.all)
        return chosen if node.all else HashDistinct(chosen)

    return make


def build_sort(node: plan.Sort, source: OperatorFactory) -> OperatorFactory:
    """A sort."""
    sort = make_sorter(node.keys, [node.fields.index(key.field) for key in node.keys])
    limit_hint = compile_row_count(node.limit_hint, "LIMIT")
    return lambda execution: SortOperator(source(execution), sort, limit_hint(execution.params))


def build_limit(node: plan.Limit, source: OperatorFactory) -> OperatorFactory:
    """A limit."""
    limit, offset = compile_row_count(node.limit, "LIMIT"), compile_row_count(node.offset, "OFFSET")
    return lambda execution: LimitOperator(source(execution), limit(execution.params), offset(execution.params) or 0)
