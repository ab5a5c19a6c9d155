"""Conditions: constants are computed, and each part goes down to where its fields are.

Owns fold_constants and push_filters. Read next: sql_lite_frontend/optimizer/index_selection.py.
"""

from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Any

from argosy.sql.base.errors import SqlError
from argosy.sql.expression import nodes
from argosy.sql.expression.compiler import compile_scalar
from argosy.sql.expression.nodes import Constant, Expression, Operation, conjoin, split_conjuncts
from argosy.sql.optimizer.projection_merge import trivial_outputs
from argosy.sql.optimizer.visitor import is_bound_by, transform_up
from argosy.sql.planner import plan


def fold_constants(root: Any) -> Any:
    """Compute what depends on nothing. What would fail is left, to fail only if it is reached."""
    return transform_up(root, lambda node: _map_expressions(node, _fold))


def _map_expressions(node: Any, transform: Callable[[Expression], Expression]) -> Any:
    match node:
        case plan.Filter() | plan.Join() if node.condition is not None:
            return replace(node, condition=transform(node.condition))
        case plan.Project():
            return replace(node, expressions=tuple(map(transform, node.expressions)))
        case plan.Values():
            return replace(node, rows=tuple(tuple(map(transform, row)) for row in node.rows))
        case plan.GroupBy():
            aggregates = (
                each if each.argument is None else replace(each, argument=transform(each.argument))
                for each in node.aggregates
            )
            return replace(node, keys=tuple(map(transform, node.keys)), aggregates=tuple(aggregates))
    return node


def _fold(expression: Expression) -> Expression:
    if not isinstance(expression, Operation):
        return expression
    made = replace(expression, arguments=tuple(map(_fold, expression.arguments)))
    if not all(isinstance(each, Constant) for each in made.arguments):
        return made
    try:
        return Constant(compile_scalar(made)(()), made.type)
    except SqlError:
        return made


def push_filters(root: Any) -> Any:
    """Each part of a condition goes down to where all of its fields are; into a scan at best.

    Not to the right of an outer join from above: there it would hide that a left row has no partner.
    """
    return transform_up(root, _push_filter)


def _push_filter(node: Any) -> Any:
    if isinstance(node, plan.Filter):
        return _push(node.source, split_conjuncts(node.condition))
    if isinstance(node, plan.Join) and node.condition is not None:
        left, right, rest = _partition_conjuncts(node, split_conjuncts(node.condition))
        if node.outer:
            left, rest = (), (*left, *rest)
        return replace(node, left=_push(node.left, left), right=_push(node.right, right), condition=conjoin(*rest))
    return node


def _partition_conjuncts(node: plan.Join, conjuncts: Iterable[Expression]) -> tuple[Any, Any, Any]:
    """Of these parts: those of the left side alone, of the right side alone, and the rest."""
    left: list[Expression] = []
    right: list[Expression] = []
    rest: list[Expression] = []
    for conjunct in conjuncts:
        if is_bound_by(conjunct, node.left):
            left.append(conjunct)
        elif is_bound_by(conjunct, node.right):
            right.append(conjunct)
        else:
            rest.append(conjunct)
    return tuple(left), tuple(right), tuple(rest)


def _push(node: Any, conjuncts: tuple[Expression, ...]) -> Any:
    if not conjuncts:
        return node
    match node:
        case plan.Scan():
            return replace(node, condition=conjoin(node.condition, *conjuncts))
        case plan.Join():
            left, right, rest = _partition_conjuncts(node, conjuncts)
            if node.outer:
                right, rest = (), (*right, *rest)
            made: Any = replace(node, left=_push(node.left, left), right=_push(node.right, right))
            if node.outer:
                return plan.with_filter(made, conjoin(*rest))
            return replace(made, condition=conjoin(made.condition, *rest))
        case plan.Filter():
            return _push(node.source, (*split_conjuncts(node.condition), *conjuncts))
        case plan.Distinct() | plan.Sort():
            return replace(node, source=_push(node.source, conjuncts))
        case plan.Project():
            return _push_through(node, conjuncts, trivial_outputs(node))
        case plan.GroupBy() if node.keys:
            return _push_through(node, conjuncts, dict(zip(node.fields, node.keys, strict=False)))
        case plan.Apply():
            rest = tuple(conjunct for conjunct in conjuncts if node.result_field in nodes.referenced_fields(conjunct))
            made = replace(
                node, source=_push(node.source, tuple(conjunct for conjunct in conjuncts if conjunct not in rest))
            )
            return plan.with_filter(made, conjoin(*rest))
        case plan.SetOperation():
            left = _push(node.left, _remap_fields(conjuncts, node.fields, node.left.fields))
            # less on the right is not needed, and its fields may be NULL where ours are not
            if node.operator != "union":
                return replace(node, left=left)
            return replace(
                node, left=left, right=_push(node.right, _remap_fields(conjuncts, node.fields, node.right.fields))
            )
    return plan.with_filter(node, conjoin(*conjuncts))


def _remap_fields(conjuncts: tuple[Expression, ...], fields: Any, targets: Any) -> tuple[Expression, ...]:
    mapping = dict(zip(fields, targets, strict=True))
    return tuple(nodes.substitute(conjunct, mapping.get) for conjunct in conjuncts)


def _push_through(node: Any, conjuncts: tuple[Expression, ...], mapping: dict[Any, Expression]) -> Any:
    """Parts go through a projection where it only picks what they need, and through a group where they say of keys."""
    pushable = tuple(
        conjunct for conjunct in conjuncts if all(each in mapping for each in nodes.referenced_fields(conjunct))
    )
    rest = tuple(conjunct for conjunct in conjuncts if conjunct not in pushable)
    made = replace(node, source=_push(node.source, tuple(nodes.substitute(each, mapping.get) for each in pushable)))
    return plan.with_filter(made, conjoin(*rest))
