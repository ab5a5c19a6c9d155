"""Short runs of `argosy bench sql-async` and `argosy bench table-watch`."""

import pytest

from argosy.bench.scenarios.local import async_sql, table_watch


@pytest.mark.long
def test_async_queries_are_compared_with_sync_ones():
    rows = list(async_sql.run(0.01, 1, 0, lambda _: None))
    assert [row["ratio"] for row in rows if "ratio" in row] == ["asyncio/sync", "trio/sync"]


def test_a_table_watch_is_compared_with_a_key_watch():
    rows = list(table_watch.run(30, 1, lambda _: None))
    assert [row["ratio"] for row in rows if "ratio" in row] == ["table/keys"] * 4
