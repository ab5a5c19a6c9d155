"""Walking over plans: what all rules use.

Does not own any rule. Read next: sql_lite_frontend/optimizer/filter_pushdown.py.
"""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Expression, Operation
from argosy.sql.planner import plan

Rule = Callable[[Any], Any]


def transform_up(node: Any, rule: Rule) -> Any:
    """The plan, with `change` applied to every node, sources first."""
    return rule(map_children(node, lambda each: transform_up(each, rule)))


def map_children(node: Any, rule: Rule) -> Any:
    """The node, with its sources changed."""
    children = {name: rule(getattr(node, name)) for name in plan.CHILD_ATTRIBUTES if hasattr(node, name)}
    return replace(node, **children) if children else node


def is_bound_by(expression: Expression, node: Any) -> bool:
    """Does it need fields of this node, and no others?"""
    used = nodes.referenced_fields(expression)
    return bool(used) and all(each in node.fields for each in used)


def equality_operands(conjunct: Expression) -> tuple[Any, ...]:
    """The pair of `one = other`, in both orders, as either may be written first; nothing of another expression."""
    return (
        (conjunct.arguments, conjunct.arguments[::-1])
        if isinstance(conjunct, Operation) and conjunct.name == "="
        else ()
    )
