"""The run-time functions for comparisons with ANY or ALL, and for IN with a subquery of several columns."""

from collections.abc import Collection

from argosy.node.base.records import Record
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row, Value
from argosy.sql.expression.compiler import unwrap_subquery_result


class Extremes(Record):
    """The least and the greatest non-NULL value of a subquery, or None if it has none, and whether it has a NULL."""

    least: Value
    greatest: Value
    has_null: bool


def compare_any(value: Value, operator: str, result: Extremes | SqlError) -> bool | None:
    """Evaluate `value operator ANY (SELECT …)` for an operator other than `=`."""
    extremes = unwrap_subquery_result(result)
    least, greatest = extremes.least, extremes.greatest
    if least is None:
        return None if extremes.has_null else False
    if value is None:
        return None
    if operator == "<>":
        holds = value != least or value != greatest
    elif operator[0] == "<":
        holds = value < greatest or (operator == "<=" and value == greatest)
    else:
        holds = value > least or (operator == ">=" and value == least)
    return True if holds else None if extremes.has_null else False


class InRows(Record):
    """The result of an IN subquery of several columns: its rows without a NULL, and those with one."""

    complete: Collection[Row]
    partial: Collection[Row]


def row_in_subquery(result: InRows | SqlError, *row: Value) -> bool | None:
    """Evaluate `(a, b) IN (SELECT …)`. Returns None if only NULLs keep the row from matching or from differing."""
    rows = unwrap_subquery_result(result)
    has_null = None in row
    if not has_null and row in rows.complete:
        return True
    for candidates in (rows.partial, rows.complete if has_null else ()):
        for candidate in candidates:
            if all(one is None or other is None or one == other for one, other in zip(row, candidate, strict=True)):
                return None
    return False
