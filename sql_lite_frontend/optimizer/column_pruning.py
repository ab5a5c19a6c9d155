"""The rule that removes unused columns, subqueries and left joins. Volatile ones stay, for their effects."""

from dataclasses import replace
from functools import partial

from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Field
from argosy.sql.optimizer.outer_joins import keeps_each_row_once
from argosy.sql.optimizer.visitor import map_children
from argosy.sql.planner import effects, plan


def prune_columns(root: plan.Node) -> plan.Node:
    """Restrict each scan to the columns that the nodes above it use."""
    return _prune(root, dict.fromkeys(root.fields))


def _prune(node: plan.Node, needed: dict[Field, None]) -> plan.Node:
    match node:
        case plan.Scan():
            return node.producing(needed)
        case plan.SystemScan():
            return replace(node, fields=tuple(each for each in node.fields if each in needed))
        case plan.Project():
            node = _prune_outputs(node, needed)
            source = _prune(node.source, nodes.referenced_fields(*node.expressions))
            return node if source is node.source else replace(node, source=source)
        case plan.GroupBy():
            used = nodes.referenced_fields(*plan.row_expressions(node))
            return replace(node, source=_prune(node.source, used))
        case plan.Join():
            return _prune_join(node, needed)
        case plan.AdaptiveScan():
            source, cached = _prune(node.source, needed), _prune(node.cached, needed)
            assert isinstance(source, plan.Scan) and isinstance(cached, plan.Project), "pruning keeps these nodes"
            return replace(node, source=source, cached=cached)
        case plan.Apply():
            if node.result_field not in needed and not effects.has_effect(node.query):
                return _prune(node.source, needed)
            source = _prune(node.source, needed | nodes.referenced_fields(*node.arguments))
            return replace(node, source=source, query=prune_columns(node.query))
    if isinstance(node, (plan.Leaf, plan.Binary, plan.Distinct)):  # Any input of these is used as a whole.
        return map_children(node, prune_columns)
    return map_children(node, partial(_prune, needed=needed | nodes.referenced_fields(*plan.row_expressions(node))))


def _prune_join(node: plan.Join, needed: dict[Field, None]) -> plan.Node:
    if needed.keys().isdisjoint(node.right.fields) and keeps_each_row_once(node):
        return _prune(node.left, needed)
    needed = needed | nodes.referenced_fields(node.condition, *node.left_keys, *node.right_keys)
    return map_children(node, partial(_prune, needed=needed))


def _prune_outputs(node: plan.Project, needed: dict[Field, None]) -> plan.Project:
    pairs = zip(node.expressions, node.fields, strict=True)
    kept = [(value, field) for value, field in pairs if field in needed or effects.has_effect(value)]
    if len(kept) == len(node.fields):
        return node
    return replace(node, expressions=tuple(each for each, _ in kept), fields=tuple(each for _, each in kept))
