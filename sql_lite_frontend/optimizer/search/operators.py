"""The alternatives for each kind of node, and the way in which it passes a goal on to its inputs."""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from argosy.sql.optimizer.estimates import cost
from argosy.sql.optimizer.estimates.cost import Cost
from argosy.sql.optimizer.search.join_graph import is_join_tree
from argosy.sql.optimizer.search.paths import Goal, OrderKey, Path, Search, sort_keys
from argosy.sql.optimizer.visitor import original_value
from argosy.sql.planner import plan
lazy from argosy.sql.optimizer.search.join_methods import written_join_path
lazy from argosy.sql.optimizer.search.join_order import join_paths
lazy from argosy.sql.optimizer.search.min_max import min_max_path
lazy from argosy.sql.optimizer.search.scans import scan_paths


def alternatives(search: Search, node: plan.Node, goal: Goal) -> Iterable[Path]:
    """Return the paths for `node` whose rows have the order of `goal`."""
    if is_join_tree(node):
        return join_paths(search, node, goal)
    match node:
        case plan.Scan():
            return scan_paths(search, node, goal)
        case plan.Project() | plan.Filter() | plan.Lock() | plan.DistinctOn() | plan.ProjectSet():
            return _streaming(search, node, goal)
        case plan.Apply() | plan.Lateral():
            return _correlated(search, node, goal)
        case plan.Sort():
            return search.sorts(node.source, node.keys, goal.share) if _is_sorted_for(node, goal) else ()
        case plan.Limit():
            return _limit(search, node, goal)
        case plan.GroupBy() | plan.Distinct():
            return _grouping(search, node, goal)
        case plan.Window():
            return _window(search, node, goal)
        case plan.SetOperation(operator="union") if goal.order:
            return _merge(search, node, goal)
    return () if goal.order else (_without_order(search, node, goal.share),)


def _without_order(search: Search, node: plan.Node, share: float) -> Path:
    if isinstance(node, plan.Join):
        return written_join_path(search, node)
    if isinstance(node, (plan.SetOperation, plan.Recursive)):
        is_union = isinstance(node, plan.SetOperation) and node.operator == "union"
        left = search.unordered(node.left, share)
        right = search.unordered(node.right, share if is_union else 1.0)
        work = left.cost.plus(rest=right.cost.total) if is_union else left.cost.plus(first=right.cost.total)
        return Path(replace(node, left=left.node, right=right.node), work)
    price = cost.SYSTEM_ROW if isinstance(node, plan.SystemScan) else cost.EVALUATION
    return Path(node, Cost(rest=price * search.estimator.rows(node)))


def _streaming(
    search: Search, node: plan.Project | plan.Filter | plan.Lock | plan.DistinctOn | plan.ProjectSet, goal: Goal
) -> Iterator[Path]:
    """Yield the path of a node that keeps the order of its source. Its own work is the same in every plan."""
    if isinstance(node, plan.Project) and goal.order:
        goal = goal.through(dict(zip(node.fields, node.expressions, strict=True)))
    if (not goal.order or goal.uses_only(node.source.fields)) and (source := search.best(node.source, goal)):
        yield Path(replace(node, source=source.node), source.cost)


def _correlated(search: Search, node: plan.Correlated, goal: Goal) -> Iterator[Path]:
    if goal.uses_only(node.source.fields) and (source := search.sorted_early(node.source, goal)):
        query = search.unordered(node.query)
        work = search.estimator.rows(node.source) * (cost.SUBQUERY_RUN + query.cost.total)
        yield Path(replace(node, source=source.node, query=query.node), source.cost.plus(rest=work))


def _is_sorted_for(sort: plan.Sort, goal: Goal) -> bool:
    """Return whether the order of `goal` is the beginning of that of a sort."""
    return len(goal.order) <= len(sort.keys) and all(
        original_value(sort, wanted.value) == original_value(sort, key.field)
        and wanted.descending == key.descending
        and (wanted.nulls_first == key.nulls_first or not key.field.nullable)
        for wanted, key in zip(goal.order, sort.keys, strict=False)
    )


