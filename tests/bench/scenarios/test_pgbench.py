"""The reading of pgbench's output, and the benchmark on a machine without PostgreSQL."""

import pytest
from click.testing import CliRunner

from argosy.bench.harness import postgres
from argosy.bench.results.environment import environment_row
from argosy.bench.results.errors import BenchFailed
from argosy.bench.scenarios.pgbench.programs import Report, Totals, parse_report
from argosy.bench.scenarios.pgbench.run import pgbench_command
from argosy.bench.suite.suite import Suite, select_sections

OUTPUT = """\
maximum number of tries: 100
number of transactions actually processed: 476
number of failed transactions: 2 (0.418%)
number of transactions retried: 93 (19.456%)
total number of retries: 113
latency average = 86.199 ms (including failures)
tps = 92.808528 (without initial connection time)
"""


def test_report_is_read():
    assert parse_report(OUTPUT) == Report(transactions=476, per_second=92.808528, failed=2, retried=93, retries=113)
    with pytest.raises(BenchFailed, match="connection refused"):
        parse_report("pgbench: error: connection refused\n")


@pytest.mark.parametrize("field", ["accounts", "tellers", "branches", "history"])
def test_every_sum_must_agree(field):
    totals = Totals(7, 7, 7, 7, transactions=2)
    assert totals.agree
    assert not totals._replace(**{field: 8}).agree


def test_missing_programs_are_named(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(postgres, "PROGRAM_DIRECTORIES", ())
    error = CliRunner().invoke(pgbench_command).exception
    assert "not installed: initdb, postgres, pg_isready, pgbench, psql" in str(error)
    suite = Suite(tmp_path, 10.0, 1, lambda text: None)
    suite.run(environment_row("suite", {}), select_sections(("pgbench", "tpcc")))
    assert [row["part"] for row in suite.rows[1:]] == ["pgbench", "tpcc"]
    assert all(row["note"].startswith("Not measured: not installed: initdb") for row in suite.rows[1:])
