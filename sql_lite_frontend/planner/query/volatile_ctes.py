"""WITH queries that are evaluated once instead of being inlined, because each evaluation would give other rows."""

from dataclasses import replace

from argosy.sql.base.dialect import Dialect
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Field
from argosy.sql.parser import ast
from argosy.sql.planner import plan
from argosy.sql.planner.stored.views import find_nodes
from argosy.sql.planner.subquery import PlanContext, QueryPlan

VOLATILE_FUNCTIONS = frozenset(
    (
        "random",
        "random_normal",
        "gen_random_uuid",
        "uuid_generate_v4",
        "uuidv4",
        "gen_random_bytes",
        "nextval",
        "setval",
        "clock_timestamp",
    )
)


def is_volatile_cte(item: ast.DerivedTable) -> bool:
    """Return whether the item is a volatile WITH query of PostgreSQL's dialect. A recursive one stays lazy."""
    if item.levels_up is None or item.query.dialect is Dialect.ARGOSY or isinstance(item.query, ast.RecursiveQuery):
        return False
    return any(each.name in VOLATILE_FUNCTIONS for each in find_nodes(item.query, ast.Call))


def plan_once(context: PlanContext, item: ast.DerivedTable) -> QueryPlan:
    """Return a plan that reads the rows of an uncorrelated WITH query, which all its uses share."""
    init_plan, names = context.shared_queries.get(item.query, (None, ()))
    if init_plan is None or not any(each is init_plan for each in context.init_plans):
        query = context.plan_query(context, item.query, None)
        position = context.new_parameter(Field("", Type.NULL, False), item.alias).position
        init_plan, names = plan.InitPlan(item.alias, "rows", query.root, position), query.columns
        context.init_plans.append(init_plan)
        context.shared_queries[item.query] = init_plan, names
    fields = tuple(replace(each) for each in init_plan.query.fields)
    return QueryPlan(plan.WorkTable(init_plan.name, init_plan.position, fields), names)
