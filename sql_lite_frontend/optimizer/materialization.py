"""The rule that caches scans which a correlated subquery would otherwise repeat for every outer row."""

from collections.abc import Iterable
from dataclasses import replace

from argosy.sql.base.limits import FEW_LOOKUPS, PROBE_COST
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Expression, Parameter, conjoin, split_conjuncts
from argosy.sql.optimizer.joins.estimates import TableRows
from argosy.sql.optimizer.visitor import equality_operands, map_children
from argosy.sql.planner import plan

OuterParams = frozenset[int]  # positions of the parameters that hold columns of an outer row


def materialize_scans(root: plan.Node, table_rows: TableRows) -> plan.Node:
    """Materialize each scan in a correlated subquery whose span is the same for all outer rows.

    A scan is left alone if it is a point read or if there is only one outer row. If the outer row determines its span,
    it is materialized at run time once the separate reads have cost as much as reading the table.
    """
    return _materialize(root, frozenset(), table_rows)


def _materialize(node: plan.Node, outer_params: OuterParams, table_rows: TableRows) -> plan.Node:
    match node:
        case plan.Scan() if node.key_sources:  # They may depend on the outer row.
            return node
        case plan.Scan() if (
            outer_params and not node.is_point and not _is_correlated(_span_expressions(node.span), outer_params)
        ):
            return _materialize_scan(node, outer_params)
        case plan.Scan() if outer_params and not node.is_point and _reads_in_table_order(node):
            return _adaptive_scan(node, outer_params, table_rows(node.table))
        case plan.Join() if node.lookup:
            return replace(node, left=_materialize(node.left, outer_params, table_rows))
        case plan.Apply() | plan.Lateral():
            source = _materialize(node.source, outer_params, table_rows)
            # Inside another correlated subquery, even a single row differs for each outer row.
            once = not outer_params and _is_one_row(source)
            inner_params = outer_params if once else outer_params | frozenset(node.positions)
            return replace(node, source=source, query=_materialize(node.query, inner_params, table_rows))
    return map_children(node, lambda each: _materialize(each, outer_params, table_rows))


def _reads_in_table_order(scan: plan.Scan) -> bool:
    """Return whether the scan reads the rows of one key, in the order in which a scan of the table finds them."""
    span, index = scan.span, scan.index
    if scan.reverse or span.low or span.high or not span.is_single or span.has_null or not index.is_plain:
        return False
    return index.is_primary or len(span.equal) >= len(index.columns)


def _adaptive_scan(scan: plan.Scan, outer_params: OuterParams, size: int) -> plan.Node:
    keys = [_correlated_equality(each, outer_params) for each in split_conjuncts(scan.original_condition)]
    if not any(pair and isinstance(pair[1], Parameter) for pair in keys):
        return scan
    whole = replace(
        scan, index=scan.table.primary_index, span=plan.Span(), condition=scan.original_condition, limit_hint=None
    )
    cached = plan.Project(_materialize_scan(whole, outer_params), scan.fields, scan.fields)
    return plan.AdaptiveScan(scan, cached, max(FEW_LOOKUPS, size // PROBE_COST))


def _materialize_scan(scan: plan.Scan, outer_params: OuterParams) -> plan.Node:
    uncorrelated: list[Expression] = []
    pairs: list[tuple[Expression, Expression]] = []
    residual: list[Expression] = []
    for part in split_conjuncts(scan.condition):
        pair = _correlated_equality(part, outer_params)
        if not _is_correlated((part,), outer_params):
            uncorrelated.append(part)
        elif pair is not None:
            pairs.append(pair)
        else:
            residual.append(part)
    keys, values = (tuple(each) for each in zip(*pairs, strict=True)) if pairs else ((), ())
    original_condition = conjoin(
        *(part for part in split_conjuncts(scan.original_condition) if not _is_correlated((part,), outer_params))
    )
    materialized = plan.Materialize(
        replace(scan, condition=conjoin(*uncorrelated), original_condition=original_condition),
        keys,
        values,
        scan.condition,
    )
    return plan.with_filter(materialized, conjoin(*residual))


def _correlated_equality(part: Expression, outer_params: OuterParams) -> tuple[Expression, Expression] | None:
    """Return the operands of `key = value` if the key depends only on the table and the value not at all."""
    for key, value in equality_operands(part):
        if (
            nodes.referenced_fields(key)
            and not _is_correlated((key,), outer_params)
            and not nodes.referenced_fields(value)
        ):
            return key, value
    return None


def _span_expressions(span: plan.Span) -> Iterable[Expression]:
    bounds = (each.value for each in (span.low, span.high) if each is not None)
    return (*(value for values in span.equal for value in values), *bounds)


def _is_correlated(expressions: Iterable[Expression], outer_params: OuterParams) -> bool:
    parts = (part for each in expressions for part in nodes.walk(each))
    return any(isinstance(part, Parameter) and part.position in outer_params for part in parts)


def _is_one_row(node: plan.Node) -> bool:
    while isinstance(node, plan.Filter | plan.Project | plan.Apply):
        node = node.source
    if isinstance(node, plan.Scan):
        return node.is_point and node.span.is_single
    return isinstance(node, plan.Values) and len(node.rows) == 1
