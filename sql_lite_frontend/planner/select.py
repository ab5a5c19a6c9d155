"""From a query to the plan that it literally says; the planner's rules come after.

Owns what each clause of a SELECT means, and where names and aggregates may stand. Does not own typing
(sql_lite_frontend/planner/binder.py), ORDER BY and LIMIT (sql_lite_frontend/planner/select.py), UNION and VALUES
(sql_lite_frontend/planner/select.py) nor writes (sql_lite_frontend/planner/dml.py). Read next: sql_lite_frontend/planner/select.py.

What all queries have: the columns of a result; and what they end with: DISTINCT, ORDER BY, LIMIT and OFFSET.

Owns the last nodes of a query's plan. Does not own what stands before them
(sql_lite_frontend/planner/select.py, sql_lite_frontend/planner/select.py). Read next: sql_lite_frontend/planner/select.py.

VALUES as a query, and UNION, INTERSECT and EXCEPT: columns by their places, each with one type that fits all parts.

Owns the plans of both. Does not own their parts (sql_lite_frontend/planner/select.py) nor the rows at work
(sql_lite_frontend/executor/operators.py). Read next: sql_lite_frontend/optimizer/optimizer.py.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from argosy.sql.base.errors import UNKNOWN_TABLE_HINT, SqlError
from argosy.sql.base.limits import COLUMNS_MAX
from argosy.sql.base.types import Type
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Expression, Field, conjoin, is_literal
from argosy.sql.functions.aggregate import AGGREGATES, STRING_AGGREGATES, aggregate_type
from argosy.sql.parser import ast
from argosy.sql.planner import plan
from argosy.sql.planner.binder import (
    Scope,
    assignment_cast,
    bind_comparison,
    cast,
    coerce_number,
    replace_with_fields,
    to_client_type,
    unify_types,
)
from argosy.sql.planner.subquery import ClauseBinder, OuterScope, PlanContext, QueryPlan, Tables


def output_field(expression: Expression, name: str) -> Field:
    """A new field with an expression's values."""
    return Field(name, expression.type, expression.nullable, literal=nodes.is_literal(expression))


def resolve_ordinal(node: Any, count: int) -> int | None:
    """The place, from 0, of the column that a number in GROUP BY or ORDER BY stands for. Raises 42703."""
    if not isinstance(node, ast.Constant) or node.type is not Type.INTEGER:
        return None
    if not 1 <= node.value <= count:
        raise SqlError("42703", f"there is no column number {node.value}", node.location)
    return int(node.value) - 1


def expand_stars(outputs: Sequence[ast.SelectItem], scope: Scope) -> list[ast.SelectItem]:
    """The result's columns, with every * written out. Raises 42P01 or 54000."""
    made: list[ast.SelectItem] = []
    for each in outputs:
        if not isinstance(each.expression, ast.Star):
            made.append(each)
            continue
        star = each.expression
        fields = [
            field for field in scope.fields if (field.table == star.table if star.table else field not in scope.hidden)
        ]
        if not fields:
            raise SqlError("42P01", f"no columns for {star.table + '.' if star.table else ''}*", star.location)
        made += [ast.SelectItem(ast.ResolvedColumn(field, star.location), field.name) for field in fields]
    if len(made) > COLUMNS_MAX:
        raise SqlError("54000", f"a result has at most {COLUMNS_MAX} columns")
    return made


def output_names(outputs: Sequence[ast.SelectItem]) -> tuple[str, ...]:
    """The names of the result's columns."""
    return tuple(_output_name(each, position) for position, each in enumerate(outputs))


def _output_name(output: ast.SelectItem, position: int) -> str:
    if output.alias:
        return output.alias
    match output.expression:
        case ast.Column(_, name):
            return name
        case ast.Call(name) if name[0].isalpha() and name not in ("and", "or", "not", "in", "neg"):
            return name
    return f"column{position + 1}"


