"""The rewrites that both dialects apply to collations, quantifiers, locking clauses and aggregate calls.

An aggregate takes one value per row and skips NULL. Calls that have two inputs or keep NULL are rewritten to match.
"""

from dataclasses import replace

from argosy.sql.base.absent import absent_feature, unsupported
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.functions.aggregate import AGGREGATES
from argosy.sql.parser import ast

# Internal operator names of `ast.Call`, which users must not be able to call as functions.
OPERATOR_NAMES = (
    "neg", "is_null", "is_true", "is_false", "distinct_from", "like", "ilike", "glob_match", "similar_to", "pair",
    "json_element", "json_member", "is_json", "row_key",
)  # fmt: skip
# Collations that order text by code point, as Argosy always does.
BINARY_COLLATIONS = ("binary", "c", "posix", "default", "ucs_basic", "pg_c_utf8", "c.utf8", "c.utf-8")
INTERVAL_ARGUMENTS = ("years", "months", "weeks", "days", "hours", "mins", "secs")
NEGATED = {"=": "<>", "<>": "=", "<": ">=", "<=": ">", ">": "<=", ">=": "<"}


def with_locks(query: ast.Query, locks: tuple[ast.LockClause, ...]) -> ast.Query:
    """Add locking clauses to a query, or to all operands of a set operation."""
    if isinstance(query, ast.SetOperation):
        return replace(query, operands=tuple(with_locks(each, locks) for each in query.operands))
    return replace(query, locks=query.locks + locks) if isinstance(query, ast.Select) else query


def check_collation(name: str, location: int) -> None:
    """Raise 0A000 unless a collation orders text by code point."""
    if name.lower() not in BINARY_COLLATIONS:
        hint = "text compares by code point; to ignore case, use LOWER(x), also in an index, or ILIKE"
        if absent_feature(phrase := f"COLLATE {name[:40]}"):
            raise unsupported(phrase, location, hint)
        raise SqlError("0A000", f"{phrase} is not supported here", location, hint)


def quantified(
    operator: str,
    is_all: bool,
    test: ast.Expression | tuple[ast.Expression, ...],
    query: ast.Query,
    location: int,
    dialect: Dialect,
) -> ast.Expression:
    """Return a comparison with ANY or ALL of a query. `x < ALL (q)` is `NOT x >= ANY (q)`, and `= ANY` is IN."""
    operator = NEGATED[operator] if is_all else operator
    if isinstance(test, tuple) and operator != "=":
        message = "a row value with ANY or ALL, other than = ANY and <> ALL, is not supported"
        raise SqlError("0A000", message, location)
    comparison = ast.Subquery("in" if operator == "=" else "any", query, test, location, operator, dialect=dialect)
    return ast.Call("not", (comparison,), location, dialect=dialect) if is_all else comparison


def scalar_query(subquery: ast.Expression) -> ast.Query:
    """Return the query of an expression that was written as a query in parentheses."""
    assert isinstance(subquery, ast.Subquery), "a query in parentheses converts to a Subquery"
    return subquery.query


def subquery_columns(query: ast.Query, width: int, location: int, dialect: Dialect) -> tuple[ast.Subquery, ...]:
    """Return an expression for each column of a subquery that stands for a row value."""
    return tuple(
        ast.Subquery("scalar", query, None, location, column=(each, width), dialect=dialect) for each in range(width)
    )


def single_input(
    name: str, arguments: tuple[ast.Expression, ...], location: int, dialect: Dialect
) -> tuple[ast.Expression, ...]:
    """Return the arguments of a call, combined into one if it is an aggregate that needs that. Raises 42883."""
    if name not in AGGREGATES or not (combiner := AGGREGATES[name].combiner):
        return arguments
    if len(arguments) != (1 if combiner == "json_element" else 2):
        raise SqlError("42883", f"wrong number of arguments for aggregate function {name}", location)
    return (ast.Call(combiner, arguments, location, dialect=dialect),)


def filtered(call: ast.Call, condition: ast.Expression) -> ast.Call:
    """Rewrite `f(x) FILTER (WHERE c)` as `f(CASE WHEN c THEN x END)`."""
    first, *rest = call.arguments
    value = ast.Constant(1, Type.INTEGER, call.location) if isinstance(first, ast.Star) and not first.table else first
    if call.name == "array_agg":  # It keeps NULL, so its binder applies the condition.
        name, parts = "filter", tuple[ast.Expression, ...]((condition, value))
    else:
        name, parts = "case", (condition, value, ast.Constant(None, Type.NULL))
    return replace(call, arguments=(ast.Call(name, parts, call.location, dialect=call.dialect), *rest))


def within_group(call: ast.Call, order: tuple[ast.OrderByItem, ...]) -> ast.Call:
    """Rewrite `percentile_cont(fraction) WITHIN GROUP (ORDER BY x)` as an ordered aggregate of (x, fraction)."""
    if len(order) != 1 or len(call.arguments) != (call.name != "mode") or call.distinct:
        raise SqlError("42883", f"wrong number of arguments for aggregate function {call.name}", call.location)
    value = order[0].expression
    if call.arguments:
        value = ast.Call("pair", (value, *call.arguments), call.location, dialect=call.dialect)
    return replace(call, arguments=(value,), order_by=order)
