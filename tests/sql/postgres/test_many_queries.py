"""Statements with hundreds of queries, in both dialects."""

import pytest

from argosy.sql.base.limits import QUERIES_MAX

COUNT = 400  # A plan that is this deep would exceed Python's stack.


@pytest.fixture(params=["run", "pg"])
def sql(request):
    return request.getfixturevalue(request.param)


@pytest.mark.sampled(every=2)
def test_long_chains_of_set_operations(sql):
    numbers = [f"SELECT {each}" for each in range(COUNT)]
    assert len(sql(" UNION ".join(numbers))) == COUNT
    assert sql(" EXCEPT ALL ".join(["SELECT * FROM (VALUES (7), (7), (8)) AS v", *numbers])) == [(7,)]
    assert sql(" INTERSECT ".join(["SELECT 7"] * COUNT)) == [(7,)]


@pytest.mark.long
@pytest.mark.parametrize("condition", ["EXISTS (SELECT 1 WHERE k <> {})", "k NOT IN (SELECT {})"])
def test_many_subqueries_in_one_clause(sql, condition):
    conditions = " AND ".join(map(condition.format, range(COUNT)))
    assert sql(f"SELECT k FROM (VALUES (-1), (5), ({COUNT - 1})) AS v (k) WHERE {conditions}") == [(-1,)]


def test_many_subqueries_on_groups(sql):
    outputs = ", ".join(f"(SELECT k + {each})" for each in range(70))
    assert sql(f"SELECT {outputs} FROM (VALUES (1), (1)) AS v (k) GROUP BY k") == [tuple(range(1, 71))]


def test_too_many_queries_are_refused(pg):
    assert pg.error("SELECT " + " OR ".join(["(SELECT true)"] * QUERIES_MAX)).state == "54000"
    assert pg.error(" UNION ".join(["SELECT 1"] * 20_000)).state in (
        "54000",
        "54001",
    )  # This depends on Python's version.
