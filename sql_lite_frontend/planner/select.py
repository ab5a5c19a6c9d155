"""From a query to the plan that it literally says; the planner's rules come after.

Owns what each clause of a SELECT means, and where names and aggregates may stand. Does not own typing
(sql_lite_frontend/planner/binder.py), ORDER BY and LIMIT (sql_lite_frontend/planner/clauses.py), UNION and VALUES
(sql_lite_frontend/planner/combined.py) nor writes (sql_lite_frontend/planner/dml.py). Read next: sql_lite_frontend/planner/combined.py.
"""

from dataclasses import replace
from typing import Any

from argosy.sql.base.errors import UNKNOWN_TABLE_HINT, SqlError
from argosy.sql.base.types import Type
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Expression, Field, conjoin
from argosy.sql.functions.aggregate import AGGREGATES, STRING_AGGREGATES, aggregate_type
from argosy.sql.parser import ast
from argosy.sql.planner import plan
from argosy.sql.planner.binder import Scope, bind_comparison, cast, replace_with_fields
from argosy.sql.planner.clauses import expand_stars, finish_query, output_field, output_names, resolve_ordinal
from argosy.sql.planner.combined import plan_set_operation, plan_values
from argosy.sql.planner.subquery import ClauseBinder, OuterScope, PlanContext, QueryPlan, Tables


def table_scan(name: ast.TableName, tables: Tables, nullable: bool = False) -> plan.Scan:
    """A whole table. Raises 42P01."""
    table = tables[name.name]
    if table is None:
        raise SqlError("42P01", f"no table {name.name}", name.location, UNKNOWN_TABLE_HINT)
    return plan.Scan(table, name.alias, plan.table_fields(table, name.alias, nullable), table.primary_index)


def plan_query(context: PlanContext, query: ast.Query, outer_scope: OuterScope | None) -> QueryPlan:
    """The plan of a query, maybe inside of another. Raises SqlError with the place."""
    match query:
        case ast.Select():
            return SelectPlanner(context, query, outer_scope).build()
        case ast.Values():
            return plan_values(context, query, outer_scope)
    return plan_set_operation(context, query, lambda part: plan_query(context, part, outer_scope))


