"""Tests of MERGE, with the answers of PostgreSQL 15."""

from pathlib import Path

import pytest

SECTIONS = Path(__file__).with_name("merge.txt").read_text().split("\n== ")[1:]


@pytest.mark.parametrize("section", SECTIONS, ids=lambda each: each.partition("\n")[0])
def test_merge_gives_the_recorded_answers(pg, section):
    pg.check_script(section)


def test_a_small_source_looks_up_its_rows(pg):
    pg.text("CREATE TABLE t (id int PRIMARY KEY, n int)")
    pg.text("INSERT INTO t SELECT generate_series(1, 5000)")
    pg.text("ANALYZE t")
    merge = "MERGE INTO t USING (VALUES (1), (7000)) s (id) ON t.id = s.id WHEN MATCHED THEN DELETE"
    plan = "\n".join(line for (line,) in pg.text(f"EXPLAIN ANALYZE {merge} WHEN NOT MATCHED THEN INSERT VALUES (id)"))
    assert "lookup" in plan, plan
    assert pg.text("SELECT min(id), max(id) FROM t") == [("2", "7000")]


def test_a_trigger_can_merge(pg):
    pg("""CREATE TABLE t (n int); CREATE TABLE totals (total int);
        CREATE FUNCTION add_up() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN
            MERGE INTO totals USING (SELECT NEW.n AS n) s ON true
            WHEN MATCHED THEN UPDATE SET total = total + n WHEN NOT MATCHED THEN INSERT VALUES (n);
            RETURN NEW;
        END';
        CREATE TRIGGER added AFTER INSERT ON t FOR EACH ROW EXECUTE FUNCTION add_up()""")
    pg("INSERT INTO t VALUES (1), (2)")
    assert pg.text("TABLE totals") == [("3",)]
