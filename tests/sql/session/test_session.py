"""Tests of sessions: transactions, the catalog version, parameters, streaming and memory limits."""

import datetime as dt
from decimal import Decimal

import pytest

from argosy.sql.base.errors import SqlError
from argosy.sql.executor.operators import ExecutionContext
from argosy.sql.session.session import SqlEngine
from argosy.sql.statements.table import purge_dropped
from argosy.sql.storage.databases import POSTGRES_MARK
from argosy.sql.storage.key_encoding import (
    CHANGE_LOG_KEY,
    COUNTERS_PREFIX,
    NEXT_ID_KEY,
    VERSION_KEY,
    dropped_key,
    prefix_end,
)
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.retries.loop import RetryLoop
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown, Unavailable


def error_state(run, text, parameters=()) -> str:
    with pytest.raises(SqlError) as caught:
        run(text, parameters)
    return caught.value.state


@pytest.fixture
def table(run):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, v TEXT)")
    return run


def test_transaction_is_atomic_and_isolated(table):
    other = table.new_session()
    table("BEGIN")
    table("INSERT INTO t VALUES (1, 'a')")
    table("INSERT INTO t VALUES (2, 'b')")
    assert other("SELECT count(*) FROM t") == [(0,)]
    assert table("SELECT count(*) FROM t") == [(2,)]
    table("COMMIT")
    assert other("SELECT count(*) FROM t") == [(2,)]
    table("BEGIN")
    table("DELETE FROM t")
    table("ROLLBACK")
    assert other("SELECT count(*) FROM t") == [(2,)]


def test_failed_statement_leaves_transaction_unchanged(table):
    table("BEGIN")
    table("INSERT INTO t VALUES (1, 'a')")
    assert error_state(table, "INSERT INTO t VALUES (2, 'b'), (1, 'c')") == "23505"
    assert error_state(table, "SELECT nope FROM t") == "42703"
    table("COMMIT")
    assert table("SELECT * FROM t") == [(1, "a")]


def test_write_skew_aborts_one_transaction(table):
    other = table.new_session()
    table("INSERT INTO t VALUES (1, 'a'), (2, 'b')")
    for session in (table, other):
        session("BEGIN")
        assert session("SELECT count(*) FROM t WHERE v <> 'off'") == [(2,)]
    table("UPDATE t SET v = 'off' WHERE k = 1")
    other("UPDATE t SET v = 'off' WHERE k = 2")
    table("COMMIT")
    assert error_state(other, "COMMIT") == "40001"
    assert other.session.transaction is None
    assert table("SELECT k FROM t WHERE v = 'off'") == [(1,)]


def test_commit_without_begin_and_nested_begin_are_rejected(run):
    assert error_state(run, "COMMIT") == "25P01"
    run("BEGIN")
    assert error_state(run, "BEGIN") == "25001"
    run("ROLLBACK")


def test_schema_change_aborts_an_overlapping_transaction(table):
    other = table.new_session()
    other("BEGIN")
    other("INSERT INTO t VALUES (1, 'lost')")
    table("DROP TABLE t")
    table("CREATE TABLE t (k TEXT PRIMARY KEY)")
    with pytest.raises(SqlError, match=r"40001 .* a concurrent transaction changed the schema"):
        other("COMMIT")
    assert table("SELECT * FROM t") == []


def test_rolled_back_schema_is_not_cached(run):
    run("BEGIN")
    run("CREATE TABLE t (k INTEGER PRIMARY KEY)")
    assert run("SELECT k FROM t") == []
    run("ROLLBACK")
    assert error_state(run, "SELECT k FROM t") == "42P01"
    run("CREATE TABLE t (k TEXT PRIMARY KEY)")
    run("INSERT INTO t VALUES ('x')")
    assert run("SELECT k FROM t") == [("x",)]