class SelectPlanner:
    """The plan of one SELECT, made clause by clause in the order in which they happen."""

    def __init__(self, context: PlanContext, select: ast.Select, outer_scope: OuterScope | None) -> None:
        self._context = context
        self._select = select
        self._outer_scope = outer_scope
        self._scope = Scope(None if outer_scope is None else outer_scope.resolve)
        self._scope.output_aliases = {each.alias for each in select.outputs}
        self._row_binder = ClauseBinder(context, self._scope)
        self._group_binder = ClauseBinder(context, self._scope, self._bind_aggregate)
        self._aggregates: dict[plan.Aggregate, Field] = {}
        self._group_keys: dict[Expression, Field] = {}
        self._primary_keys: dict[str, tuple[int, ...]] = {}
        self._subquery_fields: list[Field] = []

    def build(self) -> QueryPlan:
        """Raises SqlError with the place."""
        select = self._select
        source = self._from()
        if select.where is not None:
            condition = self._row_binder.bind_condition(select.where)
            source = plan.Filter(self._row_binder.attach_applies(source), condition)
        outputs = expand_stars(select.outputs, self._scope)
        grouped = bool(select.group_by)
        for node in select.group_by:
            key = self._row_binder.bind(
                node if self._is_input_column(node) else self._resolve_output_ref(node, outputs)
            )
            self._group_keys.setdefault(key, output_field(key, "key"))
        self._group_binder.bound_subqueries |= self._row_binder.bound_subqueries
        made = [self._group_binder.bind(each.expression) for each in outputs]
        having = (
            None
            if select.having is None
            else (self._group_binder.bind_condition(select.having), select.having.location)
        )
        order = [
            self._group_binder.bind(self._resolve_output_ref(each.expression, outputs)) for each in select.order_by
        ]
        if grouped or self._aggregates or having is not None:
            self._add_dependent_keys(*made, *order, having and having[0])
            source = self._group_by(self._row_binder.attach_applies(source))
            made = [
                self._rebind_to_groups(each, node.expression.location) for each, node in zip(made, outputs, strict=True)
            ]
            order = [
                self._rebind_to_groups(each, node.expression.location)
                for each, node in zip(order, select.order_by, strict=True)
            ]
            source = self._group_binder.attach_applies(source)
            if having is not None:
                source = plan.Filter(source, self._rebind_to_groups(*having))
        source = self._group_binder.attach_applies(source)
        names = output_names(outputs)
        return finish_query(source, made, names, order, select, self._row_binder)

    def _from(self) -> Any:
        first = self._select.source
        if first is None:
            return plan.Values((), ((),))
        source = self._from_item(first)
        self._add_to_scope(first, source)
        for join in self._select.joins:
            right = self._from_item(join.table, nullable=join.kind == "left")
            if join.kind == "right":
                source = self._make_nullable(source)
            left_fields = list(self._scope.fields)
            self._add_to_scope(join.table, right)
            if join.condition is None:
                condition = conjoin(*(self._using(each, left_fields, right) for each in join.using))
            else:
                condition = self._row_binder.bind_condition(join.condition)
            source = self._join(source, right, join, condition)
        return source

    def _join(self, left: Any, right: Any, join: ast.Join, condition: Expression | None) -> Any:
        """A join; RIGHT is LEFT with the sides changed.

        What subqueries of ON need of a row is around both sides, or around the side that may be missing.
        """
        if join.kind == "right":
            left, right = right, left
        outer = join.kind != "inner"
        if not self._row_binder.pending_applies:
            return plan.Join(left, right, outer, condition)
        if not outer:
            return plan.with_filter(self._row_binder.attach_applies(plan.Join(left, right, False, None)), condition)
        assert join.condition is not None, "USING has no subqueries"
        if any(field not in right.fields for each in self._row_binder.pending_applies for field in each.arguments):
            self._row_binder.reject_correlated(
                f"ON of a {join.kind.upper()} JOIN for both sides", join.condition.location
            )
        return plan.Join(left, self._row_binder.attach_applies(right), True, condition)

    def _from_item(self, item: ast.TableName | ast.DerivedTable, nullable: bool = False) -> Any:
        """A table of FROM, or a query with the names that it has here."""
        if isinstance(item, ast.TableName):
            return table_scan(item, self._context.tables, nullable)
        made = plan_query(self._context, item.query, None if item.is_cte else self._outer_scope)
        if len(item.columns) > len(made.columns):
            raise SqlError("42601", f"{len(item.columns)} names for {len(made.columns)} columns", item.location)
        names = item.columns + made.columns[len(item.columns) :]
        fields = (
            Field(name, each.type, nullable or each.nullable, item.alias, literal=each.literal)
            for name, each in zip(names, made.root.fields, strict=True)
        )
        return plan.Project(made.root, tuple(made.root.fields), tuple(fields))

    def _add_to_scope(self, name: ast.TableName | ast.DerivedTable, scan: Any) -> None:
        if name.alias in self._scope.tables:
            raise SqlError(
                "42701", f"two tables by the name {name.alias}", name.location, "give one of them another: t AS u"
            )
        self._scope.add_table(name.alias, scan.fields)
        if isinstance(scan, plan.Scan):
            self._primary_keys[name.alias] = scan.table.primary_key

    def _make_nullable(self, source: Any) -> Any:
        """The left side of a RIGHT JOIN, whose rows may be missing: its fields may be NULL from here on."""
        new = {each: replace(each, nullable=True) for each in source.fields}
        self._scope.fields = [new[each] for each in self._scope.fields]
        self._scope.hidden = {new[each] for each in self._scope.hidden}
        return plan.Project(source, tuple(new), tuple(new.values()))

    def _using(self, column: ast.Column, left_fields: list[Field], right: Any) -> Expression:
        left = [each for each in left_fields if each.name == column.name and each not in self._scope.hidden]
        mine = [each for each in right.fields if each.name == column.name]
        if len(left) != 1 or len(mine) != 1:
            raise SqlError("42703", f"USING({column.name}) needs that column once on both sides", column.location)
        self._scope.hidden.add(mine[0])
        return bind_comparison("=", left[0], mine[0], column.location)

    def _is_input_column(self, node: Any) -> bool:
        """Is it a column of FROM? In GROUP BY that comes before an output of the same name."""
        return isinstance(node, ast.Column) and any(each.name == node.name for each in self._scope.fields)

    def _resolve_output_ref(self, node: Any, outputs: list[ast.SelectItem]) -> Any:
        """In GROUP BY and ORDER BY: the number or the name of an output stands for it."""
        position = resolve_ordinal(node, len(outputs))
        if position is not None:
            return outputs[position].expression
        if isinstance(node, ast.Column) and not node.table:
            named = [each for each in outputs if each.alias == node.name]
            if named:
                return named[0].expression
        return node

    # -- groups ------------------------------------------------------------------------------------------------------

    def _bind_aggregate(self, node: Any) -> Expression | None:
        """The field of an aggregate that is called here."""
        if not isinstance(node, ast.Call) or node.name not in AGGREGATES:
            return None
        if len(node.arguments) != 1 + (node.name in STRING_AGGREGATES and len(node.arguments) > 1):
            if node.name in ("min", "max") and node.arguments:
                return None  # the least or greatest of several values
            raise SqlError("42883", f"{node.name} takes one value", node.location)
        inner, *rest = node.arguments
        separator = _aggregate_separator(node, rest)
        if isinstance(inner, ast.Star):
            if node.name != "count" or node.distinct or inner.table:
                raise SqlError("42601", f"* in {node.name}", inner.location)
            return self._aggregates.setdefault(
                plan.Aggregate("count", None, False), Field("count", Type.INTEGER, False)
            )
        argument = self._row_binder.bind(inner)
        if (
            self._outer_scope
            and not nodes.referenced_fields(argument)
            and any(map(self._outer_scope.is_outer_ref, nodes.walk(argument)))
        ):
            raise SqlError(
                "0A000", "an aggregate of columns from outside of a subquery is not supported", node.location
            )
        kind = aggregate_type(node.name, argument.type)
        if kind is None:
            raise SqlError("42883", f"no {node.name}({argument.type})", node.location, "CAST it to a number")
        if separator is not None:
            argument = cast(argument, Type.TEXT, node.location)
        aggregate = plan.Aggregate(node.name, argument, node.distinct, separator)
        return self._aggregates.setdefault(aggregate, Field(node.name, kind, node.name != "count"))

    def _add_dependent_keys(self, *needed: Expression | None) -> None:
        """Where a table's primary key is grouped, its other columns are keys as well: in a group each has one value."""
        positions = {(each.table, each.position) for each in self._group_keys if isinstance(each, Field)}
        whole = {table for table, key in self._primary_keys.items() if all((table, each) in positions for each in key)}
        around = (field for each in self._group_binder.pending_applies for field in each.arguments)
        for each in nodes.referenced_fields(*needed, *around):
            if each.table in whole:
                self._group_keys.setdefault(each, output_field(each, "key"))

    def _group_by(self, source: Any) -> plan.GroupBy:
        self._subquery_fields = [each.result_field for each in self._group_binder.pending_applies]
        self._group_binder.pending_applies = [
            replace(each, arguments=tuple(self._rebind_to_groups(field, -1) for field in each.arguments))
            for each in self._group_binder.pending_applies
        ]
        return plan.GroupBy(
            source,
            tuple(self._group_keys),
            tuple(self._aggregates),
            (*self._group_keys.values(), *self._aggregates.values()),
        )

    def _rebind_to_groups(self, expression: Expression, location: int) -> Expression:
        """The expression over a group's fields. Raises 42803 if it needs another."""
        made = replace_with_fields(expression, self._group_keys)
        known = {*self._group_keys.values(), *self._aggregates.values(), *self._subquery_fields}
        for each in nodes.referenced_fields(made):
            if each not in known:
                message = f"{each} is neither grouped nor aggregated"
                raise SqlError("42803", message, location, "add it to GROUP BY")
        return made


def _aggregate_separator(node: ast.Call, rest: list[Any]) -> str | None:
    """What stands between joined texts; None of another aggregate."""
    if node.name not in STRING_AGGREGATES:
        return None
    if not rest:
        return ","
    if not isinstance(rest[0], ast.Constant) or rest[0].type is not Type.TEXT:
        raise SqlError("0A000", f"{node.name} with a separator that is no written text is not supported", node.location)
    return str(rest[0].value)
