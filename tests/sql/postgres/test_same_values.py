"""Values and expressions that are equal, but not the same, never stand for each other."""

import io
from datetime import UTC
from pathlib import Path

import pytest

import argosy
from argosy.sql.base.datatypes.builtin.text import Char, with_padding
from argosy.sql.base.datatypes.columns import column_reader
from argosy.sql.base.errors import SqlError
from argosy.sql.executor.spill.codec import BlockCodec
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.session.session import SqlEngine
from argosy.sql.shell.console.pager import Screen
from argosy.sql.shell.dump.command import INCOMPLETE_LINE
from tests.sql.shell.conftest import ShellHarness
from tests.sql.support.postgres_client import PostgresClient

pytestmark = pytest.mark.quick

SECTIONS = Path(__file__).with_name("same_values.txt").read_text().split("\n== ")[1:]


@pytest.mark.extended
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


@pytest.mark.parametrize("literal", ["U&'today'", "U&'tod!0061y' UESCAPE '!'", "'to'\n'day'"])
def test_a_clock_literal_of_several_tokens_is_replaced_whole(pg, literal):
    pg(f"CREATE VIEW v AS SELECT 'żż' AS a, {literal}::date AS d")
    assert pg("SELECT a, d <= current_date FROM v") == [("żż", True)]


def test_the_own_dialect_accepts_the_spaces_of_bpchar(pg, run):
    pg("CREATE TABLE t (b bpchar DEFAULT 'a '); INSERT INTO t DEFAULT VALUES")
    run("CREATE TABLE u (x)")
    assert run("SELECT b, CAST(b AS TEXT), typeof(coalesce((SELECT x FROM u), b)) FROM t") == [("a ", "a", "text")]
    assert "DEFAULT 'a '" in run("SHOW CREATE TABLE t")[0][-1]


def test_columns_of_copy_and_of_temporary_files_keep_the_spaces_of_bpchar():
    rows = [(each,) for each in column_reader(Char(), UTC)(["a ", "b"])]
    assert [with_padding(each) for (each,) in BlockCodec().decode(BlockCodec().encode(rows))] == ["a ", "b"]


def test_the_shell_dump_refuses_spaces_that_its_load_would_drop(tmp_path):
    with argosy.open(tmp_path) as database:
        pg = PostgresClient(PostgresEngine(database.router), database.runner.run)
        pg("CREATE TABLE t (b bpchar); CREATE TABLE u (b bpchar[]); CREATE TABLE v (b bpchar, c char(3))")
        pg("INSERT INTO t VALUES ('a '); INSERT INTO u VALUES (ARRAY['a ']); INSERT INTO v VALUES ('a', 'a')")
        screen = Screen(io.StringIO(), io.StringIO(), interactive=False)
        shell = ShellHarness(SqlEngine(database.router), database.runner, screen)
        outputs = {name: shell.run_command(f".dump {name}") for name in "tuv"}
    assert [name for name in outputs if f"{name} has bpchar values" in outputs[name]] == ["t", "u"]
    assert screen.out.getvalue().count(INCOMPLETE_LINE) == 2


@pytest.mark.parametrize("key", ["(octet_length(b))", "(octet_length(a[1]))", "(b) WHERE b LIKE '%x'"])
def test_no_index_entry_depends_on_spaces_that_earlier_releases_do_not_see(pg, key):
    pg("CREATE TABLE t (b bpchar, a bpchar[]); CREATE INDEX ON t (lower(b)) WHERE b LIKE 'x%'")
    insert = "INSERT INTO t VALUES ('x ', ARRAY['x '])"
    pg(insert)
    with pytest.raises(SqlError, match="trailing spaces"):
        pg(f"CREATE INDEX ON t {key}")
    pg("UPDATE t SET b = 'x', a = ARRAY['x']")
    pg(f"CREATE INDEX ON t {key}")
    with pytest.raises(SqlError, match="trailing spaces"):
        pg(insert)
