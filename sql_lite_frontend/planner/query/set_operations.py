"""Planning of VALUES, UNION, INTERSECT and EXCEPT, which match columns by position and cast each to one type."""

from collections.abc import Callable, Sequence
from dataclasses import replace

from argosy.sql.base.datatypes.definition import DataType
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import RESULT_COLUMNS_MAX
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Constant, Expression, Field, Parameter, is_literal, substitute
from argosy.sql.parser import ast
from argosy.sql.planner import plan
from argosy.sql.planner.binder import Scope
from argosy.sql.planner.binding.coercion import cast, coerce_number, unify_types
from argosy.sql.planner.binding.own_order import ordered_type, with_typed_literals
from argosy.sql.planner.binding.rules import DialectRules, rules_of
from argosy.sql.planner.binding.site import Site
from argosy.sql.planner.context import OuterScope, PlanContext, QueryPlan, QueryScope
from argosy.sql.planner.query.equal_values import distinct_rows, row_equality_key
from argosy.sql.planner.query.outputs import expand_rows, finish_query, output_field, resolve_ordinal
from argosy.sql.planner.subquery import ClauseBinder


def plan_values(context: PlanContext, query: ast.Values, outer_scope: OuterScope | None) -> QueryPlan:
    """Plan a VALUES query."""
    clause = ClauseBinder(context, QueryScope(outer_scope))
    query = replace(query, rows=expand_rows(query.rows, clause.binder.scope, context))
    rows = [tuple(clause.bind(each) for each in row) for row in query.rows]
    width = len(rows[0])
    if width > RESULT_COLUMNS_MAX:
        raise SqlError("54000", f"result has more than {RESULT_COLUMNS_MAX} columns", query.location)
    for cells in query.rows:
        if len(cells) != width:
            message = f"VALUES rows must have the same length: expected {width}, got {len(cells)}"
            raise SqlError("42601", message, cells[0].location if cells else query.location)
    rules, site = rules_of(query.dialect), context.site("VALUES", query.location)
    columns = [
        rules.unify(column, site, Site(f"column {position + 1} of VALUES", query.rows[0][position].location))
        for position, column in enumerate(zip(*rows, strict=True))
    ]
    names = tuple(f"column{position + 1}" for position in range(width))
    fields = tuple(_values_field(column, name) for column, name in zip(columns, names, strict=True))
    if rules.keeps_declared_types:
        fields = tuple(replace(each, declared=column[0].declared) for each, column in zip(fields, columns, strict=True))
    node = plan.Values(fields, tuple(zip(*columns, strict=True)))
    return apply_order_and_limit(context, _with_subqueries(context, node, clause), names, query)


def _with_subqueries(context: PlanContext, values: plan.Values, clause: ClauseBinder) -> plan.Node:
    """Return a plan that evaluates the correlated subqueries of VALUES first, and passes them on as parameters."""
    source = clause.attach_applies(plan.Values((), ((),)))
    if not source.fields:
        return values
    parameters: dict[Expression, Parameter] = {each: context.new_parameter(each, each.name) for each in source.fields}
    rows = tuple(tuple(substitute(cell, parameters.get) for cell in row) for row in values.rows)
    positions = tuple(each.position for each in parameters.values())
    joined = plan.Lateral(source, replace(values, rows=rows), source.fields, positions, False)
    return plan.Project(joined, values.fields, tuple(map(replace, values.fields)))


def _values_field(column: Sequence[Expression], name: str) -> Field:
    kind = next((each.type for each in column if each.type is not Type.NULL), Type.NULL)
    field = Field(name, kind, any(each.nullable for each in column), literal=all(map(is_literal, column)))
    declared = ordered_type(*column)
    is_ordered = declared and all(each.declared == declared or each.type is Type.NULL for each in column)
    return replace(field, declared=declared) if is_ordered else field


def plan_set_operation(
    context: PlanContext, query: ast.SetOperation, plan_operand: Callable[[ast.Query], QueryPlan]
) -> QueryPlan:
    """Plan a UNION, INTERSECT or EXCEPT, using `plan_operand` for each operand."""
    parts = [plan_operand(each) for each in query.operands]
    names, rules = parts[0].columns, rules_of(query.dialect)
    operands = unify_operands(parts, rules, context.site(query.operator.upper(), query.location))
    if query.operator != "union":
        node = _filtered_by_others(operands, query, rules)
    else:
        node = balanced_union(operands) if query.all else distinct_rows(balanced_union(operands), rules)
    return apply_order_and_limit(context, node, names, query)


