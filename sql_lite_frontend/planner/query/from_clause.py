"""Planning of FROM: tables, subqueries and the joins between them."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from argosy.sql.base.errors import UNKNOWN_TABLE_HINT, SqlError
from argosy.sql.expression.nodes import Expression, Field, conjoin
from argosy.sql.parser import ast
from argosy.sql.planner import plan
from argosy.sql.planner.binder import (
    Scope,
    bind_comparison,
)
from argosy.sql.planner.subquery import ClauseBinder, OuterScope, PlanContext, Tables


def table_scan(name: ast.TableName, tables: Tables, nullable: bool = False) -> plan.Scan:
    """Return a full scan of a table. Raises 42P01 if it does not exist."""
    table = tables[name.name]
    if table is None:
        raise SqlError("42P01", f"table {name.name} does not exist", name.location, UNKNOWN_TABLE_HINT)
    return plan.Scan(table, name.alias, plan.table_fields(table, name.alias, nullable), table.primary_index)


class FromPlanner:
    """The planner for one FROM clause. `primary_keys` maps the alias of each table to its key's column positions."""

    def __init__(self, context: PlanContext, scope: Scope, outer_scope: OuterScope | None) -> None:
        self._context = context
        self._scope = scope
        self._outer_scope = outer_scope
        self._binder = ClauseBinder(context, scope)
        self.primary_keys: dict[str, tuple[int, ...]] = {}

    def build(self, first: Any | None, joins: Sequence[ast.Join]) -> Any:
        """Plan the items and add their columns to the scope. Without any item, the plan has one empty row."""
        if first is None:
            return plan.Values((), ((),))
        source = self._from_item(first)
        self._add_to_scope(first, source)
        for join in joins:
            right = self._from_item(join.table, nullable=join.kind == "left")
            if join.kind == "right":
                source = self._make_nullable(source)
            left_fields = list(self._scope.fields)
            self._add_to_scope(join.table, right)
            if join.condition is None:
                condition = conjoin(*(self._using(each, left_fields, right) for each in join.using))
            else:
                condition = self._binder.bind_condition(join.condition)
            source = self._join(source, right, join, condition)
        return source

    def _join(self, left: Any, right: Any, join: ast.Join, condition: Expression | None) -> Any:
        """Plan a join. A RIGHT JOIN becomes a LEFT JOIN with the sides swapped.

        Correlated subqueries in ON are evaluated above an inner join. In an outer join they are evaluated on the
        nullable side, so they can refer only to that side.
        """
        if join.kind == "right":
            left, right = right, left
        outer = join.kind != "inner"
        if not self._binder.pending_applies:
            return plan.Join(left, right, outer, condition)
        if not outer:
            return plan.with_filter(self._binder.attach_applies(plan.Join(left, right, False, None)), condition)
        assert join.condition is not None, "a USING clause cannot contain subqueries"
        if any(field not in right.fields for each in self._binder.pending_applies for field in each.arguments):
            self._binder.reject_correlated(
                f"ON of a {join.kind.upper()} JOIN if it refers to the preserved side", join.condition.location
            )
        return plan.Join(left, self._binder.attach_applies(right), True, condition)

    def _from_item(self, item: ast.TableName | ast.DerivedTable, nullable: bool = False) -> Any:
        """Plan a table or a subquery in FROM, applying its aliases."""
        if isinstance(item, ast.TableName):
            return table_scan(item, self._context.tables, nullable)
        subquery = self._context.plan_query(self._context, item.query, None if item.is_cte else self._outer_scope)
        if len(item.columns) > len(subquery.columns):
            raise SqlError(
                "42601",
                f"too many column aliases: got {len(item.columns)}, but the query has {len(subquery.columns)}",
                item.location,
            )
        names = item.columns + subquery.columns[len(item.columns) :]
        fields = (
            Field(name, each.type, nullable or each.nullable, item.alias, literal=each.literal)
            for name, each in zip(names, subquery.root.fields, strict=True)
        )
        return plan.Project(subquery.root, tuple(subquery.root.fields), tuple(fields))

    def _add_to_scope(self, name: ast.TableName | ast.DerivedTable, scan: Any) -> None:
        if name.alias in self._scope.tables:
            raise SqlError(
                "42701",
                f"table name {name.alias} appears more than once in FROM",
                name.location,
                "give one of them an alias, as in t AS u",
            )
        self._scope.add_table(name.alias, scan.fields)
        if isinstance(scan, plan.Scan):
            self.primary_keys[name.alias] = scan.table.primary_key

    def _make_nullable(self, source: Any) -> Any:
        """Make the fields of the left side of a RIGHT JOIN nullable, in both the plan and the scope."""
        nullable_fields = {each: replace(each, nullable=True) for each in source.fields}
        self._scope.fields = [nullable_fields[each] for each in self._scope.fields]
        self._scope.hidden = {nullable_fields[each] for each in self._scope.hidden}
        return plan.Project(source, tuple(nullable_fields), tuple(nullable_fields.values()))

    def _using(self, column: ast.Column, left_fields: list[Field], right: Any) -> Expression:
        left_matches = [each for each in left_fields if each.name == column.name and each not in self._scope.hidden]
        right_matches = [each for each in right.fields if each.name == column.name]
        if len(left_matches) != 1 or len(right_matches) != 1:
            raise SqlError(
                "42703",
                f"USING column {column.name} must appear exactly once on each side of the join",
                column.location,
            )
        self._scope.hidden.add(right_matches[0])
        return bind_comparison("=", left_matches[0], right_matches[0], column.location)