@pytest.mark.parametrize("error", [Aborted, OutcomeUnknown, Unavailable])
def test_drop_commits_even_if_cleanup_fails(table, monkeypatch, error):
    def fail(*_):
        raise error("no response")
        yield

    table("INSERT INTO t VALUES (1, 'a')")
    table("CREATE INDEX i ON t (v)")
    table("CREATE SEQUENCE s")
    table("SELECT nextval('s')")
    with monkeypatch.context() as patch:
        patch.setattr(KvDatabase, "scan", fail)
        table("BEGIN")
        table("DROP INDEX i")
        table("DROP SEQUENCE s")
        table("INSERT INTO t VALUES (2, 'b')")
        table("COMMIT")
        table("CREATE INDEX i ON t (v)")
        table("DROP INDEX i")
    assert table("SELECT count(*) FROM t") == [(2,)]
    table("DROP TABLE t")
    assert not table._run(table.engine.database.scan(COUNTERS_PREFIX, prefix_end(COUNTERS_PREFIX)))
    table.collect()
    stored_keys = [key for key, _ in table._run(table.engine.database.scan())]
    assert stored_keys == [VERSION_KEY, CHANGE_LOG_KEY, NEXT_ID_KEY, POSTGRES_MARK], "no leftover data may stay"


@pytest.mark.parametrize("later", ["BEGIN; COMMIT", "INSERT INTO t VALUES (-1, 'z')"])
def test_failed_statement_discards_its_follow_up_work(table, monkeypatch, later):
    def fail(transaction, find_conflict):
        raise Aborted("conflict with another transaction")

    def give_up(retries, transaction, error):
        raise error

    monkeypatch.setattr("argosy.sql.statements.index.BACKFILL_BATCH_ROWS", 2)
    table.execute_many("INSERT INTO t VALUES (?, 'a')", [(k,) for k in range(5)])
    with monkeypatch.context() as patch:
        patch.setattr(table.engine.database, "commit_resolving", fail)
        patch.setattr(RetryLoop, "prepare_retry", give_up)
        assert error_state(table, "CREATE INDEX i ON t (v)") == "40001"
    for text in later.split("; "):
        table(text)
    assert table.verify_indexes("t") == {}


def test_positional_and_named_parameters(table):
    table("INSERT INTO t VALUES (?, ?)", (1, "a"))
    table("INSERT INTO t VALUES (:k, :v)", {"k": 2, "v": None})
    assert table("SELECT v FROM t WHERE k = ?", (1,)) == [("a",)]
    assert table("SELECT k FROM t WHERE k = :n OR v = :n || ''", {"n": 2}) == [(2,)]
    assert table("SELECT k FROM t WHERE k = ?", (None,)) == []
    assert error_state(table, "SELECT ?", ()) == "22023"
    assert error_state(table, "SELECT :a", {"b": 1}) == "22023"
    assert error_state(table, "SELECT ?", (object(),)) == "22023"
    assert error_state(table, "SELECT ?", (1 << 63,)) == "22003"
    assert error_state(table, "SELECT ?", (float("nan"),)) == "22003"
    assert error_state(table, "SELECT ?, :a", (1,)) == "42601"


@pytest.mark.parametrize(
    ("text", "parameters", "expected"),
    [
        ("SELECT ? WHERE ? IN (SELECT ? UNION SELECT ?)", (1, 2, 3, 2), [(1,)]),
        ("SELECT position(? IN ?)", ("b", "ab"), [(2,)]),
        ("WITH unused AS (SELECT ?) SELECT ?", (1, 2), [(2,)]),
        ("WITH unused AS (SELECT ?) SELECT 1", (1,), [(1,)]),
        ("WITH unused AS (SELECT :a) SELECT 1", {"a": 1}, [(1,)]),
        ("SELECT 1", {}, [(1,)]),
    ],
)
def test_parameters_are_numbered_in_text_order(run, text, parameters, expected):
    assert run(text, parameters) == expected


def test_plan_depends_on_parameter_types(table):
    text = "SELECT ? + 1"
    assert table(text, (1,)) == [(2,)]
    assert table(text, (1.5,)) == [(2.5,)]
    assert table(text, (Decimal("1.5"),)) == [(Decimal("2.5"),)]
    assert error_state(table, text, ("1",)) == "42804"
    assert table("SELECT ? < DATE '2020-01-02'", ("2020-01-01",)) == [(True,)]


