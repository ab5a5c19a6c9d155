"""The outputs of a flattened LATERAL that may fail. They are computed above the join, and so only for its matches."""

from collections.abc import Set
from dataclasses import replace

from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation, is_larger, referenced_fields, substitute
from argosy.sql.optimizer.filter_pushdown import TRUE
from argosy.sql.planner import effects, plan

OUTPUT_NODES_MAX = 1_000  # Each level of nested queries can double the size of an output.
LateOutputs = dict[Expression, Expression]  # the value of each field


def take_late_outputs(node: plan.Node, tested: Set[Field], late: LateOutputs) -> plan.Node:
    """Move the outputs that may fail to `late`, and produce their inputs instead. Those that conditions use stay."""
    match node:
        case plan.Filter():
            tested = tested | referenced_fields(node.condition).keys()
            return replace(node, source=take_late_outputs(node.source, tested, late))
        case plan.Join() if not node.full:
            tested = tested | referenced_fields(node.condition).keys()
            right = take_late_outputs(node.right, tested, late) if node.kind == "inner" else node.right
            return replace(node, left=take_late_outputs(node.left, tested, late), right=right)
        case plan.Project():
            return _divide(node, tested, late)
    return node


def _divide(node: plan.Project, tested: Set[Field], late: LateOutputs) -> plan.Project:
    outputs = dict(zip(node.fields, node.expressions, strict=True))
    inner = LateOutputs()
    needed = referenced_fields(*(value for field, value in outputs.items() if field in tested))
    source = take_late_outputs(node.source, needed.keys(), inner)
    values = {field: substitute(value, inner.get) for field, value in outputs.items()}
    if any(value is not outputs[field] and is_larger(value, OUTPUT_NODES_MAX) for field, value in values.items()):
        return node
    early: dict[Field, Expression] = {}
    for field, value in values.items():
        if field in tested or not effects.may_fail_for_some_rows(value):
            early[field] = value
        else:
            late[field] = value
            early |= {each: each for each in referenced_fields(value)}
    return plan.Project(source, tuple(early.values()), tuple(early))


def with_late_outputs(join: plan.Join, late: LateOutputs, fields: tuple[Field, ...]) -> plan.Project:
    """Return the `fields` of a join. The late ones are NULL in a padded row."""
    if join.outer:
        matched = Field("matched", Type.BOOLEAN, True)
        right = join.right
        join = replace(join, right=plan.Project(right, (*right.fields, TRUE), (*right.fields, matched)))
        late = {field: _only_if(matched, value) for field, value in late.items()}
    return plan.Project(join, tuple(late.get(each, each) for each in fields), fields)


def _only_if(condition: Expression, value: Expression) -> Operation:
    return Operation("case", (condition, value, Constant(None, value.type)), value.type, True, declared=value.declared)


def lift_outputs(join: plan.Join, left: plan.Project, conditions: tuple[Expression, ...]) -> plan.Node:
    """Move the projection of a join's `left` side above it, so that the search can order it with the joins below."""
    if not referenced_fields(*conditions).keys().isdisjoint(set(left.fields).difference(left.source.fields)):
        return join
    values = LateOutputs(zip(left.fields, left.expressions, strict=True))
    lifted = replace(join, left=left.source)
    return plan.Project(lifted, tuple(values.get(each, each) for each in join.fields), join.fields)