def finish_query(
    source: Any,
    outputs: Sequence[Expression],
    names: Sequence[str],
    order: Sequence[Expression],
    query: Any,
    clause: ClauseBinder,
) -> QueryPlan:
    """Columns of a result over their source, then DISTINCT, ORDER BY and LIMIT; order has the terms' expressions."""
    positions = [next((i for i, one in enumerate(outputs) if one == each), -1) for each in order]
    extra = [each for each, position in zip(order, positions, strict=True) if position < 0]
    fields = [output_field(each, name) for each, name in zip(outputs, names, strict=True)]
    distinct = isinstance(query, ast.Select) and query.distinct
    if distinct and extra:  # they are made of rows that are there once
        source = plan.Distinct(plan.Project(source, tuple(outputs), tuple(fields)))
        mapping = dict(zip(outputs, fields, strict=True))
        locations = [
            each.expression.location for each, position in zip(query.order_by, positions, strict=True) if position < 0
        ]
        extra = [_rebind_to_outputs(each, mapping, i) for each, i in zip(extra, locations, strict=True)]
        outputs, fields, distinct = fields, [output_field(each, each.name) for each in fields], False
    hidden = [output_field(each, "order") for each in extra]
    node: Any = plan.Project(source, (*outputs, *extra), (*fields, *hidden))
    if distinct:
        node = plan.Distinct(node)
    rest = iter(hidden)
    keys = tuple(
        plan.SortKey(fields[position] if position >= 0 else next(rest), each.descending, each.nulls_first)
        for position, each in zip(positions, query.order_by, strict=True)
    )
    if keys:
        node = plan.Sort(node, keys)
    limit, offset = _bind_row_count(query.limit, "LIMIT", clause), _bind_row_count(query.offset, "OFFSET", clause)
    if limit is not None or offset is not None:
        node = plan.Limit(node, limit, offset)
    if hidden:
        node = plan.Project(node, tuple(fields), tuple(output_field(each, each.name) for each in fields))
    return QueryPlan(node, tuple(names))


def with_client_types(query: QueryPlan) -> QueryPlan:
    """Return the outermost query of a statement with its columns in the types that the client receives."""
    root = query.root
    if all(each.type is not Type.EXACT_REAL for each in root.fields):
        return query
    source, cells = (root.source, root.expressions) if isinstance(root, plan.Project) else (root, root.fields)
    cells = tuple(map(to_client_type, cells))
    fields = tuple(output_field(cell, field.name) for cell, field in zip(cells, root.fields, strict=True))
    return QueryPlan(plan.Project(source, cells, fields), query.columns)


def _rebind_to_outputs(expression: Expression, mapping: dict[Expression, Field], location: int) -> Expression:
    """What ORDER BY says behind DISTINCT, over the result's columns. Raises 42601 if it needs others."""
    made = replace_with_fields(expression, mapping)
    if any(each not in mapping.values() for each in nodes.referenced_fields(made)):
        raise SqlError(
            "42601", "with DISTINCT, ORDER BY takes columns of the result only", location, "add it to SELECT"
        )
    return made


def _bind_row_count(node: Any, clause_name: str, clause: ClauseBinder) -> Expression | None:
    if node is None:
        return None
    made = assignment_cast(clause.bind(node), Type.INTEGER, clause_name, node.location)
    clause.reject_correlated(clause_name, node.location)
    if nodes.referenced_fields(made):
        raise SqlError("42601", f"{clause_name} cannot depend on a row", node.location)
    return made


def plan_values(context: PlanContext, query: ast.Values, outer_scope: OuterScope | None) -> QueryPlan:
    """The plan of VALUES."""
    clause = ClauseBinder(context, Scope(None if outer_scope is None else outer_scope.resolve))
    rows = [tuple(clause.bind(each) for each in row) for row in query.rows]
    clause.reject_correlated("VALUES", query.location)
    width = len(rows[0])
    if width > COLUMNS_MAX:
        raise SqlError("54000", f"a result has at most {COLUMNS_MAX} columns", query.location)
    for terms in query.rows:
        if len(terms) != width:
            raise SqlError("42601", f"a row of {len(terms)} values behind one of {width}", terms[0].location)
    columns = [
        unify_types(
            [row[position] for row in rows], query.rows[0][position].location, f"column {position + 1} of VALUES"
        )[0]
        for position in range(width)
    ]
    names = tuple(f"column{position + 1}" for position in range(width))
    fields = tuple(_values_field(column, name) for column, name in zip(columns, names, strict=True))
    node = plan.Values(fields, tuple(zip(*columns, strict=True)))
    return _apply_order_and_limit(context, node, names, query)


def _values_field(column: Sequence[Expression], name: str) -> Field:
    kind = next((each.type for each in column if each.type is not Type.NULL), Type.NULL)
    return Field(name, kind, any(each.nullable for each in column), literal=all(map(is_literal, column)))


