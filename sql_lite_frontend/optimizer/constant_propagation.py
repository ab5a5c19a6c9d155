"""Equals: what is said of one column holds for every column that an inner join makes equal to it.

Owns spread_values. Read next: sql_lite_frontend/optimizer/filter_pushdown.py.
"""

from collections.abc import Iterator
from dataclasses import replace
from itertools import chain
from typing import Any

from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Expression, Field, Operation, conjoin, split_conjuncts
from argosy.sql.optimizer.visitor import transform_up
from argosy.sql.planner import plan

PROPAGATED_OPERATORS = ("=", "<", "<=", ">", ">=", "in")


def propagate_constants(root: Any) -> Any:
    """`a.k = b.k AND b.k = 5` says `a.k = 5`, too; so the key of either table counts, whichever the text names."""
    return transform_up(root, lambda node: _propagate(node) if isinstance(node, plan.Filter | plan.Join) else node)


def _propagate(node: Any) -> Any:
    if isinstance(node, plan.Join) and node.outer:
        return node
    known = dict.fromkeys(_known_conjuncts(node))
    pairs = [pair for conjunct in known if (pair := _equated_fields(conjunct)) is not None]
    more: list[Expression] = []
    # `more` grows: what is said goes on to columns that are equal to equal ones
    for conjunct in chain(list(known), more):
        for field, other in pairs:
            made = _transfer_predicate(conjunct, field, other)
            if made is not None and made not in known:
                known[made] = None
                more.append(made)
    return replace(node, condition=conjoin(node.condition, *more)) if more else node


def _known_conjuncts(node: Any) -> Iterator[Expression]:
    """What holds for all rows of a node, as far as it is said by filters and inner joins."""
    if isinstance(node, plan.Filter | plan.Join) and not getattr(node, "outer", False):
        yield from split_conjuncts(node.condition)
        for each in plan.children(node):
            yield from _known_conjuncts(each)


def _equated_fields(conjunct: Expression) -> tuple[Field, Field] | None:
    if not isinstance(conjunct, Operation) or conjunct.name != "=":
        return None
    left, right = conjunct.arguments
    if isinstance(left, Field) and isinstance(right, Field) and left.type is right.type:
        return left, right
    return None


def _transfer_predicate(conjunct: Expression, field: Field, other: Field) -> Expression | None:
    """A comparison of one of two columns with values, as that of the other one."""
    if not isinstance(conjunct, Operation) or conjunct.name not in PROPAGATED_OPERATORS:
        return None
    (old, *more) = nodes.referenced_fields(conjunct) or (None,)
    if more or old not in (field, other) or not any(each is old for each in conjunct.arguments):
        return None
    new = other if old is field else field
    arguments = tuple(new if each is old else each for each in conjunct.arguments)
    return replace(conjunct, arguments=arguments, nullable=any(each.nullable for each in arguments))
