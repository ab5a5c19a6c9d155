"""The translation of INSERT, UPDATE, DELETE and MERGE."""

from collections.abc import Callable
from dataclasses import replace

from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.parser import ast
from argosy.sql.parser.pg_query.expression.casts import unqualified
from argosy.sql.parser.pg_query.expression.operators import is_scalar_subquery
from argosy.sql.parser.pg_query.from_clause import from_clause
from argosy.sql.parser.pg_query.nodes import POSTGRES, Node, Rule, call, rule, unsupported, unwrap
from argosy.sql.parser.pg_query.queries import QUERY_FIELDS, MainStatement
from argosy.sql.parser.pg_query.translator import Translator
from argosy.sql.parser.query.lowering import check_collation, scalar_query, subquery_columns
from argosy.sql.parser.statement import Planned

_OVERRIDING = {"OVERRIDING_SYSTEM_VALUE": "system", "OVERRIDING_USER_VALUE": "user"}
_PLAIN_VALUES_FIELDS = {"valuesLists", "limitOption", "op"}


def _insert(translator: Translator, fields: Node) -> ast.Insert:
    table = translator.table_name(fields["relation"])
    columns: tuple[ast.Column, ...] | None = tuple(_target(translator, each) for each in fields.get("cols", ()))
    source, query = fields.get("selectStmt"), None
    rows: tuple[tuple[ast.Expression, ...], ...] = ()
    if source is None:
        columns, rows = None, ((),)
    elif source["SelectStmt"].keys() == _PLAIN_VALUES_FIELDS:
        lists = source["SelectStmt"]["valuesLists"]
        rows = tuple([tuple([_value(translator, cell) for cell in each["List"]["items"]]) for each in lists])
        uneven = next((each for each in rows if len(each) != len(rows[0])), None)
        if uneven and not any(map(ast.has_star, rows)):
            raise SqlError("42601", "VALUES lists must all be the same length", uneven[0].location)
    else:
        query = translator.query(source)
    conflict = _on_conflict(translator, fields["onConflictClause"]) if "onConflictClause" in fields else None
    overriding = _OVERRIDING.get(fields["override"], "")
    return ast.Insert(table, columns, rows, query, conflict, _returning(translator, fields), "", overriding, POSTGRES)


def _target(translator: Translator, node: Node) -> ast.Column:
    fields, location = node["ResTarget"], translator.location(node)
    if "indirection" in fields:
        hint = "assign the whole value, and do not qualify the column with its table"
        raise unsupported("this assignment to a part of a column", location, hint)
    return ast.Column("", fields["name"], location, POSTGRES)


def _value(translator: Translator, node: Node) -> ast.Expression:
    return ast.Default(translator.location(node)) if "SetToDefault" in node else translator.expression(node)


def _returning(translator: Translator, fields: Node) -> tuple[ast.SelectItem, ...]:
    return translator.queries.select_list(fields["returningList"]) if "returningList" in fields else ()


def _on_conflict(translator: Translator, fields: Node) -> ast.OnConflict:
    translator.check_fields(fields, "ON CONFLICT", "action", "infer", "targetList", "whereClause")
    infer = fields.get("infer", {})
    location = translator.location(infer or fields)
    target = tuple(_conflict_key(translator, each["IndexElem"], location) for each in infer.get("indexElems", ()))
    predicate = translator.optional(infer.get("whereClause"))
    assignments = _assignments(translator, fields["targetList"]) if "targetList" in fields else None
    where = translator.optional(fields.get("whereClause"))
    return ast.OnConflict(target, assignments, where, location, infer.get("conname", ""), predicate)


def _conflict_key(translator: Translator, fields: Node, location: int) -> ast.Expression:
    translator.check_fields(fields, "a conflict target", "name", "expr", "ordering", "nulls_ordering", "collation")
    if fields["ordering"] != "SORTBY_DEFAULT" or fields["nulls_ordering"] != "SORTBY_NULLS_DEFAULT":
        raise SqlError("42P10", "ASC, DESC and NULLS are not allowed in ON CONFLICT", location)
    if "collation" in fields:
        check_collation(unqualified(fields["collation"], location), location)
    return translator.optional(fields.get("expr")) or ast.Column("", fields["name"], location, POSTGRES)


