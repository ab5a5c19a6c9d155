"""Planning of queries: SELECT, VALUES, UNION, INTERSECT and EXCEPT.

The plan is a direct translation of the clauses, which the optimizer improves afterwards. All kinds of query share
`finish_query`, which adds the output columns, DISTINCT, ORDER BY, LIMIT and OFFSET. VALUES and set operations match
columns by position and cast each column to one common type.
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
from argosy.sql.functions.scalar import INTERNAL_FUNCTIONS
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
    """Return a new field that holds the values of `expression`."""
    return Field(name, expression.type, expression.nullable, literal=nodes.is_literal(expression))


def resolve_ordinal(node: Any, count: int) -> int | None:
    """Return the 0-based position for a column number in GROUP BY or ORDER BY, or None for any other expression.

    Raises 42703 if the number is out of range.
    """
    if not isinstance(node, ast.Constant) or node.type is not Type.INTEGER:
        return None
    if not 1 <= node.value <= count:
        raise SqlError("42703", f"column number {node.value} is not in the select list", node.location)
    return int(node.value) - 1


def expand_stars(outputs: Sequence[ast.SelectItem], scope: Scope) -> list[ast.SelectItem]:
    """Return the select list with each `*` expanded. Raises 42P01 or 54000."""
    expanded: list[ast.SelectItem] = []
    for each in outputs:
        if not isinstance(each.expression, ast.Star):
            expanded.append(each)
            continue
        star = each.expression
        fields = [
            field for field in scope.fields if (field.table == star.table if star.table else field not in scope.hidden)
        ]
        if not fields:
            raise SqlError(
                "42P01", f"{star.table + '.' if star.table else ''}* does not match any table in FROM", star.location
            )
        expanded += [ast.SelectItem(ast.ResolvedColumn(field, star.location), field.name) for field in fields]
    if len(expanded) > COLUMNS_MAX:
        raise SqlError("54000", f"result has more than {COLUMNS_MAX} columns")
    return expanded


def output_names(outputs: Sequence[ast.SelectItem]) -> tuple[str, ...]:
    """Return the names of the result columns."""
    return tuple(_output_name(each, position) for position, each in enumerate(outputs))


def _output_name(output: ast.SelectItem, position: int) -> str:
    if output.alias:
        return output.alias
    match output.expression:
        case ast.Column(_, name):
            return name
        case ast.Call(name) if name[0].isalpha() and name not in ("and", "or", "not", "in", "neg", *INTERNAL_FUNCTIONS):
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
    """Add the output projection, DISTINCT, ORDER BY, LIMIT and OFFSET. `order` holds the bound sort expressions."""
    positions = [next((i for i, output in enumerate(outputs) if output == each), -1) for each in order]
    extra = [each for each, position in zip(order, positions, strict=True) if position < 0]
    fields = [output_field(each, name) for each, name in zip(outputs, names, strict=True)]
    distinct = isinstance(query, ast.Select) and query.distinct
    if distinct and extra:  # The extra sort keys are computed from the deduplicated rows.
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
    hidden_fields = iter(hidden)
    keys = tuple(
        plan.SortKey(fields[position] if position >= 0 else next(hidden_fields), each.descending, each.nulls_first)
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
    """Rewrite an ORDER BY expression of SELECT DISTINCT over the output columns. Raises 42601 if it needs others."""
    rebound = replace_with_fields(expression, mapping)
    if any(each not in mapping.values() for each in nodes.referenced_fields(rebound)):
        raise SqlError(
            "42601",
            "ORDER BY of a SELECT DISTINCT can only use columns of the select list",
            location,
            "add the expression to the select list",
        )
    return rebound


def _bind_row_count(node: Any, clause_name: str, clause: ClauseBinder) -> Expression | None:
    if node is None:
        return None
    row_count = assignment_cast(clause.bind(node), Type.INTEGER, clause_name, node.location)
    clause.reject_correlated(clause_name, node.location)
    if nodes.referenced_fields(row_count):
        raise SqlError("42601", f"{clause_name} cannot refer to columns", node.location)
    return row_count


def plan_values(context: PlanContext, query: ast.Values, outer_scope: OuterScope | None) -> QueryPlan:
    """Plan a VALUES query."""
    clause = ClauseBinder(context, Scope(None if outer_scope is None else outer_scope.resolve))
    rows = [tuple(clause.bind(each) for each in row) for row in query.rows]
    clause.reject_correlated("VALUES", query.location)
    width = len(rows[0])
    if width > COLUMNS_MAX:
        raise SqlError("54000", f"result has more than {COLUMNS_MAX} columns", query.location)
    for cells in query.rows:
        if len(cells) != width:
            raise SqlError(
                "42601", f"VALUES rows must have the same length: expected {width}, got {len(cells)}", cells[0].location
            )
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
    """Plan a UNION, INTERSECT or EXCEPT, using `plan_operand` for each operand."""
    parts = [plan_operand(each) for each in query.operands]
    names = parts[0].columns
    for part in parts[1:]:
        if len(part.columns) != len(names):
            raise SqlError(
                "42601",
                f"{query.operator.upper()} operands have different numbers of columns: {len(names)} and "
                f"{len(part.columns)}",
                query.location,
            )
    operands = _unify_operands([part.root for part in parts], query)
    if query.operator != "union":
        node = _left_deep_tree(operands, query)
    else:
        node = _balanced_union(operands) if query.all else plan.Distinct(_balanced_union(operands))
    return _apply_order_and_limit(context, node, names, query)


def _coerce_literals(root: Any, numerics: Sequence[Field | None]) -> Any:
    """Convert an operand's number literals to NUMERIC in the columns where another operand has a NUMERIC."""
    if not isinstance(root, plan.Project):
        return root
    columns = list(zip(root.expressions, root.fields, numerics, strict=True))
    cells = tuple(cell if numeric is None else coerce_number(cell, numeric) for cell, _, numeric in columns)
    fields = tuple(replace(field, type=cell.type) for cell, field in zip(cells, root.fields, strict=True))
    return root if cells == root.expressions else plan.Project(root.source, cells, fields)


