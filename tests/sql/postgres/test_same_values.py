"""Values and expressions that are equal, but not the same, never stand for each other."""

from pathlib import Path

import pytest

pytestmark = pytest.mark.quick

SECTIONS = Path(__file__).with_name("same_values.txt").read_text().split("\n== ")[1:]


@pytest.mark.parametrize("section", SECTIONS, ids=lambda each: each.partition("\n")[0])
def test_recorded_answers(pg, section):
    pg.check_script(section)


def test_a_conflict_target_finds_an_index_of_the_other_dialect(pg, run):
    pg("CREATE TABLE t (a int, b int); INSERT INTO t VALUES (1, 2)")
    run("CREATE UNIQUE INDEX total ON t ((a + b))")
    assert pg("INSERT INTO t VALUES (2, 1) ON CONFLICT ((a + b)) DO NOTHING") == "INSERT 0 0"


@pytest.mark.parametrize("action", ["SET NULL", "RESTRICT"])
def test_an_equal_key_keeps_its_children(run, action):
    run("CREATE TABLE parent (k NUMERIC PRIMARY KEY)")
    run(f"CREATE TABLE child (k NUMERIC REFERENCES parent ON UPDATE {action})")
    run("INSERT INTO parent VALUES (1)")
    run("INSERT INTO child VALUES (1)")
    run("UPDATE parent SET k = 1.0")
    assert run("SELECT k FROM child") == [(1,)]
