"""Conversion of window calls, row values, ANY and ALL from sqlglot to the AST."""

from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import ROW_VALUES_MAX
from argosy.sql.parser import ast
from argosy.sql.parser.expression import (
    COMPARISONS,
    ExpressionParser,
    check_args,
    exp,
    location_of,
    parse_identifier,
    unsupported,
)
lazy from argosy.sql.parser.query.lowering import quantified, scalar_query, subquery_columns
lazy from argosy.sql.parser.query.row_values import compare_rows, row_in_list

ROW_COMPARISONS = COMPARISONS | dict.fromkeys((exp.NullSafeEQ, exp.NullSafeNEQ), "distinct_from")
DIRECTIONS = {"PRECEDING": -1, "FOLLOWING": 1}


class QueryExpressionParser(ExpressionParser):
    """A converter that also accepts the expressions which involve several rows or columns."""

    def _parse_node(self, parsed: exp.Expr) -> ast.Expression:
        kind = type(parsed)
        if kind in COMPARISONS and (quantifier := _quantifier(parsed.expression)) is not None:
            return self._quantified(parsed, *quantifier)
        if kind in ROW_COMPARISONS and (width := _width(parsed.this) or _width(parsed.expression)):
            left, right = self._row(parsed.this, width, 2), self._row(parsed.expression, width, 2)
            comparison = compare_rows(ROW_COMPARISONS[kind], left, right, location_of(parsed))
            return _negated(comparison) if kind is exp.NullSafeEQ else comparison
        if kind is exp.In and _width(parsed.this):
            return self._row_in(parsed)
        if kind is exp.Between and _width(parsed.this):
            return self._row_between(parsed)
        if kind is exp.Window:
            return self._window_call(parsed)
        if kind is exp.Tuple:
            hint = "compare it with another row, or write its values separately"
            raise SqlError("42601", "a row value such as (a, b) cannot be used here", location_of(parsed), hint)
        return super()._parse_node(parsed)

    # -- row values ---------------------------------------------------------------------------------------------------

    def _row(self, parsed: exp.Expr, width: int, copies: int) -> tuple[ast.Expression, ...]:
        """Convert a row value or a subquery of `width` columns, each of which the caller uses `copies` times."""
        while isinstance(parsed, exp.Paren):
            parsed = parsed.this
        if width > ROW_VALUES_MAX:
            raise SqlError("54000", f"a row value has more than {ROW_VALUES_MAX} values", location_of(parsed))
        if not isinstance(parsed, exp.Subquery):
            return tuple(
                self._parse_repeated(each, copies) for each in (parsed.expressions if _width(parsed) else (parsed,))
            )
        return subquery_columns(
            scalar_query(self._parse_repeated(parsed, copies * width)), width, location_of(parsed), Dialect.ARGOSY
        )

    def _row_in(self, parsed: exp.Expr) -> ast.Expression:
        check_args(parsed, "IN", "this", "expressions", "query")
        query, items, width = parsed.args.get("query"), parsed.expressions, _width(parsed.this)
        if len(items) == 1 and isinstance(items[0], (exp.Query, exp.Values)):
            (query,) = items
        if query is not None:
            row = self._row(parsed.this, width, 1)
            return ast.Subquery("in", self._parse_query(query), row, location_of(parsed))
        row = self._row(parsed.this, width, len(items) + 1)
        return row_in_list(row, [self._row(each, width, 2) for each in items], location_of(parsed))

    def _row_between(self, parsed: exp.Expr) -> ast.Call:
        check_args(parsed, "BETWEEN", "this", "low", "high")
        width, location = _width(parsed.this), location_of(parsed)
        row = self._row(parsed.this, width, 4)
        low = compare_rows(">=", row, self._row(parsed.args["low"], width, 2), location)
        high = compare_rows("<=", row, self._row(parsed.args["high"], width, 2), location)
        return ast.Call("and", (low, high), location)

    def _quantified(self, parsed: exp.Expr, is_all: bool, query: exp.Expr) -> ast.Expression:
        width = _width(parsed.this)
        test = self._row(parsed.this, width, 1) if width else self.parse(parsed.this)
        operator, location = COMPARISONS[type(parsed)], location_of(parsed)
        return quantified(operator, is_all, test, self._parse_query(query), location, Dialect.ARGOSY)

    # -- windows ------------------------------------------------------------------------------------------------------

    def _window_call(self, parsed: exp.Expr) -> ast.WindowCall:
        if parsed.args.get("over") != "OVER":
            raise unsupported(parsed, str(parsed.args.get("over")))
        call = self.parse(parsed.this)
        if not isinstance(call, ast.Call):
            raise SqlError("42809", "OVER can only follow a window or aggregate function", location_of(parsed))
        return ast.WindowCall(call, self.parse_window(parsed), location_of(parsed))

    def parse_window(self, parsed: exp.Expr) -> ast.Window:
        """Convert the window after OVER or in a WINDOW clause."""
        check_args(parsed, "a window", "this", "partition_by", "order", "spec", "alias", "over")
        base, spec = parsed.args.get("alias"), parsed.args.get("spec")
        return ast.Window(
            "" if base is None else parse_identifier(base),
            tuple(self.parse(each) for each in parsed.args.get("partition_by") or ()),
            self.parse_order_by(parsed.args.get("order")),
            None if spec is None else self._frame(spec, location_of(parsed)),
            location_of(parsed),
        )

    def _frame(self, parsed: exp.Expr, location: int) -> ast.Frame:
        args = parsed.args
        start = self._frame_bound(args.get("start"), args.get("start_side"), location)
        end = self._frame_bound(args["end"], args.get("end_side"), location) if args.get("end") else ast.FrameBound(0)
        exclude = "" if args.get("exclude") is None else str(args["exclude"].name).lower()
        return ast.Frame(str(args["kind"]).lower(), start, end, "" if exclude == "no others" else exclude)

    def _frame_bound(self, value: exp.Expr | str | None, side: str | None, location: int) -> ast.FrameBound:
        if value is None or (side is None) is not (value == "CURRENT ROW"):
            message = "a frame bound must be CURRENT ROW, or an offset or UNBOUNDED followed by PRECEDING or FOLLOWING"
            raise SqlError("42601", message, location)
        return ast.FrameBound(
            0 if side is None else DIRECTIONS[side.upper()], None if isinstance(value, str) else self.parse(value)
        )

    def parse_order_by(self, parsed: exp.Expr | None) -> tuple[ast.OrderByItem, ...]:
        """Convert an optional ORDER BY clause."""
        if parsed is None:
            return ()
        check_args(parsed, "ORDER BY", "expressions")
        items = []
        for each in parsed.expressions:
            check_args(each, "ORDER BY", "this", "desc", "nulls_first")
            items.append(
                ast.OrderByItem(self.parse(each.this), bool(each.args.get("desc")), bool(each.args["nulls_first"]))
            )
        return tuple(items)


