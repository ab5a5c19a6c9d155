"""Planning of INSERT, UPDATE and DELETE inside WITH.

Each such write is an `InitPlan`. It runs once, before the statement, and its RETURNING rows become a work table.
"""

from collections.abc import Callable
from dataclasses import replace

from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Field
from argosy.sql.parser import ast
from argosy.sql.planner import plan
from argosy.sql.planner.binding.coercion import to_inner_result
from argosy.sql.planner.context import PlanContext, StatementPlan
from argosy.sql.planner.dml import DmlPlanner
from argosy.sql.planner.query.outputs import output_field


def plan_with_writes(
    statement: ast.WithWrites,
    context: PlanContext,
    plan_main: Callable[[ast.Query | ast.Write, PlanContext], StatementPlan],
) -> StatementPlan:
    """Plan the writes, and return the plan of the main statement. Raises SqlError."""
    for name, write in statement.writes:
        root = DmlPlanner(context, to_inner_result).build(write).root
        assert isinstance(root, plan.Write), "a write has the plan of a write"
        columns = () if root.returning is None else zip(root.returning.expressions, root.returning.names, strict=True)
        position = context.new_parameter(Field("", Type.NULL, False), name).position
        fields = tuple(replace(output_field(*each), literal=False) for each in columns)
        context.work_tables.append(plan.WorkTable(name, position, fields))
        context.init_plans.append(plan.InitPlan(name, "write", root, position))
    return plan_main(statement.statement, context)
