"""Tests of the TPC-H-like benchmark, which also check its 22 queries against SQLite."""

import pytest

from argosy.bench.results.errors import BenchFailed
from argosy.bench.scenarios.tpch import run as scenario


@pytest.mark.long
def test_all_queries_match_sqlite(monkeypatch, tmp_path):
    monkeypatch.setenv("ARGOSY_BENCH_DIR", str(tmp_path))
    monkeypatch.setattr(scenario, "SETTLE_SECONDS", 0)
    monkeypatch.setattr(scenario, "_cpu_seconds", lambda connection, text: 0.5)
    *queries, total = scenario.run(0.001, 1, 1, lambda text: None)
    assert [each["operation"] for each in queries] == [f"tpch-q{number}" for number in range(1, 23)]
    assert sum(each["rows"] > 0 for each in queries) >= 15
    assert (total["argosy_cpu_ms"], total["worst_cpu_ratio"]) == (11_000, 1)


def test_different_result_fails_the_benchmark(monkeypatch, tmp_path):
    monkeypatch.setattr(scenario, "QUERIES", ("SELECT max(x) FROM t",))
    ours, theirs = scenario.connect_argosy(tmp_path), scenario.connect_sqlite(tmp_path)
    try:
        for connection, value in ((ours, 1.0), (theirs, 1.001)):
            connection.execute("CREATE TABLE t (x REAL PRIMARY KEY)")
            connection.execute("INSERT INTO t VALUES (?)", (value,))
        with pytest.raises(BenchFailed, match="query 1"):
            scenario.check_query(ours, theirs, 1)
    finally:
        ours.close()
        theirs.close()
