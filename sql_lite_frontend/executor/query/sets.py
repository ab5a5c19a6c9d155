"""The operators for set-returning functions and LATERAL. They compute a batch only when it is requested."""

from collections import deque
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace
from itertools import islice, zip_longest

from argosy.node.base.coroutine import Coro
from argosy.sql.base.limits import BATCH_ROWS
from argosy.sql.base.rows import Row, Rows
from argosy.sql.executor.operators import ExecutionContext, Operator, OperatorFactory
from argosy.sql.executor.subquery import simultaneous_runs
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


class KeyScanOperator:
    """An operator that reads a call of `argosy_keys` or `argosy_mapping`. Each source row ends with its `KeyScan`."""

    def __init__(self, execution: ExecutionContext, source: Operator, is_numbered: bool) -> None:
        self._execution = execution
        self._source = source
        self._is_numbered = is_numbered
        self._pending = deque[Row]()
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the rows of the next page."""
        if not self._pending:
            self._pending += (rows := (yield from self._source.next())) or ()
            if not rows:
                self.exhausted = self._source.exhausted
                return rows
        row, scan = self._pending[0][:-1], self._pending[0][-1]
        first_number = scan.row_count + 1
        page: Rows = yield from self._execution.read(scan.next_page(self._execution.transaction))
        if scan.is_done:
            self._pending.popleft()
        self.exhausted = self._source.exhausted and not self._pending
        if self._is_numbered:
            page = [(*each, number) for number, each in enumerate(page, first_number)]
        yield from self._execution.workspace.pace(len(page), self._execution.transaction)
        return [row + each for each in page]


def build_project_set(node: plan.ProjectSet, source: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for a ProjectSet node."""
    arguments = [compile_projection(call.arguments, node.source.fields) for call in node.calls]
    if node.calls[0].reads_keys:
        scans, is_numbered = replace(node, ordinality=None), node.ordinality is not None
        return lambda execution: KeyScanOperator(
            execution, ProjectSetOperator(execution, source(execution), scans, arguments), is_numbered
        )
    return lambda execution: ProjectSetOperator(execution, source(execution), node, arguments)


@dataclass(slots=True)
class _Run:
    """The query for one source row, and its joined `rows` that wait to be emitted. A match removes the `padding`."""

    source_row: Row
    query: Operator
    padding: Row | None
    rows: Rows = field(default_factory=list)
    is_done: bool = False


class LateralJoin:
    """An operator that runs a query for each source row, and combines the row with each of its results.

    Up to `width` runs share the round trips for their first rows.
    """

    def __init__(
        self,
        execution: ExecutionContext,
        source: Operator,
        node: plan.Lateral,
        arguments: BatchFunction,
        query: OperatorFactory,
        width: int,
    ) -> None:
        self._execution = execution
        self._source = source
        self._positions = node.positions
        self._padding = (None,) * len(node.query.fields) if node.outer else None
        self._arguments = arguments
        self._query = query
        self._width = max(1, width // execution.runs)
        self._pending = deque[Row]()  # the source rows that wait for their turn
        self._runs = deque[_Run]()
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows. Batches end with those of the source, so that none is read too early."""
        if not self._runs and not self._pending:
            if (rows := (yield from self._source.next())) is None:
                self.exhausted = True
                return None
            self._pending += rows
        output = Rows()
        while len(output) < BATCH_ROWS and (self._runs or self._pending):
            if not self._runs:
                if output and self._width > 1:  # A limit above may spare the next round trip.
                    break
                yield from self._start_runs()
            run = self._runs[0]
            if not run.rows and not run.is_done:
                yield from self._advance(run)
            output += run.rows
            run.rows = []
            if run.is_done:
                self._runs.popleft()
        self.exhausted = self._source.exhausted and not self._runs and not self._pending
        return output

    def _start_runs(self) -> Coro[None]:
        rows = [self._pending.popleft() for _ in range(min(self._width, len(self._pending)))]
        for row, values in zip(rows, self._arguments(rows, self._execution.params), strict=True):
            execution = self._execution.for_outer_row(self._positions, values, len(rows))
            self._runs.append(_Run(row, self._query(execution), self._padding))
        yield from self._execution.finish_runs(list(map(self._advance, self._runs)))

    def _advance(self, run: _Run) -> Coro[None]:
        """Read from a run until it has rows or has ended."""
        while not run.rows and not run.is_done:
            rows = yield from run.query.next()
            run.is_done = rows is None or run.query.exhausted
            if rows:
                run.rows = [run.source_row + each for each in rows]
                run.padding = None
            elif run.is_done and run.padding is not None:
                run.rows = [run.source_row + run.padding]
            yield from self._execution.workspace.pace(0, self._execution.transaction)


def build_lateral(node: plan.Lateral, source: OperatorFactory, query: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for a Lateral node."""
    arguments = compile_projection(node.arguments, node.source.fields)
    width = simultaneous_runs(node.query)
    return lambda execution: LateralJoin(execution, source(execution), node, arguments, query, width)
