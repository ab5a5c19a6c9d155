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

# The kinds of `InitPlan`. A later part of the statement reads the table of a hidden write, and must not see the change.
WRITE, HIDDEN_WRITE = "write", "hidden write"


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
        context.init_plans.append(plan.InitPlan(name, WRITE, root, position))
    main = plan_main(statement.statement, context)
    read_later = tables_read(main.root)
    for position, each in reversed(list(enumerate(context.init_plans))):
        if isinstance(each.query, plan.Write) and each.query.table.name in read_later:
            context.init_plans[position] = replace(each, kind=HIDDEN_WRITE)
        read_later |= tables_read(each.query)
    return main


def tables_read(root: plan.Root) -> set[str]:
    """Return the names of the tables that a plan scans."""
    return {each.table.name for each in plan.walk(root) if isinstance(each, plan.Scan)}
