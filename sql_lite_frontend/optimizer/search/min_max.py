"""MIN and MAX as the first rows of an order."""

from dataclasses import replace

from argosy.sql.base.types import Type
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Field, conjoin
from argosy.sql.optimizer.conditions import is_null, negation
from argosy.sql.optimizer.estimates.cost import Cost
from argosy.sql.optimizer.search.paths import Goal, OrderKey, Path, Search
from argosy.sql.planner import effects, plan
from argosy.sql.planner.query.set_operations import balanced_union


def min_max_path(search: Search, group: plan.GroupBy) -> Path | None:
    """Return a path in which each aggregate reads one row of an index, or None if there is none.

    Each such row has NULL for the other aggregates, and the aggregation runs over the union of the rows.
    """
    scan = group.source
    values = [each.argument for each in group.aggregates if each.name in ("min", "max") and each.argument]
    if group.keys or not isinstance(scan, plan.Scan) or not values or len(values) < len(group.aggregates):
        return None
    if any(each.accumulator for each in group.aggregates) or any(map(effects.is_volatile, values)):
        return None
    fields = tuple(Field(str(each), each.type, True, declared=each.declared) for each in values)
    parts: list[plan.Node] = []
    work = Cost()
    for position, value in enumerate(values):
        is_max = group.aggregates[position].name == "max"
        not_null = negation(is_null(value)) if value.nullable and not is_max else None  # NULL is first in an index.
        rows = replace(scan.producing(nodes.referenced_fields(value)), condition=conjoin(scan.condition, not_null))
        share = 1 / search.estimator.rows(rows)
        path = search.without_sort(rows, Goal((OrderKey(value, descending=is_max, nulls_first=not is_max),), share))
        if path is None:
            return None
        cells = tuple(value if each is fields[position] else Constant(None, each.type) for each in fields)
        parts.append(plan.Limit(plan.Project(path.node, cells, fields), Constant(1, Type.INTEGER), None))
        work = Cost(max(work.first, path.cost.first), work.rest + path.cost.rest * share)
    source = balanced_union(parts)
    pairs = zip(group.aggregates, source.fields, strict=True)
    aggregates = tuple(replace(each, argument=field) for each, field in pairs)
    return Path(replace(group, source=source, aggregates=aggregates), work.delayed(1.0))
