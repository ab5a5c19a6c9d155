"""Joins: by which keys, and in which way.

Owns choose_joins. Read next: sql_lite_frontend/optimizer/sort_limit.py.
"""

from dataclasses import replace
from typing import Any

from argosy.sql.expression.nodes import Expression, conjoin, split_conjuncts
from argosy.sql.optimizer.visitor import equality_operands, is_bound_by, transform_up
from argosy.sql.planner import plan
from argosy.sql.planner.binder import bind_comparison
from argosy.sql.storage.catalog import Index

KeyPair = tuple[Expression, Expression]


def select_joins(root: Any) -> Any:
    """Equal fields of both sides become the keys of a join, and the way of the join is chosen."""
    return transform_up(root, lambda node: _plan_join(node) if isinstance(node, plan.Join) else node)


def _plan_join(node: plan.Join) -> plan.Join:
    pairs: list[KeyPair] = []
    residual: list[Expression] = []
    for conjunct in split_conjuncts(node.condition):
        pair = _equi_join_pair(node, conjunct)
        if pair is None:
            residual.append(conjunct)
        else:
            pairs.append(pair)
    made = replace(
        node,
        condition=conjoin(*residual),
        left_keys=tuple(left for left, _ in pairs),
        right_keys=tuple(right for _, right in pairs),
    )
    made = _try_lookup_join(made) or made
    return made if made.lookup else _add_left_lookup(made)


def _equi_join_pair(node: plan.Join, conjunct: Expression) -> KeyPair | None:
    """Of an equality that of the left side, and that of the right one."""
    return next(
        (
            pair
            for pair in equality_operands(conjunct)
            if is_bound_by(pair[0], node.left) and is_bound_by(pair[1], node.right)
        ),
        None,
    )


def _try_lookup_join(node: plan.Join) -> plan.Join | None:
    """Fetch right rows one by one where keys are known and the left side is only a part of a table.

    Otherwise both tables are read from end to end, which costs less for each row; unless the left side turns out to
    have few rows. A whole key is preferred, then more leading columns of one, then the primary key; what is equal
    beside them is asked of the pairs. Where the right side's own span has as many, that is read.
    """
    right = node.right
    if not isinstance(right, plan.Scan):
        return None
    best: tuple[Any, ...] | None = None
    for index in right.table.readable_indexes:
        used = _index_prefix_pairs(list(zip(node.left_keys, node.right_keys, strict=True)), right, index)
        is_unique = index.is_unique_prefix(len(used))
        rank = (is_unique and index.is_primary, is_unique, len(used))
        narrower = is_unique or len(used) > len(right.span.equal)
        if used and narrower and (best is None or rank > best[0]):
            best = (rank, index, used)
    if best is None:
        return None
    (_, is_unique, _), index, used = best
    lookup_scan = replace(right, span=plan.Span(), index=index, condition=right.original_condition)
    both = list(zip(node.left_keys, node.right_keys, strict=True))
    residual = [pair for pair in both if pair not in used]
    made = replace(
        node,
        condition=conjoin(node.condition, *(bind_comparison("=", *pair, -1) for pair in residual)),
        left_keys=tuple(left for left, _ in used),
        right_keys=tuple(key for _, key in used),
    )
    if _is_constrained(node.left):
        return replace(made, right=lookup_scan, lookup=True)
    return replace(made, right_lookup=lookup_scan) if is_unique or (not residual and _is_filtered(node.left)) else None


def _add_left_lookup(node: plan.Join) -> plan.Join:
    """The right side's keys, if they turn out to be few, say which rows of a whole table on the left are read."""
    left, pairs = node.left, list(zip(node.right_keys, node.left_keys, strict=True))
    if (
        node.outer
        or not pairs
        or not isinstance(left, plan.Scan)
        or not left.span.is_full
        or not _is_filtered(node.right)
    ):
        return node
    for index in left.table.readable_indexes:
        if _index_prefix_pairs(pairs, left, index) == pairs:
            return replace(node, left_lookup=replace(left, index=index, condition=left.original_condition))
    return node


def _index_prefix_pairs(pairs: list[KeyPair], scan: plan.Scan, index: Index) -> list[KeyPair]:
    """The pairs, of another expression and a column, whose columns lead an index of the table."""
    used: list[KeyPair] = []
    for position in index.key_columns:
        field = scan.fields[position]
        found = next((pair for pair in pairs if pair[1] is field and pair[0].type is field.type), None)
        if found is None:
            break
        used.append(found)
    return used


def _is_constrained(node: Any) -> bool:
    while isinstance(node, plan.Join | plan.Filter):
        node = node.left if isinstance(node, plan.Join) else node.source
    return isinstance(node, plan.Values) or (isinstance(node, plan.Scan) and not node.span.is_full)


def _is_filtered(node: Any) -> bool:
    """Is anything said of which rows are wanted?"""
    if isinstance(node, plan.Filter | plan.Limit) or (
        isinstance(node, plan.Scan) and node.original_condition is not None
    ):
        return True
    return any(map(_is_filtered, plan.children(node)))
