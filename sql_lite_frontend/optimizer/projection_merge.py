"""The rule that lifts trivial projections above joins, and merges them with the projection there."""

from dataclasses import replace

from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Field, Parameter
from argosy.sql.optimizer.visitor import transform_up
from argosy.sql.planner import plan


def merge_projections(root: plan.Node) -> plan.Node:
    """Merge trivial projections, such as those of subqueries in FROM, so that later rules can see their inputs."""
    return transform_up(root, _merge)


def _unwrap(node: plan.Node, renamed: dict[Expression, Expression]) -> plan.Node:
    """Return the source of a projection that only renames fields, and add them to `renamed`. Other nodes stay."""
    if not isinstance(node, plan.Project) or not all(isinstance(each, Field) for each in node.expressions):
        return node
    renamed.update(zip(node.fields, node.expressions, strict=True))
    return node.source


def _lift(join: plan.Join) -> plan.Node:
    """Lift the projections of a join's sides. That of a padded side stays, because it makes the fields nullable."""
    renamed: dict[Expression, Expression] = {}
    left = join.left if join.full else _unwrap(join.left, renamed)
    right = join.right if join.outer else _unwrap(join.right, renamed)
    if not renamed:
        return join
    lifted = replace(
        join, left=left, right=right, condition=join.condition and nodes.substitute(join.condition, renamed.get)
    )
    return plan.Project(lifted, tuple(renamed.get(each, each) for each in join.fields), join.fields)


def _merge(node: plan.Node) -> plan.Node:
    if isinstance(node, plan.Join):
        return _lift(node)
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
        if isinstance(each, (Field, Constant, Parameter))
    }
