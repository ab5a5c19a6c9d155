"""The operator protocol, and the operators for filters, projections, DISTINCT, set operations, sorts and limits.

An operator executes one plan node. Its parent pulls rows from it in batches, through a coroutine:

    rows = yield from operator.next()      # a list of tuples, possibly empty; None at the end

The functions of a node are generated once, when the plan is compiled, and are shared by all executions.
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
    """The state of one execution of a plan: its transaction, its parameters and its materialized scans."""

    transaction: KvTransaction
    params: Sequence[Any]
    materialized: dict[int, Any] = field(default_factory=dict)


class Operator(Protocol):
    """A running plan node. `exhausted` is true once the operator knows that it has no more rows."""

    exhausted: bool

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows, or None at the end."""
        ...


OperatorFactory = Callable[[ExecutionContext], Operator]


class MemoryTracker:
    """An estimate of the memory that an operator holds. The first row of each batch represents the others."""

    def __init__(self, label: str) -> None:
        self._label = label
        self._bytes = 0

    def add(self, rows: Sequence[tuple[Any, ...]]) -> None:
        """Account for more rows. Raises 53200 if the total exceeds the limit."""
        if rows:
            self._bytes += len(rows) * estimate_row_bytes(rows[0])
            if self._bytes > OPERATOR_MEMORY_MAX:
                hint = "select fewer rows or columns, or order by the primary key"
                raise SqlError(
                    "53200", f"{self._label} exceeds the memory limit of {OPERATOR_MEMORY_MAX >> 20} MiB", hint=hint
                )


def estimate_row_bytes(row: tuple[Any, ...]) -> int:
    """Estimate the memory that a row takes, in bytes."""
    return ROW_OVERHEAD_BYTES + sum(len(each) if isinstance(each, str | bytes) else 32 for each in row)


# -- streaming operators ---------------------------------------------------------------------------------------------


class MapOperator:
    """An operator that applies a filter or a projection to each batch."""

    def __init__(self, execution: ExecutionContext, source: Operator, function: BatchFunction) -> None:
        self._params = execution.params
        self._source = source
        self._function = function
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next transformed batch."""
        rows = yield from self._source.next()
        self.exhausted = self._source.exhausted
        return None if rows is None else self._function(rows, self._params)


class HashDistinct:
    """An operator that removes duplicate rows."""

    def __init__(self, source: Operator) -> None:
        self._source = source
        self._seen: dict[tuple[Any, ...], None] = {}
        self._memory = MemoryTracker("DISTINCT")
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the rows of the next batch that have not been seen before."""
        rows = yield from self._source.next()
        self.exhausted = self._source.exhausted
        if rows is None:
            return None
        seen = self._seen
        new_rows = [row for row in dict.fromkeys(rows) if row not in seen]
        seen.update(dict.fromkeys(new_rows))
        self._memory.add(new_rows)
        return new_rows


class Append:
    """An operator that emits all rows of the left input, then all rows of the right input."""

    def __init__(self, left: Operator, right: Operator) -> None:
        self._inputs = [left, right]
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows."""
        while self._inputs:
            rows = yield from self._inputs[0].next()
            if rows is None or self._inputs[0].exhausted:
                del self._inputs[0]
                self.exhausted = not self._inputs
            if rows is not None:
                return rows
        return None


class HashSetOp:
    """An operator for INTERSECT and EXCEPT that holds the right input in memory.

    With `intersect` it emits the left rows that occur on the right, and otherwise those that do not. With `all_rows`,
    each right row matches only one left row.
    """

    def __init__(self, left: Operator, right: Operator, intersect: bool, all_rows: bool) -> None:
        self._left, self._right = left, right
        self._intersect, self._all = intersect, all_rows
        self._counts: Counter[tuple[Any, ...]] | None = None
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows."""
        if self._counts is None:
            self._counts = yield from self._count_right()
        rows = yield from self._left.next()
        self.exhausted = self._left.exhausted
        if rows is None:
            return None
        counts, intersect = self._counts, self._intersect
        if not self._all:
            return [row for row in rows if (row in counts) is intersect]
        output: Rows = []
        for row in rows:
            present = counts.get(row, 0) > 0
            if present:
                counts[row] -= 1
            if present is intersect:
                output.append(row)
        return output

    def _count_right(self) -> Coro[Counter[tuple[Any, ...]]]:
        memory, counts = MemoryTracker("INTERSECT or EXCEPT"), Counter[tuple[Any, ...]]()
        while (rows := (yield from self._right.next())) is not None:
            memory.add([row for row in dict.fromkeys(rows) if row not in counts])
            counts.update(rows)
        return counts