def _unify_operands(roots: list[Any], query: ast.SetOperation) -> list[Any]:
    """Cast the operands so that each column has the same type in all of them."""
    columns = zip(*(root.fields for root in roots), strict=True)
    numerics = [next((each for each in column if each.type is Type.NUMERIC), None) for column in columns]
    roots = [_coerce_literals(root, numerics) for root in roots]
    context_suffix = f"of {query.operator.upper()}"
    column_types = [
        unify_types(
            [root.fields[position] for root in roots], query.location, f"column {position + 1} {context_suffix}"
        )[1]
        for position in range(len(roots[0].fields))
    ]
    operands = []
    for root in roots:
        cells = [
            field if Type.NULL in (field.type, column_type) else cast(field, column_type, query.location)
            for field, column_type in zip(root.fields, column_types, strict=True)
        ]
        if any(cell is not field for cell, field in zip(cells, root.fields, strict=True)):
            root = plan.Project(root, tuple(cells), tuple(output_field(cell, "") for cell in cells))
        operands.append(root)
    return operands


def _set_operation_node(operator: str, all_rows: bool, left: Any, right: Any) -> plan.SetOperation:
    fields = tuple(
        replace(
            left_field,
            type=right_field.type if left_field.type is Type.NULL else left_field.type,
            nullable=left_field.nullable or (operator == "union" and right_field.nullable),
            table="",
            position=-1,
            literal=left_field.literal and right_field.literal,
        )
        for left_field, right_field in zip(left.fields, right.fields, strict=True)
    )
    return plan.SetOperation(operator, all_rows, left, right, fields)


def _balanced_union(operands: Sequence[Any]) -> Any:
    """Combine the operands with UNION ALL in a balanced tree, which keeps the plan shallow."""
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
    """Add ORDER BY and LIMIT to VALUES or a set operation. ORDER BY uses output column names or numbers."""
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
    projection = plan.Project(node, tuple(node.fields), tuple(scope.fields))
    return finish_query(projection, scope.fields, names, order, query, clause)


def table_scan(name: ast.TableName, tables: Tables, nullable: bool = False) -> plan.Scan:
    """Return a full scan of a table. Raises 42P01 if it does not exist."""
    table = tables[name.name]
    if table is None:
        raise SqlError("42P01", f"table {name.name} does not exist", name.location, UNKNOWN_TABLE_HINT)
    return plan.Scan(table, name.alias, plan.table_fields(table, name.alias, nullable), table.primary_index)


def plan_query(context: PlanContext, query: ast.Query, outer_scope: OuterScope | None) -> QueryPlan:
    """Plan a query or, with `outer_scope`, a subquery. Raises SqlError with the position in the text."""
    match query:
        case ast.Select():
            return SelectPlanner(context, query, outer_scope).build()
        case ast.Values():
            return plan_values(context, query, outer_scope)
    return plan_set_operation(context, query, lambda part: plan_query(context, part, outer_scope))


