"""The operator that reads a system table."""

from collections.abc import Callable, Iterator

from argosy.node.base.coroutine import Coro
from argosy.sql.base.arrays import Array
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import BATCH_ROWS, KEYS_MAX
from argosy.sql.base.rows import Rows, Value
from argosy.sql.executor.operators import ExecutionContext, Operator, OperatorFactory, PacedScan
from argosy.sql.executor.recovery import Recovery, avoidable_errors
from argosy.sql.expression.compiler import compile_scalar
from argosy.sql.expression.nodes import ImplicitField
from argosy.sql.expression.value_lists import InSet
from argosy.sql.planner import plan
from argosy.sql.storage.index_entries import tuple_getter


class _DeferredScan:
    """An operator whose source can be created only after other operators have run."""

    def __init__(self, start: Callable[[], Coro[Operator]]) -> None:
        self._start = start
        self._source: Operator | None = None
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows."""
        source = self._source = self._source or (yield from self._start())
        rows = yield from source.next()
        self.exhausted = source.exhausted
        return rows


def build_system_scan(node: plan.SystemScan, build: Callable[[plan.Node], OperatorFactory]) -> OperatorFactory:
    """Return the operator factory for a SystemScan node. `build` compiles the queries of its key sources."""
    environment = compile_scalar(node.environment)
    values = [compile_scalar(each) for each in node.values]
    keys = tuple(each.position for each in node.keys)
    sources = [(each.column, build(each.query)) for each in node.key_sources]
    avoids = avoidable_errors(node.key_sources)
    counts_rows = node.name == "pg_class" and any(each.name == "reltuples" for each in (*node.fields, *node.keys))
    has_xmin = any(isinstance(each, ImplicitField) and each.name == "xmin" for each in node.fields)
    project = tuple_getter(tuple(each.position for each in node.fields)) if node.fields else lambda _: ()

    def batches(execution: ExecutionContext, among: dict[str, set[Value]]) -> Iterator[Rows]:
        system = environment(execution.params).session("system")
        if (table := system.table(node.schema, node.name, counts_rows)) is None:
            return
        equal = tuple(value(execution.params) for value in values)
        rows = table(keys, equal, among)
        if has_xmin:
            xmin = system.xmin()
            rows = [(*row, xmin) for row in rows]
        for start in range(0, len(rows), BATCH_ROWS):
            yield list(map(project, rows[start : start + BATCH_ROWS]))

    def start_scan(execution: ExecutionContext) -> Coro[Operator]:
        among: dict[str, set[Value]] = {}
        for column, factory in sources:
            # The query itself reports an invalid value or name, if a row reaches the expression.
            with Recovery(execution.code_state, avoids):
                if (found := (yield from _collect(factory(execution)))) is not None:
                    among[column] = found & among.get(column, found)
        return PacedScan(execution, batches(execution, among))

    return lambda execution: _DeferredScan(lambda: start_scan(execution))


def _collect(source: Operator) -> Coro[set[Value] | None]:
    """Return the values of a key source other than NULL, or None if they are too many or a subquery has failed."""
    found: set[Value] = set()
    while (rows := (yield from source.next())) is not None:
        for (cell,) in rows:
            values = cell.items if isinstance(cell, Array) else cell.values if isinstance(cell, InSet) else (cell,)
            if isinstance(cell, SqlError) or len(found) + len(values) > KEYS_MAX:
                return None
            found.update(values)
    return found - {None}
