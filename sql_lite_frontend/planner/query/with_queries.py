"""Planning of the uses of WITH queries.

A use is normally inlined. A volatile query would then give other rows at each evaluation, so one that is read several
times is evaluated once and kept, or once for each outer row or iteration of a recursion that it uses.
One that is read once stays lazy, as in PostgreSQL.
"""

from dataclasses import replace

from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Field
from argosy.sql.parser import ast
from argosy.sql.parser.utility.trees import find_nodes
from argosy.sql.planner import effects, plan
from argosy.sql.planner.binder import Scope
from argosy.sql.planner.context import FurtherScope, OuterScope, PlanContext, QueryPlan


def plan_with_query(
    context: PlanContext, item: ast.DerivedTable, definition: ast.WithQuery, outer_scope: OuterScope | None
) -> QueryPlan:
    """Plan one use of a WITH query, which sees the columns of `outer_scope`. Raises 0A000."""
    if (shared := context.shared_queries.get(definition)) and any(each is shared[0] for each in context.init_plans):
        return _read_shared(*shared)
    used = OuterScope(context, Scope())
    earlier_count = len(context.init_plans)
    query = context.plan_query(context, item.query, outer_scope and FurtherScope(used, outer_scope))
    parts = query.root, *context.init_plans[earlier_count:]
    if not (effects.has_own_effect(parts) or context.reads_moving_position(parts)):
        return _fenced(query) if definition.materialized else query
    iteration = context.iteration_read_by(query.root)
    if iteration is not None and definition.uses <= 1:
        return _fenced(query)
    # A recursive query may have no end, so it is computed in advance only if two uses must agree.
    is_nested = item.levels_up or (outer_scope and not used.inherited) or context.recursions
    if definition.uses <= 1 and (not is_nested or find_nodes(item.query, ast.RecursiveQuery)):
        return _fenced(query)
    position = context.new_parameter(Field("", Type.NULL, False), item.alias).position
    owner = outer_scope if used.inherited else None
    if iteration and (owner is None or (iteration.enclosing and iteration.enclosing.shared is owner.shared)):
        owner = iteration  # Any outer row lasts for the whole recursion.
    if owner is not None:
        if definition in owner.shared:  # This plan has only served to mark the subqueries between as correlated.
            del context.init_plans[earlier_count:]
        own = plan.InitPlan(item.alias, "rows", query.root, position, is_lazy=True)
        return _read_shared(owner.shared.setdefault(definition, own), query.columns)
    is_lazy = (context.is_in_branch or context.uses_session) and context.may_write(query.root)
    is_lazy |= context.uses_session and effects.observes(query.root)
    is_lazy |= context.reads_moving_position(query.root)
    context.init_plans.append(plan.InitPlan(item.alias, "rows", query.root, position, is_lazy))
    context.shared_queries[definition] = context.init_plans[-1], query.columns
    return _read_shared(context.init_plans[-1], query.columns)


def _fenced(query: QueryPlan) -> QueryPlan:
    """Return the query below an empty LIMIT, through which the optimizer moves no condition."""
    return replace(query, root=plan.Limit(query.root, None, None))


def _read_shared(init_plan: plan.InitPlan, names: tuple[str, ...]) -> QueryPlan:
    assert isinstance(init_plan.query, plan.Node), "a shared query is not a write"
    fields = tuple(replace(each) for each in init_plan.query.fields)
    table = plan.LazyWorkTable if init_plan.is_lazy else plan.WorkTable
    return QueryPlan(table(init_plan.name, init_plan.position, fields), names)
