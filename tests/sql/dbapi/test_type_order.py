"""Argosy's dialect orders enum and inet values as PostgreSQL's does."""

from contextlib import closing

import pytest

from argosy import dbapi
from argosy.sql.statements.schema import index_definition

SETUP = """
CREATE TYPE priority AS ENUM ('low', 'medium', 'high');
CREATE TABLE t (id int PRIMARY KEY, p priority, host inet, ps priority[]);
INSERT INTO t VALUES
    (1, 'low', '10.0.0.9', '{low}'), (2, 'medium', '10.0.0.10', '{medium}'), (3, 'high', '::a', '{high}');
CREATE INDEX ON t (p); CREATE INDEX ON t (host)
"""
QUERIES = """
SELECT id FROM t WHERE p < 'medium'
SELECT id FROM t WHERE 'medium' <= p ORDER BY id
SELECT id FROM t WHERE p BETWEEN 'low' AND 'medium' ORDER BY id
SELECT id FROM t WHERE (p, id) > ('low', 1) ORDER BY id
SELECT id FROM t WHERE p >= ALL (SELECT p FROM t)
SELECT id FROM t WHERE p = (SELECT max(p) FROM t)
SELECT id FROM t WHERE (SELECT p FROM t u WHERE u.id = t.id) > 'low' ORDER BY id
SELECT a.id, b.id FROM t a JOIN t b ON a.p < b.p ORDER BY 1, 2
SELECT id FROM t WHERE host > '10.0.0.9' ORDER BY id
SELECT id FROM t WHERE host IN ('10.0.0.9/32', '::A') ORDER BY id
SELECT id FROM t WHERE CAST(p AS TEXT) < 'low'
SELECT id FROM t ORDER BY p DESC LIMIT 1
SELECT id FROM t ORDER BY host
SELECT id FROM t ORDER BY ps
SELECT DISTINCT p FROM t ORDER BY p
SELECT p, count(*) FROM t GROUP BY p HAVING p > 'low' ORDER BY 1
SELECT min(p), max(p), CAST(min(host) = '10.0.0.9' AS INT) FROM t
SELECT max(p) FILTER (WHERE id > 1) FROM t
SELECT greatest(p, 'medium'), least(p, 'medium') FROM t ORDER BY id
SELECT rank() OVER (ORDER BY p), max(p) OVER (ORDER BY id) FROM t ORDER BY id
SELECT string_agg(CAST(id AS TEXT), '' ORDER BY p) FROM t
SELECT percentile_disc(0.5) WITHIN GROUP (ORDER BY p), mode() WITHIN GROUP (ORDER BY p) FROM t
SELECT id FROM t ORDER BY coalesce(p, 'low')
SELECT id FROM t ORDER BY CASE WHEN id = 1 THEN 'low' ELSE nullif(p, 'low') END
SELECT max(q) FROM (SELECT lag(p, 1, 'low') OVER (ORDER BY id DESC) AS q FROM t) s
SELECT p FROM t WHERE id > 1 UNION SELECT 'low' ORDER BY 1
SELECT max(p) FROM (SELECT p FROM t UNION ALL SELECT NULL) s
WITH RECURSIVE r(p, n) AS (SELECT p, 1 FROM t UNION ALL SELECT p, 2 FROM r WHERE n < 2) SELECT max(p) FROM r
SELECT id FROM urgent ORDER BY p
""".strip().splitlines()


@pytest.fixture(scope="module")
def both(tmp_path_factory):
    path = tmp_path_factory.mktemp("order")
    with (
        closing(dbapi.connect(path, autocommit=True)) as own,
        closing(dbapi.connect(path, dialect="postgres", autocommit=True)) as postgres,
    ):
        postgres.executescript(SETUP)
        own.execute("CREATE VIEW urgent AS SELECT id, p FROM t WHERE p > 'low'")
        yield own, postgres


@pytest.mark.parametrize("query", QUERIES)
def test_both_dialects_give_the_same_rows(both, query):
    own, postgres = (each.execute(query).fetchall() for each in both)
    assert own == postgres != []


def test_other_text_stays_text_but_has_no_place_in_the_order(both):
    own, _ = both
    assert own.execute("SELECT id FROM t WHERE p > ? ORDER BY id", ("low",)).fetchall() == [(2,), (3,)]
    assert own.execute("SELECT coalesce(nullif(p, 'low'), 'none') FROM t WHERE id = 1").fetchall() == [("none",)]
    assert own.execute("SELECT p FROM t WHERE id = 1 UNION SELECT 'all' ORDER BY 1").fetchall() == [("all",), ("low",)]
    for condition, state in ("p < 'none'", "22P02"), ("host < 'x'", "22P02"), ("p < host", "42804"):
        with pytest.raises(dbapi.Error) as caught:
            own.execute(f"SELECT id FROM t WHERE {condition}")
        assert caught.value.sqlstate == state


def test_checks_follow_the_order_and_an_older_index_keeps_its_entries(both, monkeypatch):
    own, _ = both
    own.execute("CREATE TABLE u (p PG_ENUM('priority') CHECK (p > 'low'), is_top BOOLEAN AS (p > 'medium'))")
    create_index = "CREATE INDEX older ON u (p) WHERE p < 'medium'"
    with pytest.raises(dbapi.NotSupportedError):
        own.execute(create_index)
    monkeypatch.setattr(index_definition, "_refuse_text_order", lambda *_: None)
    own.execute(create_index)
    own.execute("INSERT INTO u VALUES ('high')")
    assert own.execute("SELECT is_top FROM u WHERE p = 'high'").fetchall() == [(True,)]
    assert own.execute("SELECT p FROM u WHERE p < 'medium'").fetchall() == []
