"""Estimates of the rows that a plan produces and reads. They rest on table sizes, keys and fixed selectivities."""

from collections.abc import Mapping
from math import prod

from argosy.sql.expression.nodes import Constant, Expression, Operation
from argosy.sql.optimizer.index_selection import best_access_path
from argosy.sql.planner import plan
from argosy.sql.storage.catalog import Table
from argosy.sql.storage.statistics.model import TableStatistics

EQUALITY, RANGE, OTHER = 0.1, 0.35, 0.5  # the share of rows that passes each kind of condition
SELECTIVITIES = {"=": EQUALITY, "is_null": EQUALITY, "like": 0.15, "among": RANGE, "= any": RANGE, "<>": 1 - EQUALITY}
SELECTIVITIES |= dict.fromkeys(("<", "<=", ">", ">="), RANGE)
GROUPS_PER_ROW = 0.2
ROWS_PER_CALL = 100.0  # of a set-returning function
UNKNOWN_ROWS = 1_000.0
ROWS_MAX = 1e30  # This keeps the product of many tables finite.


class TableRows:
    """The sizes of tables by key prefix. `used` records those that a plan depends on, known or not."""

    def __init__(self, known: Mapping[bytes, TableStatistics]) -> None:
        self._known = known
        self.used: dict[bytes, tuple[Table, TableStatistics | None]] = {}

    def __call__(self, table: Table) -> int:
        """Return the estimated number of rows, which is at least 1."""
        known = self._known.get(table.prefix)
        self.used[table.prefix] = table, known
        return max(1, round(known.rows)) if known else 1


def selectivity(condition: Expression | None) -> float:
    """Estimate the share of rows for which `condition` is true."""
    if not isinstance(condition, Operation):
        return 1.0 if condition is None else OTHER
    match condition.name:
        case "and":
            return prod(map(selectivity, condition.arguments))
        case "or":
            return 1 - prod(1 - selectivity(each) for each in condition.arguments)
        case "not":
            return max(EQUALITY, 1 - selectivity(condition.arguments[0]))
        case "in":
            return min(OTHER, EQUALITY * (len(condition.arguments) - 1))
    return SELECTIVITIES.get(condition.name, OTHER)


def estimate(node: plan.Node, table_rows: TableRows) -> tuple[float, float]:
    """Return the number of rows that `node` produces, and the number that it reads to do so."""
    if isinstance(node, plan.Scan):
        return _estimate_scan(best_access_path(node), table_rows(node.table))
    if isinstance(node, plan.Values):
        return len(node.rows), 0.0
    inputs = [estimate(each, table_rows) for each in plan.children(node)]
    counts, read = [rows for rows, _ in inputs], sum(each for _, each in inputs)
    return min(max(1.0, _output_rows(node, counts)), ROWS_MAX), read


def _output_rows(node: plan.Node, counts: list[float]) -> float:
    match node:
        case plan.Filter():
            return counts[0] * selectivity(node.condition)
        case plan.Join():
            return prod(counts) if node.condition is None else max(counts)
        case plan.GroupBy():
            return counts[0] * GROUPS_PER_ROW if node.keys else 1.0
        case plan.Limit(limit=Constant(int(limit))):
            return min(counts[0], limit)
        case plan.SetOperation(operator="union"):
            return sum(counts)
        case plan.Series(start=Constant(int(start)), stop=Constant(int(stop)), step=Constant(int(step))) if step:
            return (stop - start) / step
        case plan.SystemScan():
            return UNKNOWN_ROWS * EQUALITY ** len(node.keys)
        case plan.Lateral():
            return prod(counts)
        case plan.ProjectSet():
            return counts[0] * ROWS_PER_CALL
        case plan.Series() | plan.Recursive():
            return UNKNOWN_ROWS
    return counts[0] if counts else 1.0


def _estimate_scan(scan: plan.Scan, size: int) -> tuple[float, float]:
    span = scan.span
    if scan.is_point and not span.has_subquery:
        read = float(prod(map(len, span.equal)))
        return read, read
    share = prod(min(OTHER, EQUALITY * len(values)) for values in span.equal)
    read = size * share * RANGE ** ((span.low is not None) + (span.high is not None))
    return max(1.0, min(read, size * selectivity(scan.original_condition))), read
