"""Orders and limits: sorts that need not be, and how little is wanted.

Owns find_extremes, drop_sorts and push_limits. Read next: sql_lite_frontend/optimizer/column_pruning.py.
"""

from dataclasses import replace
from typing import Any

from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation, Parameter, conjoin
from argosy.sql.optimizer.visitor import transform_up
from argosy.sql.planner import plan

FILTERED_MIN_MAX_LIMIT = 2  # of a key


def optimize_min_max(root: Any) -> Any:
    """MIN or MAX of the first column of a key is that of the first row, from one end or the other.

    Of several such, each is that of its own first row: they are aggregates of these few.
    """
    return transform_up(root, lambda node: _rewrite_min_max(node) if isinstance(node, plan.GroupBy) else node)


def _rewrite_min_max(group: plan.GroupBy) -> plan.GroupBy:
    scan, aggregates = group.source, group.aggregates
    if group.keys or not aggregates or not isinstance(scan, plan.Scan):
        return group
    # each may read all, if the condition never holds
    if scan.condition is not None and len(aggregates) > FILTERED_MIN_MAX_LIMIT:
        return group
    some = [each.argument for each in aggregates if each.name in ("min", "max")]
    fields = [each for each in some if isinstance(each, Field) and _is_leading_key_column(each, scan)]
    if len(fields) < len(aggregates):
        return group
    output_fields = tuple(replace(each, nullable=True) for each in fields)
    source, *others = (
        _first_row_plan(scan, fields[i], aggregates[i].name == "max", output_fields, i)
        for i in range(len(output_fields))
    )
    for other in others:
        source = plan.SetOperation("union", True, source, other, output_fields)
    changed = tuple(replace(each, argument=field) for each, field in zip(aggregates, output_fields, strict=True))
    return replace(group, source=source, aggregates=changed)


def _is_leading_key_column(field: Field, scan: plan.Scan) -> bool:
    """Is it the first column of the primary key, or of an index where all rows count?"""
    indexes = scan.table.readable_indexes if scan.condition is None else (scan.table.primary_index,)
    return any(each.columns[0] == field.position for each in indexes)


def _first_row_plan(
    scan: plan.Scan, field: Field, descending: bool, output_fields: tuple[Field, ...], position: int
) -> Any:
    """The first row by a field, which stands in this place; in the others there is NULL."""
    if field.nullable and not descending:  # NULL comes first
        not_null = Operation("not", (Operation("is_null", (field,), Type.BOOLEAN, False),), Type.BOOLEAN, False)
        scan = replace(scan, condition=conjoin(scan.condition, not_null))
    values = tuple(field if each == position else Constant(None, one.type) for each, one in enumerate(output_fields))
    rows = plan.Sort(
        plan.Project(scan, values, output_fields), (plan.SortKey(output_fields[position], descending, not descending),)
    )
    return plan.Limit(rows, Constant(1, Type.INTEGER), None)


def eliminate_sorts(root: Any) -> Any:
    """Rows that come in the wanted order from a scan, forwards or backwards, are not sorted again."""
    return transform_up(root, lambda node: _eliminate_sort(node) if isinstance(node, plan.Sort) else node)


def _eliminate_sort(sort: plan.Sort) -> Any:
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
    """What a sort sorts by, as expressions over what is under the projection."""
    values = dict(zip(project.fields, project.expressions, strict=True))
    return tuple((values[key.field], key) for key in sort.keys)


def scan_direction(scan: plan.Scan, ordering: Ordering) -> bool | None:
    """Must the scan go backwards to bring rows in this order? None: it cannot. A column with one value is in order."""
    fixed = {
        position
        for position, values in zip(scan.index.entry_columns, scan.span.equal, strict=False)
        if plan.is_single(values)
    }
    positions = [position for position in scan.index.entry_columns if position not in fixed]
    left = [(each, key) for each, key in ordering if not any(each is scan.fields[position] for position in fixed)]
    if len(left) > len(positions) or len({key.descending for _, key in left}) > 1:
        return None
    for (each, key), position in zip(left, positions, strict=False):
        if each is not scan.fields[position] or (each.nullable and key.nulls_first is key.descending):
            return None
    return bool(left) and left[0][1].descending


def push_limits(root: Any) -> Any:
    """A limit tells a sort to keep no more rows than that, and a scan to read no more at once."""
    return transform_up(root, lambda node: _push_limit(node) if isinstance(node, plan.Limit) else node)


def _push_limit(node: plan.Limit) -> Any:
    if node.limit is None or node.limit.nullable:
        return node
    limit_hint = node.limit
    if node.offset is not None:
        if node.offset.nullable or not isinstance(node.offset, Constant | Parameter):
            return node
        limit_hint = Operation(
            "+", (limit_hint, node.offset), Type.INTEGER, False, lambda limit, offset: limit + max(0, offset)
        )
    return replace(node, source=_set_limit_hint(node.source, limit_hint))


def _set_limit_hint(node: Any, limit_hint: Expression) -> Any:
    match node:
        case plan.Sort() | plan.Scan():
            return replace(node, limit_hint=limit_hint)
        case plan.Project() | plan.Apply():
            return replace(node, source=_set_limit_hint(node.source, limit_hint))
    return node
