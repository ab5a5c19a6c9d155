"""The operators for set-returning functions and LATERAL. They compute a batch only when it is requested."""

from collections.abc import Iterable, Iterator
from itertools import islice, zip_longest

from argosy.node.base.coroutine import Coro
from argosy.sql.base.limits import BATCH_ROWS
from argosy.sql.base.rows import Row, Rows
from argosy.sql.executor.operators import ExecutionContext, Operator, OperatorFactory
from argosy.sql.expression.compiler import BatchFunction, compile_projection
from argosy.sql.planner import plan


class ProjectSetOperator:
    """An operator that combines each source row with the rows that functions return for it."""

    def __init__(
        self, execution: ExecutionContext, source: Operator, node: plan.ProjectSet, arguments: list[BatchFunction]
    ) -> None:
        self._execution = execution
        self._source = source
        self._node = node
        self._arguments = arguments
        self._pending: Iterator[Row] = iter(())
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows."""
        output = list(islice(self._pending, BATCH_ROWS))
        if not output:
            if (rows := (yield from self._source.next())) is None:
                self.exhausted = True
                return None
            self._pending = (each for row in rows for each in self._expand(row))
            output = list(islice(self._pending, BATCH_ROWS))
        self.exhausted = self._source.exhausted and len(output) < BATCH_ROWS
        yield from self._execution.workspace.pace(len(output), self._execution.transaction)
        return output

    def _expand(self, row: Row) -> Iterable[Row]:
        calls, results = self._node.calls, []
        for call, arguments in zip(calls, self._arguments, strict=True):
            (values,) = arguments([row], self._execution.params)
            results.append(() if call.strict and None in values else call.function(*values))
        if len(calls) == 1:
            rows = (row + each for each in results[0])
        else:
            padding = [(None,) * len(call.fields) for call in calls]
            rows = (sum(map(_or_padding, parts, padding), row) for parts in zip_longest(*results))
        return rows if self._node.ordinality is None else ((*each, number) for number, each in enumerate(rows, 1))


def _or_padding(part: Row | None, padding: Row) -> Row:
    return padding if part is None else part


def build_project_set(node: plan.ProjectSet, source: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for a ProjectSet node."""
    arguments = [compile_projection(call.arguments, node.source.fields) for call in node.calls]
    return lambda execution: ProjectSetOperator(execution, source(execution), node, arguments)


class LateralJoin:
    """An operator that runs a query for each source row, and combines the row with each of its results."""

    def __init__(
        self,
        execution: ExecutionContext,
        source: Operator,
        node: plan.Lateral,
        arguments: BatchFunction,
        query: OperatorFactory,
    ) -> None:
        self._execution = execution
        self._source = source
        self._positions = node.positions
        self._padding = (None,) * len(node.query.fields) if node.outer else None
        self._arguments = arguments
        self._query = query
        self._pending: Rows = []  # the source rows that wait for their turn, last first
        self._row: Row = ()
        self._running: Operator | None = None
        self._has_match = False
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows. Batches end with those of the source, so that none is read too early."""
        if self._running is None and not self._pending:
            if (rows := (yield from self._source.next())) is None:
                self.exhausted = True
                return None
            self._pending = rows[::-1]
        output = Rows()
        while len(output) < BATCH_ROWS and (self._running is not None or self._pending):
            running = self._running or self._start(self._pending.pop())
            if rows := (yield from running.next()):
                self._has_match = True
                output += [self._row + each for each in rows]
            if rows is None or running.exhausted:
                self._running = None
                if self._padding is not None and not self._has_match:
                    output.append(self._row + self._padding)
            yield from self._execution.workspace.pace(0, self._execution.transaction)
        self.exhausted = self._source.exhausted and self._running is None and not self._pending
        return output

    def _start(self, row: Row) -> Operator:
        params = list(self._execution.params)
        for position, value in zip(self._positions, self._arguments([row], params)[0], strict=True):
            params[position] = value
        self._row, self._has_match = row, False
        self._running = self._query(self._execution.with_params(params))
        return self._running


def build_lateral(node: plan.Lateral, source: OperatorFactory, query: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for a Lateral node."""
    arguments = compile_projection(node.arguments, node.source.fields)
    return lambda execution: LateralJoin(execution, source(execution), node, arguments, query)