def _assignments(translator: Translator, nodes: list[Node]) -> tuple[tuple[ast.Column, ast.Expression], ...]:
    """Translate a SET clause. The grammar repeats the source of `(a, b) = …` for each column."""
    assignments, row = list[tuple[ast.Column, ast.Expression]](), tuple[ast.Expression, ...]()
    for each in nodes:
        node = each["ResTarget"]["val"]
        multiple = node.get("MultiAssignRef")
        if multiple is not None and multiple["colno"] == 1:
            row = _assigned_row(translator, multiple["source"], multiple["ncolumns"])
        value = _value(translator, node) if multiple is None else row[multiple["colno"] - 1]
        if "indirection" in each["ResTarget"]:
            _assign_element(translator, each, value, assignments)
        else:
            assignments.append((_target(translator, each), value))
    return tuple(assignments)


def _assign_element(
    translator: Translator, node: Node, value: ast.Expression, assignments: list[tuple[ast.Column, ast.Expression]]
) -> None:
    """Add `a[i] = value` as an assignment to `a`, which includes any earlier assignment to an element of `a`."""
    steps = [each.get("A_Indices") for each in node["ResTarget"]["indirection"]]
    if any(each is None or each.get("is_slice") for each in steps) or isinstance(value, ast.Default):
        _target(translator, node)  # It raises the error.
    column = ast.Column("", node["ResTarget"]["name"], translator.location(node), POSTGRES)
    subscripts = translator.expressions(each["uidx"] for each in steps)
    parts = (ast.Constant(len(steps), Type.INTEGER), *subscripts, value)
    for position, (other, earlier) in enumerate(assignments):
        if other.name == column.name and isinstance(earlier, ast.Call) and earlier.name == "set elements":
            assignments[position] = other, replace(earlier, arguments=(*earlier.arguments, *parts))
            return
    assignments.append((column, call("set elements", (column, *parts), column.location)))


def _assigned_row(translator: Translator, source: Node, width: int) -> tuple[ast.Expression, ...]:
    location = translator.location(source)
    if is_scalar_subquery(source):
        return subquery_columns(scalar_query(translator.repeated(source, width)), width, location, POSTGRES)
    if "RowExpr" not in source:
        raise unsupported("assigning several columns from anything but a subquery or ROW(…)", location)
    row = tuple(_value(translator, each) for each in source["RowExpr"].get("args", ()))
    if len(row) != width:
        raise SqlError("42601", "number of columns does not match number of values", location)
    return row


def _other_tables(translator: Translator, nodes: list[Node] | None) -> ast.Select | None:
    """Translate the tables of UPDATE ... FROM or DELETE ... USING to a query, of which only FROM matters."""
    return None if nodes is None else ast.Select((), *from_clause(translator, nodes), dialect=POSTGRES)


def _update(translator: Translator, fields: Node) -> ast.Update:
    table, others = translator.table_name(fields["relation"]), _other_tables(translator, fields.get("fromClause"))
    assignments, where = _assignments(translator, fields["targetList"]), translator.optional(fields.get("whereClause"))
    return ast.Update(table, assignments, where, _returning(translator, fields), others, POSTGRES)


def _delete(translator: Translator, fields: Node) -> ast.Delete:
    table, others = translator.table_name(fields["relation"]), _other_tables(translator, fields.get("usingClause"))
    return ast.Delete(table, translator.optional(fields.get("whereClause")), _returning(translator, fields), others)


