"""Functions and triggers where PostgreSQL has no counterpart, or where a recorded answer cannot show the result."""

import io
import re
from threading import current_thread

import pytest

import argosy
from argosy.gateway.postgres.preemption import GreenletStack
from argosy.node.base.coroutine import CoroutineRunner, Sleep
from argosy.sql.base.errors import SqlError
from argosy.sql.base.stacks import ThreadStack
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.session.session import SqlEngine
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.console.pager import Screen
from argosy.sql.shell.dump.outline import outline_dump
from argosy.sql.statements.reflection.objects import read_catalog
from argosy.txn.client.context import MemoryLimits
from tests.sql.shell.conftest import ShellHarness
from tests.sql.support.postgres_client import PostgresClient

pytestmark = pytest.mark.quick

AUDITED = """
CREATE TABLE t (id int PRIMARY KEY, s text NOT NULL);
CREATE TABLE log (line text);
CREATE FUNCTION shout(s text) RETURNS text LANGUAGE sql SET search_path = public AS 'SELECT upper(s)';
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    IF TG_LEVEL = 'ROW' THEN NEW.s := shout(coalesce(NEW.s, 'none')); END IF;
    INSERT INTO log VALUES (TG_LEVEL || ' ' || TG_OP);
    RETURN CASE TG_OP WHEN 'DELETE' THEN OLD ELSE NEW END;
END $$;
CREATE TRIGGER each_row BEFORE INSERT OR UPDATE OR DELETE ON t FOR EACH ROW EXECUTE FUNCTION note();
CREATE TRIGGER once AFTER INSERT ON t EXECUTE FUNCTION note();
"""
COUNTS = "SELECT line, count(*) FROM log GROUP BY 1 ORDER BY 1"


def test_the_other_dialect_fires_triggers(pg, run, monkeypatch):
    pg(AUDITED)
    run("INSERT INTO t VALUES (1, 'a'), (2, NULL)")
    run.wait(run.session.execute_many("INSERT INTO t VALUES (?, ?)", [(3, "c"), (4, "d")]))
    run.wait(run.session.execute_many("UPDATE t SET s = s || ? WHERE id = ?", [("x", 1), ("y", 1)]))
    assert pg("SELECT s FROM t ORDER BY id") == [("AXY",), ("NONE",), ("C",), ("D",)]
    with pytest.raises(SqlError, match=r"0A000.*REPLACE"):
        run("INSERT OR REPLACE INTO t VALUES (1, 'b')")
    limits = run.session.engine.load_limits
    monkeypatch.setattr(run.session.engine, "load_limits", type(limits)(delete_keys=1))
    run("DELETE FROM t")
    assert pg(COUNTS) == [("ROW DELETE", 4), ("ROW INSERT", 4), ("ROW UPDATE", 2), ("STATEMENT INSERT", 3)]


def test_a_trigger_sees_a_table_of_the_other_dialect(pg, run):
    run("CREATE TABLE loose (id INTEGER PRIMARY KEY, x, r REAL)")
    pg("""CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.x := NEW.x || ''!''; NEW.r := NEW.id;
    RETURN NEW; END'; CREATE TRIGGER f BEFORE INSERT ON loose FOR EACH ROW EXECUTE FUNCTION f()""")
    run("INSERT INTO loose (x) VALUES (5)")
    assert pg.text("SELECT * FROM loose") == [("1", "5!", "1")]


def test_copy_fires_a_statement_trigger_once(pg, monkeypatch):
    monkeypatch.setattr("argosy.sql.postgres.copying.INSERT_ROWS", 2)
    pg(AUDITED)
    pg.answers("COPY t FROM STDIN", [b"".join(b"%d\tv\n" % each for each in range(5))])
    assert pg(COUNTS) == [("ROW INSERT", 5), ("STATEMENT INSERT", 1)]
    assert pg("SELECT DISTINCT s FROM t") == [("V",)]