def test_values_of_all_types_round_trip(run):
    run(
        "CREATE TABLE t (k INTEGER PRIMARY KEY, r REAL, n NUMERIC(8, 2), s TEXT,"
        " b BLOB, o BOOLEAN, d DATE, m TIMESTAMP)"
    )
    row = (
        1,
        2.5,
        Decimal("3.10"),
        "ä\x00",
        b"\x00\xff",
        True,
        dt.date(1969, 1, 2),
        dt.datetime(2020, 1, 2, 3, 4, 5, 6),
    )
    run("INSERT INTO t VALUES (?, ?, ?, ?, ?, ?, ?, ?)", row)
    run("INSERT INTO t (k) VALUES (2)")
    assert run("SELECT * FROM t") == [row, (2, *(None,) * 7)]


def test_decimal_number_is_exact_with_a_numeric_operand(run):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, n NUMERIC)")
    run("INSERT INTO t VALUES (1, ?), (2, 12345678901234567.89)", (9.99,))
    for condition in ("n = ?", "n IN (?, 5)", "n BETWEEN ? AND 10", "n + ? = 19.98"):
        assert run(f"SELECT k FROM t WHERE {condition}", (9.99,)) == [(1,)]
        assert run(f"SELECT k FROM t WHERE {condition.replace('?', '9.99')}") == [(1,)]
    exact = Decimal("12345678901234567.89")
    text = "SELECT coalesce(n, 0.5), greatest(?, n), CASE WHEN k = 1 THEN 0.0 ELSE n END FROM t WHERE k = 2"
    assert run(text, (0.5,)) == [(exact, exact, exact)]


def test_rows_stream_from_one_snapshot(table):
    for start in range(0, 9_000, 1_500):
        table("INSERT INTO t VALUES " + ", ".join(["(?, 'x')"] * 1_500), tuple(range(start, start + 1_500)))
    result = table._run(table.session.execute("SELECT k FROM t"))
    first = table._run(result.next())
    assert 0 < len(first) < 9_000
    table.new_session()("DELETE FROM t WHERE k > 8000")
    rest = []
    while not result.exhausted:
        rest += table._run(result.next()) or []
    assert len(first) + len(rest) == 9_000


def test_limit_reduces_the_scan_page_size(table, monkeypatch):
    table("INSERT INTO t VALUES " + ", ".join(["(?, 'x')"] * 1_500), tuple(range(1_500)))
    pages, original = [], ExecutionContext.scan_page  # The node's background jobs scan too, but not through this class.
    monkeypatch.setattr(ExecutionContext, "scan_page", lambda *args: pages.append(args[3]) or original(*args))
    assert table("SELECT k FROM t WHERE k >= 10 ORDER BY k LIMIT 3") == [(10,), (11,), (12,)]
    assert table("SELECT k FROM t ORDER BY k DESC LIMIT 2 OFFSET 1") == [(1498,), (1497,)]
    assert pages == [3, 3]


def test_join_output_batches_are_bounded(table):
    table("INSERT INTO t VALUES " + ", ".join(["(?, 'x')"] * 1_100), tuple(range(1_100)))
    for text in ("t a, t b", "t a JOIN t b ON a.v = b.v", "t a LEFT JOIN t b ON a.v = b.v AND a.k >= 0"):
        lines = table(f"EXPLAIN ANALYZE SELECT a.k FROM {text} LIMIT 2")
        assert any("join" in line and "(rows 32 in 1 batch," in line for (line,) in lines), lines
        assert table(f"SELECT count(*) FROM {text}") == [(1_100**2,)]