def _limit(search: Search, node: plan.Limit, goal: Goal) -> Iterator[Path]:
    """Yield the path of a limit. An order from above must not decide which rows are within it."""
    if goal.order and not isinstance(node.source, plan.Sort):
        return
    estimator = search.estimator
    rows = estimator.rows(node.source)
    share = min(1.0, (estimator.row_count(node.offset, absent=0) + estimator.rows(node)) / rows)
    if source := search.best(node.source, Goal(goal.order, share)):
        yield Path(replace(node, source=source.node), Cost(source.cost.first, source.cost.rest * share))


def _grouping(search: Search, node: plan.GroupBy | plan.Distinct, goal: Goal) -> Iterator[Path]:
    """Yield the paths that hash all rows, or one run of ordered rows at a time."""
    keys = node.keys if isinstance(node, plan.GroupBy) else node.fields
    work = cost.HASH_BUILD * search.estimator.rows(node.source)
    if not goal.order:
        if isinstance(node, plan.GroupBy) and (path := min_max_path(search, node)):
            yield path
        is_lazy = isinstance(node, plan.Distinct)
        source = search.unordered(node.source, goal.share if is_lazy else 1.0)
        yield Path(replace(node, source=source.node), source.cost.plus(rest=work).delayed(0.0 if is_lazy else 1.0))
        if is_lazy or not keys:
            return
        goal = goal._replace(order=(OrderKey(node.fields[0], descending=False, nulls_first=True),))
    order = sort_keys(goal.order)
    # Without a limit, hashing is better, because the ranges can do part of it.
    if goal.share == 1 or order is None or not goal.uses_only(node.fields[: len(keys)]):
        return
    goal = goal.through(dict(zip(node.fields, keys, strict=False)))
    run = 1 / search.estimator.groups(node.source, (each.value for each in goal.order))
    goal = goal._replace(share=min(1.0, goal.share + run))
    if goal.uses_only(node.source.fields) and (path := search.best(node.source, goal)):
        yield Path(replace(node, source=path.node, order=order), path.cost.plus(rest=work).delayed(run))


def _window(search: Search, node: plan.Window, goal: Goal) -> Iterator[Path]:
    """Yield the path of a window. Its partitions can follow each other in any direction."""
    rows = node.source
    if goal.order:
        # Without keys, the order of the input decides results such as row numbers, and so must stay.
        if not (node.partition or node.order) or not isinstance(rows, plan.Sort) or not goal.uses_only(rows.fields):
            return
        pairs = zip(node.partition, goal.order, strict=False)
        leading = [plan.SortKey(field, each.descending, each.nulls_first) for field, each in pairs]
        rows = replace(rows, keys=(*leading, *rows.keys[len(leading) :]))
    run = 0.0 if node.looks_only_back else 1 / search.estimator.groups(rows, node.partition)
    if source := search.best(rows, goal._replace(share=min(1.0, goal.share + run))):
        work = source.cost.plus(rest=cost.ROW * search.estimator.rows(rows))
        yield Path(replace(node, source=source.node), work.delayed(run))


def _merge(search: Search, node: plan.SetOperation, goal: Goal) -> Iterator[Path]:
    """Yield the path that merges the ordered operands of a UNION ALL."""
    if goal.share == 1 or (order := sort_keys(goal.order)) is None:
        return
    left, right = (
        search.sorted_early(each, goal.through(dict(zip(node.fields, each.fields, strict=True))))
        for each in (node.left, node.right)
    )
    if left and right:
        work = left.cost.plus(*right.cost).plus(rest=cost.EVALUATION * search.estimator.rows(node))
        yield Path(replace(node, left=left.node, right=right.node, order=order), work)
