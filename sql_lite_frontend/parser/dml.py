"""Conversion of INSERT, UPDATE and DELETE from sqlglot to the AST."""

from collections.abc import Iterator, Sequence
from copy import copy

from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.parser import ast
from argosy.sql.parser.conversion import Token
from argosy.sql.parser.expression import check_args, exp, location_of, parse_identifier, parse_table_name, unsupported
from argosy.sql.parser.select import QueryParser
lazy from argosy.sql.parser.ddl import StoredExpressionParser
lazy from argosy.sql.parser.query.lowering import subquery_columns

Assignment = tuple[ast.Column, ast.Expression]


def standard_insert(tokens: list[Token], words: tuple[str, ...]) -> tuple[list[Token], str]:
    """Rewrite the parts of an INSERT that sqlglot does not know. `words` holds the upper-case text of the tokens.

    REPLACE INTO becomes INSERT OR REPLACE INTO. An OVERRIDING clause is removed, and its `system` or `user` returned.
    """
    overriding, position = "", -1
    for _ in range(words.count("OVERRIDING")):
        position = words.index("OVERRIDING", position + 1)
        is_clause = words[position + 1 : position + 3] in (("SYSTEM", "VALUE"), ("USER", "VALUE"))
        if is_clause and "INTO" in words[:position] and tokens[position].token_type.name == "VAR":
            tokens, overriding = tokens[:position] + tokens[position + 3 :], words[position + 1].lower()
            break
    into = next((i for i, each in enumerate(tokens) if each.token_type.name == "INTO"), 0) if "REPLACE" in words else 0
    if into and tokens[into - 1].token_type.name == "REPLACE" and words[into - 2 : into - 1] != ("OR",):
        added = [copy(tokens[into - 1]) for _ in range(2)]
        for token, word in zip(added, ("INSERT", "OR"), strict=True):
            token.token_type, token.text = type(token.token_type)[word], word
        tokens = [*tokens[: into - 1], *added, *tokens[into - 1 :]]
    return tokens, overriding


def parse_insert(query_parser: QueryParser, parsed: exp.Expr) -> ast.Insert:
    """Convert an INSERT."""
    check_args(parsed, "INSERT", "this", "expression", "default", "conflict", "returning", "alternative")
    alternative = _alternative(parsed)
    target = parsed.this
    column_names = target.expressions if isinstance(target, exp.Schema) else ()
    target = target.this if isinstance(target, exp.Schema) else target
    alias = target.args.get("alias")
    # In `t AS u (a, b)`, sqlglot takes the target columns for column aliases.
    if alias is not None and alias.args.get("columns"):
        column_names = alias.args["columns"]
        alias.set("columns", None)
    columns: tuple[ast.Column, ...] | None = _column_list(column_names)
    values, query = parsed.expression, None
    rows: tuple[tuple[ast.Expression, ...], ...] = ()
    if parsed.args.get("default"):
        if columns:
            raise SqlError("42601", "DEFAULT VALUES cannot have a column list", columns[0].location)
        columns, rows = None, ((),)
    elif values is None:
        raise unsupported(parsed, "INSERT without VALUES or a query")
    elif isinstance(values, exp.Values):
        check_args(values, "VALUES", "expressions")
        cells = (row.expressions if isinstance(row, exp.Tuple) else (row.this,) for row in values.expressions)
        rows = tuple(tuple([_value(query_parser, each) for each in row]) for row in cells)
    else:
        query = query_parser.parse(values)
    conflict = parsed.args.get("conflict")
    on_conflict = None if conflict is None else _on_conflict(query_parser, conflict)
    returning, overriding = _returning(query_parser, parsed), parsed.meta.get("overriding", "")
    return ast.Insert(parse_table_name(target), columns, rows, query, on_conflict, returning, alternative, overriding)


def _alternative(parsed: exp.Expr) -> str:
    """Return `replace` or `ignore` for SQLite's INSERT OR, or an empty string for the default, which is ABORT."""
    word = (parsed.args.get("alternative") or "ABORT").upper()
    if word in ("FAIL", "ROLLBACK"):
        raise unsupported(parsed, f"INSERT OR {word}")
    if word != "ABORT" and parsed.args.get("conflict"):
        raise unsupported(parsed.args["conflict"], f"ON CONFLICT in INSERT OR {word}")
    return "" if word == "ABORT" else word.lower()


def _value(query_parser: QueryParser, parsed: exp.Expr) -> ast.Expression:
    """Convert an expression or DEFAULT, which sqlglot reads as a keyword in VALUES and as a column elsewhere."""
    is_word = type(parsed) is exp.Var or (
        type(parsed) is exp.Column and not parsed.table and not parsed.this.args.get("quoted")
    )
    if is_word and parsed.name.upper() == "DEFAULT":
        return ast.Default(location_of(parsed))
    return query_parser.expressions.parse(parsed)


def _column_list(parsed: Sequence[exp.Expr]) -> tuple[ast.Column, ...]:
    return tuple(ast.Column("", parse_identifier(each), location_of(each)) for each in parsed)


