"""Dumps of the enum types that PostgreSQL connections create."""

import io

from argosy.sql.shell.script import run_script

SCHEMA = """
CREATE PG_ENUM "My mood" ('sad', 'it''s ok', 'happy') COMMENT 'how it goes';
CREATE PG_ENUM unused ();
CREATE TABLE t (
    m PG_ENUM('My mood') PRIMARY KEY DEFAULT 'sad', ms PG_ENUM('My mood')[], CHECK (postgres('m >= ''sad''::"My mood"'))
);
CREATE VIEW v AS postgres('SELECT max(m) FROM t WHERE m > ''sad''::"My mood"');
INSERT INTO t VALUES ('happy', '{sad}'), ('it''s ok', NULL);
"""


def output(shell, command):
    shell.screen.out = io.StringIO()
    assert run_script(shell, command), shell.screen.err.getvalue()
    return shell.screen.out.getvalue()


def test_a_dump_recreates_enum_types(shell):
    output(shell, SCHEMA)
    dump = output(shell, ".dump")
    assert "COMMENT 'how it goes'" in dump and "unused" in dump and "unused" not in output(shell, ".dump t")
    output(shell, f'DROP TABLE t CASCADE; DROP PG_ENUM "My mood", unused;\n{dump}')
    assert output(shell, ".dump") == dump
    assert "happy" in output(shell, "SELECT * FROM v;")
    assert not run_script(shell, "INSERT INTO t (m) VALUES ('glad');")
    assert "invalid input value for enum My mood" in shell.screen.err.getvalue()
