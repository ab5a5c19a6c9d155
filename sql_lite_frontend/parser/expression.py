"""Conversion of expressions from sqlglot to the AST."""

from collections.abc import Callable
from dataclasses import replace
from decimal import Decimal, InvalidOperation

from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import EXPRESSION_DEPTH_MAX, NESTED_OPERATORS_MAX, PARAMETERS_MAX
from argosy.sql.base.types import Type
from argosy.sql.base.values import INTEGER_MAX, INTEGER_MIN, NUMERIC_DIGITS_MAX
from argosy.sql.functions.aggregate import AGGREGATES
from argosy.sql.functions.exact import from_literal
from argosy.sql.parser import ast, functions_and_casts
from argosy.sql.parser.conversion import (
    check_args,
    exp,
    location_of,
    node_name,
    parse_identifier,
    parse_schema,
    parse_table_name,
    schemas_by_alias,
    unsupported,
)
from argosy.sql.parser.query.budget import ExpressionBudget, expression_too_deep
lazy from argosy.sql.parser.query.lowering import filtered

__all__ = [
    "COMPARISONS",
    "ExpressionParser",
    "check_args",
    "exp",
    "location_of",
    "node_name",
    "parse_identifier",
    "parse_table_name",
    "unsupported",
]

COMPARISONS: dict[type, str] = {exp.EQ: "=", exp.NEQ: "<>", exp.LT: "<", exp.LTE: "<=", exp.GT: ">", exp.GTE: ">="}
ARITHMETIC = {exp.Add: "+", exp.Sub: "-", exp.Mul: "*", exp.Div: "/", exp.Mod: "%", exp.DPipe: "||"}
BITWISE = {
    exp.BitwiseAnd: "&",
    exp.BitwiseOr: "|",
    exp.BitwiseXor: "#",
    exp.BitwiseLeftShift: "<<",
    exp.BitwiseRightShift: ">>",
}
CHAINED: dict[type, str] = {kind: name for each in (ARITHMETIC, BITWISE) for kind, name in each.items()}
BINARY_OPERATORS = COMPARISONS | CHAINED


def _without_parentheses(parsed: exp.Expr) -> exp.Expr:
    while type(parsed) is exp.Paren:
        parsed = parsed.this
    return parsed


def _chain_links(parsed: exp.Expr) -> list[exp.Expr]:
    """Return the operators of a chain such as `a + b - c`, from the left."""
    links = []
    while type(parsed) in CHAINED:
        links.append(parsed)
        parsed = _without_parentheses(parsed.this)
    return links[::-1]


