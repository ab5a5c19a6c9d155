"""Binding of aggregate calls."""

from functools import partial
from typing import Any

from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation
from argosy.sql.functions.accumulators import with_sort_keys
from argosy.sql.functions.aggregate import AGGREGATES, STRING_AGGREGATES, aggregate_type
from argosy.sql.parser import ast
from argosy.sql.planner import plan
from argosy.sql.planner.binder import (
    cast,
)
from argosy.sql.planner.binding.coercion import assignment_cast, sort_value, strict
from argosy.sql.planner.binding.site import postgres_rules
from argosy.sql.planner.subquery import ClauseBinder, OuterScope


class AggregateBinder:
    """A collector of the aggregate calls of one SELECT. `aggregates` maps each call to the field of its result."""

    def __init__(self, row_binder: ClauseBinder, outer_scope: OuterScope | None) -> None:
        self._row_binder = row_binder
        self._outer_scope = outer_scope
        self.aggregates: dict[plan.Aggregate, Field] = {}

    def bind(self, node: Any) -> Expression | None:
        """Register an aggregate call and return its result. Returns None for any other node."""
        if isinstance(node, ast.Call) and node.name == "array_agg" and node.dialect is Dialect.POSTGRES:
            from argosy.sql.planner.arrays.aggregate import bind_array_agg

            aggregate, result = bind_array_agg(node, self._row_binder.bind)
            self._reject_outer(aggregate.argument, node.location)
            return self.aggregates.setdefault(aggregate, result)
        if not isinstance(node, ast.Call) or node.name not in AGGREGATES:
            return None
        if node.dialect is Dialect.POSTGRES and not any(isinstance(each, ast.Star) for each in node.arguments):
            return self._bind_postgres(node)
        if len(node.arguments) != 1 + (node.name in STRING_AGGREGATES and len(node.arguments) > 1):
            if node.name in ("min", "max") and node.arguments:
                return None  # With several arguments, these mean LEAST and GREATEST.
            raise SqlError("42883", f"wrong number of arguments for aggregate function {node.name}", node.location)
        inner, *rest = node.arguments
        if isinstance(inner, ast.Star):
            if node.name != "count" or node.distinct or node.order_by or inner.table:
                raise SqlError(
                    "42601", f"* is only allowed in count(*), not in this call of {node.name}", inner.location
                )
            return self.aggregates.setdefault(plan.Aggregate("count", None, False), Field("count", Type.INTEGER, False))
        argument = self._row_binder.bind(inner)
        self._reject_outer(argument, node.location)
        if argument.type is Type.ANY and aggregate_type(node.name, Type.ANY) is None:
            argument = cast(argument, Type.REAL, node.location)
        kind = aggregate_type(node.name, argument.type)
        if kind is None:
            raise SqlError(
                "42883",
                f"function {node.name}({argument.type}) does not exist",
                node.location,
                "cast the argument to a type that the function accepts",
            )
        declared = argument.declared if node.name in ("min", "max") else ""
        separator = None
        if node.name in STRING_AGGREGATES:
            argument, separator = self._with_separator(cast(argument, Type.TEXT, node.location), rest, node.location)
        return self._register(node, node.name, argument, TypeInfo(kind, True, declared), separator)

    def _bind_postgres(self, node: ast.Call) -> Expression:
        args = tuple(self._row_binder.bind(each) for each in node.arguments)
        self._reject_outer(next(iter(args), None), node.location)
        site = self._row_binder.binder.site(node.name, node.location)
        bound: Expression = postgres_rules().bind_aggregate(args, partial(self._register, node), site)
        return bound

    def _register(
        self,
        node: ast.Call,
        name: str,
        argument: Expression,
        result: TypeInfo,
        separator: str | None = None,
        accumulator: Any = None,
    ) -> Field:
        """Return the field for an aggregate of `argument` with the DISTINCT and the ORDER BY of `node`."""
        if node.order_by:
            keys = (sort_value(self._row_binder.bind(each.expression), each) for each in node.order_by)
            argument = Operation("ordered", (argument, *keys), argument.type, True, with_sort_keys, strict=False)
        order = tuple((each.descending, each.nulls_first) for each in node.order_by)
        aggregate = plan.Aggregate(name, argument, node.distinct, separator, order, accumulator)
        return self.aggregates.setdefault(
            aggregate, Field(name, result.type, name != "count", declared=result.declared)
        )

    def _reject_outer(self, argument: Expression | None, location: int) -> None:
        if (
            self._outer_scope
            and argument is not None
            and not nodes.referenced_fields(argument)
            and any(map(self._outer_scope.is_outer_ref, nodes.walk(argument)))
        ):
            raise SqlError("0A000", "an aggregate over columns of an outer query is not supported", location)

    def _with_separator(self, value: Expression, rest: list[Any], location: int) -> tuple[Expression, str | None]:
        """Return the input of a string aggregate and its separator. A separator that varies is part of the input."""
        if not rest:
            return value, ","
        separator = assignment_cast(self._row_binder.bind(rest[0]), Type.TEXT, "the separator", location)
        if isinstance(separator, Constant):
            return value, separator.value or ""
        separator = Operation("coalesce", (separator, Constant("", Type.TEXT)), Type.TEXT, False)
        return strict("pair", (value, separator), Type.TEXT, lambda *both: both), None