class SelectPlanner:
    """The planner for one SELECT, which processes the clauses in their logical order of evaluation."""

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
        """Build the plan. Raises SqlError with the position in the text."""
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
        expressions = [self._group_binder.bind(each.expression) for each in outputs]
        having = (
            None
            if select.having is None
            else (self._group_binder.bind_condition(select.having), select.having.location)
        )
        order = [
            self._group_binder.bind(self._resolve_output_ref(each.expression, outputs)) for each in select.order_by
        ]
        if grouped or self._aggregates or having is not None:
            self._add_dependent_keys(*expressions, *order, having and having[0])
            source = self._group_by(self._row_binder.attach_applies(source))
            expressions = [
                self._rebind_to_groups(each, node.expression.location)
                for each, node in zip(expressions, outputs, strict=True)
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
        return finish_query(source, expressions, names, order, select, self._row_binder)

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
        """Plan a join. A RIGHT JOIN becomes a LEFT JOIN with the sides swapped.

        Correlated subqueries in ON are evaluated above an inner join. In an outer join they are evaluated on the
        nullable side, so they can refer only to that side.
        """
        if join.kind == "right":
            left, right = right, left
        outer = join.kind != "inner"
        if not self._row_binder.pending_applies:
            return plan.Join(left, right, outer, condition)
        if not outer:
            return plan.with_filter(self._row_binder.attach_applies(plan.Join(left, right, False, None)), condition)
        assert join.condition is not None, "a USING clause cannot contain subqueries"
        if any(field not in right.fields for each in self._row_binder.pending_applies for field in each.arguments):
            self._row_binder.reject_correlated(
                f"ON of a {join.kind.upper()} JOIN if it refers to the preserved side", join.condition.location
            )
        return plan.Join(left, self._row_binder.attach_applies(right), True, condition)

    def _from_item(self, item: ast.TableName | ast.DerivedTable, nullable: bool = False) -> Any:
        """Plan a table or a subquery in FROM, applying its aliases."""
        if isinstance(item, ast.TableName):
            return table_scan(item, self._context.tables, nullable)
        subquery = plan_query(self._context, item.query, None if item.is_cte else self._outer_scope)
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
            self._primary_keys[name.alias] = scan.table.primary_key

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

    def _is_input_column(self, node: Any) -> bool:
        """Return whether `node` names a column of FROM, which in GROUP BY takes precedence over an output alias."""
        return isinstance(node, ast.Column) and any(each.name == node.name for each in self._scope.fields)

    def _resolve_output_ref(self, node: Any, outputs: list[ast.SelectItem]) -> Any:
        """Replace an output's number or alias in GROUP BY or ORDER BY with that output's expression."""
        position = resolve_ordinal(node, len(outputs))
        if position is not None:
            return outputs[position].expression
        if isinstance(node, ast.Column) and not node.table:
            matches = [each for each in outputs if each.alias == node.name]
            if matches:
                return matches[0].expression
        return node

    # -- groups ------------------------------------------------------------------------------------------------------

    def _bind_aggregate(self, node: Any) -> Expression | None:
        """Register an aggregate call and return its result field. Returns None for any other node."""
        if not isinstance(node, ast.Call) or node.name not in AGGREGATES:
            return None
        if len(node.arguments) != 1 + (node.name in STRING_AGGREGATES and len(node.arguments) > 1):
            if node.name in ("min", "max") and node.arguments:
                return None  # With several arguments, these mean LEAST and GREATEST.
            raise SqlError("42883", f"wrong number of arguments for aggregate function {node.name}", node.location)
        inner, *rest = node.arguments
        separator = _aggregate_separator(node, rest)
        if isinstance(inner, ast.Star):
            if node.name != "count" or node.distinct or inner.table:
                raise SqlError(
                    "42601", f"* is only allowed in count(*), not in this call of {node.name}", inner.location
                )
            return self._aggregates.setdefault(
                plan.Aggregate("count", None, False), Field("count", Type.INTEGER, False)
            )
        argument = self._row_binder.bind(inner)
        if (
            self._outer_scope
            and not nodes.referenced_fields(argument)
            and any(map(self._outer_scope.is_outer_ref, nodes.walk(argument)))
        ):
            raise SqlError("0A000", "an aggregate over columns of an outer query is not supported", node.location)
        kind = aggregate_type(node.name, argument.type)
        if kind is None:
            raise SqlError(
                "42883",
                f"function {node.name}({argument.type}) does not exist",
                node.location,
                "cast the argument to a type that the function accepts",
            )
        if separator is not None:
            argument = cast(argument, Type.TEXT, node.location)
        aggregate = plan.Aggregate(node.name, argument, node.distinct, separator)
        return self._aggregates.setdefault(aggregate, Field(node.name, kind, node.name != "count"))

    def _add_dependent_keys(self, *needed: Expression | None) -> None:
        """Also group by the needed columns of each table whose primary key is grouped: they are constant per group."""
        positions = {(each.table, each.position) for each in self._group_keys if isinstance(each, Field)}
        grouped_tables = {
            table for table, key in self._primary_keys.items() if all((table, each) in positions for each in key)
        }
        correlated_fields = (field for each in self._group_binder.pending_applies for field in each.arguments)
        for each in nodes.referenced_fields(*needed, *correlated_fields):
            if each.table in grouped_tables:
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
        """Rewrite `expression` over the output of the GroupBy node. Raises 42803 if it uses an ungrouped column."""
        rebound = replace_with_fields(expression, self._group_keys)
        group_fields = {*self._group_keys.values(), *self._aggregates.values(), *self._subquery_fields}
        for each in nodes.referenced_fields(rebound):
            if each not in group_fields:
                message = f"column {each} is neither in GROUP BY nor inside an aggregate function"
                raise SqlError("42803", message, location, "add it to GROUP BY, or aggregate it")
        return rebound


def _aggregate_separator(node: ast.Call, rest: list[Any]) -> str | None:
    """Return the separator of a string aggregate, or None for any other aggregate."""
    if node.name not in STRING_AGGREGATES:
        return None
    if not rest:
        return ","
    if not isinstance(rest[0], ast.Constant) or rest[0].type is not Type.TEXT:
        raise SqlError("0A000", f"the separator of {node.name} must be a string literal", node.location)
    return str(rest[0].value)
