"""Conversion of CREATE INDEX and DROP statements from sqlglot to the AST.

sqlglot accepts options that Argosy does not implement, such as DEFERRABLE, INCLUDE and NULLS LAST in an index. They are
rejected here, so that they are never silently dropped.
"""

from typing import Any

from argosy.sql.base.errors import SqlError
from argosy.sql.parser import ast
from argosy.sql.parser.expression import (
    ExpressionParser,
    check_args,
    exp,
    location_of,
    parse_identifier,
    parse_table_name,
    unsupported,
)


class StoredExpressionParser(ExpressionParser):
    """A parser for expressions that are stored in the catalog, which cannot contain subqueries or parameters.

    `context` names the clause in error messages.
    """

    def __init__(self, context: str) -> None:
        super().__init__(self._reject_subquery)
        self._context = context

    def _reject_subquery(self, parsed: Any) -> ast.Query:
        raise unsupported(parsed, f"a subquery in {self._context}")

    def _parse_node(self, parsed: Any) -> Any:
        if isinstance(parsed, exp.Placeholder):
            ancestor: Any = parsed
            while location_of(ancestor) < 0 and ancestor.parent is not None:
                ancestor = ancestor.parent
            raise unsupported(ancestor, f"a parameter in {self._context}")
        return super()._parse_node(parsed)


def parse_create(parsed: Any) -> ast.CreateIndex:
    """Convert CREATE INDEX. Raises SqlError."""
    match parsed.args.get("kind"):
        case "TABLE":
            raise unsupported(
                parsed, "EXPRESSION in CREATE TABLE" if parsed.expression else "PROPERTIES in CREATE TABLE"
            )
        case "INDEX":
            return _parse_create_index(parsed)
        case kind:
            raise unsupported(parsed, f"CREATE {kind}")


def parse_drop(parsed: Any) -> ast.DropTable | ast.DropIndex:
    """Convert DROP TABLE or DROP INDEX. Raises SqlError."""
    kind, exists = parsed.args.get("kind"), bool(parsed.args.get("exists"))
    check_args(parsed, f"DROP {kind}", "tables", "kind", "exists")
    target, *others = parsed.args.get("tables") or [None]
    if target is None:
        raise SqlError("42601", f"DROP {kind} requires a name")
    if others:
        raise unsupported(others[0], f"DROP {kind} with several names")
    if kind == "TABLE":
        return ast.DropTable(parse_table_name(target), exists)
    if kind != "INDEX":
        raise unsupported(parsed, f"DROP {kind}")
    return ast.DropIndex(parse_table_name(target).name, exists, location_of(parsed))


def _parse_create_index(parsed: Any) -> ast.CreateIndex:
    check_args(parsed, "CREATE INDEX", "this", "kind", "unique", "exists")
    index = parsed.this
    if index.this is None:
        raise SqlError("42601", "CREATE INDEX requires an index name", location_of(parsed))
    check_args(index, "CREATE INDEX", "this", "table", "params")
    params = index.args.get("params")
    if params is None or not params.args.get("columns"):
        raise SqlError("42601", "CREATE INDEX requires a column list", location_of(parsed))
    check_args(params, "CREATE INDEX", "columns")
    columns = tuple(key_column(each, "an index") for each in params.args["columns"])
    definition = ast.IndexDef(
        parse_identifier(index.this), columns, bool(parsed.args.get("unique")), location_of(index.this)
    )
    return ast.CreateIndex(parse_table_name(index.args["table"]), definition, bool(parsed.args.get("exists")))


def key_column(parsed: Any, context: str) -> ast.Column:
    """Convert one column of a key. `context` names the clause in errors."""
    inner = parsed.this if isinstance(parsed, exp.Ordered) else parsed
    if isinstance(parsed, exp.Ordered) and parsed.args.get("desc"):
        raise unsupported(parsed, f"DESC in {context}")
    if isinstance(parsed, exp.Ordered) and not parsed.args["nulls_first"]:
        raise unsupported(parsed, f"NULLS LAST in {context}")
    inner = inner.this if isinstance(inner, exp.Column) else inner
    if not isinstance(inner, exp.Identifier):
        raise unsupported(parsed, f"an expression in {context}")
    return ast.Column("", parse_identifier(inner), location_of(inner))
