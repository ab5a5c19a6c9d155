"""Tests that scripts run their statements on databases and privileges or stop, and of their exit status."""

import pytest
from click.testing import CliRunner

from argosy.cli import main

DUMP = "--\n-- PostgreSQL database dump\n--\n{}\n--\n-- PostgreSQL database dump complete\n--\n"
MAY_READ = "SELECT has_table_privilege('bob', 'orders', 'SELECT')"


@pytest.fixture(scope="module", params=["argosy", "postgres"])
def sql(request, tmp_path_factory):
    data = str(tmp_path_factory.mktemp("administration") / "node")

    def run(script, *options, dialect=request.param):
        return CliRunner().invoke(main, ["sql", data, "--dialect", dialect, *options], input=script)

    setup = "CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1); CREATE USER bob"
    assert run(setup, dialect="postgres").exit_code == 0
    return run


def test_script_continues_in_the_database_that_it_creates(sql):
    script = "DROP DATABASE IF EXISTS a;\nCREATE DATABASE a;\n\\c a;\nDROP TABLE IF EXISTS orders;\n"
    for _ in range(2):
        assert sql(f"{script}CREATE TABLE orders (id int);").exit_code == 0
    assert sql("SELECT count(*) FROM orders;\n\\connect a\nSELECT count(*) FROM orders;").stdout == "1\n0\n"


@pytest.mark.parametrize("script", ["\\c missing", "\\c argosy bob", "BEGIN;\n\\c argosy"])
def test_nothing_runs_after_a_failed_change_of_database(sql, tmp_path, script):
    (tmp_path / "inner.sql").write_text(f"{script}\nSELECT 1;")
    result = sql(f"\\i {tmp_path}/inner.sql\nSELECT 2;", "--keep-going", "-f", "-", "-c", "SELECT 3")
    assert (result.exit_code, result.stdout) == (1, "")


def test_dump_creates_its_database(sql):
    script = """CREATE DATABASE "My db" WITH TEMPLATE = template0 ENCODING = 'UTF8' LOCALE = 'C';
ALTER DATABASE "My db" OWNER TO nobody;
\\encoding SQL_ASCII
\\connect -reuse-previous=on "dbname='My db'"
SET SESSION AUTHORIZATION 'nobody';
CREATE TABLE t (n int);
ALTER TABLE t OWNER TO nobody;
GRANT SELECT ON t TO nobody;
REVOKE ALL ON t FROM nobody;"""
    assert (result := sql(DUMP.format(script))).exit_code == 0, result.stderr
    assert sql("SELECT count(*) FROM t", "-d", "My db").stdout == "0\n"


def test_dump_with_unknown_roles_loads_in_a_transaction(sql):
    script = "SET SESSION AUTHORIZATION 'nobody';\nCREATE TABLE atomic (n int);\nGRANT ALL ON atomic TO nobody;"
    result = sql(f"BEGIN;\n{DUMP.format(script)}COMMIT; SELECT count(*) FROM atomic; DROP TABLE atomic")
    assert (result.exit_code, result.stdout) == (0, "0\n"), result.stderr


def test_search_path_returns_after_a_dump(sql):
    dump = DUMP.format("SELECT pg_catalog.set_config('search_path', '', false);")
    assert sql(f"{dump}SELECT id FROM orders;").stdout.endswith("1\n")


@pytest.mark.parametrize("form", ["{}", DUMP], ids=["script", "dump"])
def test_grant_and_revoke_take_effect(sql, form):
    for statement, expected in ("GRANT SELECT ON orders TO bob;", "true"), ("REVOKE ALL ON orders FROM bob;", "false"):
        assert sql(form.format(statement)).exit_code == 0
        assert sql(MAY_READ, dialect="postgres").stdout == f"{expected}\n"


@pytest.mark.parametrize(
    "script",
    [
        "GRANT SELECT ON orders TO nobody;",
        "SET SESSION AUTHORIZATION bob;",
        DUMP.format("") + "REVOKE ALL ON orders FROM nobody;",
        DUMP.format("REVOKE SELECT (id) ON orders FROM bob;"),
        DUMP.format("CREATE DATABASE argosy;"),
    ],
)
def test_statement_that_cannot_run_stops_the_script(sql, script):
    result = sql(f"{script}\nSELECT 1;")
    assert (result.exit_code, result.stdout) == (1, "")


def test_grant_does_not_outlive_a_rollback(sql):
    sql("BEGIN; GRANT SELECT ON orders TO bob; ROLLBACK;")
    assert sql(MAY_READ, dialect="postgres").stdout == "false\n"


@pytest.mark.parametrize(
    ("statement", "status"),
    [
        ("SELECT * FROM orders", 0),
        ("SELECT * FROM orders FOR UPDATE", 1),
        ("DELETE FROM orders", 1),
        ("CREATE TABLE u (n int);\n\\q", 1),
        ("CREATE USER eve", 1),
    ],
)
def test_script_fails_if_it_ends_in_a_transaction_that_has_written(sql, statement, status):
    assert sql(f"BEGIN;\n{statement};").exit_code == status