def plan_set_operation(
    context: PlanContext, query: ast.SetOperation, plan_operand: Callable[[Any], QueryPlan]
) -> QueryPlan:
    """The plan of a UNION, INTERSECT or EXCEPT of queries, each of which `make` makes."""
    parts = [plan_operand(each) for each in query.operands]
    names = parts[0].columns
    for part in parts[1:]:
        if len(part.columns) != len(names):
            raise SqlError(
                "42601", f"{query.operator.upper()} of {len(names)} columns and {len(part.columns)}", query.location
            )
    operands = _unify_operands([part.root for part in parts], query)
    if query.operator != "union":
        node = _left_deep_tree(operands, query)
    else:
        node = _balanced_union(operands) if query.all else plan.Distinct(_balanced_union(operands))
    return _apply_order_and_limit(context, node, names, query)


def _coerce_literals(root: Any, numerics: Sequence[Field | None]) -> Any:
    """A part whose written numbers are NUMERIC in the columns where another part has a NUMERIC."""
    if not isinstance(root, plan.Project):
        return root
    columns = list(zip(root.expressions, root.fields, numerics, strict=True))
    cells = tuple(cell if numeric is None else coerce_number(cell, numeric) for cell, _, numeric in columns)
    fields = tuple(replace(field, type=cell.type) for cell, field in zip(cells, root.fields, strict=True))
    return root if cells == root.expressions else plan.Project(root.source, cells, fields)


def _unify_operands(roots: list[Any], query: ast.SetOperation) -> list[Any]:
    """The parts, each column of one type in all of them."""
    columns = zip(*(root.fields for root in roots), strict=True)
    numerics = [next((each for each in column if each.type is Type.NUMERIC), None) for column in columns]
    roots = [_coerce_literals(root, numerics) for root in roots]
    what = f"of {query.operator.upper()}"
    kinds = [
        unify_types([root.fields[position] for root in roots], query.location, f"column {position + 1} {what}")[1]
        for position in range(len(roots[0].fields))
    ]
    made = []
    for root in roots:
        cells = [
            field if Type.NULL in (field.type, kind) else cast(field, kind, query.location)
            for field, kind in zip(root.fields, kinds, strict=True)
        ]
        if any(cell is not field for cell, field in zip(cells, root.fields, strict=True)):
            root = plan.Project(root, tuple(cells), tuple(output_field(cell, "") for cell in cells))
        made.append(root)
    return made


def _set_operation_node(operator: str, all_rows: bool, left: Any, right: Any) -> plan.SetOperation:
    fields = tuple(
        replace(
            one,
            type=other.type if one.type is Type.NULL else one.type,
            nullable=one.nullable or (operator == "union" and other.nullable),
            table="",
            position=-1,
            literal=one.literal and other.literal,
        )
        for one, other in zip(left.fields, right.fields, strict=True)
    )
    return plan.SetOperation(operator, all_rows, left, right, fields)


def _balanced_union(operands: Sequence[Any]) -> Any:
    """UNION ALL of many, in a tree that is not deep."""
    if len(operands) == 1:
        return operands[0]
    half = len(operands) // 2
    return _set_operation_node("union", True, _balanced_union(operands[:half]), _balanced_union(operands[half:]))


def _left_deep_tree(operands: Sequence[Any], query: ast.SetOperation) -> Any:
    node = operands[0]
    for side in operands[1:]:
        node = _set_operation_node(query.operator, query.all, node, side)
    return node


def _apply_order_and_limit(
    context: PlanContext, node: Any, names: tuple[str, ...], query: ast.Values | ast.SetOperation
) -> QueryPlan:
    """ORDER BY of the whole takes the names of its columns, or their numbers."""
    scope = Scope()
    scope.fields = [replace(each, name=name, table="") for each, name in zip(node.fields, names, strict=True)]
    clause = ClauseBinder(context, scope)
    order: list[Expression] = []
    for each in query.order_by:
        position = resolve_ordinal(each.expression, len(names))
        order.append(scope.fields[position] if position is not None else clause.bind(each.expression))
    clause.reject_correlated(
        f"ORDER BY of {query.operator.upper() if isinstance(query, ast.SetOperation) else 'VALUES'}", query.location
    )
    named = plan.Project(node, tuple(node.fields), tuple(scope.fields))
    return finish_query(named, scope.fields, names, order, query, clause)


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
