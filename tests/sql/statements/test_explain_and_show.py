"""Tests of EXPLAIN with its range annotations, of EXPLAIN ANALYZE, and of SHOW."""

import re

import pytest

from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.sql.base.errors import SqlError
from argosy.sql.storage.key_encoding import encode_value
from tests.sql.support.sync_session import open_session


@pytest.fixture
def filled(run):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, v INTEGER, s TEXT)")
    run("CREATE INDEX by_v ON t (v)")
    run("INSERT INTO t VALUES (1, 10, 'a'), (2, 20, 'b'), (3, 30, 'c'), (4, NULL, 'd')")
    return run


def plan(run, text, *parameters):
    return [line for (line,) in run(text, parameters)]


def test_explain_lists_the_ranges_of_each_scan(filled):
    assert plan(filled, "EXPLAIN SELECT v FROM t WHERE k > 1")[-1].endswith("(range 1)")
    assert plan(filled, "EXPLAIN SELECT v FROM t WHERE k = ?", 7)[-1].endswith("(range 1)")
    assert plan(filled, "EXPLAIN SELECT v FROM t WHERE k = NULL + 1")[-1].endswith("(no range)")


def test_span_known_only_at_run_time_lists_possible_ranges(filled):
    lines = plan(
        filled, "EXPLAIN SELECT (SELECT s FROM t AS u WHERE u.k = t.v) FROM t WHERE k > (SELECT min(v) FROM t)"
    )
    (inner,) = [line for line in lines if "get t as u" in line]
    assert inner.endswith("get t as u [k = outer t.v] few: 2 columns s  (about 1 row)  (some of range 1)")
    (uncorrelated,) = [line for line in lines if "scan t by index by_v alone [v is not null]" in line]
    assert uncorrelated.endswith("(range 1)")


def test_explain_needs_no_parameter_values(filled):
    assert plan(filled, "EXPLAIN SELECT v FROM t WHERE k = ? AND v > ?")[-1].endswith("(some of range 1)")
    line = plan(filled, "EXPLAIN DELETE FROM t WHERE v BETWEEN :low AND :high")[-1]
    assert line == "    scan t by index by_v alone [v >= ?1 and v <= ?2] columns k, v  (about 1 row)  (some of range 1)"
    for text in ("EXPLAIN ANALYZE SELECT v FROM t WHERE k = ?", "SELECT v FROM t WHERE k = ?"):
        with pytest.raises(SqlError, match="22023"):
            filled(text)


def test_explain_and_show_list_all_ranges_of_split_table(tmp_path):
    with open_session(tmp_path / "node") as run:
        run("CREATE TABLE t (k INTEGER PRIMARY KEY)")
        run("INSERT INTO t VALUES (1), (2), (3)")
        table = run.engine.schemas.latest.tables["t"]
        run.call_pd(AdminSplit(SQL_SPACE + table.prefix + encode_value(2)))
        (line,) = [each for each in plan(run, "EXPLAIN SELECT k FROM t") if "scan" in each]
        assert re.search(r"\(2 ranges: \d+, \d+\)$", line)
        rows = run("SHOW RANGES FROM TABLE t")
        assert [(starts, ends) for _range, starts, ends, _replicas, _leader, _bytes, _load in rows] == [
            ("system:", "sql:argosy.t(2)"),
            ("sql:argosy.t(2)", rows[1][2]),
        ]
        assert len(run("SHOW RANGES")) == 2
        (line,) = [
            each
            for each in plan(run, "EXPLAIN SELECT b.k FROM t AS a JOIN t AS b ON b.k = a.k + 1 WHERE a.k = 1")
            if "as b" in each and "scan" in each
        ]
        assert re.search(r"\(some of 2 ranges: \d+, \d+\)$", line)


def test_explain_analyze_reports_rows_and_time_per_operator(filled):
    lines = plan(filled, "EXPLAIN ANALYZE SELECT a.s, b.s FROM t AS a JOIN t AS b ON a.s = b.s WHERE a.k > 1")
    for line in lines[:-1]:
        assert re.search(r"rows \d in 1 batch, \d+\.\d ms\)$", line), line
    (join,) = [line for line in lines if "join" in line]
    assert "rows 3 in" in join
    assert re.fullmatch(r"gave 3 rows in \d+\.\d ms, without the commit; 7 keys read in 2 round trips", lines[-1])


def test_explain_analyze_counts_restarts_and_join_lookups(filled):
    lines = plan(filled, "EXPLAIN ANALYZE SELECT (SELECT max(u.v) FROM t AS u WHERE u.k < t.k) FROM t WHERE k < 4")
    (inner,) = [line for line in lines if "scan t as u" in line]
    assert "rows 3 in 3 batches, 3 times" in inner
    lines = plan(filled, "EXPLAIN ANALYZE SELECT b.s FROM t AS a JOIN t AS b ON a.v = b.k WHERE a.k > 1")
    assert any(line.endswith("(some of range 1; 2 keys read in 1 round trip)") for line in lines)


def test_explain_analyze_writes_and_plain_explain_does_not(filled):
    plan(filled, "EXPLAIN DELETE FROM t")
    assert len(filled("SELECT * FROM t")) == 4
    lines = plan(filled, "EXPLAIN ANALYZE DELETE FROM t WHERE v > ?", 15)
    assert lines[-1].startswith("wrote 2 rows in ")
    assert filled("SELECT k FROM t") == [(1,), (4,)]
    filled("BEGIN")
    plan(filled, "EXPLAIN ANALYZE INSERT INTO t VALUES (9, 9, 'x')")
    filled("ROLLBACK")
    assert filled("SELECT k FROM t") == [(1,), (4,)]


@pytest.mark.parametrize(
    ("text", "state", "column"),
    [
        ("SHOW", "0A000", 1),
        ("SHOW ALL", "0A000", 6),
        ("SHOW NODES FROM TABLE t", "42601", 12),
        ("SHOW RANGES FROM t", "42601", 13),
        ("SHOW RANGES FROM TABLE nope", "42P01", 24),
        ("EXPLAIN ANALYZE VERBOSE SELECT 1", "0A000", 17),
        ("EXPLAIN ANALYZE", "42601", None),
        ("EXPLAIN ANALYZE COMMIT", "0A000", None),
    ],
)
def test_invalid_show_or_explain_is_rejected_with_position(run, text, state, column):
    with pytest.raises(SqlError) as caught:
        run(text)
    assert caught.value.state == state
    assert (caught.value.position or (1, None))[1] == column


def test_show_statements_return_ordinary_rows(filled):
    ((node, _, state, *_),) = filled("SHOW NODES")
    assert (node, state) == (1, "up")
    assert filled("SHOW TABLES") == [("t",)]
    assert [row[0] for row in filled('SHOW RANGES FROM TABLE "t"')] == [1]
    filled("BEGIN")
    filled("SHOW RANGES")
    filled("COMMIT")


def test_suggested_index_is_valid_in_argosys_dialect(filled):
    filled.execute_many("INSERT INTO t VALUES (?, 0, ?)", [(each, str(each)) for each in range(5, 1_100)])
    filled("ANALYZE")
    filled(plan(filled, "EXPLAIN ANALYZE SELECT k FROM t WHERE s = ?", "a")[-2].removeprefix("suggestion: "))
    assert "; 1 key read" in plan(filled, "EXPLAIN ANALYZE SELECT k FROM t WHERE s = ?", "a")[-1]
