"""The parser for the expressions that the catalog stores."""

from argosy.sql.parser import ast
from argosy.sql.parser.expression import (
    ExpressionParser,
    exp,
    location_of,
    unsupported,
)
from argosy.sql.parser.stored import parse_postgres_expression, postgres_source


class StoredExpressionParser(ExpressionParser):
    """A parser for expressions that are stored in the catalog, which cannot contain subqueries or parameters.

    `context` names the clause in error messages.
    """

    def __init__(self, context: str) -> None:
        super().__init__(self._reject_subquery)
        self._context = context

    def _reject_subquery(self, parsed: exp.Expr) -> ast.Query:
        raise unsupported(parsed, f"a subquery in {self._context}")

    def _parse_node(self, parsed: exp.Expr) -> ast.Expression:
        if isinstance(parsed, exp.Placeholder):
            ancestor: exp.Expr = parsed
            while location_of(ancestor) < 0 and ancestor.parent is not None:
                ancestor = ancestor.parent
            raise unsupported(ancestor, f"a parameter in {self._context}")
        return super()._parse_node(parsed)


def convert_stored_expression(parsed: exp.Expr, text: str, context: str) -> ast.Expression:
    """Return the AST of an expression for the catalog, given sqlglot's tree and its text."""
    source = postgres_source(text)
    return StoredExpressionParser(context).parse(parsed) if source is None else parse_postgres_expression(source)
