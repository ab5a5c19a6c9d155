"""The rule that moves correlated subqueries above the joins, filters and limits that do not need their results.

They then run only for the rows that remain. A join that repeats a row adds no runs, because results are cached. The
results of functions are not, so an output that calls one stays below such a join, together with its subquery.
"""

from collections.abc import Set
from dataclasses import replace

from argosy.sql.expression.nodes import Expression, Field, referenced_fields
from argosy.sql.optimizer.visitor import map_children, with_fields
from argosy.sql.planner import effects, plan

Step = plan.Apply | plan.Project  # Each adds its fields to the rows. Its source is a placeholder.


def postpone_subqueries(root: plan.Node) -> plan.Node:
    """Evaluate each correlated subquery, and the outputs that use it, as late as possible."""
    return _postpone(root) if plan.contains(root, plan.Apply) else root


def _postpone(node: plan.Node) -> plan.Node:
    if not isinstance(node, (plan.Join, plan.Filter, plan.Limit)):
        return map_children(node, _postpone)
    steps: list[Step] = []
    early = _without_unused(node, frozenset(), steps, is_repeated=False)
    rows = map_children(early if steps else node, _postpone)
    for step in steps:
        if isinstance(step, plan.Apply):
            rows = replace(step, source=rows, query=_postpone(step.query))
        else:
            rows = plan.Project(rows, (*rows.fields, *step.expressions), (*rows.fields, *step.fields))
    return with_fields(rows, node.fields)


def _without_unused(node: plan.Node, used: Set[Field], steps: list[Step], is_repeated: bool) -> plan.Node:
    """Take out the subqueries on which no `used` field depends, and append the `steps` that restore them."""
    match node:
        case plan.Project() if not effects.has_effect(node.expressions):
            return _divide_outputs(node, used, steps, is_repeated)
        case plan.Join() if not node.full:
            used = used | referenced_fields(node.condition, *node.left_keys, *node.right_keys).keys()
            is_repeated = is_repeated or node.kind not in ("semi", "anti")
            left = _without_unused(node.left, used, steps, is_repeated)
            right = _without_unused(node.right, used, steps, is_repeated) if node.kind == "inner" else node.right
            return replace(node, left=left, right=right)
        case plan.Apply() | plan.Filter() | plan.Limit() | plan.Sort() | plan.Lock() | plan.DistinctOn():
            needed = used | referenced_fields(*plan.row_expressions(node)).keys()
            source = _without_unused(node.source, needed, steps, is_repeated)
            if isinstance(node, plan.Apply) and node.result_field not in used and _can_move(node):
                steps.append(replace(node, source=plan.NO_ROWS))
                return source
            return replace(node, source=source)
    return node


def _can_move(node: plan.Apply) -> bool:
    """Return whether a subquery has no effect, or has it only in the expression that uses its result."""
    return node.is_lazy or not effects.has_effect(node.query)


def _calls_function(value: Expression) -> bool:
    return any(each.function is not None for each in plan.operations_in(value))


def _divide_outputs(node: plan.Project, used: Set[Field], steps: list[Step], is_repeated: bool) -> plan.Project:
    """Return the outputs that need no postponed subquery, with all fields of the source. The others become a step."""
    outputs = dict(zip(node.fields, node.expressions, strict=True))
    if is_repeated:
        used = used | {field for field, value in outputs.items() if _calls_function(value)}
    needed = referenced_fields(*(value for field, value in outputs.items() if field in used))
    earlier_count = len(steps)
    source = _without_unused(node.source, needed.keys(), steps, is_repeated)
    if len(steps) == earlier_count:
        return node
    available = set(source.fields)
    early: dict[Field, Expression] = {each: each for each in source.fields}
    late: dict[Field, Expression] = {}
    for field, value in outputs.items():
        if available.issuperset(referenced_fields(value)):
            early[field] = value
        elif value is not field:
            late[field] = value
    if late:
        steps.append(plan.Project(plan.NO_ROWS, tuple(late.values()), tuple(late)))
    return plan.Project(source, tuple(early.values()), tuple(early))
