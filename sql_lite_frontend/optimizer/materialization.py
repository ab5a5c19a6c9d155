"""The rule that caches scans which a correlated subquery would otherwise repeat for every outer row."""

from dataclasses import replace

from argosy.sql.base.limits import FEW_LOOKUPS
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Expression, Parameter, conjoin, split_conjuncts
from argosy.sql.optimizer.estimates import cost
from argosy.sql.optimizer.search.paths import Search
from argosy.sql.optimizer.visitor import map_children
from argosy.sql.planner import effects, plan
lazy from argosy.sql.optimizer.conditions import equality_operands

OuterParams = frozenset[int]  # positions of the parameters that hold columns of an outer row


def materialize_scans(root: plan.Node, search: Search) -> plan.Node:
    """Materialize each scan in a correlated subquery whose span is the same for all outer rows.

    A scan is left alone if it is a point read or if there is only one outer row. If the outer row determines its span,
    it is materialized at run time once the separate reads have cost as much as reading the table.
    """
    return _materialize(root, frozenset(), search)


def _materialize(node: plan.Node, outer_params: OuterParams, search: Search) -> plan.Node:
    match node:
        case plan.Scan() if (
            outer_params and not node.is_point and not plan.uses_parameters((node.span, node.key_sources), outer_params)
        ):
            return _materialize_scan(node, outer_params)
        case plan.Scan() if outer_params and not node.is_point and _reads_in_table_order(node):
            search.has_chosen = True
            return _adaptive_scan(node, outer_params, _probes_max(node, search))
        case plan.Join() if node.lookup:
            return replace(node, left=_materialize(node.left, outer_params, search))
        case plan.Join() if outer_params and not plan.uses_parameters((node.right, node.right_keys), outer_params):
            node = replace(
                node, shares_right=not effects.has_effect(node.right) and not plan.work_tables_read(node.right)
            )
        case plan.Apply() | plan.Lateral():
            source = _materialize(node.source, outer_params, search)
            # Inside another correlated subquery, even a single row differs for each outer row.
            once = not outer_params and _is_one_row(source)
            inner_params = outer_params if once else outer_params | frozenset(node.positions)
            return replace(node, source=source, query=_materialize(node.query, inner_params, search))
    return map_children(node, lambda each: _materialize(each, outer_params, search))


def _reads_in_table_order(scan: plan.Scan) -> bool:
    """Return whether the scan reads the rows of one key, in the order in which a scan of the table finds them."""
    span, index = scan.span, scan.index
    if (
        scan.key_sources
        or scan.reverse
        or span.low
        or span.high
        or not span.is_single
        or span.has_null
        or not index.is_plain
    ):
        return False
    return index.is_primary or len(span.equal) >= len(index.columns)


def _probes_max(scan: plan.Scan, search: Search) -> int:
    """Return the number of runs of a scan by key that cost as much as reading its table."""
    table = search.estimator.table(scan)
    work = cost.SPAN + cost.SUBQUERY_RUN
    if scan.condition or not scan.limit_hint:  # A run may read all rows of its key.
        keys = map(scan.key_expression, scan.index.key_columns[: len(scan.span.equal)])
        work += cost.ROW * table.rows / search.estimator.over(table.columns).distinct(keys)
    return max(FEW_LOOKUPS, int(table.rows / work))


def _adaptive_scan(scan: plan.Scan, outer_params: OuterParams, probes_max: int) -> plan.Node:
    keys = [_correlated_equality(each, outer_params) for each in split_conjuncts(scan.original_condition)]
    if not any(pair and isinstance(pair[1], Parameter) for pair in keys):
        return scan
    whole = replace(
        scan, index=scan.table.primary_index, span=plan.Span(), condition=scan.original_condition, limit_hint=None
    )
    cached = plan.Project(_materialize_scan(whole, outer_params), scan.fields, scan.fields)
    return plan.AdaptiveScan(scan, cached, probes_max)


def _materialize_scan(scan: plan.Scan, outer_params: OuterParams) -> plan.Node:
    uncorrelated: list[Expression] = []
    pairs: list[tuple[Expression, Expression]] = []
    residual: list[Expression] = []
    for part in split_conjuncts(scan.condition):
        pair = _correlated_equality(part, outer_params)
        if not plan.uses_parameters(part, outer_params):
            uncorrelated.append(part)
        elif pair is not None:
            pairs.append(pair)
        else:
            residual.append(part)
    keys, values = (tuple(each) for each in zip(*pairs, strict=True)) if pairs else ((), ())
    original_condition = conjoin(
        *(part for part in split_conjuncts(scan.original_condition) if not plan.uses_parameters(part, outer_params))
    )
    widened = scan.producing(nodes.referenced_fields(*scan.fields, *keys, *residual))
    materialized = plan.Materialize(
        replace(widened, condition=conjoin(*uncorrelated), original_condition=original_condition),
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
            and not plan.uses_parameters(key, outer_params)
            and not nodes.referenced_fields(value)
        ):
            return key, value
    return None


def _is_one_row(node: plan.Node) -> bool:
    while isinstance(node, (plan.Filter, plan.Project, plan.Apply)):
        node = node.source
    if isinstance(node, plan.Scan):
        return node.is_point and node.span.is_single
    return isinstance(node, plan.Values) and len(node.rows) == 1
