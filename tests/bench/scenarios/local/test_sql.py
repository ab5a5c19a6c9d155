"""Tests of `bench sql`: its result rows, and its detection of wrong data."""

from itertools import chain

import pytest

from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ratio_row
from argosy.bench.scenarios.local import sql
from argosy.bench.scenarios.local.embedded import rate_row


@pytest.fixture
def small_dataset(monkeypatch):
    monkeypatch.setattr(sql, "CUSTOMERS", 40)
    monkeypatch.setattr(sql, "ORDERS", 2_000)
    monkeypatch.setattr(sql, "LOAD_BATCH_ROWS", 500)
    monkeypatch.setattr(sql, "SETTLE_SECONDS", 0.0)


def test_argosy_and_sqlite_alternate_and_are_compared(small_dataset, monkeypatch):
    progress, verified = [], []
    verify = sql.SqlBackend.verify
    monkeypatch.setattr(sql.SqlBackend, "verify", lambda backend: verified.append(backend) or verify(backend))
    rows = list(chain.from_iterable(sql.run(0.0, 2, 1, progress.append)))
    assert [row.get("peer") or row["ratio"] for row in rows] == ["argosy", "sqlite3", "argosy/sqlite3"] * 5
    assert [row["operation"] for row in rows[::3]] == [f"sql-{name}" for name in sql.OPS_PER_CLOCK_CHECK]
    assert all(row["per_second"] > 0 and len(row["runs"]["per_second"]) == 2 for row in rows)
    assert [text.rpartition(" ")[2] for text in progress[2:6]] == ["argosy", "sqlite3"] * 2
    assert len(set(verified)) == 2


def test_small_rates_and_ratios_keep_significant_digits():
    ours = rate_row("argosy", "sql-aggregate", {}, [1.984, 2.5, 1.5])
    theirs = rate_row("sqlite3", "sql-aggregate", {}, [86.1, 120.4, 87.0])
    assert (ours["per_second"], ours["per_second_min"], ours["per_second_max"]) == (1.98, 1.5, 2.5)
    assert (theirs["per_second"], theirs["us"]) == (87.0, 11494.3)
    assert ratio_row(ours, theirs)["per_second"] == 0.021
    assert ratio_row(theirs, ours)["per_second"] == 48.0


@pytest.mark.parametrize("operation", ["select", "update", "join", "aggregate"])
@pytest.mark.parametrize("name", sql.CONNECTORS)
def test_wrong_row_is_detected(small_dataset, tmp_path, name, operation):
    connection = sql.CONNECTORS[name](tmp_path)
    backend = sql.SqlBackend(connection)
    run_operation = getattr(backend, operation)
    run_operation(7)
    backend.load(0)
    backend.verify()
    if operation == "update":
        connection.execute("UPDATE customers SET visits = 99 WHERE id = 7")
        with pytest.raises(BenchFailed):
            backend.verify()
        connection.execute("DELETE FROM customers WHERE id = 7")
    else:
        connection.execute("UPDATE customers SET name = 'changed'")
        connection.execute("DELETE FROM orders WHERE amount = 0")
    with pytest.raises(BenchFailed, match="unexpected result"):
        run_operation(7)
    connection.close()


@pytest.mark.parametrize("name", sql.CONNECTORS)
def test_lost_loaded_row_is_detected(small_dataset, tmp_path, name):
    connection = sql.CONNECTORS[name](tmp_path)
    backend = sql.SqlBackend(connection)
    assert backend.load(0) == 500
    connection.execute("DELETE FROM loaded WHERE id = 7")
    with pytest.raises(BenchFailed):
        backend.verify()
    connection.close()
