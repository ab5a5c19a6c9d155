"""The operators that make use of sorted inputs: incremental sort, streaming aggregation and the merge of UNION ALL."""

from bisect import bisect_right
from collections.abc import Callable, Sequence

from argosy.node.base.coroutine import Coro
from argosy.sql.base.rows import Row, Rows
from argosy.sql.executor.aggregation import CompiledAggregation, HashAggregate
from argosy.sql.executor.operators import ExecutionContext, Operator, OperatorFactory, compile_row_count
from argosy.sql.executor.query.distinct import HashDistinct
from argosy.sql.executor.query.sort import RowOrder, SortOperator
from argosy.sql.expression.compiler import BatchFunction, compile_projection
from argosy.sql.planner import plan

Blocking = Callable[[ExecutionContext, Operator], Operator]  # It creates an operator that reads all of its input.


class _Segment:
    """The next rows of a sorted source, up to the end of a run of equal keys. `rest` holds those read beyond it."""

    def __init__(self, execution: ExecutionContext, source: Operator, keys: BatchFunction, rest: Rows) -> None:
        self._params = execution.params
        self._source = source
        self._keys = keys
        self._key: Row | None = None  # that of the first row
        self.rest = rest
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows."""
        rows = None if self.exhausted else self.rest or (yield from self._source.next())
        if not rows:
            return rows
        keys = self._keys(rows, self._params)
        self._key = self._key or keys[0]
        end = len(rows) if self._source.exhausted or keys[-1] == self._key else keys.index(keys[-1])
        self.rest = rows[end:]
        self.exhausted = bool(self.rest) or self._source.exhausted
        return rows[:end]


class BySegments:
    """An operator that applies a blocking one to each segment of its source, and so emits rows before the end."""

    def __init__(self, execution: ExecutionContext, source: Operator, keys: BatchFunction, blocking: Blocking) -> None:
        self._execution = execution
        self._source = source
        self._keys = keys
        self._blocking = blocking
        self._begin([])
        self.exhausted = False

    def _begin(self, rest: Rows) -> None:
        self._segment = _Segment(self._execution, self._source, self._keys, rest)
        self._output = self._blocking(self._execution, self._segment)

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows."""
        while (rows := (yield from self._output.next())) is None and self._segment.rest:
            self._begin(self._segment.rest)
        self.exhausted = self._output.exhausted and not self._segment.rest
        return rows


class MergeAppend:
    """An operator that merges two sorted inputs."""

    def __init__(self, inputs: Sequence[Operator], order: RowOrder) -> None:
        self._loaded = {each: Rows() for each in inputs}
        self._order = order
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the loaded rows that no unread row can precede."""
        for source, loaded in list(self._loaded.items()):
            while not loaded and (rows := (yield from source.next())) is not None:
                loaded += rows
            if not loaded:
                del self._loaded[source]
        if not self._loaded:
            self.exhausted = True
            return None
        bound = min(self._order.key(each[-1]) for each in self._loaded.values())
        output = Rows()
        for loaded in self._loaded.values():
            count = bisect_right(loaded, bound, key=self._order.key)
            output += loaded[:count]
            del loaded[:count]
        self._order.sort(output)
        return output


def _row_order(node: plan.Node, keys: Sequence[plan.SortKey]) -> RowOrder:
    return RowOrder(keys, [node.fields.index(each.field) for each in keys])


def build_sort(node: plan.Sort, source: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for a Sort node."""
    order = _row_order(node, node.keys)
    limit_hint = compile_row_count(node.limit_hint, "LIMIT")

    def sort(execution: ExecutionContext, rows: Operator) -> Operator:
        return SortOperator(execution, rows, order, limit_hint(execution.params))

    if not node.presorted:
        return lambda execution: sort(execution, source(execution))
    keys = compile_projection([each.field for each in node.keys[: node.presorted]], node.fields)
    return lambda execution: BySegments(execution, source(execution), keys, sort)


def build_ordered_groups(node: plan.GroupBy | plan.Distinct, source: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for a node with an order. It sorts each segment, which a spill can have shuffled."""
    order = _row_order(node, node.order)
    values = node.keys if isinstance(node, plan.GroupBy) else node.fields
    keys = compile_projection([values[node.fields.index(each.field)] for each in node.order], node.source.fields)
    aggregation = CompiledAggregation(node) if isinstance(node, plan.GroupBy) else None

    def group(execution: ExecutionContext, rows: Operator) -> Operator:
        groups = HashAggregate(execution, rows, aggregation) if aggregation else HashDistinct(execution, rows)
        return SortOperator(execution, groups, order, None)

    return lambda execution: BySegments(execution, source(execution), keys, group)


def build_merge_append(node: plan.SetOperation, left: OperatorFactory, right: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for a UNION ALL with an order."""
    order = _row_order(node, node.order)
    return lambda execution: MergeAppend((left(execution), right(execution)), order)
