"""The choice of partial and expression indexes."""

import pytest


@pytest.mark.sampled(every=7)
@pytest.mark.parametrize(
    ("index", "clause", "used"),
    [
        ("(lower(s))", "WHERE lower(s) = 'b'", True),
        ("(lower(s))", "WHERE lower(s) > 'a' AND n > 0", True),
        ("(lower(s))", "WHERE s = 'b'", False),
        ("(lower(s) DESC)", "ORDER BY lower(s) DESC LIMIT 2", True),
        ("((n + 1 * 2), s)", "WHERE n + 2 IN (3, 7) AND s > 'A'", True),
        ("(n) WHERE n > 0", "WHERE n = 5", True),
        ("(n) WHERE n > 0", "WHERE n >= 1", True),
        ("(n) WHERE n > 0", "WHERE n >= 0", False),
        ("(n) WHERE n > 0", "WHERE n < 5", False),
        ("(n) WHERE n > 0", "WHERE n = 5 OR n = 0", False),
        ("(n) WHERE n <> 0", "WHERE n < 5", False),
        ("(n) WHERE s IS NOT NULL", "WHERE n = 5 AND s LIKE '%'", True),
        ("(n) WHERE s IS NOT NULL", "WHERE n = 0", False),
        ("(s) WHERE n = 1 OR n = 5", "WHERE n = 5", True),
        ("(n) INCLUDE (s)", "WHERE n = 5", True),
    ],
)
def test_index_is_used_only_if_it_has_all_rows(run, index, clause, used):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, n INTEGER, s TEXT)")
    run("INSERT INTO t VALUES (1, 1, 'a'), (2, 5, 'B'), (3, 0, NULL), (4, NULL, 'c'), (5, -1, 'D')")
    query = f"SELECT k, s FROM t AS u {clause}"
    expected = run(query)
    run(f"CREATE INDEX i ON t {index}")
    assert any("by index i" in line for line in run.plan(query)) is used
    assert sorted(run(query)) == sorted(expected)
    run("UPDATE t SET n = 1 - n, s = upper(s) WHERE k < 4")
    run("DELETE FROM t WHERE k = 3")
    run.verify_indexes("t")
