"""The rule that merges a projection with a trivial projection below it."""

from dataclasses import replace

from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Field, Parameter
from argosy.sql.optimizer.visitor import transform_up
from argosy.sql.planner import plan


def merge_projections(root: plan.Node) -> plan.Node:
    """Merge trivial projections, such as those of subqueries in FROM, so that later rules can see the scan."""
    return transform_up(root, _merge)


def _merge(node: plan.Node) -> plan.Node:
    if not isinstance(node, plan.Project) or not isinstance(node.source, plan.Project):
        return node
    mapping = trivial_outputs(node.source)
    if len(mapping) < len(node.source.fields):
        return node
    return replace(
        node,
        source=node.source.source,
        expressions=tuple(nodes.substitute(each, mapping.get) for each in node.expressions),
    )


def trivial_outputs(node: plan.Project) -> dict[Expression, Expression]:
    """Map the projection's output fields to their expressions, for those that cost nothing to duplicate."""
    return {
        field: each
        for field, each in zip(node.fields, node.expressions, strict=True)
        if isinstance(each, Field | Constant | Parameter)
    }
