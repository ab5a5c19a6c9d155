"""Tests of the reads that EXPLAIN ANALYZE reports, and of the indexes that it suggests."""

import json

import pytest

from argosy.sql.statements.explain import advice
from argosy.txn.client.reads import metering
from argosy.txn.requests import skipped
from tests.sql.support.distortion import distort_plans


@pytest.fixture
def analyze(pg, monkeypatch):
    monkeypatch.setattr(advice, "KEYS_MIN", 100)
    pg('CREATE TABLE t (id int PRIMARY KEY, "Group" int, "order" int, flag bool, tags int[])')
    pg("INSERT INTO t SELECT n, n % 50, n, true, ARRAY[n] FROM generate_series(1, 300) n")
    pg("ANALYZE")
    return lambda text: [line for (line,) in pg(f"EXPLAIN ANALYZE {text}")]


def test_each_kind_of_scan_reports_its_reads(pg, analyze, monkeypatch):
    pg('CREATE INDEX ON t ("Group")')
    pg("CREATE INDEX ON t USING gin (tags)")
    distort_plans(monkeypatch, "lookup joins")
    for text, reads in {
        "SELECT * FROM t WHERE id = 1": "1 key read in 1 round trip",
        'SELECT sum("order") FROM t': "300 keys read in 1 round trip",
        'SELECT * FROM t WHERE "Group" IN (1, 2)': "24 keys read in 2 round trips",
        "SELECT * FROM t WHERE tags @> '{7}'": "2 keys read in 2 round trips",
        'SELECT u.id FROM t LEFT JOIN t u ON u."Group" = t.id WHERE t.id < 4': "18 keys read in 1 round trip",
        "SELECT (SELECT flag FROM t u WHERE u.id = t.id + 1) FROM t WHERE id < 6": "5 keys read in 1 round trip",
    }.items():
        assert f"; {reads}" in analyze(text)[-2], text


def test_old_versions_are_counted(pg, analyze, monkeypatch):
    monkeypatch.setattr(skipped, "SCAN_ROWS_MAX", 7)
    monkeypatch.setattr(metering, "PENDING_SPANS_MAX", 0)
    pg("UPDATE t SET flag = false WHERE id <= 20")
    pg("DELETE FROM t WHERE id <= 5")
    for text in ("SELECT count(*) FROM t", "SELECT * FROM t ORDER BY id DESC"):
        for line in analyze(text)[-2:]:
            assert "295 keys read in 1 round trip, 25 old versions and 5 deleted keys skipped" in line


def test_suggested_indexes_are_valid_and_used(pg, analyze):
    for text, index in {
        'SELECT * FROM t WHERE "order" > 100 AND "Group" = 7': '("Group", "order")',
        'SELECT count(*) FROM t WHERE "order" BETWEEN 3 AND 5': '("order")',
        "DELETE FROM t WHERE tags @> '{7}'": 'USING gin ("tags")',
    }.items():
        assert analyze(text)[-2] == f'suggestion: CREATE INDEX ON "t" {index}'
        pg(f'CREATE INDEX ON "t" {index}')
        assert "by index" in analyze(text)[-2]


def test_useless_indexes_are_not_suggested(analyze):
    for condition in ("flag = true", '"order" > 5', '"order" > 5 AND id % 100 = 0', 'id < 50 AND "Group" = 1'):
        assert "scan t" in analyze(f"SELECT count(*) FROM t WHERE {condition}")[-2]


@pytest.mark.parametrize("table", ['"A b"."c""d"', "pg_temp.u"])
def test_json_has_estimates_and_suggestions(pg, analyze, table):
    pg('CREATE SCHEMA "A b"')
    pg(f"CREATE TABLE {table} AS SELECT * FROM t")
    (document,) = json.loads(pg.value(f'EXPLAIN (ANALYZE, FORMAT JSON) SELECT id FROM {table} WHERE "Group" = 1'))
    assert document["Plan"]["Plan Rows"] == 6
    pg(*document["Suggested Indexes"])
    pg('DROP SCHEMA "A b" CASCADE')


def test_suggestion_names_a_public_table_that_another_hides(pg, analyze):
    pg("CREATE TEMP TABLE t (k int)")
    suggestion = analyze('SELECT * FROM public.t WHERE "Group" = 1')[-2]
    assert suggestion == 'suggestion: CREATE INDEX ON "public"."t" ("Group")'


def test_json_takes_no_estimate_from_a_literal(pg):
    (document,) = json.loads(pg.value("EXPLAIN (FORMAT JSON) SELECT '  (about 777 rows)', (SELECT 1)"))
    assert document["Plan"]["Plan Rows"] == 1