def test_a_scan_of_many_pages_does_not_see_the_rows_that_its_function_adds(either):
    either("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 3000)")
    either("""CREATE FUNCTION add(i int) RETURNS int LANGUAGE plpgsql AS
    'BEGIN IF i % 500 = 0 THEN INSERT INTO t VALUES (i + 3000); END IF; RETURN i; END'""")
    assert either("SELECT count(add(id)) FROM t") == [(3000,)]
    assert either("SELECT count(*) FROM t") == [(3006,)]


def test_each_raise_reaches_the_client_once(pg):
    pg("CREATE SEQUENCE s")
    pg("CREATE FUNCTION f() RETURNS int LANGUAGE plpgsql AS $$ BEGIN RAISE INFO 'hi' USING HINT='h'; RETURN 1; END $$")
    pg("SELECT f(), nextval('s') FROM generate_series(1, 2)")
    assert [(each.severity, each.message, each.hint) for each in pg.session.notices] == [("INFO", "hi", "h")] * 2


def test_an_error_names_the_functions_that_it_passed(pg):
    pg("CREATE FUNCTION f(int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN RAISE 'no' USING DETAIL = 'd'; END $$")
    error = pg.error("DO 'BEGIN PERFORM f(1); END'")
    assert (error.message, error.fields) == ("no", {"detail": "d", "context": "function f(integer)\nDO block"})


@pytest.mark.parametrize(
    ("statement", "words"),
    [
        ("CREATE FUNCTION g() RETURNS int LANGUAGE plpython3u AS 'return 1'", "plpython3u"),
        ("CREATE FUNCTION g() RETURNS int LANGUAGE sql SECURITY DEFINER AS 'SELECT 1'", "SECURITY DEFINER"),
        ("CREATE FUNCTION g(anyelement) RETURNS int LANGUAGE sql AS 'SELECT 1'", "anyelement"),
        ("CREATE PROCEDURE g() LANGUAGE sql AS 'SELECT 1'", "PROCEDURE"),
        ("CREATE CONSTRAINT TRIGGER x AFTER INSERT ON t FOR EACH ROW EXECUTE FUNCTION note()", "CONSTRAINT TRIGGER"),
        ("CREATE TRIGGER x AFTER INSERT ON t REFERENCING NEW TABLE n EXECUTE FUNCTION note()", "REFERENCING"),
        ("CREATE INDEX ON t (shout(s))", "stored function shout"),
        ("ALTER TABLE t ADD CHECK (shout(s) = s)", "stored function shout"),
    ],
    ids=range(8),
)
def test_what_is_missing_is_refused_by_name(pg, statement, words):
    pg(AUDITED)
    error = pg.error(statement)
    assert (error.state, words in error.message) == ("0A000", True), error


def test_the_shell_dump_refuses_a_table_with_triggers(pg):
    pg(AUDITED)
    catalog = pg.wait(pg.engine.database.run(read_catalog))
    with pytest.raises(ShellError, match="t has triggers"):
        pg.wait(outline_dump(["t"], catalog, [], pg.engine.counters, pg.engine.database.begin()))


@pytest.mark.parametrize("kind", [ThreadStack, GreenletStack])
def test_a_stack_passes_on_results_and_unwinds_when_it_is_closed(kind):
    runner, events = CoroutineRunner(lambda *_: None), []

    def sleep():
        yield Sleep(1.0)
        return "slept"

    def statement(stack):
        try:
            events.append(stack.wait(sleep()))
            yield from sleep()
        finally:
            events.append("unwound")

    stack = kind()
    runner.start(coroutine := stack.run(statement(stack)))
    runner.step(1.0)
    assert events == ["slept"]
    coroutine.close()
    assert events == ["slept", "unwound"]


def test_only_statements_that_may_wait_use_a_thread_and_they_reuse_it(pg, monkeypatch):
    pg("CREATE TABLE numbered (id serial PRIMARY KEY, note text); CREATE SEQUENCE numbers")
    threads, wait = set(), ThreadStack.wait
    monkeypatch.setattr(ThreadStack, "wait", lambda *call: threads.add(current_thread()) or wait(*call))
    pg("INSERT INTO numbered (note) VALUES (current_setting('timezone')); SELECT lastval()")
    assert not threads
    assert [pg.value("SELECT nextval('numbers')") for _ in range(3)] == [1, 2, 3]
    assert len(threads) == 1


