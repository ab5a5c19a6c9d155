"""Planning of the uses of WITH queries.

A use is normally inlined. A volatile query would then give other rows at each evaluation, so one that is read several
times is evaluated once and kept, or once for each outer row if it uses one.
One that is read once stays lazy, as in PostgreSQL.
"""

from dataclasses import replace

from argosy.sql.base.errors import SqlError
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
    if not effects.has_own_effect((query.root, *context.init_plans[earlier_count:])):
        return _fenced(query) if definition.materialized else query
    recursions = {each.position for each in context.work_tables} - {each.position for each in context.init_plans}
    if recursions & plan.work_tables_read(query.root):
        if definition.uses > 1:
            message = "a volatile WITH query that reads the rows of a recursion can be used only once"
            raise SqlError("0A000", message, item.location, "move the volatile call to a WITH query of the statement")
        return _fenced(query)
    # A recursive query may have no end, so it is computed in advance only if two uses must agree.
    is_nested = item.levels_up or (outer_scope and not used.inherited) or recursions
    if definition.uses <= 1 and (not is_nested or find_nodes(item.query, ast.RecursiveQuery)):
        return _fenced(query)
    position = context.new_parameter(Field("", Type.NULL, False), item.alias).position
    if outer_scope is not None and used.inherited:
        if definition in outer_scope.shared:  # This plan has only served to mark the subqueries between as correlated.
            del context.init_plans[earlier_count:]
        own = plan.InitPlan(item.alias, "rows", query.root, position, is_lazy=True)
        return _read_shared(outer_scope.shared.setdefault(definition, own), query.columns)
    is_lazy = (context.is_in_branch or context.uses_session) and context.may_write(query.root)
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
