"""The rule that copies a predicate on one column to the columns that an inner join or a semi-join makes equal to it."""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from itertools import chain

from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Expression, Field, Operation, conjoin, split_conjuncts
from argosy.sql.optimizer.visitor import is_bound_by, transform_up
from argosy.sql.planner import effects, plan

PROPAGATED_OPERATORS = ("=", "<", "<=", ">", ">=", "in", "= any")


def propagate_constants(root: plan.Node) -> plan.Node:
    """Derive `a.k = 5` from `a.k = b.k AND b.k = 5`, so that both tables can use their keys."""
    return transform_up(root, lambda node: _propagate(node) if isinstance(node, (plan.Filter, plan.Join)) else node)


def _propagate(node: plan.Filter | plan.Join) -> plan.Node:
    if isinstance(node, plan.Join) and node.kind not in ("inner", "semi"):
        return node
    known = dict.fromkeys(_matching_conjuncts(node))
    pairs = [pair for conjunct in known if (pair := equated_fields(conjunct)) is not None]
    derived: list[Expression] = []
    # The loop also visits the predicates that it derives, so they propagate transitively.
    for conjunct in chain(list(known), derived):
        if len(nodes.referenced_fields(conjunct)) != 1:  # Most conjuncts of a large join compare two columns.
            continue
        for field, other in pairs:
            predicate = _transfer_predicate(conjunct, field, other)
            if predicate is not None and predicate not in known:
                known[predicate] = None
                derived.append(predicate)
    condition = conjoin(node.condition, *derived) if derived else None
    return node if condition is None else replace(node, condition=condition)


def _known_conjuncts(node: plan.Node) -> Iterator[Expression]:
    """Yield the conjuncts that filters and inner joins guarantee for all rows of `node`."""
    if isinstance(node, plan.Filter) or (isinstance(node, plan.Join) and node.kind == "inner"):
        yield from _matching_conjuncts(node)
    elif isinstance(node, plan.Join) and not node.full:
        yield from _known_conjuncts(node.left)
        if node.kind == "semi":
            yield from (each for each in split_conjuncts(node.condition) if is_bound_by(each, node.left))
    elif isinstance(node, plan.Project):
        pairs = zip(node.expressions, node.fields, strict=True)
        renamed = {value: field for value, field in pairs if isinstance(value, Field) and value.type is field.type}
        for conjunct in _known_conjuncts(node.source):
            fields = list(nodes.referenced_fields(conjunct))
            if len(fields) == 1 and fields[0] in renamed:
                yield from filter(None, [_transfer_predicate(conjunct, fields[0], renamed[fields[0]])])


def _matching_conjuncts(node: plan.Filter | plan.Join) -> Iterator[Expression]:
    """Yield the conjuncts that hold for the rows, or the pairs of rows, that pass the condition of `node`."""
    yield from split_conjuncts(node.condition)
    for each in plan.children(node):
        yield from _known_conjuncts(each)


def implied_for_matches(join: plan.Join, conjuncts: Iterable[Expression]) -> list[Expression]:
    """Return the predicates that hold for the matches of rows on one side of a join that satisfy `conjuncts`."""
    pairs = list(filter(None, map(equated_fields, split_conjuncts(join.condition))))
    return [implied for each in conjuncts for pair in pairs if (implied := _transfer_predicate(each, *pair))]


def equated_fields(conjunct: Expression) -> tuple[Field, Field] | None:
    """Return the operands of an equality between two fields of one type, or None for any other conjunct."""
    if not isinstance(conjunct, Operation) or conjunct.name != "=":
        return None
    left, right = conjunct.arguments
    if isinstance(left, Field) and isinstance(right, Field) and left.type is right.type:
        return left, right
    return None


def _transfer_predicate(conjunct: Expression, field: Field, other: Field) -> Expression | None:
    """Rewrite a comparison of one of two equal fields with constants to use the other field, or return None."""
    if isinstance(conjunct, Operation) and conjunct.name == "or":  # A list of parameters has this form.
        branches = [branch for each in conjunct.arguments if (branch := _transfer_predicate(each, field, other))]
        if len(branches) < len(conjunct.arguments) or len(nodes.referenced_fields(conjunct)) > 1:
            return None
        return replace(conjunct, arguments=tuple(branches), nullable=any(each.nullable for each in branches))
    if (
        not isinstance(conjunct, Operation)
        or conjunct.name not in PROPAGATED_OPERATORS
        or effects.is_volatile(conjunct)
    ):
        return None
    (old, *other_fields) = nodes.referenced_fields(conjunct) or (None,)
    if other_fields or old not in (field, other) or not any(each is old for each in conjunct.arguments):
        return None
    new = other if old is field else field
    arguments = tuple(new if each is old else each for each in conjunct.arguments)
    nullable = not conjunct.strict or any(each.nullable for each in arguments)
    return replace(conjunct, arguments=arguments, nullable=nullable)
