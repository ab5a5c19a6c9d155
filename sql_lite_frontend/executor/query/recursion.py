"""The operators for WITH RECURSIVE and generate_series. They compute a batch only when it is requested."""

from collections.abc import Iterator, Sequence
from itertools import islice

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import BATCH_ROWS
from argosy.sql.base.rows import Rows, Value
from argosy.sql.executor.operators import ExecutionContext, Operator, OperatorFactory, PacedScan
from argosy.sql.executor.spill.row_index import RowSet
from argosy.sql.expression.compiler import BatchFunction, compile_projection, compile_values
from argosy.sql.planner import plan


class RecursiveUnion:
    """An operator that emits the anchor's rows, and then runs the step on the latest rows until it produces none.

    The step finds those rows, the work table, in a parameter. Its joins keep their hash tables between iterations.
    """

    def __init__(
        self, execution: ExecutionContext, node: plan.Recursive, anchor: Operator, step: OperatorFactory
    ) -> None:
        self._params = list(execution.params)
        self._execution = execution.with_params(self._params)
        self._execution.hash_tables = {}
        self._position = node.position
        self._source, self._step = anchor, step
        self._seen = None if node.all else RowSet(execution.workspace)
        self._key = node.key
        self._produced = execution.spool()
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows."""
        while (rows := (yield from self._source.next())) is None:
            if not self._produced:
                self.exhausted = True
                return None
            self._params[self._position], self._produced = self._produced, self._execution.spool()
            self._source = self._step(self._execution)
        if self._seen is not None and self._key is not None:
            rows = [row for row in rows if self._seen.add_new([tuple(self._key(row))])]
        elif self._seen is not None:
            rows = self._seen.add_new(rows)
        self._produced.append(rows)
        return rows


def build_recursive(node: plan.Recursive, anchor: OperatorFactory, step: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for a Recursive node."""
    return lambda execution: RecursiveUnion(execution, node, anchor(execution), step)


class LazyScan:
    """An operator that reads the rows of a WITH query, and first computes them if no other has."""

    def __init__(self, execution: ExecutionContext, position: int) -> None:
        self._execution = execution
        self._position = position
        self._scan: PacedScan | None = None
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows."""
        if self._scan is None:
            spool = yield from self._execution.params[self._position].result()
            self._scan = PacedScan(self._execution, spool.batches())
        rows = yield from self._scan.next()
        self.exhausted = self._scan.exhausted
        return rows


def build_work_table(node: plan.WorkTable) -> OperatorFactory:
    """Return the operator factory for a WorkTable node."""
    if isinstance(node, plan.LazyWorkTable):
        return lambda execution: LazyScan(execution, node.position)
    return lambda execution: PacedScan(execution, execution.params[node.position].batches())


def build_series(node: plan.Series) -> OperatorFactory:
    """Return the operator factory for a Series node."""
    arguments = compile_values(((node.start, node.stop, node.step),))
    successor = compile_projection((node.successor,), node.successor_fields)

    def batches(params: Sequence[Value]) -> Iterator[Rows]:
        ((start, stop, step),) = arguments(params)
        if start is None or stop is None or step is None:
            return
        values = _series(start, stop, step, successor, params)
        while rows := list(zip(islice(values, BATCH_ROWS))):
            yield rows

    return lambda execution: PacedScan(execution, batches(execution.params))


def _series(
    start: Value, stop: Value, step: Value, successor: BatchFunction, params: Sequence[Value]
) -> Iterator[Value]:
    if type(start) is int and step:
        yield from range(start, stop + (1 if step > 0 else -1), step)
        return
    value, ascending = start, successor([(start, step)], params)[0][0] > start
    while True:
        ((following,),) = successor([(value, step)], params)
        if following == value or (following > value) is not ascending:
            raise SqlError("22023", "the step of generate_series does not advance the value", hint="use a larger step")
        if value > stop if ascending else value < stop:
            return
        yield value
        value = following
