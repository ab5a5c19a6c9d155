"""The rule that chooses the keys and the method of each join."""

from dataclasses import replace

from argosy.sql.expression.nodes import Expression, conjoin, split_conjuncts
from argosy.sql.optimizer.visitor import equality_operands, is_bound_by, transform_up
from argosy.sql.planner import plan
from argosy.sql.planner.binding.coercion import bind_comparison
from argosy.sql.storage.catalog import Index

KeyPair = tuple[Expression, Expression]


def select_joins(root: plan.Node) -> plan.Node:
    """Turn equalities between the two sides of each join into join keys, and choose the join method."""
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
    join = replace(
        node,
        condition=conjoin(*residual),
        left_keys=tuple(left for left, _ in pairs),
        right_keys=tuple(right for _, right in pairs),
    )
    if node.full:
        return join
    join = _try_lookup_join(join) or join
    return join if join.lookup else _add_left_lookup(join)


def _equi_join_pair(node: plan.Join, conjunct: Expression) -> KeyPair | None:
    """Return the (left, right) operands of an equality between the two sides of the join, or None."""
    return next(
        (
            pair
            for pair in equality_operands(conjunct)
            if is_bound_by(pair[0], node.left) and is_bound_by(pair[1], node.right)
        ),
        None,
    )


def _try_lookup_join(node: plan.Join) -> plan.Join | None:
    """Plan lookups of right rows by join key, or return None if no index is suitable.

    If the left side reads only part of a table, the join becomes a lookup join. Otherwise scanning both tables costs
    less per row, so lookups are only an option for the case that the left side turns out to be small.
    Equalities that the index does not cover are evaluated on the joined rows.
    """
    right = node.right
    if not isinstance(right, plan.Scan):
        return None
    key_pairs = list(zip(node.left_keys, node.right_keys, strict=True))
    if (best := _best_lookup_index(key_pairs, right)) is None:
        return None
    index, index_pairs = best
    lookup_scan = replace(right, span=plan.Span(), index=index, condition=right.original_condition)
    residual = [pair for pair in key_pairs if pair not in index_pairs]
    join = replace(
        node,
        condition=conjoin(node.condition, *(bind_comparison("=", *pair, -1) for pair in residual)),
        left_keys=tuple(left for left, _ in index_pairs),
        right_keys=tuple(key for _, key in index_pairs),
    )
    if is_constrained(node.left):
        return replace(join, right=lookup_scan, lookup=True)
    # A hash join needs all keys, because the indexed ones alone may match very many rows.
    if not index.is_unique_prefix(len(index_pairs)):
        if not _is_filtered(node.left) or (residual and not right.table_rows):
            return None
        left_keys, right_keys = zip(*index_pairs, *residual, strict=True)
        join = replace(node, left_keys=left_keys, right_keys=right_keys)
    return replace(join, right_lookup=lookup_scan, lookup_keys=len(index_pairs))


def _best_lookup_index(key_pairs: list[KeyPair], scan: plan.Scan) -> tuple[Index, list[KeyPair]] | None:
    """Return the index for lookups, and the pairs that it covers.

    A unique key is preferred, then a longer index prefix, then the primary key. A non-unique prefix must be longer
    than that of the scan's own span.
    """
    best, best_rank = None, (False, False, len(scan.span.equal))
    for index in scan.table.readable_indexes:
        pairs = _index_prefix_pairs(key_pairs, scan, index)
        is_unique = index.is_unique_prefix(len(pairs))
        if pairs and (rank := (is_unique and index.is_primary, is_unique, len(pairs))) > best_rank:
            best, best_rank = (index, pairs), rank
    return best


def _add_left_lookup(node: plan.Join) -> plan.Join:
    """Let a hash join replace a full scan on its left side with lookups if the right side has few keys."""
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
    """Return the pairs of (expression, column) whose columns form a prefix of `index`, in index order."""
    prefix_pairs: list[KeyPair] = []
    for position in index.key_columns[: min(index.normalized, default=None)]:
        field = scan.fields[position]
        matching_pair = next((pair for pair in pairs if pair[1] is field and pair[0].type is field.type), None)
        if matching_pair is None:
            break
        prefix_pairs.append(matching_pair)
    return prefix_pairs


def is_constrained(node: plan.Node) -> bool:
    """Return whether the first input reads only part of a table, so that later ones are looked up if possible."""
    while isinstance(node, plan.Join | plan.Filter):
        if isinstance(node, plan.Join) and node.full:
            return False
        node = node.left if isinstance(node, plan.Join) else node.source
    return isinstance(node, plan.Values | plan.WorkTable) or (isinstance(node, plan.Scan) and not node.span.is_full)


def _is_filtered(node: plan.Node) -> bool:
    """Return whether the subtree contains a filter, a limit, a function's rows or a scan with a condition."""
    if isinstance(node, plan.Filter | plan.Limit | plan.ProjectSet) or (
        isinstance(node, plan.Scan) and node.original_condition is not None
    ):
        return True
    return any(map(_is_filtered, plan.children(node)))