def test_texts_name_their_functions_with_the_schema_for_pg_dump(pg):
    pg(f"{AUDITED} CREATE TABLE u (s text DEFAULT shout('a')); CREATE VIEW v AS SELECT shout(s) FROM u")
    pg("CREATE TRIGGER x AFTER INSERT ON u FOR EACH ROW WHEN (shout(NEW.s) > '') EXECUTE FUNCTION note()")
    pg("SET search_path = ''; CREATE TYPE public.pair AS (a int)")
    assert pg.value("SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef") == "(public.shout('a'))"
    assert pg.value("SELECT pg_get_viewdef('public.v')") == " SELECT public.shout(s) FROM public.u;"
    trigger = pg.value("SELECT pg_get_triggerdef(oid) FROM pg_trigger WHERE tgname = 'x'")
    assert trigger.endswith("WHEN (public.shout(NEW.s) > '') EXECUTE FUNCTION public.note()")


@pytest.mark.sampled(every=2)
def test_after_triggers_get_every_row_of_a_statement_that_spills(either, monkeypatch):
    either(f"{AUDITED} CREATE TRIGGER later AFTER INSERT OR DELETE ON t FOR EACH ROW EXECUTE FUNCTION note()")
    monkeypatch.setattr(either.engine.database, "limits", MemoryLimits(keys=16))
    either("INSERT INTO t SELECT generate_series(1, 50)")
    either("DROP TRIGGER each_row ON t")
    either("DELETE FROM t WHERE id > 0")
    assert either(COUNTS) == [("ROW DELETE", 50), ("ROW INSERT", 100), ("STATEMENT INSERT", 1)]


def test_the_shell_dump_fails_if_it_leaves_out_functions_or_types(tmp_path):
    with argosy.open(tmp_path) as database:
        engine = SqlEngine(database.router)
        pg = PostgresClient(PostgresEngine(database.router), database.runner.run)
        pg("CREATE FUNCTION one() RETURNS int RETURN 1; CREATE FUNCTION two() RETURNS int RETURN 2")
        pg("CREATE VIEW v AS SELECT ONE() AS n; CREATE DOMAIN code AS text")
        for command, expected in ((".dump", ["one", "two"]), (".dump v", ["one"])):
            shell = ShellHarness(engine, database.runner, Screen(io.StringIO(), io.StringIO(), interactive=False))
            printed = shell.run_command(command)
            assert re.findall(r"function (\w+) is not in the dump", printed) == expected
            assert not printed.startswith("ok ") and ("type code is not" in printed) == (command == ".dump")


@pytest.mark.parametrize("change", ["RENAME TO u", "RENAME n TO m"])
def test_a_rename_cannot_break_a_body_with_bound_names(pg, change):
    pg("CREATE TABLE t AS SELECT 7 AS n")
    pg("CREATE FUNCTION f() RETURNS int RETURN (SELECT n FROM t)")
    assert pg.error(f"ALTER TABLE t {change}").state == "0A000"
    assert pg("SELECT f()") == [(7,)]


def test_stored_code_passes_on_values_of_type_any(pg, run):
    run("CREATE TABLE t (v ANY)")
    run("INSERT INTO t VALUES (7)")
    pg("DO $$ DECLARE r record; BEGIN SELECT * INTO r FROM t; RAISE NOTICE '%', r.v; INSERT INTO t SELECT r.v; END $$")
    assert pg.notices() == ["7"]
    assert pg("WITH d AS (DELETE FROM t RETURNING v) SELECT v::text FROM d") == [("7",), ("7",)]


def test_code_outside_a_block_runs_once_although_it_needs_a_commit_and_storage(pg):
    pg("CREATE SEQUENCE s; CREATE TABLE t (n bigint)")
    body = "INSERT INTO t VALUES (drawn); CREATE TABLE u AS TABLE t;"
    pg(f"DO $$ DECLARE drawn bigint := nextval('s'); BEGIN {body} END $$")
    assert pg.connect()("SELECT n, nextval('s') FROM u") == [(1, 2)]
