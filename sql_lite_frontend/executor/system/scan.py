"""The operator that reads a system table."""

from collections.abc import Iterator

from argosy.sql.base.limits import BATCH_ROWS
from argosy.sql.base.rows import Rows
from argosy.sql.executor.operators import ExecutionContext, OperatorFactory, PacedScan
from argosy.sql.expression.compiler import compile_scalar
from argosy.sql.planner.plan import SystemScan
from argosy.sql.storage.index_entries import tuple_getter


def build_system_scan(node: SystemScan) -> OperatorFactory:
    """Return the operator factory for a SystemScan node."""
    environment, values = compile_scalar(node.environment), [compile_scalar(each) for each in node.values]
    keys, positions = (tuple(each.position for each in fields) for fields in (node.keys, node.fields))
    project = tuple_getter(positions) if positions else lambda _: ()

    def batches(execution: ExecutionContext) -> Iterator[Rows]:
        table = environment(execution.params).session("system_table", node.schema, node.name)
        rows = table.rows and table.find(keys, tuple(value(execution.params) for value in values))
        for start in range(0, len(rows), BATCH_ROWS):
            yield list(map(project, rows[start : start + BATCH_ROWS]))

    return lambda execution: PacedScan(execution, batches(execution))
