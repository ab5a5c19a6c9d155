"""Binding of aggregate calls."""

from collections import Counter
from collections.abc import Callable
from dataclasses import replace

from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation
from argosy.sql.functions.accumulators import Count
from argosy.sql.functions.aggregate import AGGREGATES
from argosy.sql.parser import ast
from argosy.sql.parser.utility.trees import without_locations
from argosy.sql.planner import plan
from argosy.sql.planner.binding.coercion import assignment_cast, cast, ordered_input, strict
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.subquery import ClauseBinder
lazy from argosy.sql.planner.binding.own_order import from_type_order, in_type_order, ordered_type


def _is_ordered_by_element(node: ast.Call) -> bool:
    """Return whether a call is of `json_agg` or `jsonb_agg`, and sorts by the value that it collects."""
    if node.name not in ("json_agg", "jsonb_agg"):
        return False
    element = node.arguments[0]
    if isinstance(element, ast.Call) and element.name == "case":  # This is its FILTER.
        element = element.arguments[1]
    return [_before_json(each.expression) for each in node.order_by] == [_before_json(element)]


def _before_json(value: ast.Expression) -> object:
    while isinstance(value, ast.Call) and value.name in ("json_element", "to_jsonb"):
        value = value.arguments[0]
    return without_locations(value.reference if isinstance(value, ast.WholeRow) else value)


class AggregateBinder:
    """A collector of the aggregate calls of one SELECT. `aggregates` maps each call to the field of its result.

    Equal calls share a field, unless they are volatile and `repeats_volatile` is set.
    """

    def __init__(self, row_binder: ClauseBinder) -> None:
        self.row_binder = row_binder
        self.repeats_volatile = False
        self.aggregates: dict[plan.Aggregate, Field] = {}
        self._copies = Counter[plan.Aggregate]()

    def bind(self, node: ast.Expression) -> Expression | None:
        """Register an aggregate call and return its result. Returns None for any other node."""
        if not isinstance(node, ast.Call) or node.name not in (rules := rules_of(node.dialect)).aggregates:
            return None
        return rules.bind_aggregate(node, self)

    def bind_by_storage_type(self, node: ast.Call) -> Expression | None:
        """Bind an aggregate whose result depends only on the storage type of its argument."""
        function = AGGREGATES[node.name]
        if len(node.arguments) != 1 + (function.has_separator and len(node.arguments) > 1):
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
        argument = self.row_binder.bind(inner)
        if node.name in ("min", "max") and (
            argument.type is Type.JSONB or (argument.type is Type.TEXT and ordered_type(argument))
        ):
            key = in_type_order(argument)
            return from_type_order(self.register(node, node.name, key, TypeInfo(key.type, True)), argument)
        if argument.type is Type.ANY and function.result_type(Type.ANY) is None:
            argument = cast(argument, Type.REAL, node.location)
        kind = function.result_type(argument.type)
        if kind is None:
            raise SqlError(
                "42883",
                f"function {node.name}({argument.type}) does not exist",
                node.location,
                "cast the argument to a type that the function accepts",
            )
        declared = argument.declared if node.name in ("min", "max") else None
        separator = None
        if function.has_separator:
            argument, separator = self._with_separator(cast(argument, Type.TEXT, node.location), rest, node.location)
        return self.register(node, node.name, argument, TypeInfo(kind, True, declared), separator)

    def register(
        self,
        node: ast.Call,
        name: str,
        argument: Expression,
        result: TypeInfo,
        separator: str | None = None,
        accumulator: Callable[[], Count] | None = None,
    ) -> Field:
        """Return the field for an aggregate of `argument` with the DISTINCT and the ORDER BY of `node`."""
        if node.order_by:
            keys = [self.row_binder.bind(each.expression) for each in node.order_by]
            argument = ordered_input(argument, keys, node.order_by)
        order = tuple((each.descending, each.nulls_first) for each in node.order_by)
        by_keys = node.distinct and node.dialect is Dialect.POSTGRES and _is_ordered_by_element(node)
        aggregate = plan.Aggregate(name, argument, node.distinct, separator, order, accumulator, distinct_keys=by_keys)
        return self.field(aggregate, Field(name, result.type, name != "count", declared=result.declared))

    def field(self, aggregate: plan.Aggregate, result: Field) -> Field:
        """Register an aggregate, and return `result` or the field of an equal aggregate."""
        if self.repeats_volatile and aggregate.argument is not None and nodes.is_volatile(aggregate.argument):
            self._copies[aggregate] += 1
            aggregate = replace(aggregate, copy=self._copies[aggregate] - 1)
        return self.aggregates.setdefault(aggregate, result)

    def _with_separator(
        self, value: Expression, rest: list[ast.Expression], location: int
    ) -> tuple[Expression, str | None]:
        """Return the input of a string aggregate and its separator. A separator that varies is part of the input."""
        if not rest:
            return value, ","
        separator = assignment_cast(self.row_binder.bind(rest[0]), Type.TEXT, "the separator", location)
        if isinstance(separator, Constant):
            return value, separator.value or ""
        separator = Operation("coalesce", (separator, Constant("", Type.TEXT)), Type.TEXT, False)
        return strict("pair", (value, separator), Type.TEXT, lambda *both: both), None
