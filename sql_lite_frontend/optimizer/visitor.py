"""Plan traversal and expression helpers shared by the optimizer rules."""

from collections.abc import Callable
from dataclasses import replace

from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Expression, Field
from argosy.sql.planner import effects, plan

Rule = Callable[[plan.Node], plan.Node]


def transform_up(node: plan.Node, rule: Rule) -> plan.Node:
    """Apply `rule` to every node of a plan, children first."""
    return rule(map_children(node, lambda each: transform_up(each, rule)))


def map_children(node: plan.Node, rule: Rule) -> plan.Node:
    """Return `node` with `rule` applied to each of its children.

    A rule may add fields to a child, or reorder them. A node that uses whole rows still receives the original ones.
    """
    if isinstance(node, plan.Leaf):
        return node
    if isinstance(node, plan.Binary):
        left = rule(node.left)
        right = rule(node.right)
        if left is node.left and right is node.right:
            return node
        if isinstance(node, plan.Join):
            return replace(node, left=left, right=right)
        return replace(node, left=with_fields(left, node.left.fields), right=with_fields(right, node.right.fields))
    source = rule(node.source)
    if isinstance(node, plan.Correlated):
        return replace(node, source=source, query=rule(node.query))
    if source is node.source:
        return node
    if isinstance(node, plan.CachedScan):
        assert isinstance(source, plan.Scan), "a rule must not replace a cached scan by another kind of node"
        return replace(node, source=source)
    return replace(node, source=with_fields(source, node.fields) if isinstance(node, plan.Distinct) else source)


def with_fields(node: plan.Node, fields: tuple[Field, ...]) -> plan.Node:
    """Return the rows of `node` with exactly these of its fields."""
    return node if node.fields == fields else plan.Project(node, fields, fields)


def is_bound_by(expression: Expression, node: plan.Node) -> bool:
    """Return whether `expression` uses at least one field, and only fields of `node`, and is not volatile."""
    used = nodes.referenced_fields(expression)
    return bool(used) and all(each in node.fields for each in used) and not effects.is_volatile(expression)


def original_value(node: plan.Node, value: Expression) -> Expression:
    """Return the field of which `value` is a copy for a window, or else `value`. `node` is the window or its sort."""
    while isinstance(node, (plan.Window, plan.Sort, plan.Filter)):
        node = node.source
    if isinstance(node, plan.Project) and value in node.fields:
        original = node.expressions[node.fields.index(value)]
        return original if isinstance(original, Field) else value
    return value