def _merge(translator: Translator, fields: Node) -> ast.Merge:
    table = translator.table_name(fields["relation"])
    if "returningList" in fields:
        raise unsupported("RETURNING in MERGE", hint="use INSERT … ON CONFLICT")
    others = ast.Select((), *from_clause(translator, [fields["sourceRelation"]]), dialect=POSTGRES)
    condition = translator.expression(fields["joinCondition"])
    clauses = tuple(_merge_clause(translator, each["MergeWhenClause"], table) for each in fields["mergeWhenClauses"])
    for is_matched in (True, False):
        conditions = [each.condition for each in clauses if each.is_matched is is_matched]
        if None in conditions[:-1]:
            raise SqlError("42601", "a WHEN clause cannot be reached, because an earlier one has no condition")
    return ast.Merge(table, others, condition, clauses)


def _merge_clause(translator: Translator, fields: Node, table: ast.TableName) -> ast.MergeClause:
    if fields["matchKind"] == "MERGE_WHEN_NOT_MATCHED_BY_SOURCE":
        raise unsupported("WHEN NOT MATCHED BY SOURCE", hint="use a separate UPDATE or DELETE with NOT EXISTS")
    condition = translator.optional(fields.get("condition"))
    action: ast.Insert | ast.Update | ast.Delete | None = None
    match fields["commandType"]:
        case "CMD_INSERT":
            row = tuple(_value(translator, each) for each in fields.get("values", ()))
            columns = tuple(_target(translator, each) for each in fields.get("targetList", ())) if row else None
            overriding = _OVERRIDING.get(fields["override"], "")
            action = ast.Insert(table, columns, (row,), overriding=overriding, dialect=POSTGRES)
        case "CMD_UPDATE":
            action = ast.Update(table, _assignments(translator, fields["targetList"]), None, dialect=POSTGRES)
        case "CMD_DELETE":
            action = ast.Delete(table, None)
    return ast.MergeClause(fields["matchKind"] == "MERGE_WHEN_MATCHED", condition, action)


def _write_rule(
    translate: Callable[[Translator, Node], ast.Write], tag: str, *known: str
) -> Rule[tuple[ast.Query | ast.Write, str]]:
    def with_ctes(translator: Translator, fields: Node) -> tuple[ast.Write, str]:
        if "withClause" not in fields:
            return translate(translator, fields), tag
        with translator.queries.cte_scope(fields):
            return translate(translator, fields), tag

    return rule(with_ctes, "relation", "returningList", "withClause", *known)


def _select(translator: Translator, fields: Node) -> tuple[ast.Query, str]:
    return translator.queries.query(fields), "SELECT"


def main_statement(translator: Translator, node: Node) -> tuple[Planned, str]:
    """Translate a statement of `RULES`, and allow writes in its WITH clause."""
    writes: list[tuple[str, ast.Insert | ast.Update | ast.Delete]] = []

    def add_write(name: str, write: Node) -> ast.Query:
        key = f"{name} {len(writes)}"  # A recursive query may have the same name.
        statement, _ = translator.apply(RULES, write)
        assert isinstance(statement, ast.Write), "a query in WITH is not a write"
        if isinstance(statement, ast.Merge):
            raise unsupported("MERGE in a WITH query", statement.table.location)
        writes.append((key, statement))
        return ast.Select((ast.SelectItem(ast.Star(""), ""),), ast.WorkTable(key, name), dialect=POSTGRES)

    translator.queries.main = MainStatement(unwrap(node)[1], add_write)
    try:
        statement, tag = translator.apply(RULES, node)
    finally:
        translator.queries.main = None  # The translator is in a cycle, which would keep the grammar's whole tree.
    return ast.WithWrites(tuple(writes), statement) if writes else statement, tag


# The statements that have a plan. Each translation returns the statement and its command tag.
RULES: dict[str, Rule[tuple[ast.Query | ast.Write, str]]] = {
    "SelectStmt": rule(_select, *QUERY_FIELDS),
    "InsertStmt": _write_rule(_insert, "INSERT", "cols", "selectStmt", "onConflictClause", "override"),
    "UpdateStmt": _write_rule(_update, "UPDATE", "targetList", "whereClause", "fromClause"),
    "DeleteStmt": _write_rule(_delete, "DELETE", "whereClause", "usingClause"),
    "MergeStmt": _write_rule(_merge, "MERGE", "sourceRelation", "joinCondition", "mergeWhenClauses"),
}
