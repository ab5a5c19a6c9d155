"""Conversion of queries from sqlglot to the AST: SELECT, VALUES, set operations and WITH.

A WITH query is inlined at each use, and each use counts towards the statement's limits as if it were written out there.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial

from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import JOINS_MAX, QUERIES_MAX, RESULT_COLUMNS_MAX
from argosy.sql.base.types import Type
from argosy.sql.parser import ast
from argosy.sql.parser.expression import (
    check_args,
    exp,
    location_of,
    node_name,
    parse_identifier,
    parse_table_name,
    unsupported,
)
from argosy.sql.parser.query.budget import QueryBudget
from argosy.sql.parser.query.expressions import QueryExpressionParser
lazy from argosy.sql.parser.query.lowering import with_locks

SET_OPERATORS: dict[type, str] = {exp.Union: "union", exp.Intersect: "intersect", exp.Except: "except"}
TRAILING_CLAUSES = ("order", "limit", "offset")


class QueryParser(QueryBudget):
    """A converter for the queries of one statement. `expressions` converts the expressions in them."""

    def __init__(self) -> None:
        self.expressions = QueryExpressionParser(self._parse_subquery)
        super().__init__(self.expressions)

    # -- queries ------------------------------------------------------------------------------------------------------

    def parse(self, parsed: exp.Expr) -> ast.Query:
        """Convert a query of any kind."""
        self._count_queries(1, 1, location_of(parsed))
        self._depth += 1
        try:
            with self.cte_scope(parsed):
                return self._parse_node(parsed)
        finally:
            self._depth -= 1

    def _parse_subquery(self, parsed: exp.Expr) -> ast.Query:
        self._level += 1
        try:
            return self.parse(parsed)
        finally:
            self._level -= 1

    def _parse_node(self, parsed: exp.Expr) -> ast.Query:
        match parsed:
            case exp.Select():
                return self._select(parsed)
            case exp.Values():
                check_args(parsed, "VALUES", "expressions", "with_", *TRAILING_CLAUSES)
                return ast.Values(self.parse_rows(parsed), *self._trailing_clauses(parsed), location_of(parsed))
            case exp.SetOperation():
                return self._set_operation(parsed)
            case exp.Subquery():
                check_args(parsed, "a parenthesized query", "this", "with_", *TRAILING_CLAUSES)
                inner = self.parse(parsed.this)
                if not any(parsed.args.get(name) for name in TRAILING_CLAUSES):
                    return inner
                return ast.SetOperation("union", True, (inner,), *self._trailing_clauses(parsed), location_of(parsed))
        raise unsupported(parsed, f"{node_name(parsed)} as a query")

    def parse_rows(self, parsed: exp.Expr) -> tuple[tuple[ast.Expression, ...], ...]:
        """Convert the rows of a VALUES list."""
        return tuple(
            tuple(
                self.expressions.parse(cell)
                for cell in (row.expressions if isinstance(row, exp.Tuple) else (row.this,))
            )
            for row in parsed.expressions
        )

    def _set_operation(self, parsed: exp.Expr) -> ast.SetOperation:
        """Flatten sqlglot's nested tree for `a UNION b UNION c` into one node with three operands."""
        kind, distinct = type(parsed), bool(parsed.args.get("distinct"))
        operator = SET_OPERATORS[kind]
        parts = []
        node = parsed
        while type(node) is kind and bool(node.args.get("distinct")) is distinct:
            trailing = TRAILING_CLAUSES if node is parsed else ()
            check_args(
                node, operator.upper(), "this", "expression", "distinct", *trailing, "with_" if node is parsed else ""
            )
            parts.append(node.expression)
            node = node.this
        parts.append(node)
        if len(parts) > QUERIES_MAX:
            raise SqlError("54000", f"statement has more than {QUERIES_MAX} queries", location_of(parts[0]))
        for each in parts:
            if any(each.args.get(name) for name in TRAILING_CLAUSES) and not isinstance(each, exp.Subquery):
                raise SqlError(
                    "42601",
                    f"ORDER BY, LIMIT and OFFSET are not allowed on an operand of {operator.upper()}",
                    location_of(each),
                    "put the operand in parentheses",
                )
        operands = tuple(self.parse(each) for each in reversed(parts))
        if isinstance(parts[0], exp.Select) and isinstance(last := operands[-1], ast.Select) and last.locks:
            operands = (*(with_locks(each, last.locks) for each in operands[:-1]), last)  # It follows the whole query.
        return ast.SetOperation(operator, not distinct, operands, *self._trailing_clauses(parsed), location_of(parsed))

    def _trailing_clauses(
        self, parsed: exp.Expr
    ) -> tuple[tuple[ast.OrderByItem, ...], ast.Expression | None, ast.Expression | None]:
        order_by, limit = self.expressions.parse_order_by(parsed.args.get("order")), parsed.args.get("limit")
        if isinstance(limit, exp.Fetch):  # It follows OFFSET, which matters for the numbers of parameters.
            offset = self._limit_or_offset(parsed.args.get("offset"), "OFFSET")
            return order_by, self._fetch(limit), offset
        return (
            order_by,
            self._limit_or_offset(limit, "LIMIT"),
            self._limit_or_offset(parsed.args.get("offset"), "OFFSET"),
        )

    # -- WITH ---------------------------------------------------------------------------------------------------------

    @contextmanager
    def cte_scope(self, parsed: exp.Expr) -> Iterator[None]:
        """Make the names defined by the WITH clause of `parsed` visible inside the context."""
        outer_ctes = self._ctes
        with_clause = parsed.args.get("with_")
        if with_clause is not None:
            self._ctes = dict(outer_ctes)
            check_args(with_clause, "WITH", "expressions", "recursive")
            names: set[str] = set()
            for each in with_clause.expressions:
                name = parse_identifier(each.args["alias"].this)
                if name in names:
                    raise SqlError("42701", f"WITH query name {name} is used more than once", location_of(each))
                names.add(name)
                self._parse_cte(each, bool(with_clause.args.get("recursive")))
        try:
            yield
        finally:
            self._ctes = outer_ctes

    def _parse_cte(self, parsed: exp.Expr, recursive: bool) -> None:
        check_args(parsed, "WITH", "this", "alias", "materialized")
        if not isinstance(parsed.this, (exp.Query, exp.Values)):
            raise unsupported(parsed, f"{node_name(parsed.this)} in WITH")
        name, columns = _parse_alias(parsed)
        materialized = bool(parsed.args.get("materialized"))
        self._define_cte(name, columns, partial(self.parse, parsed.this), recursive, materialized, location_of(parsed))

    # -- SELECT -------------------------------------------------------------------------------------------------------

    def _select(self, parsed: exp.Expr) -> ast.Select:
        clauses = ("expressions", "from_", "joins", "where", "group", "having", "distinct", "windows", "with_")
        check_args(parsed, "SELECT", *clauses, *TRAILING_CLAUSES, "locks")
        distinct = parsed.args.get("distinct")
        distinct_on = () if distinct is None else self._distinct_on(distinct)
        source = parsed.args.get("from_")
        joins = parsed.args.get("joins") or ()
        if not parsed.expressions:
            raise SqlError("42601", "SELECT requires at least one output column", location_of(parsed))
        expressions = self.expressions
        outputs = self.parse_select_list(parsed.expressions)
        first = None if source is None else self._from_item(source.this)
        joined = self._joins(joins)
        where = expressions.parse_optional(parsed.args.get("where"))
        group = self._group_by(parsed.args.get("group"))
        having = expressions.parse_optional(parsed.args.get("having"))
        windows = tuple(
            (parse_identifier(each.this), expressions.parse_window(each)) for each in parsed.args.get("windows") or ()
        )
        trailing, is_distinct = self._trailing_clauses(parsed), distinct is not None and not distinct_on
        select = ast.Select(outputs, first, joined, where, group, having, *trailing, is_distinct, distinct_on, windows)
        return replace(select, locks=tuple(map(_lock_clause, parsed.args.get("locks") or ())))

    def _distinct_on(self, parsed: exp.Expr) -> tuple[ast.Expression, ...]:
        check_args(parsed, "DISTINCT", "on")
        on = parsed.args.get("on")
        keys = () if on is None else on.expressions if isinstance(on, exp.Tuple) else (on,)
        if on is not None and not keys:
            raise SqlError(
                "42601", "DISTINCT ON requires at least one expression", location_of(parsed.parent or parsed)
            )
        return tuple(self.expressions.parse(each) for each in keys)

    def parse_select_list(self, parsed: Sequence[exp.Expr]) -> tuple[ast.SelectItem, ...]:
        """Convert a select list or a RETURNING list."""
        excess = parsed[RESULT_COLUMNS_MAX:]
        if excess:
            raise SqlError("54000", f"result has more than {RESULT_COLUMNS_MAX} columns", location_of(excess[0]))
        return tuple(self._select_item(each) for each in parsed)

    def _select_item(self, parsed: exp.Expr) -> ast.SelectItem:
        if isinstance(parsed, exp.Alias):
            check_args(parsed, "an alias", "this", "alias")
            return ast.SelectItem(self.expressions.parse(parsed.this), parse_identifier(parsed.args["alias"]))
        return ast.SelectItem(self.expressions.parse(parsed), "")

    def _from_item(self, parsed: exp.Expr) -> ast.FromItem:
        """Convert an item of FROM. Inside parentheses, sqlglot attaches the following joins to the first item."""
        joins = parsed.args.pop("joins", None)
        item = self._single_item(parsed)
        return ast.JoinedTable(item, self._joins(joins), location=item.location) if joins else item

    def _named_item(self, parsed: exp.Expr) -> ast.FromItem:
        """Convert a table or a WITH name."""
        _, columns = _parse_alias(parsed)
        if columns:
            parsed.args["alias"].set("columns", None)
        table = parse_table_name(parsed)
        item = table if parsed.args.get("db") else self._resolve_cte(table)
        return ast.JoinedTable(item, (), table.alias, columns, table.location) if columns else item

    def _table_function(self, parsed: exp.Table) -> ast.TableFunction:
        check_args(parsed, "a function in FROM", "this", "alias", "db" if parsed.db.lower() == "pg_catalog" else "")
        call, (alias, columns) = self.expressions.parse(parsed.this), _parse_alias(parsed)
        if not isinstance(call, ast.Call):
            raise unsupported(parsed, f"{node_name(parsed.this)} in FROM")
        return ast.TableFunction(call, alias or call.name, columns, location_of(parsed))

    def _single_item(self, parsed: exp.Expr) -> ast.FromItem:
        if isinstance(parsed, exp.Table) and isinstance(parsed.this, exp.Values):
            check_args(parsed, "VALUES", "this", "alias")
            parsed.this.set("alias", parsed.args.get("alias"))
            parsed = parsed.this
        if isinstance(parsed, exp.Table):
            return self._table_function(parsed) if isinstance(parsed.this, exp.Anonymous) else self._named_item(parsed)
        if not isinstance(parsed, (exp.Subquery, exp.Values)):
            raise unsupported(parsed, f"{node_name(parsed)} in FROM")
        location = location_of(parsed)
        if _is_bracketed_join(parsed):
            check_args(parsed, "a parenthesized join", "this", "alias")
            return ast.JoinedTable(self._from_item(parsed.this), (), *_parse_alias(parsed), location)
        alias, columns = _parse_alias(parsed)
        if isinstance(parsed, exp.Values):
            check_args(parsed, "VALUES", "expressions", "alias")
            self._count_queries(1, 1, location)
            query: ast.Query = ast.Values(self.parse_rows(parsed), location=location)
        else:
            check_args(parsed, "a query in FROM", "this", "alias")
            query = self.parse(parsed.this)
        return ast.DerivedTable(query, alias or f"query {self._count}", columns, False, location)

    def _joins(self, parsed: Sequence[exp.Join]) -> tuple[ast.Join, ...]:
        if len(parsed) > JOINS_MAX:
            raise SqlError("54000", f"query has more than {JOINS_MAX} joins", location_of(parsed[JOINS_MAX]))
        return tuple(self._join(each) for each in parsed)

    def _join(self, parsed: exp.Join) -> ast.Join:
        natural = parsed.method.upper() == "NATURAL"
        check_args(parsed, "JOIN", "this", "side", "kind", "on", "using", "method" if natural else "")
        side, kind = parsed.side.upper(), parsed.kind.upper()
        if kind not in ("", "INNER", "OUTER", "CROSS"):
            raise unsupported(parsed, f"{side} {kind} JOIN".replace("  ", " ").strip())
        condition = parsed.args.get("on")
        using = tuple(map(_using_column, parsed.args.get("using") or ()))
        if natural and (using or condition is not None):
            raise SqlError("42601", "a NATURAL JOIN cannot have ON or USING", location_of(parsed))
        if (side or "using" in parsed.args) and condition is None and not using and not natural:
            raise SqlError("42601", f"{side} JOIN requires ON or USING".strip(), location_of(parsed))
        table = self._from_item(parsed.this)
        on_condition = None if condition is None else self.expressions.parse(condition)
        return ast.Join(side.lower() or "inner", table, on_condition, using, natural)

    def _group_by(self, parsed: exp.Expr | None) -> tuple[ast.Expression, ...]:
        if parsed is None:
            return ()
        check_args(parsed, "GROUP BY", "expressions")
        return tuple(self.expressions.parse(each) for each in parsed.expressions)

    def _fetch(self, parsed: exp.Expr) -> ast.Expression:
        """Convert FETCH FIRST to the limit."""
        check_args(parsed, "FETCH", "direction", "count", "limit_options")
        if (options := parsed.args.get("limit_options")) is not None:
            check_args(options, "FETCH", "rows")
        count = parsed.args.get("count")
        return ast.Constant(1, Type.INTEGER) if count is None else self.expressions.parse(count)

    def _limit_or_offset(self, parsed: exp.Expr | None, name: str) -> ast.Expression | None:
        if parsed is None:
            return None
        if not isinstance(parsed, (exp.Limit, exp.Offset)):
            raise unsupported(parsed, node_name(parsed))
        check_args(parsed, name, "expression")
        count = parsed.expression
        is_all = name == "LIMIT" and isinstance(count, exp.Column) and count.sql().upper() == "ALL"
        return None if is_all else self.expressions.parse(count)


