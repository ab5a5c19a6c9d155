"""Statements whose scans run at the ranges give the results, errors and conflicts of plain scans."""

from datetime import date
from decimal import Decimal

import pytest

from argosy.node.protocol.messages import Refused
from argosy.node.protocol.state_machine import Answer
from argosy.sql.executor import builder
from argosy.sql.executor.pushed.translation import _NodeWriter
from argosy.sql.executor.spill.workspace import Workspace
from argosy.txn.client.reads.compute import SpanComputation
from argosy.txn.requests.compute import ComputeRequest
from tests.sql.support.sync_session import expect_error, open_session

ROWS = 60
QUERIES = (
    "SELECT count(*), count(n), sum(n), avg(n), min(s), max(d), total(r), bit_or(n), bool_and(n > 0) FROM t",
    "SELECT count(*), sum(n), avg(r), max(s) FROM t WHERE k < 0",
    "SELECT n % 3, count(*), avg(p), sum(p * (1 - 0.5)), sum(r) FROM t WHERE s LIKE 'a%1%' GROUP BY 1",
    "SELECT date_part('month', d), count(*) FILTER (WHERE n IN (1, 2)) FROM t WHERE d + 1 > '2024-01-09' GROUP BY 1",
    "SELECT k, p, d, s FROM t WHERE coalesce(n, 0) BETWEEN 2 AND 4 AND upper(substr(s, 1, 1)) = 'A'",
    "SELECT k FROM t WHERE n > 1 AND s || 'x' LIKE '%2x'",
    "SELECT k FROM t WHERE n = (SELECT max(n) FROM t) LIMIT 3",
    "SELECT added, twice, count(*) FROM t WHERE added > 'a' AND twice <> 4 GROUP BY 1, 2",
    "SELECT * FROM t ORDER BY n DESC NULLS FIRST, d LIMIT 2 OFFSET 1",
    "SELECT s, added FROM t WHERE n > 1 ORDER BY p * -1 LIMIT 2",
)


@pytest.fixture(scope="module")
def table(tmp_path_factory):
    """Yield a session on a table in four ranges, whose rows have three layouts."""
    with open_session(tmp_path_factory.mktemp("pushdown") / "node") as run:
        run(
            "CREATE TABLE t (k INTEGER PRIMARY KEY, gone TEXT, n INTEGER, r REAL, p NUMERIC, d DATE, s TEXT,"
            " twice INTEGER GENERATED ALWAYS AS (n * 2) STORED)"
        )
        rows = [(k, k % 7 or None, k / 4, Decimal(k) / 8, date(2024, 1 + k % 3, 9), f"a{k}") for k in range(ROWS)]
        for part, change in enumerate(("DROP COLUMN gone", "ADD COLUMN added TEXT DEFAULT 'old'", "")):
            run.execute_many("INSERT INTO t (k, n, r, p, d, s) VALUES (?, ?, ?, ?, ?, ?)", rows[part::3])
            if change:
                run(f"ALTER TABLE t {change}")
        assert run.split_table("t", 4) == 3
        yield run


@pytest.fixture
def run(table, monkeypatch):
    monkeypatch.setattr(Workspace, "slice_rows", 4)
    session = table.new_session()
    yield session
    if session.session.transaction is not None:
        session("ROLLBACK")


@pytest.fixture
def parts(monkeypatch):
    """Return a list that records, for each part of a computation, whether the ranges computed it."""
    recorded, next_part = [], SpanComputation.next

    def recording(computation, limit, few):
        part = yield from next_part(computation, limit, few)
        recorded.append(not isinstance(part, list))
        return part

    monkeypatch.setattr(SpanComputation, "next", recording)
    return recorded


def without_pushdown(action, text):
    with pytest.MonkeyPatch.context() as patch:
        for name in ("push_scan", "push_aggregation", "push_top", "push_join"):
            patch.setattr(builder, name, lambda node: None)
        return action(text + " ")  # The space keeps the plan apart in the cache.


@pytest.mark.parametrize("local", [True, False])
@pytest.mark.parametrize("text", QUERIES)
def test_ranges_compute_the_result_of_a_plain_scan(run, parts, monkeypatch, text, local):
    monkeypatch.setattr(SpanComputation, "_is_local", lambda *_: local)
    assert run(text) == without_pushdown(run, text)
    assert parts and all(parts)


@pytest.mark.parametrize("test", ["IN", "NOT IN"])
@pytest.mark.parametrize(
    ("column", "values"),
    [
        ("n", (1, 2, 2)),
        ("n", (1, 2, None)),
        ("n", tuple(range(3, 900))),
        ("r", (0.25, -0.0, 2.0)),
        ("p", (Decimal("0.50"), Decimal(1), Decimal(99))),
        ("d", (date(2024, 1, 9), date(2024, 2, 9), date.max)),
        ("s", ("a1", "a2", "")),
    ],
)
def test_ranges_search_a_list_of_parameters(run, parts, monkeypatch, test, column, values):
    lengths, write = [], _NodeWriter._write_member
    monkeypatch.setattr(_NodeWriter, "_write_member", lambda *given: lengths.append(given[3]) or write(*given))
    text = f"SELECT count(*), sum(k) FROM t WHERE {column} {test} ({', '.join('?' * len(values))})"
    assert run(text, values) == without_pushdown(lambda text: run(text, values), text)
    assert None in values or (len(values) in lengths and parts and all(parts))


