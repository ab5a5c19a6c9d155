"""Plan traversal and expression helpers shared by the optimizer rules."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Expression, Operation
from argosy.sql.planner import plan

Rule = Callable[[Any], Any]


def transform_up(node: Any, rule: Rule) -> Any:
    """Apply `rule` to every node of a plan, children first."""
    return rule(map_children(node, lambda each: transform_up(each, rule)))


def map_children(node: Any, rule: Rule) -> Any:
    """Return `node` with `rule` applied to each of its children."""
    children = {name: rule(getattr(node, name)) for name in plan.CHILD_ATTRIBUTES if hasattr(node, name)}
    return replace(node, **children) if children else node


def is_bound_by(expression: Expression, node: Any) -> bool:
    """Return whether `expression` uses at least one field, and only fields of `node`, and is not volatile."""
    used = nodes.referenced_fields(expression)
    return bool(used) and all(each in node.fields for each in used) and not nodes.is_volatile(expression)


def equality_operands(conjunct: Expression) -> tuple[Any, ...]:
    """Return the operands of an equality in both orders, or an empty tuple for a volatile one or another expression."""
    return (
        (conjunct.arguments, conjunct.arguments[::-1])
        if isinstance(conjunct, Operation) and conjunct.name == "=" and not nodes.is_volatile(conjunct)
        else ()
    )