class LimitOperator:
    """An operator that applies OFFSET and LIMIT."""

    def __init__(self, source: Operator, limit: int | None, offset: int) -> None:
        self._source = source
        self._remaining = limit
        self._skip = offset
        self.exhausted = limit == 0

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows within the limit."""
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
    """Return a function that sorts rows in place. It runs one stable sort per key, last key first."""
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
    """An in-memory sort. With a small `limit_hint`, it keeps only the top rows."""

    def __init__(self, source: Operator, sort: Callable[[Rows], None], limit_hint: int | None) -> None:
        self._source = source
        self._sort = sort
        self._limit_hint = limit_hint if limit_hint is not None and limit_hint <= BATCH_ROWS else None
        self._rows: Rows | None = None
        self._position = 0
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of sorted rows."""
        if self._rows is None:
            self._rows = yield from self._read_and_sort()
        batch = self._rows[self._position : self._position + BATCH_ROWS]
        self._position += len(batch)
        self.exhausted = self._position >= len(self._rows)
        return batch or None

    def _read_and_sort(self) -> Coro[Rows]:
        memory, sorted_rows = MemoryTracker("a sort"), Rows()
        while (rows := (yield from self._source.next())) is not None:
            sorted_rows += rows
            if self._limit_hint is None:
                memory.add(rows)
            elif len(sorted_rows) > self._limit_hint + BATCH_ROWS:
                self._sort(sorted_rows)
                del sorted_rows[self._limit_hint :]
        self._sort(sorted_rows)
        return sorted_rows


# -- operator factories ----------------------------------------------------------------------------------------------


def compile_row_count(expression: Expression | None, clause: str) -> Callable[[Sequence[Any]], int | None]:
    """Compile a LIMIT or OFFSET into a function of the parameters, which returns None if the clause is absent."""
    if expression is None:
        return lambda params: None
    function = compile_scalar(expression)

    def number(params: Sequence[Any]) -> int | None:
        value: int | None = function(params)
        if value is not None and value < 0:
            raise SqlError("22023", f"{clause} cannot be negative (got {value})")
        return value

    return number


def compile_map(node: plan.Filter | plan.Project) -> BatchFunction | None:
    """Compile a filter or a projection into a batch function. Returns None for an identity projection."""
    if isinstance(node, plan.Filter):
        return compile_filter(node.condition, node.source.fields)
    if node.expressions == node.source.fields:
        return None
    return compile_projection(node.expressions, node.source.fields)


def build_set_operation(node: plan.SetOperation, left: OperatorFactory, right: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for UNION ALL, INTERSECT or EXCEPT."""
    if node.operator == "union":
        return lambda execution: Append(left(execution), right(execution))
    intersect = node.operator == "intersect"

    def make(execution: ExecutionContext) -> Operator:
        operator = HashSetOp(left(execution), right(execution), intersect, node.all)
        return operator if node.all else HashDistinct(operator)

    return make


def build_sort(node: plan.Sort, source: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for a Sort node."""
    sort = make_sorter(node.keys, [node.fields.index(key.field) for key in node.keys])
    limit_hint = compile_row_count(node.limit_hint, "LIMIT")
    return lambda execution: SortOperator(source(execution), sort, limit_hint(execution.params))


def build_limit(node: plan.Limit, source: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for a Limit node."""
    limit, offset = compile_row_count(node.limit, "LIMIT"), compile_row_count(node.offset, "OFFSET")
    return lambda execution: LimitOperator(source(execution), limit(execution.params), offset(execution.params) or 0)