@pytest.mark.extended
@pytest.mark.parametrize(
    "text",
    [
        "SELECT k FROM t ORDER BY v",
        "SELECT DISTINCT k FROM t",
        "SELECT k, count(*) FROM t GROUP BY k",
        "SELECT count(DISTINCT k) FROM t",
        "SELECT a.k FROM t a JOIN t b ON a.v = b.v AND a.k = b.k + 0",
    ],
)
def test_operator_over_its_memory_limit_gives_the_same_rows(table, monkeypatch, text):
    table("INSERT INTO t VALUES " + ", ".join(["(?, 'x')"] * 1_000), tuple(range(1_000)))
    rows = sorted(table(text))
    monkeypatch.setattr(table.engine.workspace, "memory_limit", 50_000)
    assert sorted(table(text)) == rows
    assert len(table("SELECT k FROM t")) == 1_000
    assert len(table("SELECT k FROM t ORDER BY v LIMIT 5")) == 5


def test_explain_shows_access_paths(run):
    run("CREATE TABLE t (a INTEGER, b TEXT, c REAL, PRIMARY KEY (a, b))")
    run("CREATE TABLE u (k TEXT PRIMARY KEY, w INTEGER)")
    assert run.plan("SELECT c FROM t WHERE b = 'x' AND 1 + 1 = a")[-1] == (
        "  get t [a = 2 and b = 'x'] columns c where (t.b = 'x')"
    )
    assert run.plan("SELECT b FROM t WHERE a = 1 AND b > 'k' AND c < 2.0 ORDER BY b DESC LIMIT 4")[-1] == (
        "    scan t [a = 1 and b > 'k'] backwards few: 4 columns b where ((t.b > 'k') and (t.c < 2.0))"
    )
    assert run.plan("SELECT w FROM t JOIN u ON k = b WHERE a = 1")[1:] == [
        "  lookup join on t.b = u.k",
        "    scan t [a = 1] columns b",
        "    scan u [all] columns k, w",
    ]
    assert run.plan("SELECT w FROM t JOIN u ON k = b WHERE w > 3")[1:] == [
        "  lookup join on t.b = u.k",
        "    scan t [all] columns b",
        "    scan u [all] columns k, w where (u.w > 3)",
    ]
    assert run.plan("SELECT b, count(*) FROM t GROUP BY b ORDER BY 2 LIMIT 3")[:2] == [
        "limit 3",
        "  sort by count, keep 3",
    ]


def test_point_read_error_is_raised_on_every_execution(table):
    table("INSERT INTO t VALUES (1, 'a'), (0, 'b')")
    text = "SELECT 1 / k FROM t WHERE k = ?"
    assert table(text, (1,)) == table(text, (1,)) == [(1,)]
    for _ in range(2):
        assert error_state(table, text, (0,)) == "22012"
    table("BEGIN")
    assert error_state(table, text, (0,)) == "22012"
    assert table(text, (1,)) == [(1,)]
    table("COMMIT")


def test_only_a_single_complete_key_is_a_point_read(run):
    run("CREATE TABLE t (a INTEGER, b INTEGER, v TEXT, PRIMARY KEY (a, b))")
    run("INSERT INTO t VALUES (1, 1, 'a'), (1, 2, 'b')")
    for _ in range(2):
        assert run("SELECT v FROM t WHERE a = ?", (1,)) == [("a",), ("b",)]
        assert run("SELECT v FROM t WHERE a = ? AND b IN (1, 2)", (1,)) == [("a",), ("b",)]


def test_row_read_for_a_stale_plan_is_ignored(table):
    text, other = "SELECT v FROM t WHERE k = ?", table.new_session()
    other.engine = SqlEngine(table.engine.database.router)
    other.session = other.engine.session()
    table("INSERT INTO t VALUES (1, 'a')")
    division_query = "SELECT v FROM t WHERE k = 1 / ?"
    assert table(text, (1,)) == table(division_query, (1,)) == [("a",)]
    other("DROP TABLE t")
    other("CREATE TABLE t (v TEXT, n INTEGER PRIMARY KEY, k INTEGER)")
    assert table(division_query, (0,)) == [], "the table is empty, so the division must not be evaluated"
    other("INSERT INTO t VALUES ('b', 7, 1)")
    assert table(text, (1,)) == [("b",)]
    other("DROP TABLE t")
    assert error_state(table, text, (1,)) == "42P01"


