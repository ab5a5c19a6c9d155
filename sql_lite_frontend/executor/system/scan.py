"""The operator that reads a system table."""

from collections.abc import Callable, Iterator

from argosy.node.base.codec import replace_fields
from argosy.node.base.coroutine import Coro
from argosy.sql.base.arrays import Array
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import BATCH_ROWS, KEYS_MAX
from argosy.sql.base.rows import Rows, Value
from argosy.sql.base.system.relations import system_relations
from argosy.sql.executor.operators import ExecutionContext, Operator, OperatorFactory, PacedScan
from argosy.sql.executor.recovery import Recovery, avoidable_errors
from argosy.sql.expression.compiler import compile_scalar
from argosy.sql.expression.nodes import ImplicitField
from argosy.sql.expression.value_lists import InSet
from argosy.sql.planner import effects, plan
from argosy.sql.storage.index_entries import tuple_getter
lazy from argosy.sql.system.rows.tables import ROW_SOURCES, find_rows


def build_system_scan(node: plan.SystemScan, build: Callable[[plan.Node], OperatorFactory]) -> OperatorFactory:
    """Return the operator factory for a SystemScan node. `build` compiles the queries of its key sources."""
    relation = system_relations()[node.schema, node.name]
    environment = compile_scalar(node.environment)
    values = [compile_scalar(each) for each in node.values]
    keys = tuple(each.position for each in node.keys)
    sources = [(each.column, build(each.query)) for each in node.key_sources]
    avoids = avoidable_errors(node.key_sources)
    shows_positions = node.name == "pg_sequences" and effects.reads_positions(node)
    counts_rows = node.name == "pg_class" and any(each.name == "reltuples" for each in (*node.fields, *node.keys))
    has_xmin = any(isinstance(each, ImplicitField) and each.name == "xmin" for each in node.fields)
    project = tuple_getter(tuple(each.position for each in node.fields)) if node.fields else lambda _: ()

    def batches(execution: ExecutionContext) -> Iterator[Rows]:
        if node.name not in ROW_SOURCES:
            return
        system = environment(execution.params).session("system")
        if shows_positions:
            system.forget_outdated_rows(relation)
        among: dict[str, set[Value]] = {}
        for column, factory in sources:
            # The query itself reports an invalid value or name, if a row reaches the expression.
            with Recovery(execution.code_state, avoids):
                source = factory(replace_fields(execution, runs=1))  # A wait on the stack cannot share its requests.
                if (found := system.wait(_collect(source))) is not None:
                    among[column] = found & among.get(column, found)
        equal = tuple(value(execution.params) for value in values)
        rows = find_rows(relation, system, keys, equal, among, counts_rows)
        if has_xmin:
            xmin = system.xmin()
            rows = [(*row, xmin) for row in rows]
        for start in range(0, len(rows), BATCH_ROWS):
            yield list(map(project, rows[start : start + BATCH_ROWS]))

    return lambda execution: PacedScan(execution, batches(execution))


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
