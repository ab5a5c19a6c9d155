"""The translation of tables, subqueries, functions and joins in FROM."""

from collections.abc import Sequence

from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import JOINS_MAX
from argosy.sql.base.system.relations import PG_CATALOG, find_system_relation, system_relations
from argosy.sql.base.types import Type
from argosy.sql.parser import ast
from argosy.sql.parser.pg_query.expression.casts import cast, column_type
from argosy.sql.parser.pg_query.nodes import POSTGRES, Node, Rule, rule, strings, unsupported
from argosy.sql.parser.pg_query.output_names import output_name
lazy from argosy.sql.parser.pg_query.translator import Translator

# PostgreSQL defines some system views by a function, which clients also call. Here the view defines the function.
# Each maps to its view, and to the column that the view adds, if any.
VIEW_FUNCTIONS = {
    "pg_available_extensions": ("pg_available_extensions", "installed_version"),
    "pg_available_extension_versions": ("pg_available_extension_versions", "installed"),
    "pg_cursor": ("pg_cursors", ""),
    "pg_prepared_statement": ("pg_prepared_statements", ""),
    "pg_show_all_settings": ("pg_settings", ""),
    "pg_timezone_names": ("pg_timezone_names", ""),
}


def from_clause(translator: "Translator", nodes: Sequence[Node]) -> tuple[ast.FromItem | None, tuple[ast.Join, ...]]:
    """Return the first item of FROM and the joins that follow it. A comma binds less tightly than JOIN."""
    if not nodes:
        return None, ()
    source, joins = _unnested(translator.apply(_RULES, nodes[0]))
    if len(nodes) > JOINS_MAX + 1:
        raise SqlError("54000", f"query has more than {JOINS_MAX} joins", source.location)
    return source, (*joins, *(ast.Join("inner", translator.apply(_RULES, each), None) for each in nodes[1:]))


def _unnested(item: ast.FromItem) -> tuple[ast.FromItem, tuple[ast.Join, ...]]:
    return (item.source, item.joins) if isinstance(item, ast.JoinedTable) and not item.alias else (item, ())


def _alias(fields: Node) -> tuple[str, tuple[str, ...]]:
    """Return the alias of an item, which may be empty, and its column aliases."""
    alias = fields.get("alias")
    return ("", ()) if alias is None else (alias["aliasname"], strings(alias.get("colnames")))


def _table(translator: "Translator", fields: Node) -> ast.FromItem:
    table, (_, columns) = translator.relation_name(fields), _alias(fields)
    item = translator.queries.named_item(table)
    if isinstance(item, ast.TableName) and (system := find_system_relation(table.schema, table.name)):
        item = ast.SystemTable(system.schema, system.name, table.alias, table.location)
    return ast.JoinedTable(item, (), table.alias, columns, table.location) if columns else item


def _subquery(translator: "Translator", fields: Node) -> ast.DerivedTable:
    (alias, columns), is_lateral = _alias(fields), "lateral" in fields
    query = (translator.queries.subquery if is_lateral else translator.query)(fields["subquery"])
    return ast.DerivedTable(query, alias or translator.queries.unused_alias(), columns, False, lateral=is_lateral)


def _function(translator: "Translator", fields: Node) -> ast.FromItem:
    """Translate a function in FROM. It sees the items before it, with or without LATERAL."""
    (alias, columns), calls = _alias(fields), []
    for each in fields["functions"]:
        node, definitions = each["List"]["items"]
        if not isinstance(call := translator.expression(node), ast.Call):
            raise unsupported("this kind of expression in FROM", call.location)
        listed = definitions.get("List", {}).get("items") or fields.get("coldeflist")
        calls.append(_with_columns(translator, call, listed) if listed else call)
        alias = alias or output_name({"val": node})
    call = calls[0] if len(calls) == 1 else ast.Call("rows from", tuple(calls), calls[0].location, dialect=POSTGRES)
    if call.name in VIEW_FUNCTIONS and not call.arguments and "ordinality" not in fields:
        return ast.DerivedTable(_view_query(call), alias, columns, False)
    return ast.TableFunction(call, alias, columns, call.location, "ordinality" in fields)


def _view_query(call: ast.Call) -> ast.Select:
    """Return the query that gives the rows of one of `VIEW_FUNCTIONS`."""
    view, added = VIEW_FUNCTIONS[call.name]
    names = (each.name for each in system_relations()[PG_CATALOG, view].columns if each.name != added)
    outputs = tuple(ast.SelectItem(ast.Column(view, name, call.location, POSTGRES), name) for name in names)
    return ast.Select(outputs, ast.SystemTable(PG_CATALOG, view, view, call.location), dialect=POSTGRES)


def _with_columns(translator: "Translator", call: ast.Call, definitions: Sequence[Node]) -> ast.Call:
    """Attach a column definition list to a call. Each column is written as a cast of its name to its type."""
    columns = []
    for each in definitions:
        fields = each["ColumnDef"]
        translator.check_fields(fields, "a column definition list", "colname", "typeName", "is_local")
        name = ast.Constant(fields["colname"], Type.TEXT, translator.location(fields))
        columns.append(cast(name, column_type(translator, fields["typeName"]), name.location))
    return ast.Call("with columns", (call, *columns), call.location, dialect=POSTGRES)


def _join(translator: "Translator", fields: Node) -> ast.JoinedTable:
    source, joins = _unnested(translator.apply(_RULES, fields["larg"]))
    table = translator.apply(_RULES, fields["rarg"])
    if len(joins) == JOINS_MAX:
        raise SqlError("54000", f"query has more than {JOINS_MAX} joins", table.location)
    using = tuple(ast.Column("", each, table.location, POSTGRES) for each in strings(fields.get("usingClause")))
    kind, condition = fields["jointype"].removeprefix("JOIN_").lower(), translator.optional(fields.get("quals"))
    join = ast.Join(kind, table, condition, using, "isNatural" in fields, POSTGRES)
    return ast.JoinedTable(source, (*joins, join), *_alias(fields), source.location)


_RULES: dict[str, Rule[ast.FromItem]] = {
    "RangeVar": rule(_table, "catalogname", "schemaname", "relname", "inh", "relpersistence", "alias"),
    "RangeSubselect": rule(_subquery, "subquery", "alias", "lateral"),
    "RangeFunction": rule(_function, "functions", "alias", "lateral", "ordinality", "is_rowsfrom", "coldeflist"),
    "JoinExpr": rule(_join, "jointype", "larg", "rarg", "quals", "usingClause", "isNatural", "alias"),
}