def _on_conflict(query_parser: QueryParser, parsed: exp.Expr) -> ast.OnConflict:
    keys = (each.this if isinstance(each, exp.Ordered) else each for each in parsed.args.get("conflict_keys") or ())
    key_parser = StoredExpressionParser("a conflict target")
    target = tuple(map(key_parser.parse, keys))
    predicate = key_parser.parse_optional(parsed.args.get("index_predicate"))
    action, location = parsed.args.get("action"), location_of(parsed)
    constraint = parse_identifier(parsed.args["constraint"]) if parsed.args.get("constraint") else ""
    if action is None:
        raise SqlError("42601", "ON CONFLICT requires DO NOTHING or DO UPDATE", location)
    if action.name == "DO NOTHING":
        check_args(parsed, "ON CONFLICT DO NOTHING", "action", "conflict_keys", "index_predicate", "constraint")
        return ast.OnConflict(target, None, None, location, constraint, predicate)
    check_args(
        parsed, "ON CONFLICT", "action", "conflict_keys", "index_predicate", "constraint", "expressions", "where"
    )
    assignments = _assignments(query_parser, parsed.expressions)
    where = query_parser.expressions.parse_optional(parsed.args.get("where"))
    return ast.OnConflict(target, assignments, where, location, constraint, predicate)


def _assignments(query_parser: QueryParser, parsed: Sequence[exp.Expr]) -> tuple[Assignment, ...]:
    """Convert the assignments of a SET clause."""
    assignments: list[Assignment] = []
    for each in parsed:
        if isinstance(each, exp.EQ) and isinstance(each.this, (exp.Tuple, exp.Paren)):
            assignments += _row_assignment(query_parser, each)
        elif isinstance(each, exp.EQ):
            assignments.append((_target(query_parser, each.this), _value(query_parser, each.expression)))
        else:
            raise SqlError("42601", "expected column = value in SET", location_of(each))
    if not assignments:
        raise SqlError("42601", "SET requires at least one assignment")
    return tuple(assignments)


def _target(query_parser: QueryParser, parsed: exp.Expr) -> ast.Column:
    column = query_parser.expressions.parse(parsed) if isinstance(parsed, exp.Column) else None
    if not isinstance(column, ast.Column):
        raise SqlError("42601", "expected column = value in SET", location_of(parsed))
    return column


def _row_assignment(query_parser: QueryParser, parsed: exp.Expr) -> Iterator[Assignment]:
    """Convert `(a, b) = (x, y)` or `(a, b) = (SELECT …)` to one assignment per column."""
    columns, row = [_target(query_parser, each) for each in _row_items(parsed.this)], parsed.expression
    location = location_of(parsed)
    if isinstance(row, exp.Subquery):
        values: Sequence[ast.Expression] = subquery_columns(
            query_parser.parse(row), len(columns), location, Dialect.ARGOSY
        )
    else:
        values = [_value(query_parser, each) for each in _row_items(row)]
    if len(values) != len(columns):
        raise SqlError("42601", f"SET assigns {len(values)} values to {len(columns)} columns", location)
    return zip(columns, values, strict=True)


def _row_items(parsed: exp.Expr) -> list[exp.Expr]:
    is_row_call = isinstance(parsed, exp.Anonymous) and parsed.name.upper() == "ROW"
    return list(parsed.expressions) if isinstance(parsed, exp.Tuple) or is_row_call else [parsed.unnest()]


def _returning(query_parser: QueryParser, parsed: exp.Expr) -> tuple[ast.SelectItem, ...]:
    clause = parsed.args.get("returning")
    if clause is None:
        return ()
    check_args(clause, "RETURNING", "expressions")
    return query_parser.parse_select_list(clause.expressions)


def _other_tables(query_parser: QueryParser, items: list[exp.Expr]) -> ast.Select | None:
    """Convert the tables of UPDATE ... FROM or DELETE ... USING to a query, of which only the FROM clause matters."""
    if not items:
        return None
    joins: list[exp.Expr] = []
    for position, item in enumerate(items):
        own_joins = item.args.pop("joins", None) or []
        joins += [exp.Join(this=item), *own_joins] if position else own_joins
    select = exp.Select(expressions=[exp.Null()], from_=exp.From(this=items[0]), joins=joins)
    query = query_parser.parse(select)
    assert isinstance(query, ast.Select), "a SELECT converts to a Select"
    return query


def parse_update(query_parser: QueryParser, parsed: exp.Expr) -> ast.Update:
    """Convert an UPDATE."""
    check_args(parsed, "UPDATE", "this", "expressions", "from_", "where", "returning")
    assignments = _assignments(query_parser, parsed.expressions)
    others = _other_tables(query_parser, [parsed.args["from_"].this] if parsed.args.get("from_") else [])
    where = query_parser.expressions.parse_optional(parsed.args.get("where"))
    return ast.Update(parse_table_name(parsed.this), assignments, where, _returning(query_parser, parsed), others)


def parse_delete(query_parser: QueryParser, parsed: exp.Expr) -> ast.Delete:
    """Convert a DELETE."""
    check_args(parsed, "DELETE", "this", "using", "where", "returning")
    others = _other_tables(query_parser, parsed.args.get("using") or [])
    where = query_parser.expressions.parse_optional(parsed.args.get("where"))
    return ast.Delete(parse_table_name(parsed.this), where, _returning(query_parser, parsed), others)
