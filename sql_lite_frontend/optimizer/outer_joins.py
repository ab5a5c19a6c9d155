"""The rule that turns outer joins into inner ones, and the test for a left join that changes no row."""

from collections.abc import Set
from dataclasses import replace

from argosy.sql.base.pausing import allow_pause
from argosy.sql.expression.nodes import Expression, Field, Operation, split_conjuncts
from argosy.sql.optimizer.visitor import map_children
from argosy.sql.planner import effects, plan
lazy from argosy.sql.optimizer.conditions import fixed_values, split_join_keys

_STRICT_OPERATORS = frozenset(("=", "<>", "<", "<=", ">", ">=", "not"))


def simplify_outer_joins(node: plan.Node, rejected: Set[Field] = frozenset()) -> plan.Node:
    """Stop padding a side of a join if a condition above discards the rows in which its `rejected` fields are NULL."""
    match node:
        case plan.Join():
            return _simplify_join(node, rejected)
        case plan.Filter():
            rejected = rejected | non_null_fields(node.condition)
        case plan.Project():
            pairs = zip(node.fields, node.expressions, strict=True)
            rejected = {each for field, value in pairs if field in rejected for each in _strict_fields(value)}
        case plan.Apply() | plan.Lateral():
            source = simplify_outer_joins(node.source, rejected)
            return replace(node, source=source, query=simplify_outer_joins(node.query))
        case _ if not isinstance(node, (plan.Sort, plan.Distinct)):
            rejected = frozenset()
    return map_children(node, lambda each: simplify_outer_joins(each, rejected))


def _simplify_join(join: plan.Join, rejected: Set[Field]) -> plan.Join:
    if join.full and not rejected.isdisjoint(join.left.fields):
        join = replace(join, kind="left")
    elif join.full and not rejected.isdisjoint(join.right.fields):
        join = replace(join, kind="left", left=join.right, right=join.left)
    if join.kind == "left" and not rejected.isdisjoint(join.right.fields):
        join = replace(join, kind="inner")
    unmatched = rejected if join.full else rejected | non_null_fields(join.condition)
    left = simplify_outer_joins(join.left, unmatched if join.kind in ("inner", "semi") else rejected)
    return replace(join, left=left, right=simplify_outer_joins(join.right, unmatched))


def non_null_fields(condition: Expression | None) -> set[Field]:
    """Return fields that cannot be NULL if `condition` is true."""
    match condition:
        case Operation("and" | "is_true", arguments):
            return set().union(*map(non_null_fields, arguments))
        case Operation("or", arguments):
            return set.intersection(*map(non_null_fields, arguments))
        case Operation("not", (Operation("is_null", arguments),)) | Operation("in" | "among" | "= any", arguments):
            return _strict_fields(arguments[0])
    return _strict_fields(condition)


def _strict_fields(value: Expression | None) -> set[Field]:
    """Return fields of which each makes `value` NULL if it is NULL."""
    allow_pause()
    if isinstance(value, Operation) and (value.strict if value.function else value.name in _STRICT_OPERATORS):
        return set() if value.volatile else set().union(*map(_strict_fields, value.arguments))
    return {value} if isinstance(value, Field) else set()


def keeps_each_row_once(join: plan.Join) -> bool:
    """Return whether a join has exactly one row for each left row, and no effects."""
    pairs, _ = split_join_keys(split_conjuncts(join.condition), join.right)
    keys = {right for left, right in pairs if left.type is right.type}
    return join.kind == "left" and is_unique(join.right, keys) and not effects.has_effect((join.right, join.condition))


def is_unique(node: plan.Node, keys: Set[Expression]) -> bool:
    """Return whether at most one row has any given values, other than NULL, for `keys`."""
    match node:
        case plan.Scan():
            return node.has_unique_key(keys | fixed_values(node.condition).keys())
        case plan.Project():
            pairs = zip(node.fields, node.expressions, strict=True)
            return is_unique(node.source, {value for field, value in pairs if field in keys})
        case plan.GroupBy():
            return keys >= set(node.fields[: len(node.keys)])
        case plan.Distinct():
            return keys >= set(node.fields)
        case plan.DistinctOn():
            return keys >= set(node.keys)
        case plan.Filter() | plan.Sort() | plan.Limit():
            return is_unique(node.source, keys)
    return False
