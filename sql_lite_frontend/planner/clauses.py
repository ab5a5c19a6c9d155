"""What all queries have: the columns of a result; and what they end with: DISTINCT, ORDER BY, LIMIT and OFFSET.

Owns the last nodes of a query's plan. Does not own what stands before them
(sql_lite_frontend/planner/select.py, sql_lite_frontend/planner/combined.py). Read next: sql_lite_frontend/planner/select.py.
"""

from collections.abc import Sequence
from typing import Any

from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import COLUMNS_MAX
from argosy.sql.base.types import Type
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Expression, Field
from argosy.sql.parser import ast
from argosy.sql.planner import plan
from argosy.sql.planner.binder import Scope, assignment_cast, replace_with_fields, to_client_type
from argosy.sql.planner.subquery import ClauseBinder, QueryPlan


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
