"""The rule that turns EXISTS, IN and their negations into semi-joins and anti-joins, and LATERAL into a join.

It applies to a conjunct of a filter, where NULL and false have the same effect. The subquery must not be volatile, and
may use the outer row only in conditions that can move up into the join. A join evaluates the subquery's other
conditions for rows that those exclude, so a correlated subquery also stays if one of them needs a guard.

The outputs of a flattened LATERAL that may fail are computed above the join, and so only for its matches.
"""

from collections.abc import Collection, Mapping, Set
from dataclasses import replace
from itertools import islice
from typing import NamedTuple

from argosy.sql.base.types import Type
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import (
    Constant,
    Expression,
    Field,
    Operation,
    Parameter,
    conjoin,
    is_larger,
    referenced_fields,
    split_conjuncts,
    substitute,
)
from argosy.sql.optimizer.filter_pushdown import TRUE, Conjuncts, fold, push_filters
from argosy.sql.optimizer.outer_joins import is_unique, non_null_fields
from argosy.sql.optimizer.projection_merge import trivial_outputs
from argosy.sql.optimizer.visitor import is_bound_by, map_children
from argosy.sql.planner import effects, plan
lazy from argosy.sql.optimizer.conditions import equality, split_join_keys

JOINED_MAX = 16  # of the subqueries of one filter. Each join makes the plan deeper.

OUTPUT_NODES_MAX = 1_000  # Each level of nested queries can double the size of an output.
LateOutputs = dict[Expression, Expression]  # the value of each field


class _Test(NamedTuple):
    """A use of the subquery whose result is in `holder`. `operands` are those on the left of IN."""

    holder: Expression
    operands: tuple[Expression, ...]
    is_negated: bool


def join_subqueries(node: plan.Node, uncorrelated: Mapping[int, plan.Node], above: Conjuncts = ()) -> plan.Node:
    """Rewrite a plan. `uncorrelated` has the subqueries of IN that run before the statement, by position.

    Those stay where they are in any part of the plan that runs repeatedly. `above` has the conditions of the
    enclosing nodes, which can move into a flattened LATERAL and then see the rows without a partner.
    """
    if isinstance(node, (plan.Filter, plan.Join)):
        above += split_conjuncts(node.condition)
    if isinstance(node, plan.Correlated):
        source = join_subqueries(node.source, uncorrelated, above)
        node = replace(node, source=source, query=join_subqueries(node.query, {}))
        return (isinstance(node, plan.Lateral) and _flatten(node, above)) or node
    if isinstance(node, plan.Project):
        if above and plan.contains(node, plan.Lateral):
            renamed = trivial_outputs(node)
            above = tuple(nodes.substitute(each, renamed.get) for each in above)
        return _project_from(node, join_subqueries(node.source, uncorrelated, above))
    follows_join = isinstance(node, plan.Join) and isinstance(node.left, (plan.Lateral, plan.Join)) and not node.full
    node = map_children(
        node, lambda each: join_subqueries(each, {} if isinstance(node, plan.Recursive) else uncorrelated, above)
    )
    if follows_join and isinstance(node, plan.Join) and isinstance(node.left, plan.Project):
        return _lift_outputs(node, node.left, above)
    if not isinstance(node, plan.Filter) or _is_sorted(node):
        return node
    source = node.source
    kept = list(split_conjuncts(node.condition))
    tests = ((each, test) for each in split_conjuncts(node.condition) if (test := _as_test(each)))
    for conjunct, test in islice(tests, JOINED_MAX):
        is_only_use = sum(each is test.holder for each in nodes.walk(node.condition)) == 1
        if is_only_use and (joined := _join(source, test, uncorrelated)):
            source = joined
            kept.remove(conjunct)
    return node if source is node.source else plan.with_filter(source, conjoin(*kept))


def _project_from(node: plan.Project, source: plan.Node) -> plan.Project:
    """Return a projection of its rewritten source. It stops passing on the results of subqueries that are now joins."""
    if source is node.source:
        return node
    joined = set(node.source.fields).difference(source.fields)
    kept = [(value, field) for value, field in zip(node.expressions, node.fields, strict=True) if field not in joined]
    return plan.Project(source, tuple(value for value, _ in kept), tuple(field for _, field in kept))


def _is_sorted(node: plan.Node) -> bool:
    """Return whether rows come from a subquery with ORDER BY. A filter keeps that order, and a join might not."""
    while isinstance(node, (plan.Filter, plan.Project, plan.Apply, plan.Limit, plan.DistinctOn, plan.Lock)):
        node = node.source
    return isinstance(node, plan.Sort)


