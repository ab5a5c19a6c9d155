"""Comparisons of row values such as `(a, b) > (1, 2)`, rewritten as comparisons of their columns.

The rewritten forms give the standard's results for NULLs. They begin with conditions on single columns, which an index
can serve. Each item appears at most twice.
"""

from collections.abc import Sequence
from typing import Any

from argosy.sql.base.errors import SqlError
from argosy.sql.parser import ast


def compare_rows(operator: str, left: Sequence[Any], right: Sequence[Any], location: int) -> Any:
    """Return the comparison of two rows. `operator` may also be `distinct_from`. Raises 42601."""
    if len(left) != len(right):
        raise SqlError("42601", f"cannot compare rows with {len(left)} and {len(right)} values", location)
    pairs = list(zip(left, right, strict=True))
    if operator in ("=", "<>", "distinct_from"):
        parts = tuple(ast.Call(operator, pair, location) for pair in pairs)
        return ast.Call("and" if operator == "=" else "or", parts, location)
    result = ast.Call(operator, pairs[-1], location)
    for pair in reversed(pairs[:-1]):  # (a, b) > (x, y) is a >= x AND (a > x OR b > y).
        decided = ast.Call("or", (ast.Call(operator[0], pair, location), result), location)
        result = ast.Call("and", (ast.Call(f"{operator[0]}=", pair, location), decided), location)
    return result


def row_in_list(row: Sequence[Any], candidates: Sequence[Sequence[Any]], location: int) -> Any:
    """Return `row IN (candidates)`, in which `row` appears once more than there are candidates. Raises 42601."""
    if not candidates:
        return ast.Call("in", (row[0],), location)
    matches = ast.Call("or", tuple(compare_rows("=", row, each, location) for each in candidates), location)
    columns = (ast.Call("in", column, location) for column in zip(row, *candidates, strict=True))
    return ast.Call("and", (*columns, matches), location)