def _using_column(parsed: exp.Expr) -> ast.Column:
    name = parse_identifier(parsed.this if isinstance(parsed, exp.Column) else parsed)
    return ast.Column("", name, location_of(parsed))


def _is_bracketed_join(parsed: exp.Expr) -> bool:
    """Return whether parentheses in FROM hold items of FROM, as opposed to a query."""
    inner = parsed.this if isinstance(parsed, exp.Subquery) else None
    if isinstance(inner, exp.Subquery):
        return bool(inner.args.get("alias") or inner.args.get("joins")) or _is_bracketed_join(inner)
    return isinstance(inner, exp.Table)


def _parse_alias(parsed: exp.Expr) -> tuple[str, tuple[str, ...]]:
    """Return the alias of a query in FROM or WITH, which may be empty, and its column aliases."""
    alias = parsed.args.get("alias")
    if alias is None:
        return "", ()
    check_args(alias, "an alias", "this", "columns")
    columns = tuple(parse_identifier(each) for each in alias.args.get("columns") or ())
    return ("" if alias.this is None else parse_identifier(alias.this)), columns


def _lock_clause(parsed: exp.Expr) -> ast.LockClause:
    check_args(parsed, "FOR UPDATE", "update", "key", "expressions", "wait")
    mode = (("share", "key share"), ("update", "no key update"))[bool(parsed.args.get("update"))]
    wait = parsed.args.get("wait")
    policy = "nowait" if wait is True else "skip" if wait is False else "wait"
    return ast.LockClause(mode[bool(parsed.args.get("key"))], tuple(each.name for each in parsed.expressions), policy)