def test_error_in_prefetch_key_is_deferred_to_execution(table):
    table("INSERT INTO t VALUES (1, 'a')")
    for text in ("SELECT v FROM t WHERE k = 1 / ?", "SELECT v FROM t WHERE k = ? - 1"):
        assert table(text, (1,)) == [("a",)][: text.count("/")]
    assert error_state(table, "SELECT v FROM t WHERE k = 1 / ?", (0,)) == "22012"
    table("CREATE TABLE u (k TEXT PRIMARY KEY, v TEXT)")
    assert [table("SELECT v FROM u WHERE k = ?", (text,)) for text in ("a", "b" * 1_000)] == [[], []]


def test_statement_that_is_closed_after_its_rollback_leaves_the_settings_alone(table):
    insert = "INSERT INTO t VALUES (?, 'a')"
    table("BEGIN")
    table(insert, (1,))
    interrupted = table.session.execute(insert, (2,))
    next(interrupted)
    table.session.rollback()
    table("BEGIN READ ONLY")
    interrupted.close()  # After a second Ctrl-C, the caller no longer waits for this.
    assert error_state(table, insert, (3,)) == "25006"


@pytest.mark.parametrize(
    ("text", "attempts"), [("ALTER TABLE t ADD CHECK (k > 0)", 2), ("CREATE TABLE u (k INTEGER PRIMARY KEY)", 1)]
)
def test_only_a_change_that_scans_a_table_gets_more_time_and_only_once(table, monkeypatch, text, attempts):
    failures = []

    def fail(retries, transaction, **_options):
        raise Aborted("conflict with another transaction")

    def give_up(retries, transaction, error):
        failures.append(error)
        raise error

    table("INSERT INTO t VALUES (1, 'a')")
    loop = type("ExpiredLoop", (RetryLoop,), {"commit": fail, "prepare_retry": give_up})
    monkeypatch.setattr("argosy.sql.session.transactions.attempts.RetryLoop", loop)
    assert (error_state(table, text), len(failures)) == ("40001", attempts)


@pytest.fixture
def marked(run):
    """The prefix of five keys of the catalog, which has a drop marker."""
    prefix, transaction = COUNTERS_PREFIX + b"\xfe", run.engine.database.begin()
    transaction.write_many({dropped_key(prefix): prefix} | {prefix + bytes([each]): b"" for each in range(1, 6)})
    run.wait(transaction.commit())
    return prefix


def test_purge_leaves_the_rest_to_a_session_that_has_deleted_its_batch(run, marked, monkeypatch):
    database, original = run.engine.database, KvTransaction.scan_page

    def overtaken_scan_page(self, start, *args):
        page = yield from original(self, start, *args)
        if start.startswith(marked) and len(page.rows) == 5:
            yield from database.delete(page.rows[0][0])
        return page

    monkeypatch.setattr(KvTransaction, "scan_page", overtaken_scan_page)
    for left in (4, 0):
        run.wait(purge_dropped(database, lambda *_: None))
        assert run.wait(database.count(marked, prefix_end(marked))) == left


def test_purge_deletes_keys_in_batches(run, marked, monkeypatch):
    monkeypatch.setattr("argosy.sql.statements.table.PURGE_BATCH_ROWS", 2)
    database, starts, progress, original = run.engine.database, [], [], KvTransaction.scan_page

    def recording_scan_page(self, start, *args):
        starts.append(start)
        return original(self, start, *args)

    monkeypatch.setattr(KvTransaction, "scan_page", recording_scan_page)
    run.wait(purge_dropped(database, lambda *report: progress.append(report)))
    assert progress == [(2, None), (4, None)]
    batches = [each for each in starts if each.startswith(marked)]
    assert len(set(batches)) == len(batches) == 3, "each batch must resume after the keys that are already deleted"
    assert not run.wait(database.scan(marked, prefix_end(marked)))
    assert run.wait(database.get(dropped_key(marked))) is None
