"""Comparisons of row values such as `(a, b) > (1, 2)`, rewritten as comparisons of their columns.

The rewritten forms give the standard's results for NULLs. They begin with conditions on single columns, which an index
can serve. Each item appears at most twice.
"""

from collections.abc import Sequence
from functools import partial

from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.parser import ast


def compare_rows(
    operator: str,
    left: Sequence[ast.Expression],
    right: Sequence[ast.Expression],
    location: int,
    dialect: Dialect = Dialect.ARGOSY,
) -> ast.Expression:
    """Return the comparison of two rows. `operator` may also be `distinct_from`. Raises 42601."""
    if len(left) != len(right):
        raise SqlError("42601", f"cannot compare rows with {len(left)} and {len(right)} values", location)
    call = partial(ast.Call, dialect=dialect)
    pairs = list(zip(left, right, strict=True))
    if operator in ("=", "<>", "distinct_from"):
        parts = tuple(call(operator, pair, location) for pair in pairs)
        return call("and" if operator == "=" else "or", parts, location)
    result = call(operator, pairs[-1], location)
    for pair in reversed(pairs[:-1]):  # (a, b) > (x, y) is a >= x AND (a > x OR b > y).
        decided = call("or", (call(operator[0], pair, location), result), location)
        result = call("and", (call(f"{operator[0]}=", pair, location), decided), location)
    return result


def row_in_list(
    row: Sequence[ast.Expression],
    candidates: Sequence[Sequence[ast.Expression]],
    location: int,
    dialect: Dialect = Dialect.ARGOSY,
) -> ast.Expression:
    """Return `row IN (candidates)`, in which `row` appears once more than there are candidates. Raises 42601."""
    call = partial(ast.Call, dialect=dialect)
    if not candidates:
        return call("in", (row[0],), location)
    matches = call("or", tuple(compare_rows("=", row, each, location, dialect) for each in candidates), location)
    columns = (call("in", column, location) for column in zip(row, *candidates, strict=True))
    return call("and", (*columns, matches), location)