def _as_test(conjunct: Expression, is_negated: bool = False) -> _Test | None:
    match conjunct:
        case Operation("not", (inner,)):
            return _as_test(inner, not is_negated)
        case Operation("answer" | "row_among", (holder, *operands)) | Operation("among", (*operands, holder)):
            return None if effects.is_volatile(conjunct) else _Test(holder, tuple(operands), is_negated)
    return None


def _join(source: plan.Node, test: _Test, uncorrelated: Mapping[int, plan.Node]) -> plan.Node | None:
    """Return `source` with a join in place of the test, or None if there is no useful one."""
    applies: list[plan.Apply] = []
    while isinstance(source, plan.Apply):
        applies.append(source)
        source = source.source
    own = next((each for each in applies if each.result_field is test.holder and each.kind != "scalar"), None)
    query = own.query if own else uncorrelated.get(test.holder.position) if isinstance(test.holder, Parameter) else None
    if query is None or effects.has_effect((query, *(each.query for each in applies))) or plan.work_tables_read(query):
        return None
    if plan.contains(query, plan.SystemScan):  # Its rows are found by key in memory.
        return None
    outer = dict(zip(own.positions, own.arguments, strict=True)) if own else {}
    comparisons = [equality(*pair) for pair in zip(test.operands, query.fields, strict=False)]
    if test.is_negated and any(each.nullable for each in comparisons):  # NULL matches too, which no join key does.
        return None
    right, pulled = _pull_up(_as_set(query) if test.operands else _without_outputs(query), outer)
    conjuncts = [_with_outer_values(each, outer) for each in (*pulled, *comparisons)]
    kind = _join_kind(test, right, conjuncts)
    if kind is None or plan.uses_parameters(right, outer):
        return None
    moved = pulled[1:] if kind == "inner" else pulled  # With one right row, the first sees the same rows as before.
    if own and effects.needs_guard((right, *moved)):
        return None
    if not nodes.referenced_fields(*conjuncts).keys() <= {*source.fields, *right.fields}:
        return None
    right = join_subqueries(right, uncorrelated) if own and uncorrelated else right
    source = plan.Join(source, right, kind, conjoin(*conjuncts))
    for each in reversed(applies):
        source = source if each is own else replace(each, source=source)
    return source


def _join_kind(test: _Test, right: plan.Node, conjuncts: list[Expression]) -> plan.JoinKind | None:
    """Return the join for a test. Without a key, a single right row can still lead to an index, such as a GIN index."""
    if split_join_keys(conjuncts, right)[0]:
        return "anti" if test.is_negated else "semi"
    is_joined = any(not nodes.referenced_fields(each).keys().isdisjoint(right.fields) for each in conjuncts[:1])
    return "inner" if is_joined and not test.is_negated and is_unique(push_filters(right), set()) else None


def _flatten(node: plan.Lateral, above: Conjuncts) -> plan.Node | None:
    """Return a join with a key in place of a lateral query that only filters and projects, or else None."""
    query = node.query
    if effects.has_effect(node) or plan.work_tables_read(query) or plan.contains(query, plan.SystemScan):
        return None
    outer = dict(zip(node.positions, node.arguments, strict=True))
    right, pulled = _pull_up(query, outer)
    conjuncts = tuple(_with_outer_values(each, outer) for each in pulled)
    if _is_sorted(node.source) or _is_sorted(query) or not split_join_keys(conjuncts, right)[0]:
        return None
    late = LateOutputs()
    right = _take_late_outputs(right, _tested_early(right, (*conjuncts, *above), node.outer), late)
    moved = tuple(nodes.substitute(each, late.get) for each in pulled)
    if plan.uses_parameters(right, outer) or effects.needs_guard((right, *moved, *above)):
        return None
    condition = conjoin(*(_with_outer_values(each, outer) for each in moved))
    join = plan.Join(node.source, right, "left" if node.outer else "inner", condition)
    late = {field: _with_outer_values(value, outer) for field, value in late.items()}
    return _with_late_outputs(join, late, node.fields) if late else join


def _tested_early(right: plan.Node, conjuncts: Conjuncts, is_padded: bool) -> set[Field]:
    """Return the fields of a join's right side that are part of its keys, or by which that side can be filtered."""
    pairs, others = split_join_keys(conjuncts, right)
    filters = [each for each in others if is_bound_by(each, right) and (not is_padded or non_null_fields(each))]
    return set(nodes.referenced_fields(*(key for _, key in pairs), *filters))


