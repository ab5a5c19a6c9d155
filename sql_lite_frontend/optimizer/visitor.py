"""Plan traversal and expression helpers shared by the optimizer rules."""

from collections.abc import Callable
from dataclasses import replace

from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Expression, Operation
from argosy.sql.planner import plan

Rule = Callable[[plan.Node], plan.Node]


def transform_up(node: plan.Node, rule: Rule) -> plan.Node:
    """Apply `rule` to every node of a plan, children first."""
    return rule(map_children(node, lambda each: transform_up(each, rule)))


def map_children(node: plan.Node, rule: Rule) -> plan.Node:
    """Return `node` with `rule` applied to each of its children."""
    if isinstance(node, plan.Leaf):
        return node
    if isinstance(node, plan.Binary):
        return replace(node, left=rule(node.left), right=rule(node.right))
    source = rule(node.source)
    if isinstance(node, plan.Correlated):
        return replace(node, source=source, query=rule(node.query))
    if isinstance(node, plan.CachedScan):
        assert isinstance(source, plan.Scan), "a rule must not replace a cached scan by another kind of node"
        return replace(node, source=source)
    return replace(node, source=source)


def is_bound_by(expression: Expression, node: plan.Node) -> bool:
    """Return whether `expression` uses at least one field, and only fields of `node`, and is not volatile."""
    used = nodes.referenced_fields(expression)
    return bool(used) and all(each in node.fields for each in used) and not nodes.is_volatile(expression)


def equality_operands(conjunct: Expression) -> tuple[tuple[Expression, Expression], ...]:
    """Return the operands of an equality in both orders, or an empty tuple for a volatile one or another expression."""
    if not isinstance(conjunct, Operation) or conjunct.name != "=" or nodes.is_volatile(conjunct):
        return ()
    left, right = conjunct.arguments
    return (left, right), (right, left)
