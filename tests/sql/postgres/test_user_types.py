"""Composite types, row types and domains."""

from pathlib import Path

import pytest

from argosy.sql.base.datatypes.pg_types import binary_decoder, binary_encoder
from argosy.sql.base.errors import SqlError
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.dump.outline import outline_dump
from argosy.sql.statements.reflection.objects import read_catalog

SECTIONS = Path(__file__).with_name("user_types.txt").read_text().split("\n== ")[1:]


@pytest.fixture(autouse=True)
def empty_schema(pg):
    pg("DROP SCHEMA public CASCADE")
    yield
    pg("DROP SCHEMA public CASCADE")


@pytest.mark.parametrize("section", SECTIONS, ids=lambda each: each.partition("\n")[0])
def test_statements_give_the_results_of_postgres(pg, section):
    pg.check_script(section)


TYPED_TABLE = """
CREATE DOMAIN positive AS int DEFAULT 7 CHECK (VALUE > 0);
CREATE TYPE pair AS (n positive, name text);
CREATE TABLE t (id int PRIMARY KEY, n positive, p pair, ps pair[]);
"""


def test_the_other_dialect_enforces_domains(pg, run):
    pg(TYPED_TABLE)
    for values in ("(1, 0, NULL, NULL)", "(1, 1, '(0,a)', NULL)"):
        with pytest.raises(SqlError, match="23514"):
            run(f"INSERT INTO t VALUES {values}")
    run("INSERT INTO t (id, p) VALUES (1, '(2,a)')")
    assert pg("SELECT n, (p).n + 1 FROM t") == [(7, 3)]


def test_a_composite_parameter_passes_through_the_binary_format(pg):
    pg(TYPED_TABLE)
    (info,) = pg.prepare("insert", "INSERT INTO t (id, ps) VALUES (1, $1) RETURNING ps").parameter_types
    ((value,),) = pg.execute("insert", '{"(1,a)",NULL,"(2,)"}').rows
    assert value.items == ((1, "a"), None, (2, None))
    assert binary_decoder(info)(binary_encoder(info)(value)) == value


@pytest.mark.parametrize("kind", ["positive", "positive[]", "pair", "pair[]", "t"])
def test_the_shell_refuses_to_dump_a_table_with_such_a_column(pg, kind):
    pg(f"{TYPED_TABLE} CREATE TABLE u (x {kind})")
    catalog = pg.wait(pg.engine.database.run(read_catalog))
    with pytest.raises(ShellError, match="u has a column of a composite type or a domain"):
        pg.wait(outline_dump(["u"], catalog, [], pg.engine.counters, pg.engine.database.begin()))


def test_a_table_can_have_the_name_of_an_enum_type_as_in_release_0_2(pg):
    pg("CREATE TYPE status AS ENUM ('on'); CREATE TABLE status (s status); INSERT INTO status VALUES ('on')")
    assert pg("TABLE status") == [("on",)]
