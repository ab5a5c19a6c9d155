"""The work of planning grows linearly with the number of aggregates."""

from contextlib import closing

import pytest

from argosy import dbapi
from tests.work import lines_of


@pytest.mark.sampled(every=10)
@pytest.mark.parametrize(
    "call",
    ["sum(c{})", "avg(c{} + 1)", "count(DISTINCT c{})", "sum(c{}) OVER ()", "sum(random())", "sum(random()) OVER ()"],
)
def test_each_further_aggregate_costs_the_same(call):
    with closing(dbapi.connect(":memory:", autocommit=True)) as connection:
        connection.execute(f"CREATE TABLE w ({', '.join(f'c{each} INTEGER' for each in range(200))})")

        def lines(count):
            return lines_of(lambda: connection.execute(f"SELECT {', '.join(map(call.format, range(count)))} FROM w"))

        lines(2)
        assert lines(200) < 4.2 * lines(50)
