"""Tests of executemany, which is atomic and has the same effect as running the statement once per parameter row."""

import datetime as dt
from decimal import Decimal
from random import Random

import pytest

from argosy.sql.base.errors import SqlError
from argosy.sql.executor import scan
from argosy.sql.executor.executable import Executable
from argosy.sql.executor.operators import ExecutionContext
from argosy.sql.executor.writes.statement import WritePlan
from argosy.sql.session import executemany
from argosy.sql.storage.catalog import Schema
from tests.txn.support.write_limit import limit_writes


@pytest.fixture
def table(run):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, v TEXT, n REAL DEFAULT 0.5)")
    return run


def error_state(run, text, rows) -> str:
    with pytest.raises(SqlError) as caught:
        run.execute_many(text, rows)
    return caught.value.state


def test_insert_writes_every_parameter_row(table):
    assert table.execute_many("INSERT INTO t (k, v) VALUES (?, ?)", ((k, f"v{k}") for k in range(3_000))) == 3_000
    assert table("SELECT count(*), min(v), max(n) FROM t") == [(3_000, "v0", 0.5)]
    assert table.execute_many("INSERT INTO t VALUES (?, 'a', 1), (-?, 'b', 2)", [(5_000, 5_000), (5_001, 5_001)]) == 4
    assert table("SELECT k, v FROM t WHERE k < 0") == [(-5_001, "b"), (-5_000, "b")]


def test_named_parameters_are_supported(table):
    assert table.execute_many("INSERT INTO t VALUES (:k, :v, :k)", [{"k": 1, "v": "a"}, {"v": "b", "k": 2}]) == 2
    assert table("SELECT * FROM t") == [(1, "a", 1.0), (2, "b", 2.0)]
    assert error_state(table, "INSERT INTO t VALUES (:k, :v, :k)", [{"k": 3}]) == "22023"


def test_parameter_may_mix_null_and_several_types(table):
    rows = [(1, None, 1), (2, "b", None), (3, None, 2.5), (4, "d", Decimal("0.5")), (5, None, None), (6, "f", 7)]
    assert table.execute_many("INSERT INTO t VALUES (?, ?, ?)", rows) == 6
    expected = [(1, None, 1.0), (2, "b", None), (3, None, 2.5), (4, "d", 0.5), (5, None, None), (6, "f", 7.0)]
    assert table("SELECT * FROM t") == expected
    assert table.execute_many("UPDATE t SET v = ? WHERE n = ?", [("one", 1), (None, 7.0), ("none", None)]) == 2
    assert table("SELECT k, v FROM t WHERE k IN (1, 6)") == [(1, "one"), (6, None)]


def test_values_of_every_type_round_trip(run):
    run("CREATE TABLE a (k INTEGER PRIMARY KEY, b BLOB, t BOOLEAN, d DATE, s TIMESTAMP, x NUMERIC(9, 2))")
    rows = [
        (1, b"\x00\xff", True, dt.date(2024, 2, 29), dt.datetime(2024, 2, 29, 1, 2, 3, 4), Decimal("1.25")),
        (2, b"", False, dt.date(1, 1, 1), dt.datetime(9999, 12, 31), Decimal("-9.50")),
        (3, None, None, None, None, None),
    ]
    assert run.execute_many("INSERT INTO a VALUES (?, ?, ?, ?, ?, ?)", rows) == 3
    assert run("SELECT * FROM a") == rows


def test_numeric_is_rounded_as_in_a_single_execute(run):
    run("CREATE TABLE a (x NUMERIC PRIMARY KEY)")
    long = Decimal("0." + "123456789" * 6)
    run("INSERT INTO a VALUES (?)", (long,))
    assert error_state(run, "INSERT INTO a VALUES (?)", [(long,)]) == "23505"
    assert run.execute_many("DELETE FROM a WHERE x = ?", [(None,), (long,)]) == 1


def test_later_rows_see_the_effects_of_earlier_rows(table):
    table("INSERT INTO t VALUES (1, 'a', 1), (2, 'b', 2)")
    assert table.execute_many("UPDATE t SET n = n + ? WHERE k = ?", [(1, 1), (1, 1), (5, 2), (5, 3)]) == 3
    assert table("SELECT k, n FROM t") == [(1, 3.0), (2, 7.0)]
    assert table.execute_many("DELETE FROM t WHERE k = ?", [(1,), (1,)]) == 1
    assert table.execute_many("INSERT INTO t (k) SELECT k + ? FROM t", [(1,), (2,)]) == 1 + 2
    assert table("SELECT k FROM t") == [(2,), (3,), (4,), (5,)]