class ExpressionParser(ExpressionBudget):
    """A converter for the expressions of one statement.

    Expressions must be converted in text order, because that order numbers the `?` parameters. `parameters` lists those
    seen so far. `parse_query` converts subqueries.
    """

    def __init__(self, parse_query: Callable[[exp.Expr], ast.Query]) -> None:
        super().__init__()
        self._parse_query = parse_query
        self.parameters: list[ast.Parameter] = []

    def parse_optional(self, parsed: exp.Expr | None) -> ast.Expression | None:
        """Convert the condition of an optional WHERE or HAVING clause."""
        return None if parsed is None else self.parse(parsed.this)

    def parse(self, parsed: exp.Expr) -> ast.Expression:
        """Convert one expression. Raises 54001 if it is too deep or the statement has too many expressions."""
        parsed = _without_parentheses(parsed)
        self._depth += 1
        self._max_depth = max(self._max_depth, self._depth)
        if self._depth > EXPRESSION_DEPTH_MAX:
            raise expression_too_deep(location_of(parsed))
        self._count_nodes(1)
        try:
            return self._parse_node(parsed)
        finally:
            self._depth -= 1

    def _parse_repeated(self, parsed: exp.Expr, times: int) -> ast.Expression:
        """Convert an expression that appears `times` times in the AST, and count every copy.

        This bounds nested BETWEENs, whose size doubles with each level.
        """
        before = self._node_count
        expression = self.parse(parsed)
        self._count_nodes((self._node_count - before) * (times - 1))
        return expression

    def _parse_node(self, parsed: exp.Expr) -> ast.Expression:
        kind = type(parsed)
        if kind in (exp.EQ, exp.NEQ) and (elements := functions_and_casts.array_elements(parsed)) is not None:
            test = ast.Call("in", tuple(map(self.parse, (parsed.this, *elements))), location_of(parsed))
            return test if kind is exp.EQ else ast.Call("not", (test,), test.location)
        if kind in CHAINED and len(links := _chain_links(parsed)) > NESTED_OPERATORS_MAX:
            return self._operator_chain(links)
        if kind in BINARY_OPERATORS:
            check_args(parsed, BINARY_OPERATORS[kind], "this", "expression")
            left, right = self.parse(parsed.this), self.parse(parsed.expression)
            if functions_and_casts.is_nocase(parsed.this) or functions_and_casts.is_nocase(parsed.expression):
                left, right = (ast.Call("nocase", (each,), each.location) for each in (left, right))
            return ast.Call(BINARY_OPERATORS[kind], (left, right), location_of(parsed))
        if kind in (exp.And, exp.Or):
            return self._boolean_chain(parsed)
        method = _HANDLERS.get(kind)
        if method is None:
            raise unsupported(parsed, kind.__name__.upper())
        return method(self, parsed)

    def _operator_chain(self, links: list[exp.Expr]) -> ast.Call:
        for link in links:
            check_args(link, CHAINED[type(link)], "this", "expression")
        steps = [(ast.Call(CHAINED[type(link)], (), location_of(link.expression)), link.expression) for link in links]
        return self.long_chain(links[0].this, steps, self.parse)

    def _boolean_chain(self, parsed: exp.Expr) -> ast.Call:
        """Flatten sqlglot's nested tree for `a AND b AND c` into one call."""
        kind, parts = type(parsed), []
        node = parsed
        while type(node) is kind:
            parts.append(node.expression)
            node = node.this
        parts.append(node)
        operands = tuple(self.parse(each) for each in reversed(parts))
        return ast.Call("and" if kind is exp.And else "or", operands, -1)

    def _literal(self, parsed: exp.Expr) -> ast.Constant:
        text, location = str(parsed.this), location_of(parsed)
        if parsed.is_string:
            return ast.Constant(text, Type.TEXT, location)
        if text.isascii() and text.isdigit():
            if len(text) <= 19 and int(text) <= INTEGER_MAX:
                return ast.Constant(int(text), Type.INTEGER, location)
            if len(text) > NUMERIC_DIGITS_MAX:
                raise SqlError(
                    "22003", f"number has {len(text)} digits, more than the limit of {NUMERIC_DIGITS_MAX}", location
                )
            return ast.Constant(Decimal(text), Type.NUMERIC, location)
        try:
            return ast.Constant(from_literal(text), Type.EXACT_REAL, location)
        except InvalidOperation, ValueError:
            raise SqlError("42601", f"{text[:40]!r} is not a valid number", location) from None

    def _hex(self, parsed: exp.Expr) -> ast.Constant:
        try:
            return ast.Constant(bytes.fromhex(str(parsed.this)), Type.BLOB, location_of(parsed))
        except ValueError:
            raise SqlError(
                "42601", "a BLOB literal x'…' must contain pairs of hexadecimal digits", location_of(parsed)
            ) from None

    def _boolean(self, parsed: exp.Expr) -> ast.Constant:
        return ast.Constant(bool(parsed.this), Type.BOOLEAN, location_of(parsed))

    def _null(self, parsed: exp.Expr) -> ast.Constant:
        return ast.Constant(None, Type.NULL, location_of(parsed))

    def _column(self, parsed: exp.Expr) -> ast.Expression:
        check_args(parsed, "a column name", "this", "table", "db")
        table = parsed.args.get("table")
        name = "" if table is None else parse_identifier(table)
        if (schema := parse_schema(parsed.args.get("db"))) and schemas_by_alias(parsed).get(name) != {schema}:
            raise SqlError(
                "0A000",
                f"{schema}.{name} in front of a column must be the only table named {name} in its statement",
                location_of(parsed),
                "give the table an alias",
            )
        if isinstance(parsed.this, exp.Star):
            check_args(parsed.this, "*")
            return ast.Star(name, location_of(parsed))
        return ast.Column(name, parse_identifier(parsed.this), location_of(parsed))

    def _star(self, parsed: exp.Expr) -> ast.Star:
        check_args(parsed, "*")
        return ast.Star("", location_of(parsed))

    def _parameter(self, parsed: exp.Expr) -> ast.Parameter:
        name, parameters = parsed.args.get("this"), self.parameters
        if parameters and (name is None) is isinstance(parameters[0].name, str):
            raise SqlError("42601", "cannot mix ? and :name parameters in one statement", location_of(parsed))
        if len(parameters) == PARAMETERS_MAX:
            raise SqlError("54000", f"statement has more than {PARAMETERS_MAX} parameters", location_of(parsed))
        parameters.append(ast.Parameter(len(parameters) if name is None else str(name), location_of(parsed)))
        return parameters[-1]

    def _not(self, parsed: exp.Expr) -> ast.Call:
        return ast.Call("not", (self.parse(parsed.this),), location_of(parsed))

    def _invert(self, parsed: exp.Expr) -> ast.Call:
        return ast.Call("~", (self.parse(parsed.this),), location_of(parsed))

    def _neg(self, parsed: exp.Expr) -> ast.Expression:
        inner = self.parse(parsed.this)
        if isinstance(inner, ast.Constant) and inner.type is Type.EXACT_REAL:
            return replace(inner, value=inner.value.copy_negate())  # Unary minus would round to 28 digits.
        if isinstance(inner, ast.Constant) and inner.type is Type.INTEGER and inner.value != INTEGER_MIN:
            return replace(inner, value=-inner.value)
        if isinstance(inner, ast.Constant) and inner.value == INTEGER_MAX + 1:
            return ast.Constant(INTEGER_MIN, Type.INTEGER, inner.location)
        return ast.Call("neg", (inner,), location_of(parsed))

    def _is(self, parsed: exp.Expr) -> ast.Call:
        other = parsed.expression
        names = {exp.Null: "is_null", exp.Boolean: "is_true" if other.this else "is_false"}
        if type(other) not in names:  # In SQLite, `a IS b` is `a IS NOT DISTINCT FROM b`.
            call = ast.Call("distinct_from", (self.parse(parsed.this), self.parse(other)), location_of(parsed))
            return ast.Call("not", (call,), call.location)
        return ast.Call(names[type(other)], (self.parse(parsed.this),), location_of(parsed))

    def _distinct_from(self, parsed: exp.Expr) -> ast.Call:
        call = ast.Call("distinct_from", (self.parse(parsed.this), self.parse(parsed.expression)), location_of(parsed))
        return ast.Call("not", (call,), call.location) if isinstance(parsed, exp.NullSafeEQ) else call

    def _scalar_subquery(self, parsed: exp.Expr) -> ast.Subquery:
        return ast.Subquery("scalar", self._parse_query(parsed), None, location_of(parsed))

    def _exists(self, parsed: exp.Expr) -> ast.Subquery:
        check_args(parsed, "EXISTS", "this")
        return ast.Subquery("exists", self._parse_query(parsed.this), None, location_of(parsed))

    def _in(self, parsed: exp.Expr) -> ast.Call | ast.Subquery:
        check_args(parsed, "IN", "this", "expressions", "query")
        query = parsed.args.get("query")
        if len(parsed.expressions) == 1 and isinstance(parsed.expressions[0], (exp.Query, exp.Values)):
            (query,) = parsed.expressions
        if query is not None:
            test = self.parse(parsed.this)
            return ast.Subquery("in", self._parse_query(query), test, location_of(parsed))
        items = tuple(self.parse(each) for each in (parsed.this, *parsed.expressions))
        return ast.Call("in", items, location_of(parsed))

    def _between(self, parsed: exp.Expr) -> ast.Call:
        check_args(parsed, "BETWEEN", "this", "low", "high")
        operand = self._parse_repeated(parsed.this, 2)
        low = ast.Call(">=", (operand, self.parse(parsed.args["low"])), location_of(parsed))
        high = ast.Call("<=", (operand, self.parse(parsed.args["high"])), location_of(parsed))
        return ast.Call("and", (low, high), location_of(parsed))

    def _like(self, parsed: exp.Expr, *escape: exp.Expr) -> ast.Call:
        check_args(parsed, "LIKE", "this", "expression", "negate")
        name = "ilike" if isinstance(parsed, exp.ILike) else "like"
        arguments = tuple(self.parse(each) for each in (parsed.this, parsed.expression, *escape))
        call = ast.Call(name, arguments, location_of(parsed))
        return ast.Call("not", (call,), call.location) if parsed.args.get("negate") else call

    def _escape(self, parsed: exp.Expr) -> ast.Call:
        if not isinstance(parsed.this, (exp.Like, exp.ILike)):
            raise unsupported(parsed, "ESCAPE without LIKE")
        return self._like(parsed.this, parsed.expression)

    def _case(self, parsed: exp.Expr) -> ast.Call:
        check_args(parsed, "CASE", "this", "ifs", "default")
        base = None if parsed.this is None else self._parse_repeated(parsed.this, len(parsed.args["ifs"]))
        parts: list[ast.Expression] = []
        for each in parsed.args["ifs"]:
            condition = self.parse(each.this)
            parts.append(condition if base is None else ast.Call("=", (base, condition), location_of(each)))
            parts.append(self.parse(each.args["true"]))
        default = parsed.args.get("default")
        parts.append(ast.Constant(None, Type.NULL) if default is None else self.parse(default))
        return ast.Call("case", tuple(parts), location_of(parsed))

    def _filter(self, parsed: exp.Expr) -> ast.Call:
        call = self.parse(parsed.this)
        if not isinstance(call, ast.Call) or call.name not in AGGREGATES or not call.arguments:
            raise SqlError("42601", "FILTER is only allowed after an aggregate function", location_of(parsed))
        check_args(parsed.expression, "FILTER", "this")
        return filtered(call, self.parse(parsed.expression.this))

    def _extract(self, parsed: exp.Expr) -> ast.Call:
        name = ast.Constant(str(parsed.this.name).lower(), Type.TEXT, location_of(parsed))
        return ast.Call("date_part", (name, self.parse(parsed.expression)), location_of(parsed))


