"""The rule that passes each limit down, so that sorts keep fewer rows and scans start with smaller pages."""

from dataclasses import replace

from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Constant, Expression
from argosy.sql.optimizer.filter_pushdown import fold
from argosy.sql.optimizer.visitor import map_children, transform_up
from argosy.sql.planner import effects, plan
from argosy.sql.planner.query.outputs import rows_needed

FIRST_PAGE_FACTOR_MAX = 4


def push_limits(root: plan.Node) -> plan.Node:
    """Give the nodes below each limit the number of rows that it needs."""
    return transform_up(root, lambda node: _push_limit(node) if isinstance(node, plan.Limit) else node)


def _push_limit(node: plan.Limit) -> plan.Node:
    if node.limit is None or effects.has_effect((node.limit, node.offset)):
        return node
    return replace(node, source=_with_hint(node.source, rows_needed(node.limit, node.offset), is_exact=True))


def _with_hint(node: plan.Node, count: Expression, is_exact: bool) -> plan.Node:
    """Return a node of which about `count` rows will be read. If that `is_exact`, the others can be dropped."""
    match node:
        case plan.Scan():
            return replace(node, limit_hint=count if is_exact and not node.condition else _first_page(node, count))
        case plan.Sort():
            source = _for_runs(node.source, count) if node.presorted else node.source
            return replace(node, source=source, limit_hint=count if is_exact else None)
        case plan.Join() if not node.full:
            return replace(node, left=_with_hint(node.left, count, is_exact and node.kind == "left" and node.lookup))
        case plan.SetOperation(operator="union"):
            return map_children(node, lambda each: _with_hint(each, count, is_exact))
        case plan.Window() if is_exact and node.looks_only_back:
            return replace(node, source=plan.Limit(_with_hint(node.source, count, is_exact), count, None))
        case plan.GroupBy(order=()) | plan.Window(partition=()):
            return node
        case plan.GroupBy() | plan.Distinct() | plan.Window():
            return replace(node, source=_for_runs(node.source, count))
        case plan.Project() if is_exact and any(map(effects.is_volatile, node.expressions)):
            return replace(node, source=plan.Limit(_with_hint(node.source, count, is_exact), count, None))
        case plan.Project() | plan.Apply():
            return replace(node, source=_with_hint(node.source, count, is_exact))
        case plan.Limit(limit=None) if not effects.has_effect((node.offset,)):
            return replace(node, source=_with_hint(node.source, rows_needed(count, node.offset), is_exact))
        case plan.Lock():
            skips = any(each.policy == "skip" for each in node.targets)
            if is_exact and node.limit is None:
                node = replace(node, limit=count, offset=None)
            return replace(node, source=_with_hint(node.source, count, is_exact and not skips), may_stop_early=True)
    if isinstance(node, (plan.Leaf, plan.Binary, plan.Limit, plan.CachedScan)):
        return node
    return replace(node, source=_with_hint(node.source, count, is_exact=False))


def _first_page(scan: plan.Scan, count: Expression) -> Expression:
    """Return the search's estimate of the entries that a scan must read for `count` rows, unless that is far more."""
    match scan.limit_hint, fold(count):
        case Constant(int(estimate)), Constant(int(rows)) if rows > 0:
            return Constant(min(estimate, FIRST_PAGE_FACTOR_MAX * rows), Type.INTEGER)
    return count


def _for_runs(source: plan.Node, count: Expression) -> plan.Node:
    """Return the source of a node that needs one more row to see that a run of equal keys has ended."""
    return _with_hint(source, fold(rows_needed(count, Constant(1, Type.INTEGER))), is_exact=False)
