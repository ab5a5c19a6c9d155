"""Binding of `array_agg`. Aggregates skip NULL inputs, so each value is passed in a tuple."""

from collections.abc import Callable

from argosy.sql.base.datatypes.builtin.arrays import element_declared
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation
from argosy.sql.parser import ast
from argosy.sql.planner import plan
from argosy.sql.planner.binding.coercion import ordered_input
from argosy.sql.planner.binding.registry import Arguments, form
from argosy.sql.planner.binding.site import Site
from argosy.sql.planner.pg_rules.casts import is_untyped
from argosy.sql.planner.pg_rules.operators import condition


def _misplaced(_: Arguments, site: Site) -> Expression:
    message = "aggregate function array_agg is only allowed in SELECT, HAVING and ORDER BY, and cannot be nested"
    raise SqlError("42803", message, site.location)


def bind_array_agg(node: ast.Call, bind: Callable[[ast.Expression], Expression]) -> tuple[plan.Aggregate, Field]:
    """Return the aggregate for a call, and the field of its result. `bind` binds an expression over the input rows."""
    if len(node.arguments) != 1:
        raise SqlError("42883", "array_agg takes exactly one argument", node.location)
    (inner,) = node.arguments
    test, inner = inner.arguments if isinstance(inner, ast.Call) and inner.name == "filter" else (None, inner)
    if is_untyped(value := bind(inner)):
        raise SqlError("42725", "function array_agg(unknown) is not unique", node.location, "cast the argument")
    argument: Expression = Operation("element", (value,), value.type, False, lambda *one: one, strict=False)
    if test is not None:
        passes = condition(bind(test), Site("filter", node.location))
        argument = Operation("case", (passes, argument, Constant(None, Type.NULL)), value.type, True)
    items, keys = node.order_by, [bind(each.expression) for each in node.order_by]
    if node.distinct and any(each != value for each in keys):
        message = "in an aggregate with DISTINCT, ORDER BY expressions must appear in argument list"
        raise SqlError("42P10", message, node.location)
    if node.distinct and not keys:  # PostgreSQL finds duplicates by sorting, and applications rely on that order.
        items, keys = (ast.OrderByItem(inner, False, False, node.dialect),), [value]
    if keys:
        argument = ordered_input(argument, keys, items)
    order = tuple((each.descending, each.nulls_first) for each in items)
    aggregate = plan.Aggregate(
        "array_stack" if value.type.element else "array_agg",
        argument,
        node.distinct,
        None,
        order,
        distinct_keys=node.distinct,
    )
    return aggregate, Field("array_agg", value.type.array, True, declared=element_declared(value.declared))


FUNCTIONS = (form(_misplaced, "array_agg"),)