@pytest.mark.parametrize(
    ("conflict", "statements", "expected"),
    [
        ("(k) DO UPDATE SET n = n + excluded.n", 3, [(1, 7.0), (2, 2.0), (3, 4.0), (4, 1.0)]),
        ("(k) DO UPDATE SET n = n + excluded.n WHERE n < 2", 3, [(1, 3.0), (2, 2.0), (3, 4.0), (4, 1.0)]),
        ("(k) DO UPDATE SET n = n + ?", 6, None),  # The parameter differs for each row.
        ("(k) DO UPDATE SET k = t.k + 10", 6, None),  # A later row may conflict with the new key.
        ("(k) DO UPDATE SET v = excluded.k || 'v'", 6, None),  # Column v is UNIQUE.
        ("DO NOTHING", 1, [(1, 1.0), (2, 2.0), (3, 4.0), (4, 1.0)]),
    ],
)
def test_upsert_updates_rows_written_by_earlier_parameter_rows(run, monkeypatch, conflict, statements, expected):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, v TEXT UNIQUE, n REAL)")
    rows = [(1, 1), (2, 2), (1, 2), (3, 4), (1, 4), (4, 1)]
    rows = [row + (row[1],) * conflict.count("?") for row in rows]
    text = f"INSERT INTO t (k, n) VALUES (?, ?) ON CONFLICT {conflict}"
    calls = []
    original = WritePlan.execute
    monkeypatch.setattr(WritePlan, "execute", lambda *args: calls.append(args) or original(*args))
    run.execute_many(text, rows)
    assert len(calls) == statements
    bulk_result = run("SELECT k, n FROM t")
    run("DELETE FROM t")
    for row in rows:
        run(text, row)
    assert bulk_result == run("SELECT k, n FROM t") == (expected or bulk_result)


def test_failed_batch_undoes_the_earlier_batches(table):
    text = "INSERT INTO t VALUES (?, 'a', ?) ON CONFLICT (k) DO UPDATE SET n = 1 / excluded.n"
    assert error_state(table, text, [(1, 1), (1, 2), (1, 0)]) == "22012"
    assert table("SELECT * FROM t") == []


@pytest.mark.parametrize("in_transaction", [False, True])
def test_executemany_is_atomic(table, in_transaction):
    table("INSERT INTO t VALUES (1, 'a', 1)")
    if in_transaction:
        table("BEGIN")
        table("INSERT INTO t VALUES (2, 'b', 0)")
    assert error_state(table, "INSERT INTO t (k) VALUES (?)", [(7,), (8,), (1,)]) == "23505"
    assert error_state(table, "INSERT INTO t (k) VALUES (?)", [(7,), (7,)]) == "23505"
    assert error_state(table, "INSERT INTO t (k) VALUES (?)", [(7,), (None,), (1,)]) == "23505"
    assert error_state(table, "UPDATE t SET n = 1 / ? WHERE k = ?", [(1, 1), (0, 1)]) == "22012"
    assert error_state(table, "UPDATE t SET k = ? WHERE k = ?", [(9, 1), (None, 9)]) == "23502"
    if in_transaction:
        table("COMMIT")
    assert table("SELECT k, n FROM t") == [(1, 1.0), (2, 0.0)][: 1 + in_transaction]


def test_statement_over_the_write_limit_writes_nothing(table, monkeypatch):
    limit_writes(monkeypatch, table.engine.database, 5)
    table("BEGIN")
    table("INSERT INTO t (k) VALUES (1), (2)")
    assert error_state(table, "INSERT INTO t (k) VALUES (?)", [(k,) for k in range(3, 9)]) == "54000"
    with pytest.raises(SqlError, match="54000"):
        table("INSERT INTO t (k) VALUES (3), (4), (5), (6)")
    table("COMMIT")
    assert table("SELECT k FROM t") == [(1,), (2,)]


def test_invalid_parameter_values_are_rejected(table):
    text = "INSERT INTO t VALUES (?, ?, ?)"
    for bad in (1 << 63, -(1 << 63) - 1, [1], 1j):
        assert error_state(table, text, [(1, "a", 1.0), (bad, "b", 1.0)]) in ("22003", "22023")
    assert error_state(table, text, [(1, "a", 1.0), (2, "\ud800", 1.0)]) == "22023"
    assert error_state(table, text, [(1, "a", 1.0), (2, "b", float("nan"))]) == "22003"
    assert error_state(table, text, [(1, "a", 1.0), (2, "b")]) == "22023"
    assert error_state(table, text, [(1, "a", 1.0), (2, 7, 1.0)]) == "42804"
    assert table("SELECT * FROM t") == []
    assert table.execute_many(text, [(1, "ä", -1.5)]) == 1


def test_query_is_rejected_and_empty_input_writes_nothing(table):
    assert error_state(table, "SELECT ?", [(1,)]) == "0A000"
    assert table.execute_many("INSERT INTO t (k) VALUES (?)", []) == 0


def test_endless_parameter_rows_end_at_the_limit_of_temporary_files(table, monkeypatch):
    monkeypatch.setattr(executemany, "KEPT_BYTES_MAX", 1_000)
    monkeypatch.setattr(table.engine.workspace, "disk_limit", 10_000)

    def endless():
        while True:
            yield (1,)

    assert error_state(table, "DELETE FROM t WHERE k = ?", endless()) == "53400"


