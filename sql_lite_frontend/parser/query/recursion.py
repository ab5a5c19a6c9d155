"""The form of a recursive WITH query: queries that give the first rows, then queries that read the latest ones."""

from dataclasses import replace

from argosy.sql.base.errors import SqlError
from argosy.sql.parser import ast

FORM_HINT = "write it as first_rows UNION [ALL] SELECT … FROM {name} …"


def recursive_query(name: str, columns: tuple[str, ...], body: ast.Query, uses: int, location: int) -> ast.Query:
    """Return the query for a `body` that refers to its own name `uses` times. Raises 42P19 or 0A000."""
    hint = FORM_HINT.format(name=name)
    if not isinstance(body, ast.SetOperation) or body.operator != "union":
        raise SqlError("42P19", f"recursive query {name} must be a UNION or a UNION ALL", location, hint)
    counts = [_direct_uses(each, name) for each in body.operands]
    if sum(counts) != uses:
        message = f"recursive query {name} can refer to itself only in FROM, not in a subquery of an expression"
        raise SqlError("42P19", message, location, hint)
    if max(counts) > 1:
        raise SqlError("42P19", f"each SELECT of recursive query {name} can refer to it only once", location)
    first = counts.index(1)
    if not first or 0 in counts[first:]:
        raise SqlError("42P19", f"recursive query {name} must begin with its non-recursive parts", location, hint)
    if body.order_by:
        hint = "order the outer query instead, for example by a path that the recursion builds"
        raise SqlError("0A000", "ORDER BY in a recursive query is not supported", location, hint)
    anchors = body.operands[:first]
    anchor = anchors[0] if first == 1 else replace(body, operands=anchors, limit=None, offset=None)
    steps = body.operands[first:]
    return ast.RecursiveQuery(
        name, columns, anchor, steps, body.all, (), body.limit, body.offset, location, body.dialect
    )


def _direct_uses(node: ast.Query | ast.FromItem | None, name: str) -> int:
    """Count the references to the work table in FROM, including those in its subqueries."""
    match node:
        case ast.WorkTable():
            return int(node.name == name)
        case ast.Select() | ast.JoinedTable():
            return sum(_direct_uses(each, name) for each in (node.source, *(join.table for join in node.joins)))
        case ast.DerivedTable():
            return _direct_uses(node.query, name)
    return 0