def _coerce_literals(root: plan.Node, numerics: Sequence[Field | None]) -> plan.Node:
    """Convert an operand's number literals to NUMERIC in the columns where another operand has a NUMERIC."""
    if not isinstance(root, plan.Project):
        return root
    columns = list(zip(root.expressions, root.fields, numerics, strict=True))
    cells = tuple(cell if numeric is None else coerce_number(cell, numeric) for cell, _, numeric in columns)
    fields = tuple(replace(field, type=cell.type) for cell, field in zip(cells, root.fields, strict=True))
    return root if cells == root.expressions else plan.Project(root.source, cells, fields)


def unify_operands(parts: Sequence[QueryPlan], rules: DialectRules, site: Site) -> list[plan.Node]:
    """Return the operands' plans, cast so that each column has one type in all of them. Raises 42601 or 42804."""
    roots, location = [each.root for each in parts], site.location
    for root in roots[1:]:
        if len(root.fields) != len(roots[0].fields):
            widths = f"{len(roots[0].fields)} and {len(root.fields)}"
            raise SqlError("42601", f"{site.name} operands have different numbers of columns: {widths}", location)
    if rules.keeps_declared_types:
        unified = (rules.unify(each, site) for each in zip(*(part.values for part in parts), strict=True))
        return list(map(_with_cells, roots, zip(*unified, strict=True))) or roots
    if any(ordered_type(*root.fields) for root in roots):
        typed = zip(*map(with_typed_literals, zip(*map(_literals_or_fields, roots), strict=True)), strict=True)
        roots = list(map(_with_cells, roots, typed))
    return _unify_storage_types(roots, site)


def _literals_or_fields(root: plan.Node) -> list[Expression]:
    cells = root.expressions if isinstance(root, plan.Project) else root.fields
    return [
        cell if isinstance(cell, (Constant, Parameter)) else own for cell, own in zip(cells, root.fields, strict=True)
    ]


def _unify_storage_types(roots: Sequence[plan.Node], site: Site) -> list[plan.Node]:
    columns, location = zip(*(root.fields for root in roots), strict=True), site.location
    numerics = [next((each for each in column if each.type is Type.NUMERIC), None) for column in columns]
    roots = [_coerce_literals(root, numerics) for root in roots]
    column_types = [
        unify_types([root.fields[position] for root in roots], location, f"column {position + 1} of {site.name}")[1]
        for position in range(len(roots[0].fields))
    ]
    operands = []
    for root in roots:
        cells = [
            field if Type.NULL in (field.type, column_type) else cast(field, column_type, location)
            for field, column_type in zip(root.fields, column_types, strict=True)
        ]
        operands.append(_with_cells(root, cells))
    return operands


def _with_cells(root: plan.Node, cells: Sequence[Expression]) -> plan.Node:
    if all(cell is field for cell, field in zip(cells, root.fields, strict=True)):
        return root
    return plan.Project(root, tuple(cells), tuple(output_field(cell, "") for cell in cells))


def _set_operation_node(operator: str, all_rows: bool, left: plan.Node, right: plan.Node) -> plan.SetOperation:
    fields = tuple(
        replace(
            left_field,
            type=right_field.type if left_field.type is Type.NULL else left_field.type,
            nullable=left_field.nullable or (operator == "union" and right_field.nullable),
            table="",
            position=-1,
            literal=left_field.literal and right_field.literal,
            declared=_common_declared(left_field, right_field),
        )
        for left_field, right_field in zip(left.fields, right.fields, strict=True)
    )
    return plan.SetOperation(operator, all_rows, left, right, fields)


def _common_declared(left: Field, right: Field) -> DataType | None:
    if left.declared == right.declared:
        return left.declared
    return ordered_type(left, right) if Type.NULL in (left.type, right.type) else None


def balanced_union(operands: Sequence[plan.Node]) -> plan.Node:
    """Combine the operands with UNION ALL in a balanced tree, which keeps the plan shallow."""
    if len(operands) == 1:
        return operands[0]
    half = len(operands) // 2
    return _set_operation_node("union", True, balanced_union(operands[:half]), balanced_union(operands[half:]))


def _filtered_by_others(operands: Sequence[plan.Node], query: ast.SetOperation, rules: DialectRules) -> plan.Node:
    """Plan INTERSECT or EXCEPT as a shallow tree. Subtracting several operands equals subtracting their UNION ALL."""
    if len(operands) == 1:
        return operands[0]
    if query.operator == "except":
        left = operands[0]
        right = balanced_union(operands[1:])
    else:
        half = (len(operands) + 1) // 2
        left = _filtered_by_others(operands[:half], query, rules)
        right = _filtered_by_others(operands[half:], query, rules)
    key = row_equality_key(left.fields, rules)
    node = replace(_set_operation_node(query.operator, query.all, left, right), key=key)
    return node if key is None or query.all else distinct_rows(node, rules)


def apply_order_and_limit(
    context: PlanContext,
    node: plan.Node,
    names: tuple[str, ...],
    query: ast.Values | ast.SetOperation | ast.RecursiveQuery,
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