def test_statement_is_planned_once_for_all_rows(table, monkeypatch):
    cached = []
    original = Schema.cache_plan
    monkeypatch.setattr(
        Schema, "cache_plan", lambda self, name, plan: cached.append(name) or original(self, name, plan)
    )
    text = "INSERT INTO t VALUES (?, ?, ?)"
    table.execute_many(text, [(k, None if k % 3 else "v", k % 5 or None) for k in range(100)])
    table.execute_many(text, [(k, None if k % 3 else "v", k % 5 or None) for k in range(100, 200)])
    assert [name for name, _ in cached] == [text]


def test_timestamp_with_time_zone_is_stored_in_utc(table):
    table("CREATE TABLE u (k INTEGER PRIMARY KEY, at TIMESTAMP, day DATE)")
    timestamp = dt.datetime(2024, 2, 29, 12)
    aware = timestamp.replace(hour=14, tzinfo=dt.timezone(dt.timedelta(hours=2)))
    assert table.execute_many("INSERT INTO u VALUES (?, ?, ?)", [(1, aware, timestamp.date()), (2, None, None)]) == 2
    assert table("SELECT at, day FROM u ORDER BY k") == [(timestamp, timestamp.date()), (None, None)]


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize(
    "text",
    [
        "UPDATE m SET n = n + 12 / ? WHERE k = ?",
        "UPDATE m SET n = n + 1 WHERE n < ? AND k = ?",
        "UPDATE m SET u = u + ? WHERE k = ?",
        "UPDATE m SET k = k + ? WHERE k = ?",
        "DELETE FROM m WHERE 12 / ? > n AND k = ?",
        "DELETE FROM tree WHERE ? >= 0 AND k = ?",
    ],
)
def test_writes_by_key_have_the_rows_counts_and_errors_of_separate_statements(run, text):
    run("CREATE TABLE m (k INTEGER PRIMARY KEY, n INTEGER CHECK (n <> 5) CHECK (n < 13), u INTEGER UNIQUE)")
    run("CREATE INDEX by_n ON m (n)")
    run("CREATE TABLE tree (k INTEGER PRIMARY KEY, parent INTEGER REFERENCES tree)")
    run("INSERT INTO m SELECT value, 1, value FROM generate_series(1, 6) AS s(value)")
    run("INSERT INTO tree VALUES (1, NULL), (2, 1), (3, 1), (4, NULL), (5, 4)")

    def outcome(execute, rows):
        run("BEGIN")
        try:
            return execute(rows), run("SELECT * FROM m"), run("SELECT k FROM m WHERE n > 1"), run("SELECT * FROM tree")
        except SqlError as error:
            return str(error)
        finally:
            run("ROLLBACK")

    rng = Random(text)
    for _ in range(40):
        rows = [(rng.choice([0, 1, 1, 3, 6, 12, 12, 12]), rng.choice([*range(1, 8), None])) for _ in range(4)]
        separately = outcome(lambda rows: sum(run(text, each) for each in rows), rows)
        assert outcome(lambda rows: run.execute_many(text, rows), rows) == separately, rows


@pytest.mark.parametrize("text", ["UPDATE m SET n = n + 1 WHERE k = ?", "DELETE FROM m WHERE k = ?"])
def test_writes_of_different_keys_are_one_statement(run, monkeypatch, text):
    run("CREATE TABLE m (k INTEGER PRIMARY KEY, n INTEGER)")
    run("INSERT INTO m VALUES (1, 1), (2, 2), (3, 3)")
    runs, execute = [], Executable.run
    monkeypatch.setattr(Executable, "run", lambda *given: runs.append(1) or execute(*given))
    assert run.execute_many(text, [(1,), (2,), (3,), (4,)]) == 3
    assert len(runs) == 1


@pytest.mark.parametrize("text", ["UPDATE m SET n = n + 1 WHERE k = ?", "DELETE FROM m WHERE k = ?"])
def test_writes_by_key_read_few_large_rows_at_a_time(run, monkeypatch, text):
    run("CREATE TABLE m (k INTEGER PRIMARY KEY, n INTEGER, s TEXT)")
    run.execute_many("INSERT INTO m VALUES (?, 0, ?)", [(key, "x" * 1000) for key in range(20)])
    monkeypatch.setattr(scan, "FIRST_LOOKUP_KEYS", 2)
    monkeypatch.setattr(scan, "LOOKUP_BYTES", 5000)
    sizes, get_many = [], ExecutionContext.get_many
    monkeypatch.setattr(ExecutionContext, "get_many", lambda *given: sizes.append(len(given[1])) or get_many(*given))
    assert run.execute_many(text, [(key,) for key in range(25)]) == 20
    assert run("SELECT k FROM m WHERE n <> 1") == []
    assert max(sizes) == 4
