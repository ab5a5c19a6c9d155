"""Columns: a scan takes only those that somebody needs.

Owns choose_columns. Read next: sql_lite_frontend/optimizer/optimizer.py.
"""

from dataclasses import replace
from typing import Any

from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Field
from argosy.sql.optimizer.visitor import map_children
from argosy.sql.planner import plan


def prune_columns(root: Any) -> Any:
    """A scan takes only those columns out of a row that somebody above it needs."""
    return _prune(root, dict.fromkeys(root.fields) if hasattr(root, "fields") else {})


def _prune(node: Any, needed: dict[Field, None]) -> Any:
    match node:
        case plan.Scan():
            return replace(node, fields=tuple(each for each in node.fields if each in needed))
        case plan.Filter():
            inner = needed | nodes.referenced_fields(node.condition)
        case plan.Join():
            inner = needed | nodes.referenced_fields(node.condition, *node.left_keys, *node.right_keys)
            made = map_children(node, lambda each: _prune(each, inner))
            # its rows stand for those of that side
            right_lookup = node.right_lookup and replace(node.right_lookup, fields=made.right.fields)
            return replace(
                made,
                right_lookup=right_lookup,
                left_lookup=node.left_lookup and replace(node.left_lookup, fields=made.left.fields),
            )
        case plan.Project():
            inner = nodes.referenced_fields(*node.expressions)
        case plan.GroupBy():
            inner = nodes.referenced_fields(*node.keys, *(each.argument for each in node.aggregates))
        case plan.Materialize():
            inner = needed | nodes.referenced_fields(*node.keys)
        case plan.Sort():
            inner = needed | dict.fromkeys(key.field for key in node.keys)
        case plan.Limit():
            inner = needed
        case plan.Apply():
            outer = {each: None for each in needed if each is not node.result_field} | nodes.referenced_fields(
                *node.arguments
            )
            query = _prune(node.query, dict.fromkeys(node.query.fields))
            return replace(node, source=_prune(node.source, outer), query=query)
        case plan.SetOperation():
            return map_children(node, lambda each: _prune(each, dict.fromkeys(each.fields)))
        case _:
            inner = dict.fromkeys(node.source.fields) if hasattr(node, "source") else {}
    return map_children(node, lambda each: _prune(each, inner))
