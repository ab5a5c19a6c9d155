"""Dumps and descriptions of views, sequences, foreign keys, computed indexes and comments."""

import io

from argosy.sql.shell.script import run_script

SCHEMA = """
CREATE SEQUENCE ticket INCREMENT BY -2 MINVALUE -99 CYCLE;
CREATE TABLE a (id SERIAL PRIMARY KEY, b BIGINT, made TIMESTAMPTZ DEFAULT now(), t INTEGER DEFAULT nextval('ticket'));
CREATE TABLE b (id BIGINT GENERATED ALWAYS AS IDENTITY (START WITH 5), a INTEGER REFERENCES a ON DELETE SET NULL,
    name VARCHAR(9), size INTEGER GENERATED ALWAYS AS (length(name)) STORED, CONSTRAINT b_key PRIMARY KEY (id));
CREATE TABLE c (id INTEGER PRIMARY KEY AUTOINCREMENT, day DATE DEFAULT (CURRENT_DATE + 1));
CREATE TABLE log (line TEXT);
ALTER TABLE a ADD FOREIGN KEY (b) REFERENCES b DEFERRABLE INITIALLY DEFERRED;
CREATE UNIQUE INDEX b_name ON b (lower(name) DESC, a) INCLUDE (size) WHERE name <> ';';
INSERT INTO a DEFAULT VALUES;
INSERT INTO b (a, name) VALUES (1, 'x');
UPDATE a SET b = 5;
INSERT INTO c (id) VALUES (1), (8);
DELETE FROM c WHERE id = 8;
INSERT INTO log VALUES ('same'), ('same');
ALTER TABLE log ADD CONSTRAINT short CHECK (length(line) < 3) NOT VALID;
ALTER TABLE a RENAME TO z;
CREATE VIEW w AS SELECT name, count(*) FROM b GROUP BY name;
CREATE VIEW v AS SELECT * FROM w;
COMMENT ON TABLE log IS 'it''s
two lines';
COMMENT ON COLUMN v.name IS 'name';
COMMENT ON CONSTRAINT a_b_fkey ON z IS 'cycle';
COMMENT ON INDEX b_name IS 'index';
"""
DROP = "DROP TABLE z, b, c, log CASCADE; DROP SEQUENCE ticket;"
QUERIES = ("SHOW CATALOG", *(f"SELECT * FROM {each}" for each in ("z", "b", "c", "log", "v")))


def output(shell, command):
    shell.screen.out = io.StringIO(newline="")
    assert shell.run_command(command).startswith("ok "), shell.screen.err.getvalue()
    return shell.screen.out.getvalue()


def test_every_kind_of_object_loads_back(shell):
    assert run_script(shell, SCHEMA), shell.screen.err.getvalue()
    before, dump = [shell.rows(each) for each in QUERIES], output(shell, ".dump")
    assert "REFERENCES" in output(shell, "\\d z")
    assert "lower(name) DESC, a WHERE" in output(shell, "\\di")
    assert "row id" not in output(shell, "\\d log") + output(shell, "\\dt") + dump
    assert "GROUP BY" in output(shell, "\\d w")
    assert "ticket" in output(shell, "\\ds")
    assert "v\t2\tw" in output(shell, "\\dv")
    assert run_script(shell, DROP + dump), shell.screen.err.getvalue()
    assert [shell.rows(each) for each in QUERIES] == before
    assert shell.rows("INSERT INTO z DEFAULT VALUES RETURNING id, t") == [(2, -3)]
    assert shell.rows("INSERT INTO b DEFAULT VALUES RETURNING id") == [(6,)]
    assert shell.rows("INSERT INTO c DEFAULT VALUES RETURNING id") == [(9,)]
    assert run_script(shell, DROP + output(shell, ".schema")), shell.screen.err.getvalue()
    assert shell.rows("SHOW CATALOG") == before[0]
    assert run_script(shell, DROP)
