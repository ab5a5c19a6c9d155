"""The pass that lets a subquery run only if the branch which uses its result is taken.

A subquery without effects runs ahead of its expression, so that many runs share their round trips. Its *guard* repeats
conditions that hold wherever the result is used. If the guard is false, the subquery counts as having no rows.
"""

from collections.abc import Container, Iterable, Sequence
from dataclasses import replace

from argosy.sql.base.pausing import paced
from argosy.sql.base.types import Type
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Expression, Field, Operation, Parameter
from argosy.sql.optimizer.conditions import is_null, negation
from argosy.sql.optimizer.visitor import transform_up
from argosy.sql.planner import effects, plan

CONDITIONS_MAX = 8  # A guard has only the nearest conditions, and only small ones, so that plans grow linearly.
CONDITION_NODES_MAX = 64
Conditions = tuple[Expression, ...]
Uses = dict[Field | int, Conditions]  # for a field, or the position of a parameter, what holds at all of its uses


def guard_subqueries(
    root: plan.Root, init_plans: Sequence[plan.InitPlan], environment: Parameter | None
) -> tuple[plan.Root, tuple[plan.InitPlan, ...]]:
    """Return the finished plans of a statement with their guards."""
    uses = Uses()
    for item in plan.contents((root, *init_plans), within_expressions=False):
        for value in _evaluated(item):
            _note_uses(value, (), uses)
    known = set() if environment is None else {environment.position}
    guarded = []
    for each in init_plans:
        query = _guard_applies(each.query, uses, known)
        if isinstance(query, plan.Node) and not effects.may_write(query):
            query = plan.with_filter(query, _guard(uses.get(each.position, ()), (), known))
        guarded.append(replace(each, query=query))
        known.add(each.position)
    return _guard_applies(root, uses, known), tuple(guarded)


def _evaluated(item: object) -> Sequence[Expression]:
    """Return an expression itself, or the fields that a node passes on under another name."""
    match item:
        case Operation() | Parameter():
            return (item,)
        case plan.Apply() | plan.Lateral():
            return item.arguments
        case plan.Project():
            pairs = zip(item.expressions, item.fields, strict=True)
            return [value for value, field in pairs if isinstance(value, Field) and value is not field]
    return ()


def _guard_applies(root: plan.Root, uses: Uses, known: Container[int]) -> plan.Root:
    def guard(node: plan.Node) -> plan.Node:
        if not isinstance(node, plan.Apply) or (node.is_lazy and not effects.awaits_fixed_values(node)):
            return node
        return replace(node, guard=_guard(uses.get(node.result_field, ()), node.source.fields, known))

    if isinstance(root, plan.Write):
        return replace(root, source=transform_up(root.source, guard))
    return transform_up(root, guard)


def _guard(conditions: Iterable[Expression], fields: Container[Field], known: Container[int]) -> Expression | None:
    """Combine the conditions that can be evaluated once more, with these fields and `known` internal parameters.

    An outer column is never known, because a hash table may keep the results for other outer rows.
    """

    def is_available(part: Expression) -> bool:
        if isinstance(part, Parameter):
            return not part.name or part.position in known
        return not isinstance(part, Field) or part in fields

    small = (each for each in conditions if not nodes.is_larger(each, CONDITION_NODES_MAX))
    harmless = (each for each in small if not effects.has_effect(each) and not effects.runs_code(each))
    return nodes.conjoin(*(each for each in harmless if all(map(is_available, nodes.walk(each)))))


def _note_uses(value: Expression, holding: Conditions, uses: Uses) -> None:
    """Record the fields and parameters of an expression that is evaluated only if all of `holding` are true."""
    if isinstance(value, (Field, Parameter)):
        key = value if isinstance(value, Field) else value.position
        uses[key] = tuple([each for each in uses[key] if each in holding]) if key in uses else holding
    elif isinstance(value, Operation):
        choice = value.name if value.function is None else ""
        for position, operand in paced(enumerate(value.arguments)):
            if choice == "case" and position % 2:
                condition = value.arguments[position - 1]
                _note_uses(operand, (*holding, condition)[-CONDITIONS_MAX:], uses)
                holding = (*holding, _goes_on("or", condition))[-CONDITIONS_MAX:]
            else:
                _note_uses(operand, holding, uses)
                if choice in ("and", "or", "coalesce"):
                    holding = (*holding, _goes_on(choice, operand))[-CONDITIONS_MAX:]


def _goes_on(choice: str, operand: Expression) -> Expression:
    """Return the condition under which AND, OR or COALESCE needs the operands after this one."""
    if choice == "coalesce":
        return is_null(operand)
    return negation(Operation("is_true" if choice == "or" else "is_false", (operand,), Type.BOOLEAN, False))
