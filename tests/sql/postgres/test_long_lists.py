"""Long IN lists of parameters are looked up in a set, with the results of the OR that they stand for."""

import pytest

from argosy.sql.base.types import Type
from argosy.sql.expression.compiler import compile_filter
from argosy.sql.expression.nodes import Field, Operation, Parameter


@pytest.mark.parametrize("last", [3, None])
def test_both_dialects_follow_the_rules_of_null(pg, run, last):
    pg("CREATE TABLE t (k integer PRIMARY KEY, n integer); INSERT INTO t VALUES (1, 1), (2, 2), (3, NULL)")
    values, missing = (1, *range(10, 48), last), None if last is None else False
    for query, marks in ((pg, [f"${each}" for each in range(1, 41)]), (lambda text, *each: run(text, each), "?" * 40)):
        listed = f"n IN ({', '.join(marks)}, 99)"
        assert query(f"SELECT {listed} FROM t ORDER BY k", *values) == [(True,), (missing,), (None,)]
        assert query(f"SELECT k FROM t WHERE {listed} AND length(k || '') = 1", *values) == [(1,)]
        assert query(f"SELECT k FROM t WHERE NOT {listed}", *values) == ([] if last is None else [(2,)])


def test_a_row_costs_one_comparison_and_each_execution_has_its_own_values():
    comparisons = []

    class Counted(int):
        __hash__ = int.__hash__

        def __eq__(self, other):
            comparisons.append(other)
            return int(self) == other

    field = Field("n", Type.INTEGER, False)
    parts = (Operation("=", (field, Parameter(i, Type.INTEGER, False)), Type.BOOLEAN, False) for i in range(2_000))
    keep = compile_filter(Operation("or", tuple(parts), Type.BOOLEAN, False), [field])
    rows = [(Counted(1_999),), (Counted(2_000),)]
    assert [len(keep(rows, range(start, start + 2_000))) for start in (0, 1, 0)] == [1, 2, 1]
    assert len(comparisons) == 4
