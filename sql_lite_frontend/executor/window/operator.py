"""The window operator, which appends the results of window functions to rows that are sorted for the window."""

from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import groupby
from operator import itemgetter

from argosy.node.base.coroutine import Coro
from argosy.sql.base.limits import BATCH_ROWS
from argosy.sql.base.rows import Row, Rows, Value
from argosy.sql.executor.operators import ExecutionContext, Operator, OperatorFactory
from argosy.sql.executor.spill.spool import Spool
from argosy.sql.executor.window.aggregates import BUSY, FrameAggregate
from argosy.sql.executor.window.frames import Partition, frame_parts
from argosy.sql.expression.nodes import Field
from argosy.sql.functions.windows import WINDOW_FUNCTIONS, Call, IndexedRows
from argosy.sql.planner import plan


class CompiledWindow:
    """The functions of a Window node."""

    def __init__(self, node: plan.Window) -> None:
        self._order = node.order
        self._positions = {field: position for position, field in enumerate(node.source.fields)}
        self.partition_key = _key_function([self._positions[each] for each in node.partition])
        self._order_key = _key_function([self._positions[each.field] for each in node.order])
        self._functions = [_compile_call(each, self._positions) for each in node.calls]

    def evaluate(self, partitions: Sequence[IndexedRows], params: Sequence[Value]) -> Iterator[Rows]:
        """Yield the rows of the partitions with their results, in batches of bounded work."""
        output: Rows = []
        for rows in partitions:
            partition = Partition(rows, self._positions, self._order, self._order_key, params)
            columns = [function(partition) for function in self._functions]
            for position in range(len(rows)):
                results = []
                for column in columns:
                    while (value := next(column)) is BUSY:
                        yield output
                        output = []
                    results.append(value)
                output.append((*rows[position], *results))
                if len(output) >= BATCH_ROWS:
                    yield output
                    output = []
        yield output


def _key_function(positions: Sequence[int]) -> Callable[[Row], Value]:
    return itemgetter(*positions) if positions else lambda row: None


def _compile_call(call: plan.WindowCall, positions: Mapping[Field, int]) -> Callable[[Partition], Iterator[Value]]:
    if call.aggregate is not None:
        return FrameAggregate(call.aggregate, call.frame, positions)
    compute = WINDOW_FUNCTIONS[call.name].compute
    arguments = tuple(positions[each] for each in call.arguments)
    return lambda partition: compute(partition, Call(arguments, frame_parts(partition, call.frame)))


class WindowOperator:
    """An operator that stores one partition at a time, and evaluates it once the next one begins."""

    def __init__(self, execution: ExecutionContext, source: Operator, window: CompiledWindow) -> None:
        self._execution = execution
        self._source: Operator | None = source
        self._window = window
        self._current = execution.spool()
        self._evaluated: Spool | None = None  # It keeps the reservation of the previous partition's rows.
        self._current_key: Value = None
        self._output: Iterator[Rows] = iter(())
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows with their results."""
        while (batch := next(self._output, None)) is None:
            if self._source is None:
                self.exhausted = True
                return None
            rows = yield from self._source.next()
            if rows is None:
                self._source = None
            complete = self._take_current() if rows is None else self._split(rows)
            self._output = self._window.evaluate(complete, self._execution.params)
        yield from self._execution.workspace.pace(max(4 * len(batch), BATCH_ROWS // 4), self._execution.transaction)
        return batch

    def _split(self, rows: Rows) -> list[IndexedRows]:
        """Add a batch, and return the partitions that it completes."""
        groups = deque((key, list(group)) for key, group in groupby(rows, self._window.partition_key))
        if groups and groups[0][0] == self._current_key:
            self._current.append(groups.popleft()[1])
        if not groups:
            return []
        complete = self._take_current()
        self._current_key, last = groups.pop()
        self._current.append(last)
        return [*complete, *(group for _, group in groups)]

    def _take_current(self) -> list[IndexedRows]:
        self._evaluated, self._current = self._current, self._execution.spool()
        spool = self._evaluated
        return [spool.head if len(spool.head) == len(spool) else spool] if spool else []


def build_window(node: plan.Window, source: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for a Window node."""
    window = CompiledWindow(node)
    return lambda execution: WindowOperator(execution, source(execution), window)