def _negated(condition: ast.Expression) -> ast.Call:
    return ast.Call("not", (condition,), condition.location)


def _width(parsed: exp.Expr) -> int:
    """Return the number of values in `(a, b)` or `ROW(a, b)`, or 0 for any other expression."""
    while isinstance(parsed, exp.Paren):
        parsed = parsed.this
    is_row = isinstance(parsed, exp.Tuple) or (isinstance(parsed, exp.Anonymous) and parsed.name.lower() == "row")
    return len(parsed.expressions) if is_row else 0


def _quantifier(parsed: exp.Expr) -> tuple[bool, exp.Expr] | None:
    """Return whether the quantifier is ALL, and its query, or None if `parsed` is not ANY, SOME or ALL of a query."""
    if isinstance(parsed, (exp.Any, exp.All)):
        is_all, operands = isinstance(parsed, exp.All), [parsed.this]
    elif isinstance(parsed, exp.Anonymous) and parsed.name.lower() in ("any", "some", "all"):
        is_all, operands = parsed.name.lower() == "all", parsed.expressions
    else:
        return None
    query = operands[0] if len(operands) == 1 else None
    while isinstance(query, exp.Paren):
        query = query.this
    return (is_all, query) if isinstance(query, (exp.Query, exp.Values)) else None
