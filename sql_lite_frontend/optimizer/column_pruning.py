"""The rule that removes unused columns from scans and projections. Volatile ones stay, for their effects."""

from dataclasses import replace
from typing import Any

from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Expression, Field
from argosy.sql.optimizer.visitor import map_children
from argosy.sql.planner import plan


def prune_columns(root: Any) -> Any:
    """Restrict each scan to the columns that the nodes above it use."""
    return _prune(root, dict.fromkeys(root.fields) if hasattr(root, "fields") else {})


def _prune(node: Any, needed: dict[Field, None]) -> Any:
    match node:
        case plan.Scan() | plan.SystemScan():
            return replace(node, fields=tuple(each for each in node.fields if each in needed))
        case plan.Filter():
            child_needs = needed | nodes.referenced_fields(node.condition)
        case plan.Join():
            child_needs = needed | nodes.referenced_fields(node.condition, *node.left_keys, *node.right_keys)
            pruned = map_children(node, lambda each: _prune(each, child_needs))
            # A lookup scan replaces one side of the join at run time, so it must produce the same fields.
            right_lookup = node.right_lookup and replace(node.right_lookup, fields=pruned.right.fields)
            return replace(
                pruned,
                right_lookup=right_lookup,
                left_lookup=node.left_lookup and replace(node.left_lookup, fields=pruned.left.fields),
            )
        case plan.Project():
            node = _prune_outputs(node, needed)
            child_needs = nodes.referenced_fields(*node.expressions)
        case plan.GroupBy():
            child_needs = nodes.referenced_fields(*node.keys, *(each.argument for each in node.aggregates))
        case plan.Materialize():
            child_needs = needed | nodes.referenced_fields(*node.keys)
        case plan.Sort():
            child_needs = needed | dict.fromkeys(key.field for key in node.keys)
        case plan.AdaptiveScan():
            return replace(node, source=_prune(node.source, needed), cached=_prune(node.cached, needed))
        case plan.DistinctOn():
            child_needs = needed | dict.fromkeys(node.keys)
        case plan.Window():
            child_needs = needed | _window_inputs(node)
        case plan.Limit():
            child_needs = needed
        case plan.Apply() if node.result_field not in needed and not plan.is_volatile(node.query):
            return _prune(node.source, needed)
        case plan.Apply():
            source_needs = needed | nodes.referenced_fields(*node.arguments)
            query = _prune(node.query, dict.fromkeys(node.query.fields))
            return replace(node, source=_prune(node.source, source_needs), query=query)
        case plan.ProjectSet() | plan.Lateral():
            child_needs = needed | nodes.referenced_fields(*node.arguments)
        case plan.SetOperation() | plan.Recursive():
            return map_children(node, lambda each: _prune(each, dict.fromkeys(each.fields)))
        case _:
            child_needs = dict.fromkeys(node.source.fields) if hasattr(node, "source") else {}
    return map_children(node, lambda each: _prune(each, child_needs))


def _prune_outputs(node: plan.Project, needed: dict[Field, None]) -> plan.Project:
    pairs = zip(node.expressions, node.fields, strict=True)
    kept = [(value, field) for value, field in pairs if field in needed or nodes.is_volatile(value)]
    return replace(node, expressions=tuple(each for each, _ in kept), fields=tuple(each for _, each in kept))


def _window_inputs(node: plan.Window) -> dict[Field, None]:
    inputs: list[Expression | None] = [*node.partition, *(each.field for each in node.order)]
    for call in node.calls:
        start, end = call.frame.start, call.frame.end
        inputs += (*call.arguments, start.offset, start.key, end.offset, end.key)
        inputs.append(None if call.aggregate is None else call.aggregate.argument)
    return nodes.referenced_fields(*inputs)
