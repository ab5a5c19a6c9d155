"""The jsonb values 1 and 1.0 are equal in PostgreSQL's dialect, and differ in Argosy's and in earlier keys."""

from pathlib import Path

import pytest

SECTIONS = Path(__file__).with_name("jsonb_equality.txt").read_text().split("\n== ")[1:]


@pytest.mark.parametrize("section", SECTIONS, ids=lambda each: each.partition("\n")[0])
def test_statements_give_the_results_of_postgres(pg, section):
    pg.check_script(section)


@pytest.mark.parametrize("target", ["INDEX t_pkey", "TABLE t"])
def test_keys_of_cluster_version_9_keep_their_form_until_they_are_rebuilt(recorded, target):
    pg, _ = recorded("jsonb_keys")
    pg("CREATE INDEX ON t (n, k)")
    for condition in ("k = '1.00'", "u = '2'", "n = 0"):
        assert pg(f"SELECT count(*) FROM t WHERE {condition}") == [(2,)]
    assert pg.error("INSERT INTO t VALUES ('1.0')").state == "23505"
    assert pg.error("REINDEX INDEX t_u_key").state == "23505"
    pg("DELETE FROM t WHERE k::text = '1'")
    pg(f"REINDEX {target}")
    for row in ("'1'", "'3', '2'"):
        assert pg.error(f"INSERT INTO t VALUES ({row})").state == "23505"


def test_the_other_dialect_compares_the_texts_of_a_normalized_key(pg, run):
    pg("CREATE TABLE t (k jsonb PRIMARY KEY)")
    pg("INSERT INTO t VALUES ('[1.0]'), ('[1.5]')")
    assert "get t" in str(pg("EXPLAIN SELECT * FROM t WHERE k = '[1]'"))
    assert run("SELECT k FROM t WHERE k = '[1]'") == []
    assert run("SELECT k FROM t WHERE k = '[1.0]'") == run("SELECT k FROM t WHERE k < '[1.2]'") == [("[1.0]",)]
    assert run("SELECT k FROM t ORDER BY k") == [("[1.0]",), ("[1.5]",)]
    run("CREATE TABLE c (k JSONB PRIMARY KEY REFERENCES t ON DELETE CASCADE)")
    run("INSERT INTO c VALUES ('[1]'), ('[1.0]')")
    assert run("SELECT c.k FROM c JOIN t ON t.k = c.k WHERE c.k > '0'") == [("[1.0]",)]
    run("DELETE FROM t")
    assert run("SELECT * FROM c") == []
