"""A test of the benchmark of statements on a large table, which verifies its own results."""

from argosy.bench.scenarios.local import sql_size


def test_embedded_part_reports_each_statement(monkeypatch, tmp_path):
    monkeypatch.setenv("ARGOSY_BENCH_DIR", str(tmp_path))
    operations = [each["operation"] for each in sql_size.run(1_000, 1, 0, lambda text: None)]
    assert operations == ["sql-size-count", "sql-size-filtered-sum", "sql-size-create-index"]