def test_remote_range_answers_an_aggregate_once(run, parts, monkeypatch):
    monkeypatch.setattr(SpanComputation, "_is_local", lambda *_: False)
    monkeypatch.setattr("argosy.txn.requests.compute.COMPUTE_SECONDS_MAX", 1e9)
    assert run("SELECT count(*) FROM t WHERE r >= 0") == [(ROWS,)]
    assert len(parts) == 4


def test_own_writes_and_savepoints_are_seen(run, parts):
    run("BEGIN")
    run("DELETE FROM t WHERE k IN (0, 15, 31)")
    run("SAVEPOINT s")
    run("UPDATE t SET n = 100 WHERE k IN (14, 44)")
    run("INSERT INTO t (k, n, s) VALUES (-5, 3, 'a1'), (1000, 3, 'a1')")
    for _ in range(2):
        parts.clear()
        for text in QUERIES:
            assert run(text) == without_pushdown(run, text)
        assert True in parts and False in parts
        run("ROLLBACK TO s")


def test_open_cursor_sees_a_write_to_a_part_that_was_computed_early(run):
    run("BEGIN")
    result = run.wait(run.session.execute("SELECT k FROM t WHERE r >= 0", ()))
    keys = [key for _ in range(4) for (key,) in run.wait(result.next())]
    run("DELETE FROM t WHERE k = 31")
    while not result.exhausted:
        keys += [key for (key,) in run.wait(result.next()) or ()]
    assert keys == [key for key in range(ROWS) if key != 31]


def test_rows_that_the_filter_dropped_are_in_the_read_set(run):
    run("BEGIN")
    assert run("SELECT count(*) FROM t WHERE n = 99") == [(0,)]
    run.new_session()("UPDATE t SET n = n WHERE k = 50")
    run.new_session()("SELECT * FROM t WHERE k = 2000")  # This read forces the commit above the update.
    run("INSERT INTO t (k) VALUES (2000)")
    assert expect_error(run, "COMMIT").state == "40001"


@pytest.mark.parametrize(
    "text",
    [
        "SELECT k FROM t WHERE 1 / (k - 50) > 0",
        "SELECT 1 / (k - 50) FROM t ORDER BY r LIMIT 1",
        "SELECT k FROM t ORDER BY 1 / (k - 50) LIMIT 1",
        "SELECT sum(k * 4611686018427387904) FROM t",
        "SELECT sum(k + 4611686018427387904) FROM t",
        "SELECT count(*) FROM t WHERE k % 2 = (SELECT k FROM t)",
    ],
)
def test_errors_are_those_of_a_plain_scan(run, text):
    assert str(expect_error(run, text)) == str(without_pushdown(lambda each: expect_error(run, each), text))


def test_failing_argument_that_no_row_needs_is_harmless(run):
    assert run("SELECT count(*) FROM t WHERE CASE WHEN r < 0 THEN 1 / ? ELSE 1 END = 1", (0,)) == [(ROWS,)]


def test_refusal_falls_back_to_a_plain_scan(run, parts, monkeypatch):
    monkeypatch.setattr(ComputeRequest, "read", lambda *_: Answer(Refused("not allowed yet")))
    assert run(QUERIES[2]) == without_pushdown(run, QUERIES[2])
    assert parts and not any(parts)


def test_too_many_groups_fall_back_midway(run, parts, monkeypatch):
    monkeypatch.setattr("argosy.sql.pushdown.evaluation.GROUPS_MAX", 3)
    text = "SELECT greatest(k, 40), avg(r) FROM t GROUP BY 1"
    assert run(text) == without_pushdown(run, text)
    assert parts[0] and not parts[-1]


def test_unpublished_rows_are_read_by_the_client(run):
    run("BEGIN")
    run("CREATE TABLE loaded AS SELECT k, n FROM t")
    assert run("SELECT count(*), max(k) FROM loaded WHERE n = 1") == [(9, 57)]


@pytest.mark.parametrize(
    ("text", "note"),
    [
        ("SELECT n, sum(r) FROM t WHERE n > 1 GROUP BY n", "filter, partial aggregates)"),
        ("SELECT count(DISTINCT n) FROM t WHERE n > 1", "filter, projection)"),
        ("SELECT count(*) FROM t WHERE n > 1 AND s ~ 'a+'", "filter (t.n > 1), projection)"),
        ("SELECT k FROM t WHERE substring(s, 'a+') = 'a'", "projection)"),
        ("SELECT k FROM t WHERE s SIMILAR TO 'a+'", "projection)"),
        ("SELECT k FROM t WHERE r > random()", "projection)"),
        ("SELECT * FROM t ORDER BY n LIMIT 2", "first rows)"),
        ("SELECT * FROM t", ""),
    ],
)
def test_explain_shows_what_is_pushed_down(run, text, note):
    assert run(f"EXPLAIN {text}")[-1][0].partition("pushed down: ")[2] == note