_Handler = Callable[[ExpressionParser, exp.Expr], ast.Expression]


def _delegate(convert: Callable[[functions_and_casts.Convert, exp.Expr], ast.Expression]) -> _Handler:
    return lambda expressions, parsed: convert(expressions.parse, parsed)


_HANDLERS: dict[type, _Handler] = {
    exp.Literal: ExpressionParser._literal,
    exp.HexString: ExpressionParser._hex,
    exp.Boolean: ExpressionParser._boolean,
    exp.Null: ExpressionParser._null,
    exp.Column: ExpressionParser._column,
    exp.Star: ExpressionParser._star,
    exp.Placeholder: ExpressionParser._parameter,
    exp.Not: ExpressionParser._not,
    exp.Neg: ExpressionParser._neg,
    exp.Is: ExpressionParser._is,
    exp.NullSafeEQ: ExpressionParser._distinct_from,
    exp.NullSafeNEQ: ExpressionParser._distinct_from,
    exp.In: ExpressionParser._in,
    exp.Subquery: ExpressionParser._scalar_subquery,
    exp.Exists: ExpressionParser._exists,
    exp.Between: ExpressionParser._between,
    exp.Like: ExpressionParser._like,
    exp.ILike: ExpressionParser._like,
    exp.Escape: ExpressionParser._escape,
    exp.Case: ExpressionParser._case,
    exp.BitwiseNot: ExpressionParser._invert,
    exp.Cast: _delegate(functions_and_casts.convert_cast),
    exp.Collate: _delegate(functions_and_casts.convert_collate),
    exp.AtTimeZone: _delegate(functions_and_casts.convert_time_zone),
    exp.WithinGroup: _delegate(functions_and_casts.convert_within_group),
    exp.Anonymous: _delegate(functions_and_casts.convert_call),
    exp.Filter: ExpressionParser._filter,
    exp.Extract: ExpressionParser._extract,
}
