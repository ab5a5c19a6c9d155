"""Tests of how often subqueries are evaluated, and of the memory limit on their cached results."""

import pytest

from argosy.sql.executor import subquery


@pytest.fixture
def evaluations(run, monkeypatch):
    """Create a table of 40 rows with four values of b. Returns a list that records the kind of each evaluation."""
    run("CREATE TABLE t (a INTEGER PRIMARY KEY, b INTEGER)")
    run.execute_many("INSERT INTO t VALUES (?, ?)", [(a, a % 4) for a in range(40)])
    kinds = []
    original = subquery.evaluate_subquery

    def recording(kind, *arguments):
        kinds.append(kind)
        return original(kind, *arguments)

    monkeypatch.setattr(subquery, "evaluate_subquery", recording)
    monkeypatch.setattr("argosy.sql.executor.executable.evaluate_subquery", recording)
    return kinds


def test_uncorrelated_subquery_is_evaluated_once(run, evaluations):
    assert len(run("SELECT a FROM t WHERE b = (SELECT max(b) FROM t) AND (a < 0 OR b IN (SELECT b FROM t))")) == 10
    assert sorted(evaluations) == ["in", "scalar"]
    assert (
        len(run("SELECT a FROM t WHERE (SELECT count(*) FROM t AS v WHERE v.b IN (SELECT 1) AND v.a = t.b) = 1")) == 10
    )
    assert evaluations[2:] == ["in"] + ["scalar"] * 4


def test_correlated_subquery_is_evaluated_once_per_distinct_value(run, evaluations):
    assert len(run("SELECT a, (SELECT max(a) FROM t AS v WHERE v.b = t.b) FROM t")) == 40
    assert evaluations == ["scalar"] * 4


def test_subquery_uses_the_statement_parameters(run, evaluations):
    assert run("SELECT a FROM t WHERE a > ? AND b = (SELECT ? + v.b FROM t AS v WHERE v.a = t.a - ?)", (35, 1, 1)) == [
        (37,),
        (38,),
        (39,),
    ]
    assert run("DELETE FROM t WHERE a = (SELECT :n) OR a IN (SELECT :n + 1)", {"n": 3}) == 2
    assert run.execute_many("INSERT INTO t VALUES (?, (SELECT count(*) FROM t WHERE a < ?))", [(3, 9), (4, 9)]) == 2
    assert run("SELECT b FROM t WHERE a IN (SELECT 3 UNION SELECT 4)") == [(7,), (8,)]


def test_results_over_the_memory_limit_are_computed_again(run, evaluations, monkeypatch):
    text = "SELECT (SELECT sum(v.a) FROM t AS v WHERE v.a = d.a) FROM (SELECT * FROM t UNION ALL SELECT * FROM t) AS d"
    monkeypatch.setattr(subquery, "SUBQUERY_RUNS", 2)  # Runs that have begun also keep their results.
    monkeypatch.setattr(run.engine.workspace, "memory_limit", 60 * 500)
    assert [each for (each,) in run(text)] == [*range(40), *range(40)]
    assert len(evaluations) == 40
    monkeypatch.setattr(run.engine.workspace, "memory_limit", 5 * 500)
    assert [each for (each,) in run(text)] == [*range(40), *range(40)]
    assert len(evaluations) == 40 + 80


def test_older_cached_results_are_evicted(run, evaluations, monkeypatch):
    union = "(SELECT a FROM t UNION ALL SELECT a + 40 FROM t)"
    text = f"SELECT (SELECT v.a FROM t AS v WHERE v.a = d.a % 40) FROM {union} AS d"
    memory_limit = 40 * (subquery.estimate_row_bytes((1,)) * 2) + 1
    monkeypatch.setattr(run.engine.workspace, "memory_limit", memory_limit)
    assert [each for (each,) in run(text)] == [*range(40), *range(40)]
    assert len(evaluations) == 80


NEXT_A = "(SELECT min(v.a) FROM t AS v WHERE v.a > t.a)"


@pytest.mark.parametrize(
    ("query", "result", "runs"),
    [
        (f"SELECT sum(CASE WHEN a < 2 THEN {NEXT_A} END) FROM t", 3, 2),
        (f"SELECT sum(CASE WHEN nullif(a, 5) > 0 THEN 0 ELSE {NEXT_A} END) FROM t", 7, 2),
        (f"SELECT sum(coalesce(nullif(a, 5), {NEXT_A})) FROM t", 781, 1),
        (f"SELECT count(*) FROM t WHERE a > 1 OR {NEXT_A} = 1", 39, 2),
        (f"SELECT count(nullif(a, 5) < 0 AND {NEXT_A} = 0) FROM t", 40, 1),
        (f"SELECT sum(CASE WHEN a + random() < 1 THEN 0 WHEN 2 / a = 2 THEN {NEXT_A} END) FROM t WHERE a < 2", 2, 2),
        (f"SELECT {NEXT_A} FROM t ORDER BY -b, a LIMIT 1 OFFSET 1", 8, 1),
        (f"SELECT n FROM (SELECT a * 2 AS d, {NEXT_A} AS n FROM t) AS s WHERE d = 8", 5, 1),
        (f"SELECT sum(n) FROM (SELECT a + 1 AS d, {NEXT_A} AS n FROM t) AS s JOIN t AS w ON w.b = s.d", 60, 3),
        ("SELECT count(*) FROM (SELECT (SELECT max(b) FROM t) FROM t) AS s", 40, 0),
    ],
)
def test_subquery_runs_only_for_the_rows_and_branches_that_need_it(run, evaluations, query, result, runs):
    assert run(query) == [(result,)]
    assert len(evaluations) == runs


def test_a_parameter_keeps_an_uncorrelated_subquery_from_reading(run, evaluations):
    query = "SELECT CASE WHEN ? = 1 THEN (SELECT sum(b) FROM t) ELSE 0 END"
    for value, result in ((1, 60), (2, 0)):
        assert run(query, (value,)) == [(result,)]
        (summary,) = run(f"EXPLAIN ANALYZE {query}", (value,))[-1]
        assert (" 0 keys read" in summary) is (result == 0)


def test_a_join_does_not_repeat_the_call_around_a_subquery(run, evaluations):
    query = f"SELECT sum(n) FROM (SELECT b, abs({NEXT_A}) AS n FROM t) AS s JOIN t AS w ON w.b = s.b"
    text = "".join(line for (line,) in run(f"EXPLAIN {query}"))
    assert text.index("join") < text.index("abs(")
    assert run(query) == [(7_800,)]


@pytest.mark.parametrize("condition", ["v.b * 2 = 2", "trim(v.b || ' ') = '1'", "substr(v.b || 'x', 1, 1) = '1'"])
def test_exists_with_arithmetic_or_text_functions_becomes_a_join(run, evaluations, condition):
    assert run(f"SELECT count(*) FROM t WHERE EXISTS (SELECT 1 FROM t AS v WHERE v.a = t.a AND {condition})") == [(10,)]
    assert not evaluations
