"""Parsing and binding of the stored expressions that read one row of a table."""

from collections.abc import Sequence
from functools import lru_cache

from argosy.sql.expression.nodes import Field
from argosy.sql.parser import ast
from argosy.sql.parser.parser import parse
from argosy.sql.planner.binder import Binder, Scope, no_hook
lazy from argosy.sql.parser.stored import parse_postgres_expression, postgres_source

PARSE_CACHE_SIZE = 512
# The text before a stored expression of Argosy's dialect when it is parsed. The locations in its AST include it.
EXPRESSION_PREFIX = "SELECT "


@lru_cache(PARSE_CACHE_SIZE)
def parse_stored_expression(text: str) -> ast.Expression:
    """Return the AST of an expression's stored text, which is in either dialect."""
    if (source := postgres_source(text)) is not None:
        return parse_postgres_expression(source)
    select = parse(EXPRESSION_PREFIX + text).statement
    assert isinstance(select, ast.Select), "the text was an expression when it was stored"
    return select.outputs[0].expression


def allows_formula(text: str) -> bool:
    """Return False if a stored text certainly has no formula. This needs no parser."""
    return "/" in text and postgres_source(text) is None


def row_binder(fields: Sequence[Field]) -> Binder:
    """Return a binder for immutable expressions over the fields of one table."""
    scope = Scope()
    scope.add_table(fields[0].table, fields)
    return Binder(scope, (), {}, no_hook)


def index_binder(fields: Sequence[Field], has_formulas: bool) -> Binder:
    """Return a `row_binder` that computes what the stored entries of an index hold."""
    binder = row_binder(fields)
    binder.has_formulas, binder.orders_by_type = has_formulas, False
    return binder
