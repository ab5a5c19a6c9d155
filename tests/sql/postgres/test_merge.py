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


def test_a_subquery_that_would_draw_a_value_for_no_row_is_refused(pg):
    pg.text("CREATE TABLE t (n bigint); CREATE SEQUENCE q")
    merge = "MERGE INTO t USING (SELECT {} AS m) s ON true WHEN MATCHED THEN UPDATE SET n = {}"
    draw = "(SELECT nextval('q'))"
    assert pg.error(merge.format(1, draw)).state == "0A000"
    assert pg.answer(merge.format(draw, "m")).tag == "MERGE 0"
