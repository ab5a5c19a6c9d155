"""The primary keys that a view needs, because it groups by one and uses other columns of its table.

pg_dump creates keys after the data, and must know to postpone such a view. The keys are found in the view's syntax.
A key that is reported needlessly only postpones the view too.
"""

from collections.abc import Iterator

from argosy.sql.functions.aggregate import AGGREGATES
from argosy.sql.parser import ast
from argosy.sql.parser.utility.trees import find_nodes, rewrite
from argosy.sql.planner.stored.views import parse_view_query
from argosy.sql.system.catalog import CatalogObjects
from argosy.sql.system.objects import Constraint, Relation


def grouped_keys(view: Relation, objects: CatalogObjects) -> Iterator[Constraint]:
    """Yield the primary keys without which the view's query would be invalid."""
    if "group" not in view.source.text.lower():
        return
    for select in find_nodes(parse_view_query(view.source.text), ast.Select):
        keys = [_group_key(select, each) for each in select.group_by]
        used = _outside_aggregates((select.outputs, select.having, select.order_by)) if keys else []
        for name in find_nodes((select.source, select.joins), ast.TableName) if used else ():
            table = objects.find(name.name)
            if table is not None and _columns(used, table, name.alias) - (grouped := _columns(keys, table, name.alias)):
                yield from (each for each in table.constraints if each.kind == "p" and grouped >= set(each.columns))


def _group_key(select: ast.Select, key: ast.Expression) -> ast.Expression:
    """Return the output that an item of GROUP BY gives by its position or alias, or else the item."""
    for number, output in enumerate(select.outputs, 1):
        if isinstance(key, ast.Constant) and key.value == number:
            return output.expression
        if isinstance(key, ast.Column) and not key.table and key.name == output.alias:
            return output.expression
    return key


def _outside_aggregates(node: object) -> list[ast.Expression]:
    found: list[ast.Expression] = []

    def visit(each: object) -> object:
        if isinstance(each, (ast.Column, ast.Star)):
            found.append(each)
        return each if isinstance(each, ast.Call) and each.name in (*AGGREGATES, "array_agg") else None

    rewrite(node, visit)
    return found


def _columns(nodes: list[ast.Expression], table: Relation, alias: str) -> set[int]:
    """Return the numbers of the table's columns that are among the nodes."""
    own = [each for each in nodes if isinstance(each, (ast.Column, ast.Star)) and each.table in ("", alias)]
    names = {each.name if isinstance(each, ast.Column) else None for each in own}
    return {each.number for each in table.attributes if None in names or each.column.name in names}
