"""Conversion of CREATE and DROP statements, including column and table constraints, from sqlglot to the AST.

sqlglot accepts options that Argosy does not implement, such as DEFERRABLE, INCLUDE and NULLS LAST in an index. They are
rejected here, so that they are never silently dropped.
"""

from typing import Any

from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.parser import ast
from argosy.sql.parser.expression import (
    ExpressionParser,
    check_args,
    exp,
    location_of,
    node_name,
    parse_identifier,
    parse_table_name,
    unsupported,
)

Columns = tuple[ast.Column, ...]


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


def parse_create(expressions: ExpressionParser, parsed: Any) -> ast.CreateTable | ast.CreateIndex:
    """Convert CREATE TABLE or CREATE INDEX. Raises SqlError."""
    match parsed.args.get("kind"):
        case "TABLE":
            return _CreateTableParser(expressions, parsed).parse()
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


class _CreateTableParser:
    """A converter that collects the columns and constraints of one CREATE TABLE."""

    def __init__(self, expressions: ExpressionParser, parsed: Any) -> None:
        self._expressions = expressions
        self._parsed = parsed
        self._columns: list[ast.ColumnDef] = []
        self._primary_key: Columns = ()
        self._indexes: list[ast.IndexDef] = []
        self._checks: list[ast.CheckDef] = []
        self._check_parser = StoredExpressionParser("CHECK")

    def parse(self) -> ast.CreateTable:
        """Convert the statement. Raises SqlError."""
        parsed = self._parsed
        check_args(parsed, "CREATE TABLE", "this", "kind", "exists")
        schema = parsed.this
        if not isinstance(schema, exp.Schema):
            raise SqlError("42601", "CREATE TABLE requires a column list", location_of(parsed))
        for each in schema.expressions:
            if isinstance(each, exp.Identifier):
                raise SqlError("42601", f"column {parse_identifier(each)} has no type", location_of(each))
            if isinstance(each, exp.ColumnDef):
                self._add_column(each)
            else:
                self._add_constraint(each, "")
        exists = bool(parsed.args.get("exists"))
        return ast.CreateTable(
            parse_table_name(schema.this),
            tuple(self._columns),
            self._primary_key,
            exists,
            tuple(self._indexes),
            tuple(self._checks),
        )

    def _add_constraint(self, parsed: Any, name: str) -> None:
        match parsed:
            case exp.Constraint():
                for each in parsed.expressions:
                    self._add_constraint(each, parse_identifier(parsed.this))
            case exp.PrimaryKey():
                check_args(parsed, "a PRIMARY KEY", "this", "expressions", "include")
                check_args(parsed.args["include"], "a PRIMARY KEY")
                self._set_primary_key(tuple(key_column(each, "a PRIMARY KEY") for each in parsed.expressions))
            case exp.UniqueColumnConstraint() if isinstance(parsed.this, exp.Schema):
                check_args(parsed, "UNIQUE", "this")
                self._add_unique(name, tuple(key_column(each, "UNIQUE") for each in parsed.this.expressions))
            case exp.CheckColumnConstraint():
                self._add_check(name, parsed)
            case _:
                raise unsupported(parsed, node_name(parsed).removesuffix("COLUMNCONSTRAINT"))

    def _set_primary_key(self, columns: Columns) -> None:
        if self._primary_key:
            raise SqlError("42P16", "a table can have only one primary key", columns[0].location)
        self._primary_key = columns

    def _add_unique(self, name: str, columns: Columns) -> None:
        if not columns:
            raise SqlError("42601", "UNIQUE requires a column list")
        self._indexes.append(ast.IndexDef(name, columns, True, columns[0].location))

    def _add_check(self, name: str, parsed: Any) -> None:
        check_args(parsed, "CHECK", "this")
        condition = self._check_parser.parse(parsed.this)
        self._checks.append(ast.CheckDef(name, condition, parsed.meta["text"], parsed.meta["start"]))

    def _add_column(self, parsed: Any) -> None:
        check_args(parsed, "a column", "this", "kind", "constraints")
        location, name = location_of(parsed), parse_identifier(parsed.this)
        self._add_length_check(parsed, name, location)
        if parsed.args.get("kind") is None:
            raise SqlError("42601", f"column {name} has no type", location)
        kind, digits, scale = self._expressions.parse_type(parsed.args["kind"], location)
        if kind is Type.NULL:
            raise SqlError("42601", f"column {name} has no type", location)
        key_columns = (ast.Column("", name, location),)
        not_null, default = False, None
        for each in parsed.args.get("constraints") or ():
            if not isinstance(each, exp.ColumnConstraint):
                raise unsupported(parsed, node_name(each).removesuffix("COLUMNCONSTRAINT"))
            constraint_name = "" if each.this is None else parse_identifier(each.this)
            match each.kind:
                case exp.PrimaryKeyColumnConstraint() as constraint:
                    if options := [word for word, value in constraint.args.items() if value]:
                        raise unsupported(parsed, f"{options[0].upper()} in a PRIMARY KEY")
                    self._set_primary_key(key_columns)
                case exp.NotNullColumnConstraint() as constraint:
                    not_null = not constraint.args.get("allow_null")
                case exp.DefaultColumnConstraint() as constraint:
                    default = StoredExpressionParser("DEFAULT").parse(constraint.this)
                case exp.UniqueColumnConstraint() as constraint:
                    check_args(constraint, "UNIQUE")
                    self._add_unique(constraint_name, key_columns)
                case exp.CheckColumnConstraint() as constraint:
                    self._add_check(constraint_name, constraint)
                case constraint:
                    raise unsupported(parsed, node_name(constraint).removesuffix("COLUMNCONSTRAINT"))
        self._columns.append(ast.ColumnDef(name, kind, not_null, default, digits, scale, location))

    def _add_length_check(self, parsed: Any, name: str, location: int) -> None:
        """Convert VARCHAR(n) to TEXT with a CHECK constraint on the length."""
        kind = parsed.args.get("kind")
        if kind is None or kind.this is not exp.DataType.Type.VARCHAR or len(kind.expressions) != 1:
            return
        max_length = str(kind.expressions[0].this)
        if not max_length.isdigit():
            raise SqlError("42601", "VARCHAR length must be an integer, as in VARCHAR(50)", location)
        kind.set("expressions", [])
        length = ast.Call("length", (ast.Column("", name, location),), location)
        condition = ast.Call("<=", (length, ast.Constant(int(max_length), Type.INTEGER, location)), location)
        quoted = name.replace('"', '""')
        self._checks.append(ast.CheckDef("", condition, f'(length("{quoted}") <= {max_length})', location))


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