def _with_outer_values(conjunct: Expression, outer: Mapping[int, Expression]) -> Expression:
    return nodes.substitute(conjunct, lambda part: outer.get(part.position) if isinstance(part, Parameter) else None)


def _as_set(query: plan.Node) -> plan.Node:
    """Return a query without the nodes that only order its rows or remove duplicates."""
    return _as_set(query.source) if isinstance(query, (plan.Sort, plan.Distinct)) else query


def _without_outputs(query: plan.Node) -> plan.Node:
    """Return a query without the nodes that cannot change whether it has a row."""
    match query:
        case plan.Project() | plan.Sort() | plan.Distinct() | plan.Apply():
            return _without_outputs(query.source)
        case plan.Limit(offset=None) if query.limit and isinstance(limit := fold(query.limit), Constant):
            return _without_outputs(query.source) if (limit.value or 0) > 0 else query
    return query


def _pull_up(node: plan.Node, outer: Collection[int]) -> tuple[plan.Node, list[Expression]]:
    """Take out the conjuncts that use the `outer` parameters and that may as well filter the node's output."""
    match node:
        case plan.Filter():
            source, pulled = _pull_up(node.source, outer)
            return plan.with_filter(source, _take(node.condition, outer, pulled)), pulled
        case plan.Join(kind="inner"):
            left, pulled = _pull_up(node.left, outer)
            right, from_right = _pull_up(node.right, outer)
            pulled += from_right
            return replace(node, left=left, right=right, condition=_take(node.condition, outer, pulled)), pulled
        case plan.Join() if not node.full:
            left, pulled = _pull_up(node.left, outer)
            return replace(node, left=left), pulled
        case plan.Project():
            source, pulled = _pull_up(node.source, outer)
            added = [each for each in nodes.referenced_fields(*pulled) if each not in node.fields]
            return plan.Project(source, (*node.expressions, *added), (*node.fields, *added)), pulled
    return node, []


def _take(condition: Expression | None, outer: Collection[int], pulled: list[Expression]) -> Expression | None:
    """Add the correlated conjuncts of a condition to `pulled`, and return the rest."""
    kept: list[Expression] = []
    for each in split_conjuncts(condition):
        (pulled if plan.uses_parameters(each, outer) else kept).append(each)
    return conjoin(*kept)


def _take_late_outputs(node: plan.Node, tested: Set[Field], late: LateOutputs) -> plan.Node:
    """Move the outputs that may fail to `late`, and produce their inputs instead. Those that conditions use stay."""
    match node:
        case plan.Filter():
            tested = tested | referenced_fields(node.condition).keys()
            return replace(node, source=_take_late_outputs(node.source, tested, late))
        case plan.Join() if not node.full:
            tested = tested | referenced_fields(node.condition).keys()
            right = _take_late_outputs(node.right, tested, late) if node.kind == "inner" else node.right
            return replace(node, left=_take_late_outputs(node.left, tested, late), right=right)
        case plan.Project():
            return _divide_outputs(node, tested, late)
    return node


def _divide_outputs(node: plan.Project, tested: Set[Field], late: LateOutputs) -> plan.Project:
    outputs = dict(zip(node.fields, node.expressions, strict=True))
    inner = LateOutputs()
    needed = referenced_fields(*(value for field, value in outputs.items() if field in tested))
    source = _take_late_outputs(node.source, needed.keys(), inner)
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


def _with_late_outputs(join: plan.Join, late: LateOutputs, fields: tuple[Field, ...]) -> plan.Project:
    """Return the `fields` of a join. The late ones are NULL in a padded row."""
    if join.outer:
        matched = Field("matched", Type.BOOLEAN, True)
        right = join.right
        join = replace(join, right=plan.Project(right, (*right.fields, TRUE), (*right.fields, matched)))
        late = {field: _only_if(matched, value) for field, value in late.items()}
    return plan.Project(join, tuple(late.get(each, each) for each in fields), fields)


def _only_if(condition: Expression, value: Expression) -> Operation:
    return Operation("case", (condition, value, Constant(None, value.type)), value.type, True, declared=value.declared)


def _lift_outputs(join: plan.Join, left: plan.Project, conditions: tuple[Expression, ...]) -> plan.Node:
    """Move the projection of a join's `left` side above it, so that the search can order it with the joins below."""
    if not referenced_fields(*conditions).keys().isdisjoint(set(left.fields).difference(left.source.fields)):
        return join
    values = LateOutputs(zip(left.fields, left.expressions, strict=True))
    lifted = replace(join, left=left.source)
    return plan.Project(lifted, tuple(values.get(each, each) for each in join.fields), join.fields)
