"""A short run of `argosy bench table-watch`."""

from argosy.bench.scenarios.local import table_watch


def test_a_table_watch_is_compared_with_a_key_watch():
    rows = list(table_watch.run(30, 1, lambda _: None))
    assert [row["ratio"] for row in rows if "ratio" in row] == ["table/keys"] * 4
