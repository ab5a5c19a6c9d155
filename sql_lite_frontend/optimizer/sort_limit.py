"""The rules for MIN and MAX on key columns, sort elimination and limit pushdown."""

from dataclasses import replace
from itertools import takewhile

from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation, Parameter, conjoin, is_volatile
from argosy.sql.optimizer.visitor import transform_up
from argosy.sql.planner import plan

FILTERED_MIN_MAX_LIMIT = 2  # most MIN and MAX aggregates that are rewritten over a filtered scan


def optimize_min_max(root: plan.Node) -> plan.Node:
    """Rewrite MIN or MAX of a key's first column to read one row from the start or the end of that index.

    With several such aggregates, each reads its own row, and the aggregation runs over the union of those rows.
    """
    return transform_up(root, lambda node: _rewrite_min_max(node) if isinstance(node, plan.GroupBy) else node)


def _rewrite_min_max(group: plan.GroupBy) -> plan.GroupBy:
    scan, aggregates = group.source, group.aggregates
    if group.keys or not aggregates or not isinstance(scan, plan.Scan):
        return group
    # If no row satisfies the condition, each aggregate scans the whole table.
    if scan.condition is not None and len(aggregates) > FILTERED_MIN_MAX_LIMIT:
        return group
    arguments = [each.argument for each in aggregates if each.name in ("min", "max")]
    fields = [each for each in arguments if isinstance(each, Field) and _is_leading_key_column(each, scan)]
    if len(fields) < len(aggregates):
        return group
    output_fields = tuple(replace(each, nullable=True) for each in fields)
    source, *others = (
        _first_row_plan(scan, fields[i], aggregates[i].name == "max", output_fields, i)
        for i in range(len(output_fields))
    )
    for other in others:
        source = plan.SetOperation("union", True, source, other, output_fields)
    new_aggregates = tuple(replace(each, argument=field) for each, field in zip(aggregates, output_fields, strict=True))
    return replace(group, source=source, aggregates=new_aggregates)


def _is_leading_key_column(field: Field, scan: plan.Scan) -> bool:
    """Return whether `field` is the first column of the primary key or, for an unfiltered scan, of any index."""
    indexes = scan.table.readable_indexes if scan.condition is None else (scan.table.primary_index,)
    return any(each.columns[0] == field.position for each in indexes)


def _first_row_plan(
    scan: plan.Scan, field: Field, descending: bool, output_fields: tuple[Field, ...], position: int
) -> plan.Node:
    """Return a plan for the first row in `field` order, with the field at `position` and NULL in other columns."""
    if field.nullable and not descending:  # NULL sorts first, so MIN has to skip it.
        not_null = Operation("not", (Operation("is_null", (field,), Type.BOOLEAN, False),), Type.BOOLEAN, False)
        scan = replace(scan, condition=conjoin(scan.condition, not_null))
    values = tuple(
        field if each == position else Constant(None, output.type) for each, output in enumerate(output_fields)
    )
    rows = plan.Sort(
        plan.Project(scan, values, output_fields), (plan.SortKey(output_fields[position], descending, not descending),)
    )
    return plan.Limit(rows, Constant(1, Type.INTEGER), None)


def eliminate_sorts(root: plan.Node) -> plan.Node:
    """Remove each sort whose order a forward or reverse scan already provides."""
    return transform_up(root, lambda node: _eliminate_sort(node) if isinstance(node, plan.Sort) else node)


def _eliminate_sort(sort: plan.Sort) -> plan.Node:
    source = sort.source
    if not isinstance(source, plan.Project) or not isinstance(source.source, plan.Scan):
        return sort
    scan = source.source
    if scan.is_point and scan.span.is_single:
        return source
    reverse = scan_direction(scan, required_ordering(sort, source))
    return sort if reverse is None else replace(source, source=replace(scan, reverse=reverse))


Ordering = tuple[tuple[Expression, plan.SortKey], ...]


def required_ordering(sort: plan.Sort, project: plan.Project) -> Ordering:
    """Return the sort keys as expressions over the projection's input."""
    values = dict(zip(project.fields, project.expressions, strict=True))
    return tuple((values[key.field], key) for key in sort.keys)


def scan_direction(scan: plan.Scan, ordering: Ordering) -> bool | None:
    """Return whether the scan must run in reverse to provide `ordering`, or None if it cannot provide it.

    Columns that the span fixes to a single value are ignored.
    """
    fixed = {
        position
        for position, values in zip(scan.index.entry_columns, scan.span.equal, strict=False)
        if plan.is_single(values)
    }
    unordered = {scan.index.columns[offset] for offset in scan.index.normalized}
    varying = (position for position in scan.index.entry_columns if position not in fixed)
    positions = list(takewhile(lambda position: position not in unordered, varying))
    sort_keys = [
        (each, key) for each, key in ordering if not any(each == scan.key_expression(position) for position in fixed)
    ]
    if len(sort_keys) > len(positions) or len({key.descending for _, key in sort_keys}) > 1:
        return None
    for (each, key), position in zip(sort_keys, positions, strict=False):
        if each != scan.key_expression(position) or (each.nullable and key.nulls_first is key.descending):
            return None
    return bool(sort_keys) and sort_keys[0][1].descending


def push_limits(root: plan.Node) -> plan.Node:
    """Pass each limit down as a hint, so that sorts keep fewer rows and scans start with smaller pages."""
    return transform_up(root, lambda node: _push_limit(node) if isinstance(node, plan.Limit) else node)


def _push_limit(node: plan.Limit) -> plan.Node:
    if node.limit is None or node.limit.nullable or is_volatile(node.limit):
        return node
    limit_hint = node.limit
    if node.offset is not None:
        if node.offset.nullable or not isinstance(node.offset, Constant | Parameter):
            return node
        limit_hint = Operation(
            "+", (limit_hint, node.offset), Type.INTEGER, False, lambda limit, offset: limit + max(0, offset)
        )
    return replace(node, source=_set_limit_hint(node.source, limit_hint))


def _set_limit_hint(node: plan.Node, limit_hint: Expression) -> plan.Node:
    match node:
        case plan.Sort() | plan.Scan():
            return replace(node, limit_hint=limit_hint)
        case plan.Lock() if any(each.policy == "skip" for each in node.targets) and _has_sort(node):
            return node  # A sort drops the rows beyond its hint, which SKIP LOCKED may need.
        case plan.Project() | plan.Apply() | plan.Lock():
            return replace(node, source=_set_limit_hint(node.source, limit_hint))
    return node


def _has_sort(node: plan.Node) -> bool:
    return any(isinstance(each, plan.Sort) for each in plan.walk(node))
